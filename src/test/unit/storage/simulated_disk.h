/*
 * simulated_disk.h - a node with the default sizes, reduced to the bytes on its disk, that obeys space_plan().
 *
 * Everybody obeys late, as the processes do. A compaction rewrites an even share of the live and the dead bytes, and
 * its inputs stay as far as a copy or a backup still has links to them.
 */
#ifndef TEST_SIMULATED_DISK_H
#define TEST_SIMULATED_DISK_H

#include "../../../storage/space/space_plan.h"
#include "common/integer.h"

#define MEGA (UINT64_C(1) << 20)
#define RESERVE (384 * MEGA)
#define SEGMENT (16 * MEGA)
#define FLUSH_SIZE (64 * MEGA)
#define STEP_MS 50
#define OBEY_MS 500
#define RECALL_STEPS (10000 / STEP_MS)

/* A copy or a backup. */
typedef struct SimTransfer {
	/* It runs while `missing` is not 0. The speed is in bytes a second. */
	uint64_t missing, speed;
	/* The bytes of the store that it still has links to, and the deleted ones that only those links keep. */
	uint64_t linked, pinned;
	Lsn from;
	uint64_t told_ms;
	int finished, given_up;
} SimTransfer;

typedef struct SimDisk {
	uint64_t now_ms, size, other_programs;
	uint64_t live, dead;
	/* What the log that is not in tables will add to the live bytes, and will turn into dead ones. */
	uint64_t adding, killing;
	Lsn first, flushed, written;
	/* The clients want to write so many bytes a second, and this percentage of them is new keys. */
	uint64_t wanted_rate, new_percent, paused_ms, refusals;
	bool leads;
	/* A running flush ends at this position, or 0. Flushes and compactions write at `disk_speed`. */
	Lsn flush_end;
	uint64_t flush_out, disk_speed, works_until_ms;
	struct {
		uint64_t live, dead, out;
	} compaction;
	/* The positions of the claims that only keep log, and the ends of the log in the last ten seconds. */
	Lsn history, absent, follower, archive, recent[RECALL_STEPS];
	uint64_t history_told_ms;
	SimTransfer copy, backup;
	SpacePlan plan;
	Lsn planned_at;
} SimDisk;

static inline uint64_t
per_step(uint64_t rate)
{
	return rate * STEP_MS / 1000;
}

static inline uint64_t
share_of(uint64_t bytes, uint64_t part, uint64_t whole)
{
	return whole == 0 ? 0 : (uint64_t) ((double) bytes * (double) min_u64(part, whole) / (double) whole);
}

static inline bool
sim_gives_way(const SimDisk *d, ClaimKind kind)
{
	return (d->plan.giving_way & claim_bit(kind)) != 0;
}

static inline int64_t
sim_free(const SimDisk *d)
{
	uint64_t log = (d->written / SEGMENT + 1) * SEGMENT - d->first;

	return (int64_t) d->size - (int64_t) (d->other_programs + d->live + d->dead + log + d->flush_out +
										  d->compaction.out + d->copy.pinned + d->backup.pinned);
}

static inline Lsn
sim_recall_from(const SimDisk *d)
{
	return max_u64(d->history, d->recent[d->now_ms / STEP_MS % RECALL_STEPS]);
}

static inline SpaceFacts
sim_facts(const SimDisk *d)
{
	SpaceFacts f = { .now_ms = d->now_ms,
					 .free = (uint64_t) sim_free(d),
					 .reserve = RESERVE,
					 .keep_max = 1024 * MEGA,
					 .segment = SEGMENT,
					 .flush_size = FLUSH_SIZE,
					 .first = d->first,
					 .flushed = d->flushed,
					 .in_tables = d->flushed,
					 .written = d->written,
					 .unflushed = d->written - d->flushed,
					 .data = d->live + d->dead,
					 .paused_ms = d->paused_ms,
					 .leads = d->leads,
					 .is_freeing = d->now_ms < d->works_until_ms || d->written - d->flushed >= FLUSH_SIZE / 4,
					 .linked = d->copy.missing + d->backup.missing > 0 ? LINKED_ALL : LINKED_NONE };

	f.is_freeing |= f.linked != LINKED_NONE;
	for (ClaimKind kind = 0; kind < CLAIM_KINDS; kind++)
		f.claim[kind].from = CLAIM_NO_LOG;
	f.claim[CLAIM_RECENT_LOG].from = d->flushed - min_u64(d->flushed, 128 * MEGA);
	f.claim[CLAIM_HISTORY].from = d->history;
	f.claim[CLAIM_RECALL].from = sim_gives_way(d, CLAIM_HISTORY) ? sim_recall_from(d) : CLAIM_NO_LOG;
	f.claim[CLAIM_ABSENT].from = d->absent;
	f.claim[CLAIM_FOLLOWER].from = d->follower;
	f.claim[CLAIM_ARCHIVE].from = d->archive;
	if (d->copy.missing > 0)
		f.claim[CLAIM_JOINER] = (Claim) { d->copy.from, d->copy.missing };
	f.claim[CLAIM_BACKUP].bytes = d->backup.speed > 0 ? d->backup.missing : 0;
	f.claim[CLAIM_FLUSH].bytes = d->flush_end != 0 ? d->flush_end - d->flushed : 0;
	f.claim[CLAIM_COMPACTION].bytes = d->compaction.out;
	return f;
}

static inline void
sim_wal_writer(SimDisk *d)
{
	SpaceFacts f = sim_facts(d);

	if (d->now_ms >= d->plan.now_ms + 250 || d->written >= d->planned_at + RESERVE / 16) {
		d->plan = space_plan(&f, &d->plan);
		d->planned_at = d->written;
	}
	d->first = space_plan_log_floor(&f, &d->plan);
}

static inline void
sim_write(SimDisk *d)
{
	uint64_t rate =
		d->leads && d->plan.write_rate != 0 ? min_u64(d->plan.write_rate, d->wanted_rate) : d->wanted_rate;
	uint64_t bytes = per_step(rate), replaced = bytes - bytes * d->new_percent / 100;

	if (d->plan.level == SPACE_FULL) {
		d->refusals += bytes > 0;
		return;
	}
	d->paused_ms += rate < d->wanted_rate ? STEP_MS : 0;
	d->written += bytes;
	d->adding += bytes;
	d->killing += replaced;
}

/* A deletion takes a thousandth of its bytes in the log, and is never refused. */
static inline void
sim_delete(SimDisk *d, uint64_t bytes)
{
	d->written += bytes / 1000;
	d->killing += bytes;
}

static inline void
sim_flush(SimDisk *d)
{
	uint64_t unflushed = d->written - d->flushed, added, killed;
	uint64_t least = d->plan.level == SPACE_FULL    ? 1
					 : d->plan.level == SPACE_TIGHT ? FLUSH_SIZE / 4
													: FLUSH_SIZE;

	if (d->flush_end == 0 && unflushed >= least)
		d->flush_end = d->flushed + min_u64(unflushed, FLUSH_SIZE);
	if (d->flush_end == 0)
		return;
	added = share_of(d->adding, d->flush_end - d->flushed, unflushed);
	d->flush_out = min_u64(added, d->flush_out + per_step(d->disk_speed));
	if (d->flush_out < added)
		return;
	killed = share_of(d->killing, d->flush_end - d->flushed, unflushed);
	d->adding -= added;
	d->killing -= killed;
	killed = min_u64(killed, d->live + added - d->compaction.live);
	d->live = d->live + added - killed;
	d->dead += killed;
	d->flushed = d->flush_end;
	d->works_until_ms = d->now_ms + 1000;
	d->flush_end = d->flush_out = 0;
}

/* The transfer keeps its share of the files that a compaction has replaced. */
static inline void
sim_pin(SimTransfer *t, uint64_t replaced, uint64_t store)
{
	uint64_t bytes = share_of(replaced, t->linked, store);

	t->linked -= bytes;
	t->pinned += bytes;
}

/* The deadest files are chosen, which have four times the average share of dead bytes. */
static inline void
sim_compact(SimDisk *d)
{
	SpaceFacts f = sim_facts(d);
	uint64_t store = d->live + d->dead, input = 128 * MEGA;
	bool is_due = d->dead > store / (d->plan.level >= SPACE_TIGHT ? 256 : 16);

	if (d->compaction.dead == 0 && is_due && (f.linked == LINKED_NONE || d->plan.level == SPACE_AMPLE) &&
		space_plan(&f, &d->plan).room[ROOM_COMPACTION] >= (int64_t) input) {
		d->compaction.dead = min_u64(d->dead, share_of(input, 4 * d->dead, store));
		d->compaction.live = min_u64(d->live, input - d->compaction.dead);
	}
	if (d->compaction.dead == 0)
		return;
	d->compaction.out = min_u64(d->compaction.live, d->compaction.out + per_step(d->disk_speed));
	if (d->compaction.out < d->compaction.live)
		return;
	sim_pin(&d->copy, d->compaction.live + d->compaction.dead, store);
	sim_pin(&d->backup, d->compaction.live + d->compaction.dead, store);
	d->dead -= d->compaction.dead;
	d->compaction.live = d->compaction.dead = d->compaction.out = 0;
}

/* Returns true once a claim has been told to give way for as long as its process needs to notice. */
static inline bool
sim_obeys(const SimDisk *d, bool is_told, uint64_t *told_ms)
{
	if (!is_told)
		*told_ms = 0;
	else if (*told_ms == 0)
		*told_ms = d->now_ms;
	return *told_ms != 0 && d->now_ms >= *told_ms + OBEY_MS;
}

static inline void
sim_trim_history(SimDisk *d)
{
	d->history = max_u64(d->history, d->written - min_u64(d->written, 1024 * MEGA));
	if (sim_obeys(d, sim_gives_way(d, CLAIM_HISTORY), &d->history_told_ms))
		d->history = sim_recall_from(d);
	if (sim_gives_way(d, CLAIM_RECALL))
		d->history = max_u64(d->history, d->written - min_u64(d->written, SEGMENT));
	d->recent[d->now_ms / STEP_MS % RECALL_STEPS] = d->written;
}

static inline void
sim_begin_transfer(const SimDisk *d, SimTransfer *t, uint64_t speed)
{
	t->missing = t->linked = d->live + d->dead;
	t->from = d->flushed;
	t->speed = speed;
}

/* A backup releases what it has copied. A member needs all files to the end. */
static inline void
sim_transfer(SimDisk *d, SimTransfer *t, ClaimKind kind)
{
	uint64_t bytes = min_u64(t->missing, per_step(t->speed));
	bool keeps_space = t->pinned + d->dead > d->plan.last_bytes;
	/* When backups give way, all links go that keep space, also those of a copy. */
	bool has_to_go =
		(kind == CLAIM_JOINER && sim_gives_way(d, kind)) || (keeps_space && sim_gives_way(d, CLAIM_BACKUP));
	bool is_given_up = sim_obeys(d, has_to_go, &t->told_ms);

	if (t->missing == 0)
		return;
	if (kind == CLAIM_BACKUP) {
		t->pinned -= share_of(t->pinned, bytes, t->missing);
		t->linked -= share_of(t->linked, bytes, t->missing);
	}
	t->missing -= bytes;
	t->finished += t->missing == 0;
	t->given_up += t->missing > 0 && is_given_up;
	if (t->missing == 0 || is_given_up)
		t->missing = t->linked = t->pinned = 0;
}

static inline void
sim_step(SimDisk *d)
{
	d->now_ms += STEP_MS;
	sim_wal_writer(d);
	sim_write(d);
	sim_flush(d);
	sim_compact(d);
	if (d->flush_end != 0 || d->compaction.dead > 0)
		d->works_until_ms = d->now_ms + 1000;
	sim_trim_history(d);
	sim_transfer(d, &d->copy, CLAIM_JOINER);
	sim_transfer(d, &d->backup, CLAIM_BACKUP);
}

#endif
