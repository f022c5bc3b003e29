/*
 * resp_key_count.c - counts the keys of a database for DBSIZE and INFO. A backend.
 *
 * kvd keeps no running count: each SET would need a read to learn whether its key is new, and expiry writes nothing. So
 * the keys are scanned. DBSIZE scans to the end. Monitoring sends INFO often, so beyond a bound INFO answers with the
 * possibly older count of the *reaper*, a background process (backend/key_count.h). *Log time* is the clock in the log
 * by which keys expire.
 */
#include "resp_key_count.h"

#include "backend/work.h"
#include "ipc/scaled_bound.h"
#include "ipc/stop_point.h"
#include "port/clock.h"

/*
 * INFO's count ends after COUNT_WALKS scans or COUNT_KEYS keys. It then waits COUNT_WAIT_MS for the reaper's count.
 */
#define COUNT_WALKS 33
#define COUNT_KEYS scaled_bound(UINT64_C(32) * SCAN_KEYS_MAX)
#define COUNT_WAIT_MS 2500
/* DBSIZE gives up just before the request's deadline, so that its own error arrives, also through other nodes. */
#define DBSIZE_MS (RESP_DEADLINE_MS - 1000)

typedef struct Count {
	bool with_ttls;
	uint64_t now_ms;
	KeyCount found;
} Count;

/* A ScanVisit that counts a key and its TTL. */
static Status
count_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	Count *n = arg;

	(void) c;
	*stop = n->found.keys >= COUNT_KEYS;
	/* Skip expired keys by the clock, because a local read does not advance log time. */
	if (e->expire_ms != 0 && e->expire_ms <= n->now_ms)
		return ST_OK;
	n->found.keys++;
	if (e->expire_ms != 0) {
		n->found.expiring++;
		n->found.ttls_ms += (double) (e->expire_ms - n->now_ms);
	}
	return ST_OK;
}

/* Scans once, and adds the keys to *n. A local read does not advance log time, so it uses the clock for expiry. */
static Status
count_some(Client *c, const KeyRange *range, Count *n, ScanEnd *end)
{
	uint64_t more = 0;

	if (n->with_ttls)
		return op_scan(c, range, false, true, count_key, n, end);
	KV_TRY((c->snapshot.now == 0 ? op_count_now : op_count)(c, range, (uint32_t) COUNT_KEYS, &more, end));
	n->found.keys += more;
	return ST_OK;
}

/*
 * Counts keys up to the bounds. It stops early if the read's log time is outdated, because such a read runs again
 * anyway.
 */
static Status
count_exactly(Client *c, KeyRange range, Count *n, ScanEnd *end)
{
	Buf from = { 0 };
	Status st = count_some(c, &range, n, end);

	range.after_from = true;
	range.skips_audit = true;
	for (int i = 1; i < COUNT_WALKS && st == ST_OK && *end != SCAN_DONE && n->found.keys < COUNT_KEYS &&
					!c->snapshot.time_behind;
		 i++) {
		st = buf_set(&from, slice_buf(&c->key));
		range.from = slice_buf(&from);
		if (st == ST_OK)
			st = work_go_on(c, WORK_STEP);
		if (st == ST_OK)
			st = count_some(c, &range, n, end);
	}
	buf_free(&from);
	return st;
}

Status
resp_count_keys(RespClient *k, int database, bool with_ttls, KeyCount *out)
{
	Client *c = &k->client;
	const ReadOptions again = { .freshness = c->read.freshness, .timeout_ms = RESP_DEADLINE_MS };
	Count count = { .with_ttls = with_ttls, .now_ms = with_ttls ? kvstore_clock() : 0 };
	ScanEnd end;

	KV_TRY(work_check_long(c));
	KV_TRY(count_exactly(c, resp_all_of(database), &count, &end));
	*out = count.found;
	if (end == SCAN_DONE || c->snapshot.time_behind)
		return ST_OK;
	if (k->txn != NULL) {
		KV_TRY(key_count_last(&c->snapshot, resp_space(database), out));
	} else {
		op_end_read(c);
		KV_TRY(key_count_of(resp_space(database), COUNT_WAIT_MS, out));
		KV_TRY(op_begin_read(c, &again));
	}
	if (out->keys < count.found.keys)
		*out = count.found;
	return ST_OK;
}

static Status
count_to_end(Client *c, KeyRange range, Buf *from, Count *n)
{
	uint64_t until_ms = clock_mono_ms() + DBSIZE_MS;
	ScanEnd end;

	KV_TRY(count_some(c, &range, n, &end));
	range.after_from = true;
	range.skips_audit = true;
	/* A read whose log time is outdated runs again anyway. */
	while (end != SCAN_DONE && !c->snapshot.time_behind) {
		stop_point("dbsize");
		if (clock_mono_ms() >= until_ms)
			return ST_TIMEOUT;
		KV_TRY(buf_set(from, slice_buf(&c->key)));
		range.from = slice_buf(from);
		KV_TRY(work_go_on(c, WORK_STEP));
		KV_TRY(count_some(c, &range, n, &end));
	}
	return ST_OK;
}

Status
resp_count_all_keys(RespClient *k, int database, uint64_t *keys)
{
	Count count = { 0 };
	Buf from = { 0 };
	Status st;

	KV_TRY(work_check_long(&k->client));
	st = count_to_end(&k->client, resp_all_of(database), &from, &count);
	buf_free(&from);
	*keys = count.found.keys;
	if (st != ST_TIMEOUT)
		return st;
	return status_fail(
		ST_BAD_REQUEST,
		"DBSIZE could not count the keys of database %d within %d seconds: INFO keyspace has a "
		"recent count, and kvctl count has no time limit",
		database, RESP_DEADLINE_MS / 1000);
}
