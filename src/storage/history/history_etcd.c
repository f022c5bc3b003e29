/*
 * history_etcd.c - whether this cluster has served etcd's API (rule H7). Any process.
 *
 * *History* is the old log and old versions that a node keeps for watches. Normally it is discarded by age. But etcd's
 * clients resume a watch at its last event, however old that is. So once a cluster without shards has served that API,
 * age counts only if history_retention is set explicitly (history_floor.c). The fact is stored in a system key, so that
 * it reaches all nodes and survives restarts.
 */
#include "common/kv_assert.h"
#include "history_internal.h"
#include "ipc/procslot.h"
#include "storage/kvstore.h"

#define ETCD_KEY "\0etcd"

static Slice
etcd_key(void)
{
	return slice_of(ETCD_KEY, sizeof ETCD_KEY - 1);
}

Status
history_look_for_etcd(const Snapshot *s)
{
	Entry e;
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (atomic_load(&kvs->history.etcd_stored))
		return ST_OK;
	st = superversion_peek(read_superversion(), etcd_key(), s->at, &e);
	if (st == ST_OK)
		atomic_store(&kvs->history.etcd_stored, true);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

bool
history_serves_etcd(void)
{
	return shard_number() == 0 &&
		   (atomic_load(&kvs->history.etcd_stored) || atomic_load(&kvs->history.etcd_called));
}

bool
history_knows_etcd(void)
{
	return atomic_load_explicit(&kvs->history.etcd_stored, memory_order_relaxed);
}

Status
history_record_etcd_call(void)
{
	Snapshot s;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	atomic_store(&kvs->history.etcd_called, true);
	kvstore_begin_read(&s, 0);
	st = history_look_for_etcd(&s);
	kvstore_end_read();
	return st;
}

Status
history_insert_etcd(uint32_t generation, Lsn *end)
{
	KV_TRY(kvstore_insert_op(generation, &(Op){ .kind = OP_PUT, .key = etcd_key() }, end));
	procslot_wake(PROC_WALWRITER);
	if (!wal_alone())
		procslot_wake(PROC_CONSENSUS);
	return ST_OK;
}
