/*
 * space_claims.c - the table of claims in shared memory, and the facts that a plan is made from. Any process runs this.
 *
 * A *hold* is the position from which one process keeps the log. Its lowest bits say for whom, so it counts for the
 * claim of that kind.
 */
#include "common/integer.h"
#include "history/history_internal.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/clock.h"
#include "port/fs.h"

/* A backup that has read nothing for so long counts as stalled. */
#define BACKUP_STALLED_MS 15000

void
space_shmem_init(void)
{
	for (ClaimKind kind = 0; kind < CLAIM_KINDS; kind++)
		space_claim_log(kind, CLAIM_NO_LOG);
	/* The archives are not known yet, and may need any log. */
	space_claim_log(CLAIM_ARCHIVE, 0);
}

void
space_claim_log(ClaimKind kind, Lsn from)
{
	atomic_store(&kvs->space.claimed_log[kind], from);
}

Lsn
space_claimed_log(ClaimKind kind)
{
	return atomic_load(&kvs->space.claimed_log[kind]);
}

void
space_claim_for_copy(uint64_t missing)
{
	atomic_store(&kvs->space.copy_missing, missing);
}

static uint64_t
backup_missing(void)
{
	uint64_t heard_ms = atomic_load(&kvs->space.backup_heard_ms);

	return clock_mono_ms() < heard_ms + BACKUP_STALLED_MS ? atomic_load(&kvs->space.backup_missing) : 0;
}

/* Two backups may race here. The next call of either sets that right. */
void
space_claim_for_backup(uint64_t missing)
{
	if (atomic_load(&kvs->space.backup_slot) != my_slot_no && missing <= backup_missing())
		return;
	atomic_store(&kvs->space.backup_slot, my_slot_no);
	atomic_store(&kvs->space.backup_missing, missing);
	atomic_store(&kvs->space.backup_heard_ms, clock_mono_ms());
}

bool
space_hold_log_for_copy(Lsn from)
{
	return space_gives_way(CLAIM_JOINER) ? kvstore_lend_log(from) : kvstore_hold_log(from | HOLD_FOR_MEMBER);
}

void
space_weaken_copy_holds(void)
{
	for (int i = 0, high = procslot_high_water(); i < high; i++) {
		Lsn hold = atomic_load(&kvs->hold[i]);

		if ((hold & HOLD_FOR_MEMBER) != 0)
			atomic_compare_exchange_strong(&kvs->hold[i], &hold, hold | HOLD_GIVEN_UP);
	}
}

static void
lower_claim(SpaceFacts *f, ClaimKind kind, Lsn from)
{
	f->claim[kind].from = min_u64(f->claim[kind].from, from);
}

/* A lent hold counts only within wal_keep_max. Beyond that, its holder could not use what is left. */
static void
gather_holds(SpaceFacts *f)
{
	static const ClaimKind kinds[] = { [0] = CLAIM_READER,
									   [HOLD_LENT] = CLAIM_BACKUP,
									   [HOLD_FOR_MEMBER] = CLAIM_JOINER,
									   [HOLD_GIVEN_UP] = CLAIM_RECENT_LOG };

	for (int i = 0, high = procslot_high_water(); i < high; i++) {
		Lsn hold = atomic_load(&kvs->hold[i]), from = hold & ~(Lsn) HOLD_GIVEN_UP;

		if (hold != 0 && ((hold & HOLD_LENT) == 0 || from + f->keep_max >= f->written))
			lower_claim(f, kinds[hold & HOLD_GIVEN_UP], from);
	}
}

uint64_t
space_unflushed(void)
{
	Lsn in_tables = chain_written_out(), taken = kvstore_taken();

	return taken > in_tables ? taken - in_tables : 0;
}

SpaceFacts
space_gather_claims(void)
{
	uint64_t segment = kvs->control.wal_segment_size;
	Lsn history = history_kept().at;
	SpaceFacts f = { .reserve = (uint64_t) config.disk_reserve,
					 .keep_max = (uint64_t) config.wal_keep_max,
					 .segment = segment,
					 .spare_files = (uint64_t) config.wal_spare_segments * segment,
					 .flush_size = config_flush_bytes(),
					 .flush_size_is_set = config.memtable_flush_size != 0,
					 .keep_max_is_set = atomic_load(&kvs->space.keep_max_is_set),
					 .data = atomic_load(&kvs->space.data),
					 .first = wal_files_floor(),
					 .flushed = atomic_load(&kvs->flushed),
					 .written = wal_written() };

	for (ClaimKind kind = 0; kind < CLAIM_KINDS; kind++)
		f.claim[kind].from = space_claimed_log(kind);
	lower_claim(&f, CLAIM_RECENT_LOG, f.flushed - min_u64(f.flushed, (uint64_t) config.wal_keep));
	lower_claim(&f, CLAIM_HISTORY, history != 0 ? history : CLAIM_NO_LOG);
	gather_holds(&f);
	return f;
}

Status
space_gather_facts(SpaceFacts *out)
{
	/* A job may end while the free space is measured. Its bytes must not be missed, or the disk would seem full. */
	uint64_t borrowed = atomic_load(&kvs->space.borrowed), reserved = kvs->chain.reserved;

	*out = space_gather_claims();
	out->unflushed = space_unflushed();
	KV_TRY(fs_free_space(".", &out->free));
	out->now_ms = clock_mono_ms();
	out->written = wal_written();
	out->in_tables = chain_written_out();
	out->paused_ms = atomic_load(&kvs->throttle.slowed_us) / 1000;
	out->leads = atomic_load(&kvs->space.leads);
	out->is_freeing = atomic_load(&kvs->space.is_working);
	out->linked = (LinkedFiles) atomic_load(&kvs->space.linked);
	out->claim[CLAIM_JOINER].bytes = atomic_load(&kvs->space.copy_missing);
	out->claim[CLAIM_BACKUP].bytes = backup_missing();
	out->claim[CLAIM_COMPACTION].bytes = max_u64(borrowed, atomic_load(&kvs->space.borrowed));
	out->claim[CLAIM_LARGE_WRITE].bytes = max_u64(reserved, kvs->chain.reserved);
	return ST_OK;
}
