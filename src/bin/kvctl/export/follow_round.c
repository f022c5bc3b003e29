/*
 * follow_round.c - kvctl export --follow: reads the changed keys at one revision, and sends them as one transaction.
 *
 * This is one *round* of keeping a Redis up to date (follow.h). It is atomic so that Redis has a state that kvd once
 * had. The *marker*, a key that the transaction also writes, names that state. It is *whole* if no round is half done.
 *
 * Redis limits what a client has queued, so a very large round goes as several transactions. The marker is not whole
 * between them.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "activity/commands_clients.h"
#include "follow.h"
#include "kv_raw.h"
#include "port/clock.h"

#define STRINGS_AT_ONCE 4096
#define COLLECTIONS_AT_ONCE 256
#define LISTEN_EVERY_MS 50
#define PIN_AFTER_MS 1000
/* A key with at least this number of elements slows a round noticeably. */
#define LARGE_COUNT 100000
/* kvd-redis-server limits a transaction more than Redis does. */
#define KVD_TRANSACTION_BYTES (4u << 20)
#define KVD_TRANSACTION_COMMANDS 20000

/* A round reads locally, because any node that has applied its revision gives the same answer. */
static const kv_read_options any_node = { .read = KV_READ_LOCAL };

static kv_client *
reader_of_round(const Follow *f)
{
	return f->nearby != NULL ? f->nearby : f->ctl->client;
}

/* ---- transactions */

static Status
begin_transaction(Follow *f)
{
	KV_TRY(server_begin(f->export, follow_first_database(f->export), slice_str(EXPORT_MARKER)));
	/* From here on, WATCH guards the marker. */
	return target_check_marker(f);
}

/*
 * Commits the open transaction, which stores the marker *m. The check for other writers comes just before EXEC, so
 * another client's write can slip in only during one round trip.
 */
static Status
commit_transaction(Follow *f, const Marker *m)
{
	Export *e = f->export;
	bool partly = false;
	Status st;

	KV_TRY(server_settle(e));
	if (f->has_read) {
		KV_TRY(changes_check_cluster(f, reader_of_round(f)));
		KV_TRY(changes_listen(f));
	}
	KV_TRY(changes_check_history(f));
	/* kvd-redis-server counts a command when it is queued, and Redis when it runs. */
	st = target_check(f, e->target_is_kvd ? e->writes : f->committed_writes);
	if (st == ST_OK && f->must_compare && f->marker.is_whole)
		st = status_fail(ST_BUSY, "Redis has to be compared with kvd before the next round");
	if (st == ST_OK)
		st = server_commit(e, &partly);
	if (st == ST_OK) {
		const Buf old = f->stored;

		f->stored = f->storing;
		f->storing = old;
		f->marker = *m;
		f->committed_writes = e->writes;
		st = target_check(f, e->writes);
	}
	if (partly || st == ST_NO_SPACE)
		target_invalidate_marker(f);
	return partly ? ST_BAD_REQUEST : st;
}

static bool
transaction_is_full(const Follow *f)
{
	const Export *e = f->export;
	uint64_t bytes = e->bytes - e->bytes_before_transaction + e->server.out.len;

	return bytes >= f->transaction_max ||
		   (e->target_is_kvd && (bytes >= KVD_TRANSACTION_BYTES || e->n_queued >= KVD_TRANSACTION_COMMANDS));
}

static Status
split_transaction(Follow *f)
{
	Marker m = f->marker;

	m.is_whole = false;
	KV_TRY(target_write_marker(f, &m, slice_buf(&f->loaded)));
	KV_TRY(commit_transaction(f, &m));
	KV_TRY(begin_transaction(f));
	return export_to_server.database(f->export, f->database);
}

/*
 * Turns SNAPSHOT_GONE from a round's reads into the temporary status BUSY. The watch has no gap, so the next round can
 * read at a newer revision.
 */
static Status
repeat_if_gone(Status st)
{
	return st == ST_SNAPSHOT_GONE ? status_fail(ST_BUSY, "kvd's history has dropped the revision of a round")
								  : st;
}

Status
round_meanwhile(Follow *f)
{
	uint64_t now_ms = clock_mono_ms();

	if (transaction_is_full(f))
		KV_TRY(split_transaction(f));
	if (now_ms - f->listened_ms < LISTEN_EVERY_MS)
		return ST_OK;
	KV_TRY(changes_listen(f));
	KV_TRY(target_keep_alive(f));
	return now_ms - f->began_ms >= PIN_AFTER_MS ? follow_pin(f, &f->pin, f->at) : ST_OK;
}

/* ---- deletions */

static Status
delete_key(Follow *f, Slice key)
{
	KV_TRY(round_meanwhile(f));
	return server_write(f->export, key, (const Slice[]){ slice_str("UNLINK"), key }, 2);
}

/*
 * Deleted ranges, sorted by their start. Each end is raised to the greatest end so far, so only the last range that
 * starts before a key has to be looked at.
 */
typedef struct SortedRanges {
	DeletedRange *all;
	size_t n;
} SortedRanges;

static int
compare_starts(const void *a, const void *b)
{
	return slice_cmp(((const DeletedRange *) a)->start, ((const DeletedRange *) b)->start);
}

static bool
ranges_contain(const SortedRanges *r, Slice key)
{
	size_t low = 0, high = r->n;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (slice_cmp(r->all[middle].start, key) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low > 0 && (r->all[low - 1].end.len == 0 || slice_cmp(key, r->all[low - 1].end) < 0);
}

/* A TargetKeyVisit that deletes the key if it is in the SortedRanges `ranges`, or in any case if that is NULL. */
static Status
delete_if_in(Follow *f, Slice key, void *ranges)
{
	return key.len > 0 && (ranges == NULL || ranges_contain(ranges, key)) ? delete_key(f, key)
																		  : round_meanwhile(f);
}

static Status
delete_ranges(Follow *f, const KeyTable *ranges)
{
	SortedRanges r = { malloc(ranges->entries.len), ranges->n };
	Status st;

	if (r.all == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for %zu deleted ranges", r.n);
	memcpy(r.all, ranges->entries.data, ranges->entries.len);
	qsort(r.all, r.n, sizeof *r.all, compare_starts);
	for (DeletedRange *next = r.all + 1; next < r.all + r.n; next++)
		if (next->end.len > 0 && (next[-1].end.len == 0 || slice_cmp(next[-1].end, next->end) > 0))
			next->end = next[-1].end;
	st = target_each_key(f, f->database, delete_if_in, &r);
	free(r.all);
	return st;
}

static Status
delete_all(Follow *f)
{
	const Slice word[] = { slice_str("FLUSHDB"), slice_str("ASYNC") };
	bool may_flush = false;

	if (f->export->prefix == NULL)
		KV_TRY(obstacles_of_flush(f, &may_flush));
	if (!may_flush)
		return target_each_key(f, f->database, delete_if_in, NULL);
	return server_write(f->export, slice_of(NULL, 0), word, 2);
}

/* ---- keys */

/* Keys of one kind that are read together. */
typedef struct Batch {
	const ChangedKey *key[STRINGS_AT_ONCE];
	kv_bytes name[STRINGS_AT_ONCE];
	size_t n;
} Batch;

/*
 * Returns a changed key's deadline by kvctl's clock, or 0 if it has none. The deadline comes from the watch event,
 * because a read of the past gives the TTL that was left then.
 */
static uint64_t
deadline_of(const Follow *f, const ChangedKey *key)
{
	if (key->expire_ms == 0 || key->expire_ms >= DEADLINE_MAX)
		return min_u64(key->expire_ms, DEADLINE_MAX);
	return min_u64(key->expire_ms + (uint64_t) f->clock_ahead_ms, DEADLINE_MAX);
}

static bool
is_gone(const Follow *f, const ChangedKey *key)
{
	return key->is_deleted || (key->expire_ms != 0 && deadline_of(f, key) <= clock_wall_ms());
}

static Status
copy_string(Follow *f, const ChangedKey *key, const kv_item *item)
{
	if (!item->found)
		return delete_key(f, key->name);
	f->export->key = (ExportKey){ .name = key->name, .expire_ms = deadline_of(f, key) };
	f->elements++;
	return export_value(f->export, slice_kv(item->value), NULL);
}

static Status
copy_strings(Follow *f, const Batch *b)
{
	Status st = ST_OK;

	for (size_t done = 0; st == ST_OK && done < b->n;) {
		kv_items items;

		KV_TRY((Status) kv_raw_mget_some(reader_of_round(f), b->name + done, b->n - done, f->at, &any_node,
										 &items));
		for (size_t i = 0; st == ST_OK && i < items.n; i++)
			st = copy_string(f, b->key[done++], &items.items[i]);
		kv_items_free(&items);
	}
	return st;
}

static Status
copy_collection(Follow *f, const ChangedKey *key, kv_elements **elements)
{
	const kv_bytes name = { key->name.data, key->name.len };
	Status st = *elements != NULL
					? ST_OK
					: (Status) kv_elements_open(reader_of_round(f), name, f->at, &any_node, elements);
	const kv_collection *about;

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? delete_key(f, key->name) : name_key(key->name, st);
	about = kv_elements_about(*elements);
	f->elements += about->count;
	if (about->count > f->largest_count) {
		f->largest_count = about->count;
		KV_TRY(buf_set(&f->largest, key->name));
	}
	f->export->key = (ExportKey){ key->name, (CollectionType) about->type, about->count, deadline_of(f, key),
								  kv_raw_has_deadlines(*elements) };
	return export_value(f->export, slice_of(NULL, 0), *elements);
}

static Status
copy_collections(Follow *f, const Batch *b)
{
	kv_elements *elements[COLLECTIONS_AT_ONCE];
	Status st = ST_OK;

	kv_raw_elements_open_many(reader_of_round(f), b->name, b->n, f->at, &any_node, elements);
	for (size_t i = 0; i < b->n; i++) {
		if (st == ST_OK)
			st = copy_collection(f, b->key[i], &elements[i]);
		kv_elements_free(elements[i]);
	}
	return st;
}

static Status
copy_batch(Follow *f, Batch *b, bool strings)
{
	f->has_read |= b->n > 0;
	KV_TRY(strings ? copy_strings(f, b) : copy_collections(f, b));
	b->n = 0;
	return ST_OK;
}

static Status
copy_keys(Follow *f, const KeyTable *keys, bool strings)
{
	Batch b;

	b.n = 0;
	for (size_t i = 0; i < keys->n; i++) {
		const ChangedKey *key = key_table_at(keys, i);

		if ((key->type == TYPE_NONE) != strings)
			continue;
		if (is_gone(f, key)) {
			KV_TRY(delete_key(f, key->name));
			continue;
		}
		b.key[b.n] = key;
		b.name[b.n++] = (kv_bytes){ key->name.data, key->name.len };
		if (b.n == (strings ? STRINGS_AT_ONCE : COLLECTIONS_AT_ONCE))
			KV_TRY(copy_batch(f, &b, strings));
	}
	return copy_batch(f, &b, strings);
}

static Status
copy_database(Follow *f, const Changes *c)
{
	uint64_t keys[DATABASES] = { 0 }, clients;

	/* FLUSHALL also names databases that Redis lacks, or that its user may not select. */
	if (c->keys.n == 0) {
		KV_TRY(target_count_keys(f, keys, &clients));
		if (keys[f->database] == 0)
			return ST_OK;
	}
	KV_TRY(target_try_database(f, f->database));
	KV_TRY(export_to_server.database(f->export, f->database));
	kv_raw_set_database(reader_of_round(f), f->database);
	if (c->is_flushed)
		KV_TRY(delete_all(f));
	else if (c->ranges.n > 0)
		KV_TRY(delete_ranges(f, &c->ranges));
	KV_TRY(copy_keys(f, &c->keys, true));
	return copy_keys(f, &c->keys, false);
}

/* ---- functions, which the watch does not report */

static bool
are_same_libraries(const kv_answer *a, const kv_answer *b)
{
	if (a == NULL || b == NULL || a->count != b->count)
		return a == b;
	for (size_t i = 0; i < a->count; i++)
		if (!slice_eq(member_text(&a->elements[i], "library_code"),
					  member_text(&b->elements[i], "library_code")))
			return false;
	return true;
}

/* Sets Follow.clock_ahead_ms. The round trip makes exported TTLs a little longer, and never shorter. */
static Status
compare_clocks(Follow *f)
{
	const kv_bytes word = kv_str("TIME");
	uint64_t seconds, us;
	kv_answer *time;

	KV_TRY((Status) kv_call(f->ctl->client, &word, 1, NULL, &time));
	if (time->count == 2 && integer_parse_u64(slice_kv(time->elements[0].text), &seconds) &&
		integer_parse_u64(slice_kv(time->elements[1].text), &us))
		f->clock_ahead_ms = (int64_t) (clock_wall_ms() - seconds * 1000 - us / 1000);
	kv_answer_free(time);
	return ST_OK;
}

Status
round_look_around(Follow *f)
{
	kv_answer *list = NULL;

	KV_TRY(compare_clocks(f));
	if (f->export->prefix == NULL && f->export->writer.format != RDB_FOR_REDIS_5)
		KV_TRY(export_list_libraries(f->export, &list));
	f->libraries_differ |= !are_same_libraries(list, f->libraries);
	kv_answer_free(f->libraries);
	f->libraries = list;
	f->listed_ms = clock_mono_ms();
	return ST_OK;
}

/*
 * Reloads kvd's libraries into Redis if they may differ, and puts their names into `names`. All that kvctl has loaded
 * are deleted first, because a function may have moved to another library. Redis' own libraries stay.
 */
static Status
copy_libraries(Follow *f, Buf *names)
{
	uint64_t doomed;

	if (!f->libraries_differ || f->libraries == NULL)
		return buf_set(names, slice_buf(&f->loaded));
	KV_TRY(obstacles_of_libraries(f, false, &doomed));
	for (size_t start = 0, end = 0; end < f->loaded.len; end++) {
		const Slice word[] = { slice_str("FUNCTION"), slice_str("DELETE"),
							   slice_of(f->loaded.data + start, end - start) };

		if (f->loaded.data[end] != ' ')
			continue;
		KV_TRY(server_write(f->export, slice_of(NULL, 0), word, 3));
		start = end + 1;
	}
	for (size_t i = 0; i < f->libraries->count; i++) {
		KV_TRY(export_library(f->export, &f->libraries->elements[i]));
		KV_TRY(buf_append_slice(names, member_text(&f->libraries->elements[i], "library_name")));
		KV_TRY(buf_append(names, " ", 1));
	}
	return ST_OK;
}

/* ---- the round */

static Status
send_round(Follow *f, RoundKind kind, const Changes changes[DATABASES], Marker *m, Buf *libraries)
{
	const Slice unlink[] = { slice_str("UNLINK"), slice_str(EXPORT_MARKER) };
	Export *e = f->export;

	f->committed_writes = e->writes;
	KV_TRY(begin_transaction(f));
	for (f->database = 0; f->database < DATABASES; f->database++)
		if (changes_exist(&changes[f->database]))
			KV_TRY(copy_database(f, &changes[f->database]));
	KV_TRY(copy_libraries(f, libraries));
	if (kind == ROUND_LAST) {
		KV_TRY(export_to_server.database(e, follow_first_database(e)));
		KV_TRY(server_write(e, unlink[1], unlink, 2));
	} else {
		KV_TRY(target_write_marker(f, m, slice_buf(libraries)));
	}
	KV_TRY(commit_transaction(f, m));
	f->libraries_differ = false;
	return buf_set(&f->loaded, slice_buf(libraries));
}

Status
round_renew_marker(Follow *f)
{
	Marker m = f->marker;

	f->committed_writes = f->export->writes;
	KV_TRY(begin_transaction(f));
	KV_TRY(target_write_marker(f, &m, slice_buf(&f->loaded)));
	return commit_transaction(f, &m);
}

static Status
name_slow_key(Follow *f)
{
	if (f->largest_count < LARGE_COUNT || f->largest_count <= f->elements / 2 ||
		slice_eq(slice_buf(&f->largest), slice_buf(&f->told_largest)))
		return ST_OK;
	(void) !name_key(slice_buf(&f->largest),
					 status_fail(ST_BUSY,
								 "each change copies all of its %" PRIu64 " elements, which adds to the lag",
								 f->largest_count));
	follow_warn(f, status_detail());
	return buf_set(&f->told_largest, slice_buf(&f->largest));
}

Status
round_run(Follow *f, RoundKind kind, uint64_t time_ms)
{
	Marker m = {
		.cursor = f->position, .time_ms = time_ms, .last = f->last, .is_whole = kind != ROUND_BEFORE_COPY
	};
	Changes taken[DATABASES];
	Buf libraries = { 0 };
	Status st;

	f->at = (kv_at){ .revision = m.cursor - 1 };
	f->began_ms = clock_mono_ms();
	f->elements = f->largest_count = 0;
	f->has_read = false;
	f->in_round = true;
	changes_take(f, taken);
	st = repeat_if_gone(send_round(f, kind, taken, &m, &libraries));
	f->in_round = false;
	f->longest_round_ms = max_u64(f->longest_round_ms, clock_mono_ms() - f->began_ms);
	kv_raw_set_database(reader_of_round(f), 0);
	revert_end(&f->pin);
	f->pin = (RevertSteps){ 0 };
	if (st == ST_OK)
		f->base = m.cursor;
	else if (changes_put_back(f, taken) != ST_OK)
		st = ST_OUT_OF_MEMORY;
	changes_free(taken);
	buf_free(&libraries);
	return st == ST_OK ? name_slow_key(f) : st;
}
