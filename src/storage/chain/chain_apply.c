/*
 * chain_apply.c - applies an atomic write that spans several log records, a *chain* (storage/chain.h).
 *
 * Readers must see all of such a write or nothing, but it may be larger than the log's ring buffer. So apply.c takes
 * the records as they are committed, which frees the ring, while `applied`, the position that readers see, stays
 * before the chain. The entries go into memtables that have nothing else, so they can be dropped if the chain never
 * completes (rules V1 to V3). The holder of the APPLY lock runs this.
 */
#include "common/elog.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "ipc/lwlock.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/launcher_shared.h"
#include "storage/kvstore.h"

#define FLUSH_LOOK_US 1000

Lsn
kvstore_taken(void)
{
	Lsn taken = atomic_load_explicit(&kvs->chain.taken, memory_order_acquire);

	return max_u64(taken, kvstore_applied());
}

Status
chain_open(ChainSpan span)
{
	ChainShared *c = &kvs->chain;

	KV_ASSERT(c->stage == CHAIN_NONE && span.start == kvstore_applied());
	KV_TRY(superversion_freeze());
	c->span = span;
	c->changes = 0;
	c->has_spilled = false;
	c->is_void = false;
	c->stage = CHAIN_OPEN;
	return ST_OK;
}

/*
 * Counts the chain's writes again when it takes effect. A process that counted keys during the chain saw those writes
 * counted, but not their effect, and notices the change in this way.
 */
static void
count_writes_again(const ChainShared *c)
{
	for (int space = KEYSPACE_USER; space <= KEYSPACE_LAST; space++)
		if (atomic_load(&kvs->space_writes[space].last) >= c->span.start)
			atomic_fetch_add(&kvs->space_writes[space].count, c->changes);
	launcher_count_changes(c->changes);
}

static void
publish(ChainShared *c)
{
	atomic_fetch_add(c->is_void ? &c->voided : &c->completed, 1);
	apply_set_moment(c->span.end, c->time, c->revision);
	if (!c->is_void)
		count_writes_again(c);
	c->stage = CHAIN_NONE;
	c->lacks_space = false;
}

Status
chain_await_flush(void)
{
	if (kvs->chain.stage == CHAIN_ENDED && superversion_freeze() == ST_OK)
		kvs->chain.stage = CHAIN_FLUSHING;
	return ST_BUSY;
}

Status
chain_end(Lsn at)
{
	ChainShared *c = &kvs->chain;

	KV_ASSERT(c->stage == CHAIN_OPEN);
	if (at != c->span.end)
		c->is_void = true;
	c->span.end = at;
	if (c->is_void || c->has_spilled) {
		c->stage = CHAIN_ENDED;
		return chain_await_flush();
	}
	publish(c);
	return ST_OK;
}

void
chain_flushed(void)
{
	lwlock_acquire(LWLOCK_APPLY, 0);
	KV_ASSERT(kvs->chain.stage == CHAIN_FLUSHING);
	publish(&kvs->chain);
	wal_release_ring(kvstore_applied());
	lwlock_release(LWLOCK_APPLY, 0);
	procslot_wake(PROC_REPLAY);
	commit_wake();
}

/*
 * Sets *found if a committed record that is not of the chain comes before the chain's end. Each part of the log is read
 * only once.
 */
static Status
find_interruption(ChainSpan span, bool *found)
{
	static Lsn searched;
	Lsn from = max_u64(searched, kvstore_taken());
	Lsn until = min_u64(span.end, min_u64(wal_commit(), wal_written()));
	WalReader *reader;
	WalRecord record;
	Status st;

	*found = span.start < kvs->chain.log_end_at_start && kvs->chain.log_end_at_start < span.end;
	if (*found || from >= until)
		return ST_OK;
	KV_TRY(wal_reader_open(from, min_u64(wal_commit(), wal_written()), &reader));
	do {
		st = wal_reader_next(reader, &record);
		*found = st == ST_OK && chain_of_record(&record).start != span.start;
		if (st == ST_OK && !*found)
			searched = record.end;
	} while (st == ST_OK && !*found && searched < until);
	wal_reader_close(reader);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Apply stalls when all memtables are full, and so may never come to the record that makes the chain void. The chain
 * cannot be replaced meanwhile, because only the calling process can finish one that has filled a memtable.
 */
bool
chain_is_void_ahead(void)
{
	ChainSpan span;
	bool is_open, found = false;

	lwlock_acquire(LWLOCK_APPLY, 0);
	is_open = kvs->chain.stage == CHAIN_OPEN;
	span = kvs->chain.span;
	lwlock_release(LWLOCK_APPLY, 0);
	if (is_open && find_interruption(span, &found) != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot tell whether a large write is complete: %s", status_detail());
	if (!found)
		return false;
	lwlock_acquire(LWLOCK_APPLY, 0);
	kvs->chain.is_void = true;
	lwlock_release(LWLOCK_APPLY, 0);
	return true;
}

void
chain_abandon_at_end(void)
{
	while (kvs->chain.stage != CHAIN_NONE) {
		Status st;

		lwlock_acquire(LWLOCK_APPLY, 0);
		st = kvs->chain.stage == CHAIN_OPEN ? chain_end(kvstore_taken()) : chain_await_flush();
		lwlock_release(LWLOCK_APPLY, 0);
		KV_ASSERT(st == ST_BUSY);
		procslot_sleep(procslot_prepare_sleep(), FLUSH_LOOK_US);
	}
}

/* Each OP_CHAIN leaves an entry, which is dropped with the others if the chain is void. */
Status
chain_around(Lsn position, ChainSpan *out)
{
	Entry e;
	Status st =
		superversion_get(read_superversion(), slice_of(CHAIN_KEY, sizeof CHAIN_KEY - 1), position, &e);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	*out = (ChainSpan){ 0 };
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	if (e.value.len != sizeof *out)
		return status_fail(ST_CORRUPT,
						   "the system key \"chain\" has %zu bytes instead of %zu: run kvd --check",
						   e.value.len, sizeof *out);
	if (position < chain_decode_span(e.value.data).end)
		*out = chain_decode_span(e.value.data);
	return ST_OK;
}
