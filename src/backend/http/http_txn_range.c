/*
 * http_txn_range.c - the ranges of POST /v1/txn: the condition "empty", and the steps "scan" and "count".
 *
 * Each scans the range as the transaction sees it, with its own writes. At the commit, the transaction checks that no
 * other client has written into what was scanned (backend/txn.h). So a scan stops at the last entry that is wanted, and
 * later keys cause no conflict. Runs in a backend, inside the body of the transaction.
 */
#include "backend/txn.h"
#include "backend/work.h"
#include "common/json.h"
#include "http_txn.h"
#include "ipc/logclock.h"
#include "port/clock.h"

typedef struct Listing {
	const HttpRange *range;
	/* The buffer for the entries' JSON, or NULL if they are only counted. */
	Buf *out;
	uint64_t limit, entries;
} Listing;

static Status
put_entry(Buf *out, const Entry *e, bool keys_only)
{
	if (e->typed && !keys_only)
		return op_refuse_collection(e->key);
	KV_TRY(buf_append(out, "{", 1));
	KV_TRY(json_put_bytes(out, "key", op_key_given(e->key)));
	if (!keys_only) {
		KV_TRY(buf_append(out, ",", 1));
		KV_TRY(json_put_bytes(out, "value", e->value));
	}
	if (e->expire_ms != 0)
		KV_TRY(buf_printf(out, ",\"expires_ms\":%llu", (unsigned long long) logclock_to_wall(e->expire_ms)));
	/* This transaction's own writes have no version yet. */
	if (e->version != 0)
		KV_TRY(buf_printf(out, ",\"version\":\"%llu\"", (unsigned long long) e->version));
	KV_TRY(http_txn_check_size(out));
	return buf_append(out, "}", 1);
}

/*
 * A ScanVisit that counts an entry and appends it to the listing. It stops at the last entry that is wanted, so that no
 * key after it is checked.
 */
static Status
add_entry(Client *c, void *arg, const Entry *e, bool *stop)
{
	Listing *l = arg;

	(void) c;
	*stop = ++l->entries == l->limit;
	if (l->out == NULL)
		return ST_OK;
	KV_TRY(buf_append(l->out, ",", l->entries > 1));
	return put_entry(l->out, e, l->range->keys_only);
}

/* Checks that, with hashed keys, the range and all keys of the transaction share a hash slot (rule M10). */
static Status
check_slot(Txn *t, const HttpRange *r)
{
	uint8_t sort_key[OP_KEY_ROOM] = { KEYSPACE_USER };
	uint16_t slot;

	if (!shard_is_hashed())
		return ST_OK;
	if (!shard_range_slot(r->start, r->end, r->end.len == 0, &slot))
		return status_fail(ST_CROSS_SHARD,
						   "keys are hashed: a range of a transaction must lie within one {tag}, "
						   "as the prefix {tag}: does");
	sort_key[1] = (uint8_t) (slot >> 8);
	sort_key[2] = (uint8_t) slot;
	return txn_use_slot(t, slice_of(sort_key, sizeof sort_key));
}

static Status
walk_range(Txn *t, Listing *l, uint64_t until_ns)
{
	const HttpRange *r = l->range;
	KeyRange range = { .start = r->start, .end = r->end, .unbounded = r->end.len == 0, .after_from = true };
	Client *c = txn_client(t);
	ScanEnd end = SCAN_PAUSED;
	Buf from = { 0 };
	Status st = check_slot(t, r);

	while (st == ST_OK && end == SCAN_PAUSED) {
		st = clock_mono_ns() < until_ns
				 ? work_go_on(c, WORK_STEP)
				 : status_fail(ST_BATCH_TOO_LARGE, "reading the ranges takes too long: nothing was done");
		if (st == ST_OK)
			st = op_scan(c, &range, r->reverse, r->keys_only || l->out == NULL, add_entry, l, &end);
		if (st == ST_OK && end == SCAN_PAUSED)
			st = buf_set(&from, slice_buf(&c->key));
		range.from = slice_buf(&from);
		range.skips_audit = true;
	}
	buf_free(&from);
	return st;
}

Status
http_txn_is_empty(Txn *t, const HttpStep *step, uint64_t until_ns, bool *empty)
{
	Listing l = { .range = step->range, .limit = 1 };

	KV_TRY(walk_range(t, &l, until_ns));
	*empty = l.entries == 0;
	return ST_OK;
}

Status
http_txn_put_range(Txn *t, const HttpStep *step, uint64_t until_ns, Buf *out)
{
	Listing l = { .range = step->range,
				  .out = step->range->counts ? NULL : out,
				  .limit = step->range->limit };

	if (l.out != NULL)
		KV_TRY(buf_printf(out, "\"entries\":["));
	KV_TRY(walk_range(t, &l, until_ns));
	if (l.out != NULL)
		KV_TRY(buf_printf(out, "],"));
	return buf_printf(out, "\"count\":%llu", (unsigned long long) l.entries);
}
