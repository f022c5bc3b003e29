/*
 * prefetch.c - collects keys that will be looked up soon, and has their blocks read together (storage/prefetch.h).
 *
 * A process has no threads, so lookups of uncached keys would wait for the disk one after the other. This file takes
 * keys from its caller or from logged operations, drops those that are in the memtables, and starts the reads for the
 * rest. That changes no result, so a key that does not fit is simply left out.
 */
#include "storage/prefetch.h"

#include "common/kv_assert.h"
#include "ipc/epoch.h"
#include "kvstore_internal.h"
#include "storage/lsm_prefetch.h"
#include "storage/session.h"
#include "storage/part_keys.h"
#include "types/collection.h"

/* In Prefetch.keys, each key follows a head of this size: its length as a u32, and its LsmNeed as a u8. */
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

	KV_DEBUG_ASSERT(epoch_pinned());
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

/*
 * For each field, Prefetch.fields gets the key's length (u32), the length of the field's short name (u8), the key, and
 * that name.
 */
void
forecast_add_field(Prefetch *p, Slice key, Slice field)
{
	uint8_t room[SHORT_NAME_MAX], head[KEY_HEAD];
	Slice name = short_name(field, room);
	size_t before = p->fields.len;

	put_u32(head, (uint32_t) key.len);
	head[4] = (uint8_t) name.len;
	if (buf_append(&p->fields, head, sizeof head) != ST_OK || buf_append_slice(&p->fields, key) != ST_OK ||
		buf_append_slice(&p->fields, name) != ST_OK)
		p->fields.len = before;
}

/* The key of a part depends on the head, so this follows the prefetch of the heads. */
static void
prefetch_fields(Slice fields, Lsn at)
{
	Reader r = reader_of(fields.data, fields.len);
	Buf prefix = { 0 }, part = { 0 };
	Prefetch p = { 0 };

	while (reader_left(&r) > 0) {
		uint32_t key_len = read_u32(&r);
		uint8_t name_len = read_u8(&r);
		Slice key = read_bytes(&r, key_len);
		Slice name = read_bytes(&r, name_len);
		Head head;
		Entry e;

		if (superversion_peek(read_superversion(), key, at, &e) == ST_OK && e.typed &&
			superversion_get(read_superversion(), key, at, &e) == ST_OK &&
			head_decode(e.value, &head) == ST_OK && head.generation != 0 &&
			part_key_prefix(key, head.generation, &prefix) == ST_OK &&
			part_key_make(slice_buf(&prefix), PART_FIELD, name, &part) == ST_OK)
			(void) prefetch_add(&p, slice_buf(&part), true);
	}
	kvstore_prefetch(&p, at);
	buf_free(&prefix);
	buf_free(&part);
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
	if (p.fields.len > 0)
		prefetch_fields(slice_buf(&p.fields), at);
	buf_free(&p.fields);
}
