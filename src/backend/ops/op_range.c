/*
 * op_range.c - reads of a range: its entries, their number, and about how many there are.
 *
 * All protocols scan through this file, which turns a client's range into stored (*internal*) keys. If keys are
 * hashed, each hash *slot* has a part of the range. An open read *pins* memory and files, which cannot be freed
 * meanwhile. So each scan (*walk*) is bounded in the work done (kvstore_scan_next()).
 */
#include "backend/audit_keys.h"
#include "backend/shards.h"
#include "common/escape.h"
#include "ipc/stop_point.h"
#include "ops_internal.h"
#include "storage/range.h"
#include "storage/part_keys.h"
#include "txn_walk.h"

/* To estimate a range that spans all hash slots, SAMPLE_KEYS keys are sampled in each of SAMPLE_SLOTS slots. */
#define SAMPLE_SLOTS 128
#define SAMPLE_KEYS 8
/* An error message shows at most this many bytes of a key. */
#define KEY_SHOWN 64

/* A range in internal keys: [first, last). */
typedef struct Bounds {
	Buf first, last;
	/* The bounds span several hash slots, and in each only the keys within the client's range count. */
	bool slots;
	bool all_slots;
} Bounds;

static void
bounds_free(Bounds *b)
{
	buf_free(&b->first);
	buf_free(&b->last);
}

/*
 * Appends the range's bounds as internal keys. `before` is the encoded hash slot, or empty. A range without an upper
 * end reaches to the end of the keyspace.
 */
static Status
put_bounds(const KeyRange *range, uint8_t space, Slice before, Bounds *b)
{
	static const uint8_t zero = 0;

	KV_TRY(buf_append(&b->first, &space, 1));
	KV_TRY(buf_append_slice(&b->first, before));
	KV_TRY(buf_append_slice(&b->first, range->start));
	if (range->after_start)
		/* A key with a zero byte appended is the next possible key. */
		KV_TRY(buf_append(&b->first, &zero, 1));
	if (range->unbounded)
		return buf_append_slice(&b->last, range_space_end(space));
	KV_TRY(buf_append(&b->last, &space, 1));
	KV_TRY(buf_append_slice(&b->last, before));
	return buf_append_slice(&b->last, range->end);
}

/* Narrows the bounds to continue at range->from, where an earlier scan has paused. */
static Status
go_on(const KeyRange *range, uint8_t space, bool reverse, Bounds *b)
{
	Buf from = { 0 }, *bound = reverse ? &b->last : &b->first;
	Status st = buf_append(&from, &space, 1);

	if (st == ST_OK)
		st = buf_append_slice(&from, range->from);
	if (st == ST_OK && !reverse && range->after_from)
		st = buf_append(&from, "", 1);
	if (st == ST_OK && (slice_cmp(slice_buf(&from), slice_buf(bound)) < 0) == reverse)
		st = buf_set(bound, slice_buf(&from));
	buf_free(&from);
	return st;
}

Status
op_slot_start(Buf *to, uint8_t space, uint32_t slot)
{
	uint8_t begin[OP_KEY_ROOM] = { space, (uint8_t) (slot >> 8), (uint8_t) slot };

	return buf_set(to, slot < SHARD_SLOTS ? slice_of(begin, sizeof begin) : range_space_end(space));
}

/* Sets the bounds for a range of hashed keys that has a part in each of several slots. */
static Status
put_slots(const KeyRange *range, uint8_t space, Bounds *b)
{
	uint32_t last = range->some_slots ? range->last_slot : SHARD_SLOTS - 1;

	b->slots = range->start.len > 0 || !range->unbounded;
	b->all_slots = !range->some_slots;
	KV_TRY(op_slot_start(&b->first, space, range->some_slots ? range->first_slot : 0));
	return op_slot_start(&b->last, space, last + 1);
}

/* Converts a client's range to internal keys. The caller has to free *b even after a failure. */
static Status
bounds_of(const KeyRange *range, bool reverse, Bounds *b)
{
	uint8_t space = range->space != 0 ? range->space : KEYSPACE_USER, prefix[SHARD_SORT_KEY_PREFIX];
	uint16_t slot;

	*b = (Bounds){ 0 };
	if (range->sort_keys || !shard_is_hashed()) {
		KV_TRY(put_bounds(range, space, slice_of(NULL, 0), b));
	} else if (shard_range_slot(range->start, range->end, range->unbounded, &slot)) {
		prefix[0] = (uint8_t) (slot >> 8);
		prefix[1] = (uint8_t) slot;
		KV_TRY(put_bounds(range, space, slice_of(prefix, sizeof prefix), b));
	} else {
		KV_TRY(put_slots(range, space, b));
	}
	return range->from.len > 0 ? go_on(range, space, reverse, b) : ST_OK;
}

/* ---- what a walk leaves out ------------------------------------------------- */

/* The filter of a scan. It skips keys outside the client's range in each hash slot, and keys of other shards. */
typedef struct Sieve {
	const KeyRange *range;
	/* In each hash slot, only the keys within the client's range pass. */
	bool slots;
	/* Only keys in this shard's ranges pass. */
	bool own;
	bool reverse;
	/* The key at which the scan continues after keys that are skipped. */
	Buf next;
} Sieve;

/* Returns -1 if the key is before the client's range, 0 if it is in it, and 1 if it is after it. */
static int
side_of(const KeyRange *r, Slice internal)
{
	Slice given = op_key_given(internal);
	int at_start = slice_cmp(given, r->start);

	if (at_start < 0 || (at_start == 0 && r->after_start))
		return -1;
	return !r->unbounded && slice_cmp(given, r->end) >= 0;
}

/* Sets *passes if a hashed key is in the client's range. Otherwise v->next is where the scan can continue. */
static Status
sieve_slot(Sieve *v, Slice key, bool *passes)
{
	const KeyRange *r = v->range;
	int side = side_of(r, key);
	bool high = side > 0;
	uint32_t slot;

	*passes = side == 0;
	if (*passes)
		return ST_OK;
	slot = (uint32_t) key.data[1] << 8 | key.data[2];
	KV_TRY(op_slot_start(&v->next, key.data[0], slot + (high && !v->reverse)));
	if (v->reverse)
		return high ? buf_append_slice(&v->next, r->end) : ST_OK;
	KV_TRY(buf_append_slice(&v->next, r->start));
	return r->after_start ? buf_append(&v->next, "", 1) : ST_OK;
}

static Status
sieve_key(Client *c, Sieve *v, Slice key, bool *passes)
{
	*passes = true;
	if (v->own)
		KV_TRY(shard_pass(c, key, v->reverse, &v->next, passes));
	return *passes && v->slots ? sieve_slot(v, key, passes) : ST_OK;
}

/* ---- walks ------------------------------------------------------------------ */

/* A scan of what the client sees. In a transaction, that includes the transaction's own writes. */
typedef struct Walk {
	Scan *scan;
	/* Merges the transaction's writes into the scan. It is used only in a transaction. */
	TxnWalk own;
	Sieve sieve;
	Bounds bounds;
	bool keys_only;
	/* The scan has reached the end of its range. */
	bool at_end;
} Walk;

static void
close_walk(Walk *w)
{
	bounds_free(&w->bounds);
	txn_walk_close(&w->own);
	buf_free(&w->sieve.next);
	if (w->scan != NULL)
		kvstore_scan_close(w->scan);
}

static bool
only_own(const KeyRange *range)
{
	return range->own || shards_apart();
}

/* Checks that this shard has the whole range, unless the caller wants only this shard's part of it. */
static Status
check_range_access(Client *c, const KeyRange *range, const Bounds *b)
{
	Status st;

	if (shard_number() == 0 || slice_cmp(slice_buf(&b->first), slice_buf(&b->last)) >= 0)
		return ST_OK;
	if (only_own(range))
		return shard_founded();
	st = op_shard_read(c, slice_buf(&b->first), slice_buf(&b->last));
	/* No shard has all slots, so forwarding the request would go round in a circle. */
	if (st == ST_WRONG_SHARD && b->all_slots)
		return status_fail(ST_CROSS_SHARD,
						   "the range is on several shards: only keys with the same {tag} are on one");
	return st;
}

static Status
open_in(Client *c, const KeyRange *range, bool reverse, bool keys_only, Bounds *b, Walk *w)
{
	KV_TRY(permissions_range(range, PERM_READ));
	KV_TRY(bounds_of(range, reverse, b));
	w->sieve = (Sieve){ .range = range, .slots = b->slots, .reverse = reverse };
	w->sieve.own = only_own(range) && shard_number() != 0;
	KV_TRY(check_range_access(c, range, b));
	KV_TRY(kvstore_scan_open(&c->snapshot, slice_buf(&b->first), slice_buf(&b->last), false, reverse, true,
							 &w->scan));
	if (keys_only)
		kvstore_scan_keys_only(w->scan);
	if (c->txn == NULL)
		return ST_OK;
	/* A scan does not see the unapplied log, so the whole transaction has to do without it (rule X3). */
	KV_TRY(txn_leave_tail(c->txn));
	return txn_walk_open(&w->own, c->txn, w->scan, slice_buf(&b->first), slice_buf(&b->last), reverse);
}

/* Checks permissions and shards, and opens the scan. After a failure there is nothing to close. */
static Status
open_walk(Client *c, const KeyRange *range, bool reverse, bool keys_only, Walk *w)
{
	Status st;

	*w = (Walk){ .keys_only = keys_only };
	st = open_in(c, range, reverse, keys_only, &w->bounds, w);
	if (audit_keys_on() && !range->skips_audit)
		audit_range("read range", range, st);
	if (st != ST_OK)
		close_walk(w);
	return st;
}

/* Yields the next entry that passes the filter. In a transaction it cannot seek, since own writes may lie between. */
static Status
next_passing(Client *c, Walk *w, Entry *e)
{
	bool passes;

	for (;;) {
		KV_TRY(w->own.txn != NULL ? txn_walk_next(&w->own, e) : kvstore_scan_next(w->scan, e));
		KV_TRY(sieve_key(c, &w->sieve, e->key, &passes));
		if (passes)
			return ST_OK;
		if (w->own.txn == NULL)
			KV_TRY(kvstore_scan_seek(w->scan, slice_buf(&w->sieve.next)));
	}
}

static inline Status
next_seen(Client *c, Walk *w, Entry *e)
{
	if (w->sieve.own || w->sieve.slots)
		return next_passing(c, w, e);
	return w->own.txn != NULL ? txn_walk_next(&w->own, e) : kvstore_scan_next(w->scan, e);
}

static inline Status
next_entry(Client *c, Walk *w, Entry *e)
{
	Status st = next_seen(c, w, e);

	w->at_end = st == ST_NOT_FOUND;
	/* An entry with version 0 is the transaction's own write, whose deadline causes no conflict. */
	if (c->walked != NULL && st == ST_OK && e->version != 0)
		range_check_deadline(c->walked, e);
	return st;
}

/*
 * Records a scan of hashed keys by its range of names. Keys with other names lie between the parts that the slots have
 * of the range, and writes of those are no conflict (rule P8).
 */
static Status
record_scanned_names(Client *c, const Walk *w)
{
	Bounds b = { 0 };
	Status st = put_bounds(w->sieve.range, w->bounds.first.data[0], slice_str(RANGE_NAMES_SLOT), &b);

	if (st == ST_OK)
		st = range_check_add(c->walked, slice_buf(&b.first), slice_buf(&b.last), false);
	bounds_free(&b);
	return st;
}

/* Records the scanned range for the conflict check, up to the last key that the scan has looked at (rule X7). */
static Status
record_scanned_range(Client *c, const Walk *w)
{
	Slice first = slice_buf(&w->bounds.first), last = slice_buf(&w->bounds.last);
	Slice reached = kvstore_scan_last(w->scan);

	if (w->sieve.slots)
		return record_scanned_names(c, w);
	if (w->at_end || w->own.ahead == AHEAD_END || reached.len == 0)
		return range_check_add(c->walked, first, last, false);
	return w->sieve.reverse ? range_check_add(c->walked, reached, last, false)
							: range_check_add(c->walked, first, reached, true);
}

/* Records what a scan has read, and closes it. Returns `st`, the scan's status, unless the recording fails. */
static Status
end_walk(Client *c, Walk *w, Status st)
{
	Status skips_audit = c->walked != NULL ? record_scanned_range(c, w) : ST_OK;

	close_walk(w);
	if (skips_audit == ST_OK)
		return st;
	return c->txn != NULL ? txn_break(c->txn, skips_audit) : skips_audit;
}

/* What is left of a scan or count that has to be opened again to skip forbidden keys (pass_hidden()). */
typedef struct Rest {
	/* The part of the range that is still to be scanned. */
	KeyRange range;
	/* Owns the bytes of range.from. */
	Buf from;
	bool goes_on;
} Rest;

/*
 * Handles a scan that has paused at a key outside of the client's range, which the client may not read. The cursor must
 * not reveal that key. So another scan begins at the next position that the range has.
 */
static Status
pass_hidden(Walk *w, Slice key, Rest *rest)
{
	bool passes;

	KV_TRY(sieve_slot(&w->sieve, key, &passes));
	/* If the next position is in another keyspace, that was the last slot. */
	rest->goes_on = w->sieve.next.data[0] == key.data[0];
	KV_TRY(buf_set(&rest->from, op_sort_key(slice_buf(&w->sieve.next))));
	rest->range.from = slice_buf(&rest->from);
	rest->range.after_from = false;
	rest->range.skips_audit = true;
	return ST_OK;
}

/*
 * Sets *end for a scan that has ended or paused with `st`. After a pause, Client.key is the cursor. But if the cursor
 * would reveal a forbidden key, *end is SCAN_DONE, and *rest tells whether another scan follows.
 */
static Status
tell_end(Client *c, Walk *w, Status st, Rest *rest, ScanEnd *end)
{
	Slice last;

	*end = SCAN_DONE;
	if (st != ST_BUSY)
		return st == ST_NOT_FOUND ? ST_OK : st;
	last = kvstore_scan_last(w->scan);
	if (w->sieve.slots && side_of(&rest->range, last) != 0 && permissions_key(last, PERM_READ) != ST_OK)
		return pass_hidden(w, last, rest);
	*end = SCAN_PAUSED;
	return buf_set(&c->key, op_sort_key(last));
}

/* Does another scan follow the one that was just closed? If so, renews the read, and otherwise frees *rest. */
static bool
walks_on(Client *c, Status st, Rest *rest)
{
	bool goes_on = st == ST_OK && rest->goes_on;

	rest->goes_on = false;
	if (goes_on)
		op_renew_read(c);
	else
		buf_free(&rest->from);
	return goes_on;
}

Status
op_refuse_collection(Slice key)
{
	Buf shown = { 0 };
	Slice given = op_key_given(key);
	Status st = escape_text(&shown, slice_of(given.data, given.len < KEY_SHOWN ? given.len : KEY_SHOWN));

	if (st == ST_OK)
		st = status_fail(
			ST_WRONG_TYPE,
			"the key \"%.*s\" of this range is a collection, which has no value: ask for keys or types",
			(int) shown.len, (const char *) shown.data);
	buf_free(&shown);
	return st;
}

static Status
visit_collection(Client *c, const Walk *w, Entry *e, ScanVisit visit, void *arg, bool *stop)
{
	bool heads = w->sieve.range->heads;

	if (heads && w->sieve.range->only_types && e->value.data == NULL && e->head_type != 0)
		e->value = slice_of(&e->head_type, 1);
	else if (heads)
		KV_TRY(kvstore_complete_head(e));
	else
		e->value = slice_of(NULL, 0);
	e->version = shard_version(e->version);
	KV_TRY(visit(c, arg, e, stop));
	return heads || w->keys_only || *stop ? ST_OK : op_refuse_collection(e->key);
}

static Status
walk_entries(Client *c, Walk *w, ScanVisit visit, void *arg, Rest *rest, ScanEnd *end)
{
	bool stop = false;
	Entry e;
	Status st;

	while ((st = next_entry(c, w, &e)) == ST_OK) {
		/* The scan has assembled all strings in chunks, except those that the transaction has written. */
		if (e.typed && c->txn != NULL)
			KV_TRY(txn_join_chunks(c->txn, e.key, !w->keys_only, &e));
		if (e.typed) {
			KV_TRY(visit_collection(c, w, &e, visit, arg, &stop));
		} else {
			e.version = shard_version(e.version);
			KV_TRY(visit(c, arg, &e, &stop));
		}
		if (stop) {
			*end = SCAN_STOPPED;
			return ST_OK;
		}
	}
	return tell_end(c, w, st, rest, end);
}

/*
 * Counts a scan of exactly one key as a read of that key, for hot keys and caches. Transactions of libkv read keys in
 * that way.
 */
static void
record_single_key(const Walk *w)
{
	Slice key = slice_buf(&w->bounds.first), end = slice_buf(&w->bounds.last);

	if (w->keys_only || end.len != key.len + 1 || end.data[key.len] != 0 ||
		memcmp(key.data, end.data, key.len) != 0)
		return;
	hot_keys_read(key);
	if (key_accesses_are_tracked)
		size_limits_record_read(key, LIMIT_IN_TRANSACTION);
}

Status
op_scan(Client *c, const KeyRange *range, bool reverse, bool keys_only, ScanVisit visit, void *arg,
		ScanEnd *end)
{
	Rest rest = { .range = *range };
	Walk w;
	Status st;

	if (range->allowed && (my_client->permissions.all & PERM_READ) == 0)
		return op_scan_allowed(c, range, reverse, keys_only, visit, arg, end);
	do {
		st = open_walk(c, &rest.range, reverse, keys_only, &w);
		if (st == ST_OK) {
			record_single_key(&w);
			st = end_walk(c, &w, walk_entries(c, &w, visit, arg, &rest, end));
		}
	} while (walks_on(c, st, &rest));
	return st;
}

static Status
count_keys(Client *c, Walk *w, uint32_t limit, uint64_t *count, Rest *rest, ScanEnd *end)
{
	Entry e;
	Status st;

	stop_point("count");
	*end = SCAN_PAUSED;
	for (; (st = next_entry(c, w, &e)) == ST_OK; (*count)++) {
		if (*count >= limit)
			return ST_OK;
		if (*count + 1 == limit)
			KV_TRY(buf_set(&c->key, op_sort_key(e.key)));
	}
	return tell_end(c, w, st, rest, end);
}

Status
op_count(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count, ScanEnd *end)
{
	Rest rest = { .range = *range };
	Walk w;
	Status st;

	if (range->allowed && (my_client->permissions.all & PERM_READ) == 0)
		return op_count_allowed(c, range, limit, count, end);
	*count = 0;
	do {
		st = open_walk(c, &rest.range, false, true, &w);
		if (st == ST_OK)
			st = end_walk(c, &w, count_keys(c, &w, limit, count, &rest, end));
	} while (walks_on(c, st, &rest));
	return st;
}

Status
op_count_now(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count, ScanEnd *end)
{
	uint64_t log_time = c->snapshot.log_time;
	Status st;

	c->snapshot.log_time = kvstore_clock();
	st = op_count(c, range, limit, count, end);
	c->snapshot.log_time = log_time;
	return st;
}

/*
 * Samples hashed keys to estimate which share of them the range has: *in of *all sampled keys. It looks at the first
 * few keys of a number of slots. Slots are computed from keys, so these are as good as any.
 */
static Status
look_at_some(Client *c, const KeyRange *range, const Bounds *b, uint32_t *all, uint32_t *in)
{
	uint32_t first = range->some_slots ? range->first_slot : 0;
	uint32_t n = (range->some_slots ? range->last_slot + 1u : SHARD_SLOTS) - first;
	Status st = ST_OK;
	Buf from = { 0 };

	for (uint32_t i = 0; i < SAMPLE_SLOTS && st == ST_OK; i++) {
		Scan *scan;
		Entry e;

		st = op_slot_start(&from, b->first.data[0], first + n * i / SAMPLE_SLOTS);
		if (st == ST_OK)
			st = kvstore_scan_open(&c->snapshot, slice_buf(&from), slice_buf(&b->last), false, false, true,
								   &scan);
		if (st != ST_OK)
			break;
		kvstore_scan_keys_only(scan);
		for (int k = 0; k < SAMPLE_KEYS && (st = kvstore_scan_next(scan, &e)) == ST_OK; k++) {
			++*all;
			*in += side_of(range, e.key) == 0;
		}
		kvstore_scan_close(scan);
		if (st == ST_NOT_FOUND || st == ST_BUSY)
			st = ST_OK;
	}
	buf_free(&from);
	return st;
}

static uint64_t
part_of(uint64_t n, uint32_t in, uint32_t all)
{
	return all > 0 ? (uint64_t) ((double) n * in / all) : 0;
}

static Status
narrow_estimate(Client *c, const KeyRange *range, const Bounds *b, EntrySum *sum)
{
	uint32_t all = 0, in = 0;

	KV_TRY(look_at_some(c, range, b, &all, &in));
	sum->entries = part_of(sum->entries, in, all);
	sum->tombstones = part_of(sum->tombstones, in, all);
	sum->expired = part_of(sum->expired, in, all);
	sum->expired_bytes = part_of(sum->expired_bytes, in, all);
	sum->bytes = part_of(sum->bytes, in, all);
	sum->disk_bytes = part_of(sum->disk_bytes, in, all);
	return ST_OK;
}

Status
op_estimate(Client *c, const KeyRange *range, EntrySum *sum, uint32_t *cuts)
{
	Bounds b = { 0 };
	Status st = permissions_range(range, PERM_READ);

	if (st == ST_OK)
		st = bounds_of(range, false, &b);

	if (st == ST_OK)
		st = check_range_access(c, range, &b);
	if (st == ST_OK)
		st = kvstore_estimate(slice_buf(&b.first), slice_buf(&b.last), false, sum, cuts);
	if (st == ST_OK)
		st = parts_add_estimate(slice_buf(&b.first), slice_buf(&b.last), sum);
	if (st == ST_OK && b.slots)
		st = narrow_estimate(c, range, &b, sum);
	if (audit_keys_on())
		audit_range("measure range", range, st);
	bounds_free(&b);
	return st;
}
