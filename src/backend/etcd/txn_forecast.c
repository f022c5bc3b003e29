/*
 * txn_forecast.c - the single keys that a transaction compares or reads, so that their disk reads overlap (txn.h).
 *
 * A Txn of etcd's API with many keys that are not in memory would wait for the disk once for each. So this iterator
 * names the keys of its compares and operations (*steps*) to the prefetcher beforehand (backend/forecast.h). It covers
 * both branches, and leaves out ranges.
 */
#include "txn.h"

static void
add_if_single(Prefetch *p, Keys keys)
{
	if (keys_are_one(keys))
		op_forecast_key(p, keys.key, KEYSPACE_USER);
}

bool
txn_forecast(void *arg, size_t i, Prefetch *p)
{
	TxnForecast *f = arg;
	uint32_t n;
	const Step *s = txn_steps(f->txn, &n);
	Slice message;
	Compare q = { 0 };

	(void) i;
	f->comparing = f->comparing && pb_next(&f->compares, &message);
	if (f->comparing) {
		if (pb_decode(&pb_compare, message, &q) == ST_OK)
			add_if_single(p, (Keys){ q.key, q.range_end });
		return true;
	}
	if (f->step >= n)
		return false;
	s += f->step++;
	f->comparing = s->kind == REQUEST_TXN;
	if (f->comparing)
		f->compares = s->u.compares;
	else if (s->kind == REQUEST_RANGE)
		add_if_single(p, (Keys){ s->u.range.key, s->u.range.range_end });
	else if (s->kind == REQUEST_PUT)
		op_forecast_key(p, s->u.put.key, KEYSPACE_USER);
	else if (s->kind == REQUEST_DELETE)
		add_if_single(p, (Keys){ s->u.del.key, s->u.del.range_end });
	return true;
}
