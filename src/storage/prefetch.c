/*
 * prefetch.c - collects keys that will be looked up soon, and has their blocks read together (storage/prefetch.h).
 */
#include "storage/prefetch.h"

#include "kvstore_internal.h"
#include "storage/lsm_prefetch.h"
#include "storage/session.h"

/* Prefetch.keys has this before each key: u32 its length, u8 LsmNeed. */
#define KEY_HEAD 5

PROCESS_LOCAL Forecast *forecasts;

bool
prefetch_is_due(void)
{
	return disk_ahead_is_due();
}

static bool
add(Prefetch *p, Slice key, LsmNeed need)
{
	uint8_t *at;

	if (p->n == PREFETCH_KEYS || buf_reserve(&p->keys, KEY_HEAD + key.len) != ST_OK)
		return false;
	at = p->keys.data + p->keys.len;
	put_u32(at, (uint32_t) key.len);
	at[4] = (uint8_t) need;
	memcpy(at + KEY_HEAD, key.data, key.len);
	p->keys.len += KEY_HEAD + key.len;
	return ++p->n < PREFETCH_KEYS;
}

bool
prefetch_add(Prefetch *p, Slice key, bool with_value)
{
	return add(p, key, with_value ? LSM_NEED_VALUE : LSM_NEED_ENTRY);
}

bool
prefetch_add_seek(Prefetch *p, Slice start)
{
	return add(p, start, LSM_NEED_SEEK);
}

static bool
add_op(Prefetch *p, const Op *op)
{
	uint8_t session[SESSION_KEY_SIZE], lease[LEASE_KEY_SIZE];

	if (op->kind == OP_STAMP)
		return prefetch_add(p, op->key, true) &&
			   prefetch_add(p, session_key(session_of_slot(op->key), session), true);
	if (op->lease != 0 && !prefetch_add(p, lease_key(op->lease, lease), true))
		return false;
	return !op_reads(op) || prefetch_add(p, op->key, op_needs_value(op) || op->kind == OP_TOUCH);
}

bool
prefetch_add_ops(Prefetch *p, Slice ops)
{
	Reader r = reader_of(ops.data, ops.len);
	Op op;

	while (reader_left(&r) > 0)
		if (op_decode(&r, &op) != ST_OK || !add_op(p, &op))
			return false;
	return true;
}

static bool
is_in_memtables(const Superversion *sv, const LsmWanted *w, Lsn at)
{
	Entry e;
	bool found = memtable_get(sv->active, w->key, at, &e);

	for (int i = 0; i < sv->nfrozen && !found; i++)
		found = memtable_get(sv->frozen[i], w->key, at, &e);
	return found && (e.kind != ENTRY_SAME_VALUE || w->need != LSM_NEED_VALUE);
}

void
kvstore_prefetch(Prefetch *p, Lsn at)
{
	const Superversion *sv = kvstore_is_reading() ? read_superversion() : atomic_load(&kvs->current);
	const uint8_t *next = p->keys.data;
	LsmWanted wanted[PREFETCH_KEYS];
	int n = 0;

	for (int i = 0; i < p->n; i++) {
		wanted[n] = (LsmWanted){ .key = slice_of(next + KEY_HEAD, get_u32(next)), .need = (LsmNeed) next[4] };
		next += KEY_HEAD + wanted[n].key.len;
		if (!is_in_memtables(sv, &wanted[n], at))
			n++;
	}
	lsm_prefetch(sv->version, wanted, n, at);
	buf_free(&p->keys);
	p->n = 0;
}

void
forecast_begin(Forecast *f, ForecastItem item, void *arg)
{
	*f = (Forecast){ .item = item, .arg = arg, .outer = forecasts };
	forecasts = f;
}

Status
forecast_end(const Forecast *f, Status st)
{
	forecasts = f->outer;
	return st;
}

void
forecast_prefetch(Lsn at)
{
	Prefetch p = { 0 };

	for (Forecast *f = forecasts; f != NULL; f = f->outer)
		while (f->item != NULL && p.n < PREFETCH_KEYS)
			if (!f->item(f->arg, f->next++, &p))
				f->item = NULL;
	if (p.n > 0)
		kvstore_prefetch(&p, at);
}
