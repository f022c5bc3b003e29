/*
 * kvstore.c - set up the engine: sizes of shared memory, a new data directory, start and replay.
 *
 * Set-up is run by the postmaster before it forks, opening and replay by the replay process. While the log is
 * replayed the compaction worker already writes full memtables out.
 */
#include <string.h>

#include "history/history_internal.h"
#include "ipc/epoch.h"
#include "ipc/lwlock.h"
#include "ipc/procslot.h"
#include "ipc/shheap.h"
#include "ipc/shortcut.h"
#include "kvstore_internal.h"
#include "storage/damage.h"
#include "move/shard_internal.h"
#include "lease/lease_internal.h"
#include "parts/parts_internal.h"
#include "storage/clock_offset.h"
#include "storage/growing.h"
#include "storage/readers.h"
#include "tail/tail_index.h"
#include "notify/wait_shared.h"
#include "storage/spread.h"

/* Applied between two looks at whether somebody else wants the lock: records, and bytes of log (to a record's end). */
#define REPLAY_BATCH 4096
#define REPLAY_BYTES (4 * 1024 * 1024)
#define REPLAY_BODIES (256 * 1024) /* records that are taken in together */
#define REPLAY_STALL_US 1000 /* the compaction worker is writing a table; it wakes us when done */

KvShared *kvs;

static size_t
round_line(size_t n)
{
	return (n + 63) & ~(size_t) 63;
}

static size_t
kvs_size(int slots)
{
	return round_line(sizeof(KvShared) + (size_t) slots * (sizeof kvs->want[0] + sizeof kvs->hold[0] +
                                                             sizeof kvs->hashing[0] + sizeof kvs->reading[0]));
}

size_t
kvstore_shmem_size(int slots)
{
	return kvs_size(slots) + round_line(wal_shmem_size((size_t) config.wal_buffers, slots)) +
		   round_line(cache_shmem_size((size_t) config.block_cache_size)) + round_line(lsm_shmem_size()) +
		   round_line((size_t) config.metadata_size) + round_line(sizeof(Ownership)) +
		   round_line(tail_index_shmem_size()) + round_line(wait_shmem_size(slots)) +
		   round_line(size_limits_shmem_size()) + round_line(spread_shmem_size()) +
		   (size_t) config.memtable_count * round_line((size_t) config.memtable_size);
}

Status
kvstore_check_compression(int64_t compression)
{
	return table_codec_check((uint32_t) compression);
}

Status
kvstore_shmem_init(void *mem, const Control *control)
{
	uint8_t *p = mem;

	if (config.memtable_size < MEMTABLE_BYTES_ANY_RECORD)
		return status_fail(ST_BAD_SETTING, "memtable_size must be at least %dMB to hold the largest record",
						   (int) (MEMTABLE_BYTES_ANY_RECORD / MB));
	KV_TRY(kvstore_check_compression(config.compression));
	kvs = mem;
	memset(kvs, 0, kvs_size(procslot_count()));
	p += kvs_size(procslot_count());
	KV_TRY(wal_shmem_init(p, (size_t) config.wal_buffers, procslot_count(), control));
	p += round_line(wal_shmem_size((size_t) config.wal_buffers, procslot_count()));
	lsm_shmem_init(p);
	p += round_line(lsm_shmem_size());
	shheap_shmem_init(p, (size_t) config.metadata_size);
	p += round_line((size_t) config.metadata_size);
	shard_shmem_init(p);
	access_shmem_init();
	p += round_line(sizeof(Ownership));
	tail_index_shmem_init(p);
	p += round_line(tail_index_shmem_size());
	wait_shmem_init(p, procslot_count());
	p += round_line(wait_shmem_size(procslot_count()));
	size_limits_shmem_init(p);
	p += round_line(size_limits_shmem_size());
	spread_shmem_init(p);
	p += round_line(spread_shmem_size());
	kvs->control = *control;
	atomic_store(&kvs->control_format, control->format);
	kvs->nmem = (int) config.memtable_count;
	kvs->nslots = procslot_count();
	kvs->hold = (_Atomic Lsn *) &kvs->want[kvs->nslots];
	kvs->hashing = (_Atomic uint64_t *) &kvs->hold[kvs->nslots];
	kvs->reading = (_Atomic Lsn *) &kvs->hashing[kvs->nslots];
	space_shmem_init();
	for (int i = 0; i < kvs->nmem; i++) {
		kvs->mem[i].memory = p;
		p += round_line((size_t) config.memtable_size);
	}
	cache_shmem_init(p, (size_t) config.block_cache_size); /* last: what comes first is prepared first */
	growing_cache_init();
	return ST_OK;
}

const Control *
kvstore_control(void)
{
	return &kvs->control;
}

Status
kvstore_create(const Control *control)
{
	KV_TRY(wal_create(control));
	return lsm_create(wal_first_lsn(control));
}

Status
kvstore_open(void)
{
	Version *v;

	KV_TRY(chain_release_space_at_start());
	KV_TRY(lsm_open(&v));
	apply_set_moment(v->flushed, v->flushed_time, v->flushed - 1); /* a number within the last record */
	atomic_store(&kvs->flushed, v->flushed);
	atomic_store(&kvs->flushed_term, v->flushed_term);
	KV_TRY(superversion_first(v));
	KV_TRY(access_open());
	KV_TRY(clock_offset_open());
	KV_TRY(history_open());
	KV_TRY(lease_open());
	KV_TRY(size_limits_open());
	KV_TRY(spread_open());
	KV_TRY(cluster_settings_open());
	part_keys_open();
	return shard_open();
}

/* Take one record in. Its body is the reader's, which goes on: a copy stays until apply_publish(). */
static Status
replay_record(const WalRecord *rec)
{
	static uint8_t bodies[REPLAY_BODIES];
	static size_t used;
	WalRecord copy = *rec;
	Status st;

	if (rec->body.len > sizeof bodies - used) {
		apply_publish();
		used = 0;
	}
	if (rec->body.len > sizeof bodies) {
		st = apply_take(rec);
		apply_publish();
		return st;
	}
	if (rec->body.len > 0)
		memcpy(bodies + used, rec->body.data, rec->body.len);
	copy.body.data = bodies + used;
	used += rec->body.len;
	return apply_take(&copy);
}

/* Apply some of the log under one hold of the lock, and one pin. NOT_FOUND at its end. */
static Status
replay_some(WalReader *reader, WalRecord *rec, bool *pending)
{
	Status st = ST_OK;
	Lsn began;

	lwlock_acquire(LWLOCK_APPLY, 0);
	epoch_enter();
	apply_begin();
	began = apply_taken();
	for (int i = 0; i < REPLAY_BATCH && apply_taken() - began < REPLAY_BYTES; i++) {
		if (!*pending)
			st = wal_reader_next(reader, rec);
		if (st != ST_OK)
			break;
		*pending = true;
		st = rec->end > began ? replay_record(rec) : ST_OK; /* chain_flushed() may have passed it */
		if (st != ST_OK)
			break;
		*pending = false;
	}
	apply_publish();
	wal_release_ring(apply_taken());
	epoch_leave();
	lwlock_release(LWLOCK_APPLY, 0);
	return st;
}

/*
 * A member of a cluster does not wait for disk space or a repair here, because only a running node can get the
 * leader's tables (rule C18). kvstore_replay_step() applies the rest.
 */
static Status
replay_log(Lsn from, Lsn until, bool alone)
{
	WalReader *reader;
	WalRecord rec;
	bool pending = false;
	Status st;

	KV_TRY(wal_reader_open(from, until, &reader));
	do {
		st = replay_some(reader, &rec, &pending);
		if (st == ST_BUSY && !alone && (kvs->flush_lacks_space || kvstore_is_stuck()))
			st = ST_NOT_FOUND;
		if (st == ST_BUSY) {
			procslot_wake(PROC_COMPACTOR);
			procslot_sleep(procslot_prepare_sleep(), REPLAY_STALL_US);
		}
	} while (st == ST_OK || st == ST_BUSY);
	wal_reader_close(reader);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
kvstore_recover(bool cut_damage)
{
	Status (*recover)(Lsn, uint64_t, WalRecovery *) = cut_damage ? wal_recover_damaged : wal_recover;

	return recover(kvstore_applied(), atomic_load(&kvs->flushed_term), &kvs->recovered);
}

Status
kvstore_replay(bool alone)
{
	Lsn from = kvstore_applied();
	WalRecovery *r = &kvs->recovered;
	Lsn until = alone ? r->end : r->commit_hint;

	/* A cluster of one: what is durable here is agreed; else what is certain, that tables hold or a mark names (A9). */
	wal_set_alone_limit(alone ? UINT64_MAX : 0);
	if (until < from)
		until = from;
	wal_set_commit(until);
	KV_TRY(history_fit_log());
	kvs->chain.log_end_at_start = alone ? until : 0;
	KV_TRY(replay_log(from, until, alone));
	/* What was compared before the start is past: nothing kept the versions for it. */
	atomic_store(&kvs->hash_lsn, 0);
	atomic_store(&kvs->snapshot_floor, kvstore_applied());
	atomic_store(&kvs->snapshot_floor_time, kvstore_applied_time());
	return ST_OK;
}

void
kvstore_recovered(WalRecovery *out)
{
	*out = kvs->recovered;
}

Status
kvstore_log_record(Lsn at, Buf *scratch, WalRecord *out)
{
	WalReader *reader;
	Status st;

	KV_TRY(wal_reader_open(at, wal_written(), &reader));
	st = wal_reader_next(reader, out);
	buf_clear(scratch);
	if (st == ST_OK)
		st = buf_append_slice(scratch, out->body);
	wal_reader_close(reader);
	out->body = slice_buf(scratch);
	return st;
}

/* Committed records that were in the files when the node started, and were not certain then. */
static Status
replay_files(bool *did)
{
	Lsn applied = kvstore_taken(), until = wal_commit(), floor = wal_ring_floor();
	bool pending = false;
	WalReader *reader;
	WalRecord rec;
	Status st;

	if (until > floor)
		until = floor;
	*did = applied < until;
	if (!*did)
		return ST_OK;
	KV_TRY(wal_reader_open(applied, until, &reader));
	do
		st = replay_some(reader, &rec, &pending);
	while (st == ST_OK);
	wal_reader_close(reader);
	if (st == ST_BUSY) {
		procslot_wake(PROC_COMPACTOR);
		atomic_store(&kvs->stalled, 1);
	}
	commit_wake();
	return st == ST_NOT_FOUND || st == ST_BUSY ? ST_OK : st;
}

Status
kvstore_replay_step(bool *did)
{
	if (shortcut_hook.endless && readers_state() == READERS_ABSENT)
		return ST_OK; /* the end of a nap would hide a reader that has not woken this process */
	if (apply_below_ring())
		KV_TRY(replay_files(did));
	else
		*did = commit_work(0);
	if (atomic_load(&kvs->stalled) && kvstore_taken() < wal_commit()) {
		procslot_sleep(procslot_prepare_sleep(), REPLAY_STALL_US);
		*did = true;
	}
	return ST_OK;
}
