/*
 * op_elements.c - reads one page of the elements of a hash, list, set, sorted set or stream. Runs in a backend.
 *
 * A collection may be too large for one answer, so HTTP and the binary protocol read it in pages, all at one snapshot
 * (backend/elements.h). Fields of a hash may expire meanwhile, so later pages leave out only those that had expired at
 * the first page. A field may also look expired in the snapshot although its TTL has been extended since (a *renewal*).
 * It has existed all the time, so it is returned, with its present deadline.
 */
#include "backend/collection.h"
#include "backend/elements.h"
#include "common/integer.h"
#include "storage/level.h"
#include "storage/read_time.h"
#include "types/fields.h"
#include "types/items.h"
#include "types/table.h"

/*
 * The first page of a hash checks at most this many expired fields for a TTL that was extended since the snapshot. The
 * remaining ones are treated as extended.
 */
#define RENEWAL_LOOKS_MAX 1000
/* A larger hash is read in the order of its names. A smaller one keeps the order of its slots, which HGETALL shows. */
#define BY_SLOTS_MAX 1024
#define ROWS_PER_WALK 1024

typedef struct Filling {
	ElementsPage *page;
	/* The offset in page->out at which the page begins. */
	size_t begin;
	const Snapshot *snapshot;
	Slice key;
	Collection *collection;
	/* In the order of names: the slot of the page's last field. */
	uint64_t last_slot;
} Filling;

/* Appends a field with a TTL, and shows its present deadline if that was changed since the snapshot (rule A10). */
static Status
put_timed_field(const Filling *f, Item item)
{
	int64_t offset = f->collection->clock_offset;
	uint64_t deadline = fields_shifted(item.time_ms, offset);
	Status st = hash_renewed_deadline(f->snapshot, f->key, &item.member, &deadline);

	if (st == ST_OK) {
		item.kind = deadline != 0 ? ITEM_TIMED_FIELD : ITEM_FIELD;
		item.time_ms = deadline != 0 ? fields_shifted(deadline, -offset) : 0;
	}
	return st == ST_OK || st == ST_NOT_FOUND ? f->page->put(f->page->out, &item) : st;
}

/* Appends an item to the page. If it has no room, the next page begins with it, and NOT_FOUND ends the iteration. */
static Status
add_item(void *arg, const Item *item)
{
	const Filling *f = arg;
	ElementsPage *p = f->page;
	size_t out_start = p->out->len;

	KV_TRY(item->kind == ITEM_TIMED_FIELD ? put_timed_field(f, *item) : p->put(p->out, item));
	if (p->items == 0 || (p->items != p->limit && p->out->len - f->begin <= p->bytes)) {
		p->items++;
		return ST_OK;
	}
	p->out->len = out_start;
	p->next = p->from + p->items;
	return ST_NOT_FOUND;
}

/* ---- a large hash in the order of its names, where a page is one scan of the store */

/*
 * A position beyond the slots is the slot of the last field that was sent, plus the number of slots for each page so
 * far, because clients expect positions to rise. Slots do not change within one version of the key. In a hash with
 * deadlines, those positions have another meaning (resume_view()).
 */
static bool
goes_by_names(const Collection *c, uint64_t from)
{
	if (c->type != TYPE_HASH || collection_is_inline(c) || fields_have_deadlines(c) ||
		c->count <= BY_SLOTS_MAX)
		return false;
	return from == 0 ? kvstore_level_of_all_shards() >= LEVEL_PAGES_BY_NAMES : from >= c->count;
}

static Status
add_row(void *arg, Slice name, Slice part)
{
	Filling *f = arg;
	TableRow row;
	Status st;

	KV_TRY(table_decode_row(f->collection, name, part, &row));
	KV_TRY(table_load_value(f->collection, &row));
	st = add_item(f, &(Item){ .kind = ITEM_FIELD, .member = row.field, .value = row.value });
	parts_forget(f->collection->parts);
	if (st == ST_NOT_FOUND) {
		f->page->next = (f->page->from / f->collection->count + 1) * f->collection->count + f->last_slot;
		return ST_OUT_OF_RANGE;
	}
	f->last_slot = row.slot;
	return st;
}

static Status
add_by_names(Filling *f, Buf *after)
{
	Collection *hash = f->collection;
	ElementsPage *p = f->page;
	Status st;

	if (p->from != 0) {
		uint8_t room[SHORT_NAME_MAX];
		Slice field;

		KV_TRY(table_field_at(hash, p->from % hash->count, &field));
		KV_TRY(buf_set(after, short_name(field, room)));
	}
	do
		st = op_collection_each_row(
			hash, after, p->limit != 0 ? min_u64(p->limit - p->items, ROWS_PER_WALK) + 1 : ROWS_PER_WALK,
			add_row, f);
	while (p->next == 0 && (st == ST_OK || (st == ST_BUSY && (p->from != 0 || p->items > 0))));
	/* Slots pass no deleted fields, so they are the better way through a hash that has many. */
	if (st == ST_BUSY && p->next == 0)
		return items_each(hash, 0, add_item, f);
	return st == ST_NOT_FOUND || st == ST_BUSY ? ST_OK : st;
}

static Status
add_items(Filling *f)
{
	Buf after = { 0 };
	Status st = goes_by_names(f->collection, f->page->from)
					? add_by_names(f, &after)
					: items_each(f->collection, f->page->from, add_item, f);

	buf_free(&after);
	return st;
}

/* ---- pages */

static Status
find_head(Client *c, Slice key, ElementsPage *page)
{
	Entry e = { 0 };
	Status st = op_peek_internal(c, key, &e);

	if (page->version != 0 && (st == ST_NOT_FOUND || (st == ST_OK && e.version != page->version)))
		return status_fail(ST_SNAPSHOT_GONE, "the key has changed or moved since its first page was read");
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? status_fail(st, "no such key") : st;
	page->version = e.version;
	page->expire_ms = e.expire_ms;
	return e.typed ? ST_OK : status_fail(ST_WRONG_TYPE, "this key is a string, and has no elements");
}

/*
 * Restores the first page's view of expired fields from page->from, because all pages of a hash have to leave out the
 * same fields. A position is a slot, plus the number of slots for each field that had expired at the first page. Only
 * the slot remains in page->from.
 */
static Status
resume_view(Collection *hash, ElementsPage *page)
{
	uint64_t expired = page->from / hash->count;
	Status st = ST_OK;
	Slice field;

	page->from %= hash->count;
	hash->view.now_ms = 0;
	if (expired > 0)
		st = fields_by_deadline(hash, expired - 1, &field, &hash->view.now_ms);
	if (st == ST_NOT_FOUND)
		return status_fail(ST_BAD_REQUEST, "this hash has no such position: send the one from the last page");
	return st;
}

/* Moves the view back before the old deadline of the first field that was renewed since the snapshot. */
static Status
show_renewed_fields(const Filling *f)
{
	Collection *hash = f->collection;
	const FieldView view = hash->view;
	uint64_t live;

	hash->view.now_ms = read_settled_time(f->snapshot);
	KV_TRY(fields_count_live(hash, &live));
	hash->view = view;
	for (uint64_t i = 0; i < live; i++) {
		uint64_t deadline = 0;
		Slice field;
		Status st = fields_by_deadline(hash, hash->count - live + i, &field, &deadline);

		if (st != ST_OK || deadline > view.now_ms)
			return st == ST_NOT_FOUND ? ST_OK : st;
		if (i < RENEWAL_LOOKS_MAX)
			st = hash_renewed_deadline(f->snapshot, f->key, &field, &(uint64_t){ deadline });
		parts_forget(hash->parts);
		if (st != ST_NOT_FOUND) {
			hash->view.now_ms = deadline - 1;
			return st;
		}
	}
	return ST_OK;
}

/* Reads one page. A first page that names a version continues a scan, and has all the fields that the scan counted. */
static Status
read_items(Client *c, Slice key, ElementsPage *page)
{
	Filling f = { .page = page, .begin = page->out->len, .snapshot = &c->snapshot, .key = key };
	bool continues = page->from != 0 || page->version != 0;
	Collection *collection;
	Status st;

	KV_TRY(find_head(c, key, page));
	KV_TRY(op_collection_open(c, key, TYPE_NONE, &collection));
	f.collection = collection;
	page->has_deadlines = fields_have_deadlines(collection);
	if (continues && page->has_deadlines && collection->count > 0)
		KV_TRY(resume_view(collection, page));
	else if (fields_have_expired(collection))
		KV_TRY(show_renewed_fields(&f));
	page->summary.type = collection->type;
	KV_TRY(fields_count_live(collection, &page->summary.count));
	st = add_items(&f);
	if (continues || collection->view.now_ms < c->snapshot.log_time)
		collection->view.live_until = 0;
	if (page->next == 0)
		return st;
	read_remember_first_page(&c->snapshot);
	page->next += collection->view.skipped + (collection->count - page->summary.count) * collection->count;
	return ST_OK;
}

/*
 * Reads a later page of a key that has expired since. The client has already used the first pages, so it gets the rest.
 */
static Status
read_expired_items(Client *c, Slice key, ElementsPage *page)
{
	const Snapshot present = c->snapshot;
	Status st;

	c->snapshot.now = c->snapshot.log_time = 1;
	st = read_items(c, key, page);
	c->snapshot.now = present.now;
	c->snapshot.log_time = present.log_time;
	return st;
}

Status
op_elements(Client *c, const ReadOptions *o, ElementsPage *page)
{
	size_t opened = op_collections_open_count();
	Buf memory = { 0 };
	Slice key;
	Status closed, st = op_begin_read(c, o);

	if (st == ST_OK)
		st = op_key_copy_in(page->key, page->space, &memory, &key);
	/* A client that names a snapshot or a version has seen the key, so a hash that has expired since is not hidden. */
	c->snapshot.hides_hashes = o->snapshot == 0 && page->version == 0;
	if (st == ST_OK) {
		bool begun = o->snapshot != 0 && page->version != 0 && page->from != 0 && !c->snapshot.past;
		Entry head;

		st = begun && op_peek_internal(c, key, &head) == ST_NOT_FOUND ? read_expired_items(c, key, page)
																	  : read_items(c, key, page);
	}
	c->snapshot.hides_hashes = true;
	closed = op_collections_close(opened);
	buf_free(&memory);
	return st != ST_OK ? st : closed;
}
