/*
 * resp_key_count.c - counts the keys of a database, or estimates them if they are many. A backend.
 */
#include "resp_key_count.h"

#include "storage/usage.h"

/* Where few keys are live, an estimate says little. Then so many more walks may count them. */
#define COUNT_WALKS 32

typedef struct Count {
	bool with_ttls;
	uint64_t now_ms;
	uint64_t keys, expiring;
	double ttls_ms; /* their sum */
} Count;

/* ScanVisit */
static Status
count_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	Count *n = arg;

	(void) c;
	*stop = false;
	if (e->expire_ms != 0 && e->expire_ms <= n->now_ms) /* a local read does not advance log time */
		return ST_OK;
	n->keys++;
	if (e->expire_ms != 0) {
		n->expiring++;
		n->ttls_ms += (double) (e->expire_ms - n->now_ms);
	}
	return ST_OK;
}

/* One walk; adds to *n. A local read does not advance log time, so it asks the clock. */
static Status
count_some(Client *c, const KeyRange *range, Count *n, ScanEnd *end)
{
	uint64_t more = 0;

	if (n->with_ttls)
		return op_scan(c, range, false, true, count_key, n, end);
	KV_TRY((c->snapshot.now == 0 ? op_count_now : op_count)(c, range, UINT32_MAX, &more, end));
	n->keys += more;
	return ST_OK;
}

/* Go on where the last walk has paused, until `enough` keys are found. */
static Status
count_rest(Client *c, KeyRange range, uint64_t enough, Count *n, ScanEnd *end)
{
	Buf from = { 0 };
	Status st = ST_OK;

	range.after_from = true;
	range.noted = true;
	for (int i = 0;
		 i < COUNT_WALKS && st == ST_OK && *end != SCAN_DONE && n->keys < enough && !c->snapshot.time_behind;
		 i++) {
		st = buf_set(&from, slice_buf(&c->key));
		range.from = slice_buf(&from);
		op_renew_read(c);
		if (st == ST_OK)
			st = count_some(c, &range, n, end);
	}
	buf_free(&from);
	return st;
}

/* Exactly, unless many keys are live or very many are dead. Then *end says no. */
static Status
count_or_estimate(Client *c, const KeyRange *range, Count *n, ScanEnd *end)
{
	EntrySum sum;
	uint64_t keys;
	uint32_t cuts;

	KV_TRY(count_some(c, range, n, end));
	if (*end == SCAN_DONE)
		return ST_OK;
	KV_TRY(op_estimate(c, range, &sum, &cuts));
	keys = entry_sum_keys(&sum);
	KV_TRY(count_rest(c, *range, keys <= SCAN_KEYS_MAX ? SCAN_KEYS_MAX : SCAN_KEYS_SURE, n, end));
	if (*end != SCAN_DONE && keys > n->keys)
		n->keys = keys;
	return ST_OK;
}

Status
resp_count_keys(RespClient *k, int database, uint64_t *n, RespTtls *ttls)
{
	Count count = { .with_ttls = ttls != NULL, .now_ms = ttls != NULL ? kvstore_clock() : 0 };
	KeyRange range = resp_all_of(database);
	TtlEstimate estimate;
	uint64_t expiring;
	ScanEnd end;

	KV_TRY(count_or_estimate(&k->client, &range, &count, &end));
	*n = count.keys;
	if (ttls == NULL)
		return ST_OK;
	*ttls = (RespTtls){ count.expiring, 0 };
	if (count.expiring > 0)
		ttls->mean_ms = (uint64_t) (count.ttls_ms / (double) count.expiring);
	if (end == SCAN_DONE)
		return ST_OK;
	KV_TRY(kvstore_estimate_ttls(resp_space(database), &estimate));
	expiring = (uint64_t) ((double) count.keys * estimate.share);
	if (expiring > count.expiring)
		*ttls = (RespTtls){ expiring, estimate.mean_ms };
	return ST_OK;
}
