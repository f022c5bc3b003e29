/*
 * cmd_read.c - GET, SCAN, COUNT, ESTIMATE.
 *
 * These are the reads of the binary protocol. This file has their wire format, and backend/ops.h does the work. A
 * range may be of any size, so SCAN answers with one *page* of it at a time.
 *
 * A page is limited in bytes here, and op_scan() limits the keys that it may step over. The read ends before the page
 * is sent, so a slow client does not keep the storage engine from freeing memtables and files.
 */
#include "backend/activity.h"
#include "backend/elements.h"
#include "backend/key_count.h"
#include "kv_client.h"
#include "storage/read_time.h"

/* The fixed part of the answer to SCAN: the snapshot, the count of entries, a flag that more follow, and zeros. */
#define SCAN_HEAD 16
/* The fixed part of each entry: the lengths of key and value, the version and the TTL. */
#define SCAN_ITEM 24
/* The size of an entry's type and count, which follow its attributes with PROTO_SCAN_TYPED. */
#define SCAN_TYPE 8

/*
 * Looks the key up without copying it. The bytes before it are restored afterwards, because the request may run again.
 */
static Status
get_in_place(Client *c, const Request *r, uint8_t space, Entry *e)
{
	Slice key = slice_of(r->payload + PROTO_READ_PREFIX, r->header.length - PROTO_READ_PREFIX);
	uint8_t *before = r->payload + PROTO_READ_PREFIX - OP_KEY_ROOM, kept[OP_KEY_ROOM];
	Status st;

	KV_TRY(op_check_key(key));
	memcpy(kept, before, sizeof kept);
	st = op_get_internal(c, op_key_in(key, space), e);
	memcpy(before, kept, sizeof kept);
	return st == ST_NOT_FOUND ? status_fail(st, "no such key") : st;
}

Status
cmd_get(Client *c, const Request *r)
{
	ReadOptions o = { 0 };
	Entry e;
	uint8_t space = KEYSPACE_USER;
	Status st = decode_read_prefix(r, &o, &space);

	if (st == ST_OK)
		st = op_begin_read(c, &o);
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	st = get_in_place(c, r, space, &e);
	if (st != ST_OK)
		return answer_error(
			c, r, st, c->read.freshness == READ_LOCAL_TOLD && st != ST_SNAPSHOT_GONE ? op_snapshot(c) : 0);
	return attributes_size(r) == 0 ? answer_value(c, r, &e) : answer_value_with_attributes(c, r, &e);
}

bool
get_at_once(Client *c, const Request *r, Status *st)
{
	uint8_t *key = r->payload + PROTO_READ_PREFIX;
	size_t len = r->header.length;
	Entry e;
	bool done = false;

	_Static_assert(PROTO_READ_PREFIX == GLANCE_FRONT, "as rights_at_a_glance() wants it");
	/* The read has to be linearizable and name no version, so that the 8 bytes in front of the key are 0. */
	if (len <= PROTO_READ_PREFIX || (r->header.flags | r->header.status) != 0 ||
		get_u32(r->payload) != READ_LINEARIZABLE || get_u64(key - 8) != 0 || !op_begin_read_at_once(c))
		return false;
	if (permissions_at_a_glance(r->payload, len)) {
		Slice internal = op_key_plain(slice_of(key, len - PROTO_READ_PREFIX), KEYSPACE_USER);

		hot_keys_read(internal);
		*st = kvstore_get(&c->snapshot, internal, &e);
		key[-1] = 0;
		/* An outdated log time or a collection needs the general path, cmd_get(). */
		done = !c->snapshot.time_behind && !(*st == ST_OK && e.typed);
	}
	if (done) {
		count_command(PROTO_GET);
		activity_requests("get", 1);
		if (*st == ST_OK)
			*st = answer_value(c, r, &e);
		else
			*st = answer_error(c, r, *st == ST_NOT_FOUND ? status_fail(*st, "no such key") : *st, 0);
	}
	op_end_read(c);
	return done;
}

/* ---- ranges --------------------------------------------------------------- */

typedef struct RangeRequest {
	KeyRange range;
	Lsn snapshot;
	uint32_t limit, page_bytes, flags;
	/* The bytes of attributes that each entry of the answer has. */
	size_t attributes;
} RangeRequest;

static Status
decode_range(const Request *r, uint32_t flags_allowed, RangeRequest *q)
{
	Reader reader = reader_of(r->payload, r->header.length);
	uint32_t start_len, end_len;

	*q = (RangeRequest){ 0 };
	(void) reader_take(&reader, PROTO_READ_PREFIX);
	q->snapshot = read_u64(&reader);
	q->limit = read_u32(&reader);
	q->page_bytes = read_u32(&reader);
	q->flags = read_u32(&reader);
	start_len = read_u32(&reader);
	end_len = read_u32(&reader);
	q->range.start = read_bytes(&reader, start_len);
	q->range.end = read_bytes(&reader, end_len);
	q->range.after_start = (q->flags & PROTO_RANGE_AFTER_START) != 0;
	q->range.unbounded = (q->flags & PROTO_RANGE_UNBOUNDED) != 0;
	q->range.allowed = (q->flags & PROTO_RANGE_ALLOWED) != 0;
	q->range.heads = (q->flags & PROTO_SCAN_TYPED) != 0;
	if (reader_ok(&reader))
		KV_TRY(decode_slots(&reader, &q->range, (q->flags & PROTO_RANGE_SLOTS) != 0));
	if (!reader_ok(&reader) || reader_left(&reader) != 0)
		return status_fail(ST_BAD_REQUEST, "the sizes of start and end do not fit the request");
	if ((q->flags & ~flags_allowed) != 0 || (q->range.unbounded && end_len != 0))
		return status_fail(ST_BAD_REQUEST, "bad flags %u of a range", q->flags);
	if (start_len > KV_KEY_MAX || end_len > KV_KEY_MAX)
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %d bytes", KV_KEY_MAX);
	q->attributes = attributes_size(r);
	return ST_OK;
}

static Status
begin_range_read(Client *c, const Request *r, RangeRequest *q)
{
	ReadOptions o = { 0 };

	KV_TRY(decode_read_prefix(r, &o, &q->range.space));
	o.snapshot = q->snapshot;
	return op_begin_read(c, &o);
}

/* A page of entries, as it is being made. */
typedef struct Page {
	/* The offset in Client.out at which the page's entries begin, and the most bytes that they may have. */
	size_t from, bytes;
	/* The size of an entry without its key and value. */
	size_t head;
	uint32_t count, limit;
	bool keys_only, attributes, typed;
} Page;

/* Append the entry, unless the page is full: then it is left out. */
static Status
page_add(Client *c, void *arg, const Entry *e, bool *stop)
{
	Page *p = arg;
	uint8_t *item;
	Slice key = op_key_given(e->key);
	Slice value = p->keys_only || e->typed ? slice_of(NULL, 0) : e->value;
	Summary summary;

	*stop = p->count > 0 && (c->out.len - p->from + p->head + e->key.len + value.len > p->bytes ||
							 (p->limit != 0 && p->count >= p->limit));
	if (*stop)
		return ST_OK;
	KV_TRY(buf_reserve(&c->out, p->head + key.len + value.len));
	item = c->out.data + c->out.len;
	put_u32(item, (uint32_t) key.len);
	put_u32(item + 4, (uint32_t) value.len);
	put_u64(item + 8, e->version);
	put_u64(item + 16, op_ttl_left(c, e->expire_ms));
	if (p->attributes)
		put_attributes(item + SCAN_ITEM, e);
	if (p->typed) {
		KV_TRY(entry_summary(e, &summary));
		put_u64(item + p->head - SCAN_TYPE, (uint64_t) summary.type << PROTO_TYPE_SHIFT | summary.count);
	}
	memcpy(item + p->head, key.data, key.len);
	if (value.len > 0)
		memcpy(item + p->head + key.len, value.data, value.len);
	c->out.len += p->head + key.len + value.len;
	p->count++;
	return ST_OK;
}

/* Appends one page of the scan to the answer that was begun at `at`. */
static Status
scan_page(Client *c, const RangeRequest *q, size_t at)
{
	static const uint8_t more[] = { [SCAN_STOPPED] = PROTO_MORE, [SCAN_PAUSED] = PROTO_MORE_BEHIND };
	uint8_t head[SCAN_HEAD] = { 0 };
	Page p = { .bytes = q->page_bytes == 0 ? PROTO_PAGE_DEFAULT : q->page_bytes,
			   .head = SCAN_ITEM + q->attributes + (q->range.heads ? SCAN_TYPE : 0),
			   .attributes = q->attributes != 0,
			   .typed = q->range.heads,
			   .limit = q->limit,
			   .keys_only = (q->flags & PROTO_SCAN_KEYS_ONLY) != 0 };
	ScanEnd end;

	if (p.bytes > PROTO_PAGE_MAX)
		p.bytes = PROTO_PAGE_MAX;
	KV_TRY(buf_append(&c->out, head, sizeof head));
	p.from = c->out.len;
	KV_TRY(op_scan(c, &q->range, (q->flags & PROTO_SCAN_REVERSE) != 0, p.keys_only, page_add, &p, &end));
	/* After a paused scan, the last key that was examined follows the entries. */
	if (end == SCAN_PAUSED)
		KV_TRY(buf_append_slice(&c->out, op_key_at_sort_key(slice_buf(&c->key))));
	read_remember_first_page(&c->snapshot);
	put_u64(answer_at(c, at), op_snapshot(c));
	put_u32(answer_at(c, at) + 8, p.count);
	answer_at(c, at)[12] = more[end];
	return ST_OK;
}

Status
cmd_scan(Client *c, const Request *r)
{
	uint32_t allowed = PROTO_SCAN_REVERSE | PROTO_SCAN_KEYS_ONLY | PROTO_RANGE_UNBOUNDED |
					   PROTO_RANGE_AFTER_START | PROTO_RANGE_SLOTS | PROTO_RANGE_ALLOWED | PROTO_SCAN_TYPED;
	RangeRequest q;
	size_t at;
	Status st = decode_range(r, allowed, &q);

	if (st == ST_OK)
		st = begin_range_read(c, r, &q);
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	KV_TRY(answer_begin_read(c, &at));
	return answer_done(c, r, at, scan_page(c, &q, at));
}

Status
cmd_count(Client *c, const Request *r)
{
	uint8_t head[24] = { 0 };
	uint64_t count = 0;
	ScanEnd end = SCAN_DONE;
	RangeRequest q;
	size_t at;
	Status st = decode_range(
		r, PROTO_RANGE_UNBOUNDED | PROTO_RANGE_AFTER_START | PROTO_RANGE_SLOTS | PROTO_RANGE_ALLOWED, &q);

	if (q.limit == 0 || q.limit > PROTO_COUNT_STEP)
		q.limit = PROTO_COUNT_STEP;
	if (st == ST_OK)
		st = begin_range_read(c, r, &q);
	if (st == ST_OK && (q.page_bytes != 0 || q.attributes != 0))
		st = status_fail(ST_BAD_REQUEST, "COUNT has no page size and no attributes");
	if (st == ST_OK)
		st = op_count(c, &q.range, q.limit, &count, &end);
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	read_remember_first_page(&c->snapshot);
	put_u64(head, op_snapshot(c));
	put_u64(head + 8, count);
	head[16] = end != SCAN_DONE;
	KV_TRY(answer_begin_read(c, &at));
	KV_TRY(buf_append(&c->out, head, sizeof head));
	if (end != SCAN_DONE)
		KV_TRY(buf_append_slice(&c->out, op_key_at_sort_key(slice_buf(&c->key))));
	answer_end(c, r, at);
	return ST_OK;
}

/* The size of the answer to ESTIMATE: keys, entries, tombstones, bytes, bytes on disk, cuts, and zeros. */
#define ESTIMATE_SIZE 48

static Status
estimate_range(Client *c, const Request *r, EntrySum *sum, uint64_t *keys, uint32_t *cuts)
{
	RangeRequest q;

	KV_TRY(decode_range(r, PROTO_RANGE_UNBOUNDED | PROTO_RANGE_AFTER_START | PROTO_RANGE_SLOTS, &q));
	if (q.snapshot != 0 || q.limit != 0 || q.page_bytes != 0)
		return status_fail(ST_BAD_REQUEST, "ESTIMATE uses the current data: snapshot, most entries "
										   "and page size must be 0");
	if (r->payload[1] != 0)
		return status_fail(ST_BAD_REQUEST, "ESTIMATE uses the current data: its read prefix has no flags");
	KV_TRY(begin_range_read(c, r, &q));
	KV_TRY(op_estimate(c, &q.range, sum, cuts));
	return key_count_of_range(c, &q.range, sum, keys);
}

Status
cmd_estimate(Client *c, const Request *r)
{
	uint8_t answer[ESTIMATE_SIZE] = { 0 };
	EntrySum sum = { 0 };
	uint32_t cuts = 0;
	size_t at;
	uint64_t keys = 0;
	Status st = estimate_range(c, r, &sum, &keys, &cuts);

	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	put_u64(answer, keys);
	put_u64(answer + 8, sum.entries);
	put_u64(answer + 16, sum.tombstones);
	put_u64(answer + 24, sum.bytes);
	put_u64(answer + 32, sum.disk_bytes);
	put_u32(answer + 40, cuts);
	KV_TRY(answer_begin_read(c, &at));
	KV_TRY(buf_append(&c->out, answer, sizeof answer));
	answer_end(c, r, at);
	return ST_OK;
}
