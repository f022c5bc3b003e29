/*
 * deletion.c - what comes before and after a deletion of many keys (backend/deletion.h). Runs in a backend.
 *
 * A mistaken FLUSHALL or range deletion should be traceable, and possible to undo. kvd keeps old versions of keys (its
 * *history*), but only up to a size, which a large deletion could exceed at once. So beforehand this file estimates the
 * bytes to be deleted, and if they are many, has history keep the present state beyond that limit. Afterwards it
 * reports the deletion in the server's message log, with the kvctl command that undoes it.
 */
#include "backend/deletion.h"

#include <inttypes.h>
#include <unistd.h>

#include "backend/audit.h"
#include "backend/log_share.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/kv_assert.h"
#include "storage/history.h"
#include "storage/history_keep.h"
#include "storage/history_request.h"
#include "storage/limit_uncached.h"
#include "storage/range.h"
#include "storage/shard.h"
#include "storage/size_limit.h"
#include "storage/part_keys.h"
#include "txn_view.h"
#include "types/collection.h"

/*
 * A line in the server's log shows at most this many bytes of each bound. Longer ones are cut, which widens the range.
 */
#define BOUND_SHOWN 200
#define DIR_SHOWN 200
/* A deletion with this many bytes is large, however few keys it has. */
#define LARGE_BYTES (UINT64_C(1) << 20)
/* The size of many single keys is estimated from this number of them. */
#define SAMPLED_KEYS 32

/* ---- before the deletion */

static Status
measure_range(Slice first, Slice last, uint64_t *bytes)
{
	for (int i = first.data[0]; i <= KEYSPACE_LAST; i++) {
		uint8_t space = (uint8_t) i;
		Slice from = space == first.data[0] ? first : slice_of(&space, 1);
		EntrySum sum;
		uint32_t cuts;

		if (slice_cmp(from, last) >= 0)
			break;
		KV_TRY(kvstore_estimate(from, space == last.data[0] ? last : range_space_end(space), false, &sum,
								&cuts));
		KV_TRY(parts_add_estimate(from, space == last.data[0] ? last : range_space_end(space), &sum));
		*bytes += sum.bytes;
	}
	return ST_OK;
}

/* Adds the bytes of the range that have this limit's prefix. */
static Status
measure_prefix(const SizeLimit *l, Slice first, Slice last, uint64_t *bytes)
{
	uint8_t key[1 + SIZE_LIMIT_PREFIX_MAX] = { l->space };
	Slice start = slice_of(key, 1U + l->len);
	Buf end = { 0 };
	bool endless;
	Status st;

	if (size_limit_spans_databases(l))
		return measure_range(first, last, bytes);
	memcpy(key + 1, l->prefix, l->len);
	st = slice_prefix_end(start, &end, &endless);
	if (st == ST_OK)
		st = measure_range(slice_cmp(first, start) > 0 ? first : start,
						   slice_cmp(last, slice_buf(&end)) < 0 ? last : slice_buf(&end), bytes);
	buf_free(&end);
	return st;
}

static bool
lies_in_cache(const SizeLimits *t, const SizeLimit *l)
{
	const SizeLimit *around = l->len > 0 ? size_limits_find(t, l->space, slice_of(l->prefix, l->len - 1U))
										 : size_limits_spanning(t);

	return around != NULL && around != l && around->kind == LIMIT_CACHE;
}

/*
 * Counts the bytes outside of caches where keys are hashed. If the count gives up or fails, *bytes keeps the estimate
 * of all keys, so the deletion can be undone. It also does for a deletion in steps, which begins at a key and would
 * otherwise count in each step.
 */
static Status
measure_hashed(Slice first, Slice last, uint64_t *bytes)
{
	uint64_t counted;

	if (first.len <= op_key_before() && limit_count_uncached(first, last, &counted) == ST_OK)
		*bytes = counted;
	return ST_OK;
}

/*
 * Estimates the bytes of a range outside of caches. Cached keys may go at any time, so history does not grow for their
 * sake (rule Z5).
 */
static Status
measure_outside_caches(Slice first, Slice last, uint64_t *bytes)
{
	const SizeLimits *t = size_limits();
	uint64_t cached = 0;

	KV_TRY(measure_range(first, last, bytes));
	for (const SizeLimit *l = t->limit; l < t->limit + t->n; l++) {
		bool is_cache = l->kind == LIMIT_CACHE;

		if (is_cache == lies_in_cache(t, l))
			continue;
		if (l->len > 0 && shard_is_hashed())
			return measure_hashed(first, last, bytes);
		KV_TRY(measure_prefix(l, first, last, is_cache ? &cached : bytes));
	}
	*bytes -= cached < *bytes ? cached : *bytes;
	return ST_OK;
}

/* Has history keep the `bytes` that are about to be deleted, or logs a warning. `measured` is the estimate's status. */
static void
pin_history(Status measured, uint64_t bytes)
{
	Status st = measured == ST_OK ? history_keep_deleted(bytes) : measured;

	if (st != ST_OK && st != ST_NOT_LEADER)
		elog(LOG_LEVEL_WARNING, "history keeps the next deletion only within history_max_size: %s",
			 status_detail());
}

Status
deletion_prepare(Slice first, Slice last)
{
	bool reads = kvstore_is_reading();
	uint64_t bytes = 0;
	Snapshot s;
	Status st;

	if (!replstate_may_lead())
		return ST_OK;
	/* History may have to write a file, which would block the pool. */
	if (my_client->pooled)
		return client_require_backend(my_client);
	if (!reads)
		kvstore_begin_own_read(&s);
	st = measure_outside_caches(first, last, &bytes);
	if (!reads)
		kvstore_end_read();
	pin_history(st, bytes);
	return ST_OK;
}

/* ---- the command that undoes a deletion */

static bool
is_plain(uint8_t c)
{
	return c >= ' ' && c <= '~' && c != '\'' && c != '\\';
}

static bool
needs_escapes(Slice word)
{
	for (size_t i = 0; i < word.len; i++)
		if (!is_plain(word.data[i]))
			return true;
	return false;
}

/* Appends an option with its argument in shell quotes, or nothing if the argument is empty. */
static Status
put_option(Buf *out, const char *option, Slice word)
{
	if (word.len == 0)
		return ST_OK;
	KV_TRY(buf_printf(out, " %s '", option));
	for (size_t i = 0; i < word.len; i++)
		KV_TRY(buf_printf(out, is_plain(word.data[i]) ? "%c" : "\\x%02x", word.data[i]));
	return buf_append(out, "'", 1);
}

static Slice
shown_part(Slice bound)
{
	return slice_of(bound.data, bound.len < BOUND_SHOWN ? bound.len : BOUND_SHOWN);
}

/* Chooses the bounds that the undo command names. If they form a prefix, sets *is_prefix and leaves *end empty. */
static Status
choose_bounds(const BulkDeletion *d, Slice *start, Buf *end, bool *is_prefix)
{
	bool endless = false;

	*start = d->start.len == 1 && d->start.data[0] == 0 ? slice_of(NULL, 0) : shown_part(d->start);
	*is_prefix = false;
	if (start->len > 0 && d->end.len > 0) {
		KV_TRY(slice_prefix_end(*start, end, &endless));
		*is_prefix = !endless && slice_eq(slice_buf(end), d->end);
	}
	buf_clear(end);
	if (*is_prefix)
		return ST_OK;
	if (d->end.len <= BOUND_SHOWN)
		return buf_append_slice(end, d->end);
	KV_TRY(slice_prefix_end(shown_part(d->end), end, &endless));
	if (endless)
		buf_clear(end);
	return ST_OK;
}

/*
 * Appends "kvctl". Under kvd-redis-server it adds the data directory, because kvctl cannot use that server's port, and
 * another server may have the default one.
 */
static Status
put_kvctl(Buf *out)
{
	char dir[DIR_SHOWN];

	if (!config.redis_only)
		return buf_printf(out, "kvctl");
	if (getcwd(dir, sizeof dir) == NULL || needs_escapes(slice_str(dir)))
		return buf_printf(out, "kvctl -D DIR");
	return buf_printf(out, "kvctl -D '%s'", dir);
}

static Status
put_restore(Buf *out, const BulkDeletion *d, uint64_t before, Buf *end)
{
	uint64_t number;
	const Ownership *shards = shard_table(&number);
	bool is_prefix;
	Slice start;

	KV_TRY(choose_bounds(d, &start, end, &is_prefix));
	KV_TRY(put_kvctl(out));
	KV_TRY(buf_printf(out, " %srestore --at %" PRIu64 " --missing",
					  needs_escapes(start) || needs_escapes(slice_buf(end)) ? "-e " : "", before));
	if (shards != NULL)
		KV_TRY(buf_printf(out, " --shard %u", (unsigned) shards->self));
	if (d->kind != DELETES_ALL && d->database != DELETION_SEVERAL_DATABASES)
		KV_TRY(buf_printf(out, " --database %d", d->database));
	KV_TRY(put_option(out, is_prefix ? "--prefix" : "--start", start));
	return put_option(out, "--end", slice_buf(end));
}

/* Appends the command that undoes the deletion. Appends nothing if only a backup can undo it. */
static Status
put_undo(Buf *out, const BulkDeletion *d, uint64_t version)
{
	Lsn at = version != 0 ? shard_position(version) : kvstore_applied();
	Buf end = { 0 };
	Status st;

	if (d->kind == DELETES_BY_SWAP) {
		KV_TRY(put_kvctl(out));
		return buf_printf(out, " redis SWAPDB %d %d", d->database, d->other);
	}
	if (!history_begun())
		return ST_OK;
	st = put_restore(out, d, shard_version(at - 1), &end);
	buf_free(&end);
	return st;
}

/* ---- was the deletion large? Estimates cannot tell, because they include what history keeps. */

typedef struct Weight {
	Snapshot before;
	uint64_t items, bytes;
} Weight;

static Status
add_weight(Weight *w, Entry *e)
{
	Head head = { 0 };
	EntrySum parts = { 0 };

	if (e->typed) {
		KV_TRY(kvstore_complete_head(e));
		KV_TRY(head_decode(e->value, &head));
	}
	if (head.generation != 0) {
		Buf next = { 0 };
		Status st = buf_set_next(&next, e->key);

		if (st == ST_OK)
			st = parts_add_estimate(e->key, slice_buf(&next), &parts);
		buf_free(&next);
		KV_TRY(st);
	}
	w->items += 1 + head.count;
	w->bytes += e->key.len + e->value.len + parts.bytes;
	return ST_OK;
}

/* Adds an entry's weight. Returns BUSY once the deletion is large, which ends the weighing like any failure. */
static Status
weigh_entry(Weight *w, Entry *e)
{
	KV_TRY(add_weight(w, e));
	return w->items < DELETION_LARGE_ITEMS && w->bytes < LARGE_BYTES ? ST_OK : ST_BUSY;
}

static Status
weigh_range(Weight *w, Slice first, Slice last)
{
	Scan *scan;
	Entry e;
	Status st;

	KV_TRY(kvstore_scan_open(&w->before, first, last, false, false, true, &scan));
	kvstore_scan_keys_only(scan);
	do {
		st = kvstore_scan_next(scan, &e);
		if (st == ST_OK)
			st = weigh_entry(w, &e);
	} while (st == ST_OK);
	kvstore_scan_close(scan);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Weighs the keys from `start` to `end`, as clients name them. Where keys are hashed, both bounds have to be empty. */
static Status
weigh_database(Weight *w, int database, Slice start, Slice end)
{
	uint8_t space = (uint8_t) (KEYSPACE_USER + database);
	Buf bounds = { 0 };
	Status st = buf_printf(&bounds, "%c", space);

	if (st == ST_OK)
		st = buf_append_slice(&bounds, start);
	if (st == ST_OK)
		st = buf_append(&bounds, &space, 1);
	if (st == ST_OK)
		st = buf_append_slice(&bounds, end);
	if (st == ST_OK)
		st = weigh_range(w, slice_of(bounds.data, 1 + start.len),
						 end.len > 0 ? slice_of(bounds.data + 1 + start.len, 1 + end.len)
									 : range_space_end(space));
	buf_free(&bounds);
	return st;
}

/*
 * Weighs the keys that `ops` delete. With a weak ack the version is not known, so a key may be gone already. Such a key
 * still counts.
 */
static Status
weigh_step(Weight *w, Slice ops)
{
	Reader reader = reader_of(ops.data, ops.len);
	Op op;

	while (reader_left(&reader) > 0) {
		Entry e;
		Status st;

		KV_TRY(op_decode(&reader, &op));
		st = kvstore_peek(&w->before, op.key, &e);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		e.key = op.key;
		KV_TRY(weigh_entry(w, &e));
	}
	return ST_OK;
}

static Status
weigh_deletion(Weight *w, const BulkDeletion *d)
{
	if (d->kind == DELETES_KEYS)
		return ST_BUSY;
	if (d->ops.len > 0)
		return weigh_step(w, d->ops);
	if (d->first.len > 0)
		return weigh_range(w, d->first, d->last);
	if (d->kind == DELETES_RANGE && shard_is_hashed())
		return ST_BUSY;
	for (int i = 0; KEYSPACE_USER + i <= KEYSPACE_LAST; i++)
		if (d->kind == DELETES_ALL || i == d->database || (d->kind == DELETES_BY_SWAP && i == d->other))
			KV_TRY(weigh_database(w, i, d->start, d->end));
	return ST_OK;
}

/*
 * May the deletion have been large? This weighs the keys as they were before its record, and says yes if in doubt. A
 * repeated request is never large.
 */
static bool
may_be_large(const BulkDeletion *d, uint64_t version)
{
	bool reads = kvstore_is_reading();
	Weight w = { .before = { .at = kvstore_applied(), .log_time = kvstore_clock() } };
	Status st = ST_BUSY;
	Snapshot s;

	if (d->repeated)
		return false;
	if (version != 0 && shard_position(version) < w.before.at)
		w.before.at = shard_position(version);
	if (!reads)
		kvstore_begin_own_read(&s);
	if ((version != 0 || d->ops.len > 0) && w.before.at >= history_floor())
		st = weigh_deletion(&w, d);
	if (!reads)
		kvstore_end_read();
	return st != ST_OK;
}

/* ---- after the deletion */

static const struct {
	const char *logged, *audited;
} names[] = { [DELETES_RANGE] = { "a range deletion", "range deletion" },
			  [DELETES_DATABASE] = { "FLUSHDB", "flushdb" },
			  [DELETES_ALL] = { "FLUSHALL", "flushall" },
			  [DELETES_BY_SWAP] = { "SWAPDB", "swapdb" },
			  [DELETES_KEYS] = { "a deletion of many keys", "deletion of many keys" } };

static void
write_lines(const BulkDeletion *d, Status outcome, uint64_t version, Slice undo)
{
	const Identity *who = identity();
	const char *subject = who->user[0] != '\0' ? "user " : "a client without a login";
	uint32_t line = log_share_take(who->user);
	UserNetwork from = { .family = who->family, .bits = who->family == 4 ? 32 : 128 };
	char address[USER_NETWORK_TEXT] = "an unknown address";
	Slice advice = undo.len > 0 ? undo : slice_str("use a backup, because history has not begun");

	memcpy(from.address, who->address, sizeof from.address);
	if (who->family != 0)
		user_network_text(&from, address);
	address[strcspn(address, "/")] = '\0';
	if (line <= LOG_SHARE_LINES || may_be_large(d, version))
		elog(LOG_LEVEL_LOG, "%s%s at %s %s %s; to undo it: %.*s", subject, who->user, address,
			 outcome == ST_OK ? "has run" : "may have run", names[d->kind].logged, (int) advice.len,
			 (const char *) advice.data);
	if (line == LOG_SHARE_LINES + 1)
		elog(LOG_LEVEL_LOG,
			 "%s%s at %s runs many flushes or range deletions; for up to a minute only the large ones are "
			 "logged here",
			 subject, who->user, address);
	audit(names[d->kind].audited, undo, outcome);
}

void
deletion_log(const BulkDeletion *d, Status outcome, uint64_t version)
{
	char why[STATUS_DETAIL_MAX];
	Buf undo = { 0 };

	if (outcome != ST_OK && outcome != ST_OUTCOME_UNKNOWN)
		return;
	memcpy(why, status_detail(), strlen(status_detail()) + 1);
	if (put_undo(&undo, d, version) == ST_OK)
		write_lines(d, outcome, version, slice_buf(&undo));
	else
		elog(LOG_LEVEL_WARNING, "a line about %s is missing: %s", names[d->kind].logged, status_detail());
	buf_free(&undo);
	(void) status_fail(outcome, "%s", why);
}

static Slice
bound_given(Slice internal)
{
	return internal.len > op_key_before() ? op_key_given(internal) : slice_of(NULL, 0);
}

static void
log_range(Slice first, Slice last, Status outcome, uint64_t version, Lsn since)
{
	BulkDeletion d = { .database = first.data[0] - KEYSPACE_USER, .first = first, .last = last };

	d.start = bound_given(first);
	d.end = bound_given(last);
	d.repeated = version != 0 && shard_position(version) < since;
	deletion_log(&d, outcome, version);
}

void
deletion_log_ops(Slice ops, Status outcome, uint64_t version, Lsn since)
{
	Reader reader = reader_of(ops.data, ops.len);
	Op op;

	while (reader_left(&reader) > 0 && op_decode(&reader, &op) == ST_OK)
		if (op.kind == OP_DELETE_RANGE)
			log_range(op.key, op.value, outcome, version, since);
}

void
deletion_record_step(uint64_t *first_step, uint64_t version)
{
	Status st = ST_OK;

	if (*first_step == 0)
		*first_step = version;
	else if (version > *first_step)
		st = history_link_step(shard_position(version), shard_position(*first_step));
	if (st != ST_OK && st != ST_NOT_LEADER)
		elog(LOG_LEVEL_WARNING, "restore --before %" PRIu64 " will undo only one step of its deletion: %s",
			 version, status_detail());
}

/* ---- many single keys */

/* Finds the next deletion of a client's key. A flush and SWAPDB delete silently, and have their own lines. */
static bool
next_deleted_key(Reader *ops, Op *op)
{
	while (reader_left(ops) > 0 && op_decode(ops, op) == ST_OK)
		if (op->kind == OP_DELETE && op->cause != CAUSE_SILENT && op->key.data[0] >= KEYSPACE_USER &&
			op->key.data[0] <= KEYSPACE_LAST)
			return true;
	return false;
}

static uint64_t
count_deleted_keys(Slice ops, uint64_t most)
{
	Reader reader = reader_of(ops.data, ops.len);
	uint64_t n = 0;
	Op op;

	while (n < most && next_deleted_key(&reader, &op))
		n++;
	return n;
}

bool
deletion_has_many_keys(Slice ops)
{
	return count_deleted_keys(ops, DELETION_LARGE_ITEMS) == DELETION_LARGE_ITEMS;
}

/*
 * Adds the weight of one deleted key. Its operation counts, too, because the record can push the state before it out of
 * the history.
 */
static Status
weigh_deleted_key(Weight *w, const Op *op)
{
	const SizeLimit *limit = size_limits_find(size_limits(), op->key.data[0], op_key_given(op->key));
	Entry e;
	Status st;

	/* History does not grow for the keys of a cache (rule Z5). */
	if (limit != NULL && limit->kind == LIMIT_CACHE)
		return ST_OK;
	w->bytes += op_encoded_size(op);
	st = kvstore_peek(&w->before, op->key, &e);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	e.key = op->key;
	return add_weight(w, &e);
}

void
deletion_prepare_keys(Slice ops)
{
	uint64_t stride = count_deleted_keys(ops, UINT64_MAX) / SAMPLED_KEYS;
	Reader reader = reader_of(ops.data, ops.len);
	bool reads = kvstore_is_reading();
	Weight w = { 0 };
	Status st = ST_OK;
	Snapshot s;
	Op op;

	KV_DEBUG_ASSERT(!my_client->pooled);
	if (!replstate_may_lead() || stride == 0)
		return;
	if (!reads)
		kvstore_begin_own_read(&s);
	w.before = (Snapshot){ .at = kvstore_applied(), .log_time = kvstore_clock() };
	for (uint64_t i = 0; st == ST_OK && next_deleted_key(&reader, &op); i++)
		if (i % stride == 0)
			st = weigh_deleted_key(&w, &op);
	if (!reads)
		kvstore_end_read();
	pin_history(st, w.bytes * stride);
}

/* Narrows d->start to the prefix that it shares with this key, and d->database likewise. */
static void
cover_key(BulkDeletion *d, Slice internal)
{
	Slice key = op_key_given(internal);
	size_t shared = 0;

	while (shared < d->start.len && shared < key.len && d->start.data[shared] == key.data[shared])
		shared++;
	d->start.len = shared;
	if (d->database != internal.data[0] - KEYSPACE_USER)
		d->database = DELETION_SEVERAL_DATABASES;
}

void
deletion_log_keys(Slice ops, Status outcome, uint64_t version)
{
	BulkDeletion d = { .kind = DELETES_KEYS };
	Reader reader = reader_of(ops.data, ops.len);
	bool endless = true;
	Buf end = { 0 };
	Op op;

	if ((outcome != ST_OK && outcome != ST_OUTCOME_UNKNOWN) || !deletion_has_many_keys(ops) ||
		!next_deleted_key(&reader, &op))
		return;
	d.database = op.key.data[0] - KEYSPACE_USER;
	d.start = shown_part(op_key_given(op.key));
	while (next_deleted_key(&reader, &op))
		cover_key(&d, op.key);
	/* Without an end, the command covers all keys from the prefix on. */
	if (d.start.len > 0 && slice_prefix_end(d.start, &end, &endless) == ST_OK && !endless)
		d.end = slice_buf(&end);
	deletion_log(&d, outcome, version);
	buf_free(&end);
}

/* ---- in transactions. The commands that record a bulk deletion delete their ranges without notifications. */

/* A repeated flush is recorded only once, because one command undoes it however often the transaction repeats it. */
Status
txn_record_deletion(Txn *t, BulkDeletion d)
{
	const BulkDeletion *recorded = t->deletions.items;

	for (size_t i = 0; i < ARRAY_COUNT(t->deletions); i++)
		if (recorded[i].kind == d.kind && recorded[i].database == d.database && d.kind != DELETES_BY_SWAP)
			return ST_OK;
	return buf_append(&t->deletions.buf, &d, sizeof d) == ST_OK ? ST_OK : txn_break(t, ST_OUT_OF_MEMORY);
}

void
txn_log_deletions(const Txn *t, Status outcome, uint64_t version)
{
	const BulkDeletion *recorded = t->deletions.items;
	const TxnRange *range = t->ranges.items;

	for (size_t i = 0; i < ARRAY_COUNT(t->deletions); i++)
		deletion_log(&recorded[i], outcome, version);
	for (size_t i = 0; i < ARRAY_COUNT(t->ranges); i++)
		if (range[i].cause != CAUSE_SILENT)
			log_range(range[i].start, range[i].end, outcome, version, 0);
}
