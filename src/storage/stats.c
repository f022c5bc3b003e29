/*
 * stats.c - the engine's figures, as name and value, for STATS.
 *
 * Run by any backend; reads counters without locks: each is right, together they are a moment apart.
 */
#include <stdio.h>

#include "common/disk_report.h"
#include "history/history_internal.h"
#include "ipc/epoch.h"
#include "ipc/shheap.h"
#include "kvstore_internal.h"
#include "lease/lease_internal.h"
#include "port/clock.h"
#include "storage/notifier.h"
#include "storage/metadata.h"
#include "storage/wal_defer.h"

typedef struct Out {
	Status (*emit)(void *arg, const char *name, uint64_t value);
	void *arg;
} Out;

#define EMIT(o, name, value) KV_TRY((o)->emit((o)->arg, name, (uint64_t) (value)))

static Status
emit_space(const Out *o)
{
	SpacePlan plan = space_published();

	EMIT(o, "space.data", atomic_load(&kvs->space.data));
	EMIT(o, "space.free", plan.free);
	EMIT(o, "space.full", plan.level == SPACE_FULL);
	EMIT(o, "space.full_since_ms", atomic_load(&kvs->space.full_since_ms));
	for (ClaimKind kind = 0; kind < CLAIM_KINDS; kind++) {
		char name[32];

		(void) snprintf(name, sizeof name, "space.keeps.%s", space_claim_name(kind));
		EMIT(o, name, plan.keeps[kind]);
		(void) snprintf(name, sizeof name, "space.turn.%s", space_claim_name(kind));
		if (kind < CLAIM_READER)
			EMIT(o, name, plan.giving_way & claim_bit(kind) ? TURN_NOW : plan.next == kind ? TURN_NEXT : TURN_LATER);
	}
	EMIT(o, "space.level", plan.level);
	EMIT(o, "space.needed", plan.needed);
	EMIT(o, "space.reclaimed_bytes", atomic_load(&kvs->reclaimed_bytes));
	EMIT(o, "space.reclaims", atomic_load(&kvs->reclaims));
	EMIT(o, "space.refused", atomic_load(&kvs->refused));
	EMIT(o, "space.set_aside.backup", plan.backup.set_aside);
	EMIT(o, "space.set_aside.copy", plan.copy.set_aside);
	EMIT(o, "space.tight", plan.level >= SPACE_TIGHT);
	EMIT(o, "space.write_rate", space_write_rate());
	return ST_OK;
}

static Status
emit_cache(const Out *o)
{
	CacheStats c;

	cache_stats(&c);
	EMIT(o, "cache.bypassed", c.bypassed);
	EMIT(o, "cache.evictions", c.evictions);
	EMIT(o, "cache.frames_total", c.frames_total);
	EMIT(o, "cache.frames_used", c.frames_used);
	EMIT(o, "cache.hits", c.hits);
	EMIT(o, "cache.inserts", c.inserts);
	EMIT(o, "cache.misses", c.misses);
	return ST_OK;
}

/* Ratios times 100: figures are whole numbers. */
static Status
emit_level(const Out *o, const Version *v, const LsmStats *l, uint32_t level)
{
	uint64_t in = l->level_in[level], written = l->level_written[level];
	const struct { const char *name; uint64_t value; } figures[] = {
		{ "bytes", v->bytes[level] },
		{ "in", in },
		{ "reads", l->level_reads[level] },
		{ "score", (uint64_t) (lsm_score(v, level) * 100) },
		{ "tables", v->ntables[level] },
		{ "write_amplification", in > 0 ? (uint64_t) ((double) written * 100 / (double) in) : 0 },
		{ "written", written },
	};
	char name[64];

	for (size_t i = 0; i < sizeof figures / sizeof figures[0]; i++) {
		snprintf(name, sizeof name, "level.%u.%s", level, figures[i].name);
		EMIT(o, name, figures[i].value);
	}
	return ST_OK;
}

static Status
emit_tables(const Out *o)
{
	const Version *v = read_superversion()->version;
	LsmStats l;
	LsmRunning r;

	lsm_stats(&l);
	lsm_running(&r);
	EMIT(o, "compaction.bytes_in", l.compact_bytes_in);
	EMIT(o, "compaction.bytes_out", l.compact_bytes_out);
	EMIT(o, "compaction.count", l.compactions);
	EMIT(o, "compaction.files_deleted", l.files_deleted);
	EMIT(o, "compaction.estimates", atomic_load(&kvs->tidy_estimates));
	EMIT(o, "compaction.for_deletions", atomic_load(&kvs->tidied[TIDY_FOR_DELETIONS]));
	EMIT(o, "compaction.for_expiry", atomic_load(&kvs->tidied[TIDY_FOR_EXPIRY]));
	EMIT(o, "compaction.for_reads", atomic_load(&kvs->tidied[TIDY_FOR_READS]));
	EMIT(o, "compaction.pending_bytes", lsm_pending_bytes(v));
	EMIT(o, "compaction.rewrites", l.rewrites);
	EMIT(o, "compaction.running_done", r.done);
	EMIT(o, "compaction.running_level", r.level);
	EMIT(o, "compaction.running_out", r.out);
	EMIT(o, "compaction.running_total", r.total);
	EMIT(o, "compaction.trivial_moves", l.trivial_moves);
	EMIT(o, "flush.bytes", l.flush_bytes);
	EMIT(o, "flush.count", l.flushes);
	for (uint32_t i = 0; i < LSM_LEVELS; i++)
		KV_TRY(emit_level(o, v, &l, i));
	return ST_OK;
}

static Status
emit_values(const Out *o)
{
	LsmValueStats v;
	LsmStats l;

	lsm_stats(&l);
	lsm_value_stats(read_superversion()->version, &v);
	EMIT(o, "values.bytes", v.bytes);
	EMIT(o, "values.dead_bytes", v.dead_bytes);
	EMIT(o, "values.files", v.files);
	EMIT(o, "values.live_bytes", v.live_bytes);
	EMIT(o, "values.relocated_bytes", l.relocated_bytes);
	return ST_OK;
}

static Status
emit_ranges(const Out *o)
{
	const Superversion *sv = read_superversion();
	LsmStats l;

	lsm_stats(&l);
	EMIT(o, "ranges.applied", atomic_load(&kvs->range_deletes));
	EMIT(o, "ranges.bytes_dropped", l.range_bytes);
	EMIT(o, "ranges.entries_dropped", l.range_entries);
	EMIT(o, "ranges.fragments", lsm_range_fragments(sv->version));
	EMIT(o, "ranges.kept", superversion_ranges(sv));
	EMIT(o, "ranges.kept_max", kvstore_ranges_max());
	EMIT(o, "ranges.retired", l.ranges_retired);
	EMIT(o, "ranges.tables_dropped", l.range_tables);
	EMIT(o, "scan.dead_keys", atomic_load(&kvs->dead_steps));
	EMIT(o, "scan.extract_bytes", sv->version->extract_bytes);
	EMIT(o, "scan.extract_written", l.extract_written);
	EMIT(o, "scan.skips", atomic_load(&kvs->dead_skips));
	return ST_OK;
}

static Status
emit_history(const Out *o)
{
	LogPoint kept = history_kept();
	HistoryNow now = history_now();
	uint64_t clock = kvstore_clock();

	EMIT(o, "history.ages", history_ages());
	EMIT(o, "history.bytes", kept.at != 0 && now.applied > kept.at ? now.applied - kept.at : 0);
	EMIT(o, "history.floor", shard_version(history_floor()));
	EMIT(o, "history.ms", kept.at != 0 && clock > kept.time ? clock - kept.time : 0);
	EMIT(o, "history.revision", shard_version(now.revision));
	EMIT(o, "history.yields", atomic_load(&kvs->history.yields));
	return ST_OK;
}

static Status
emit_log(const Out *o)
{
	WalStats w;

	wal_stats(&w);
	EMIT(o, "log.applied", kvstore_applied());
	EMIT(o, "log.applied_ms", kvstore_applied_time());
	EMIT(o, "log.bytes", w.bytes);
	EMIT(o, "log.commit", wal_commit());
	EMIT(o, "log.large_writes", atomic_load(&kvs->chain.completed));
	EMIT(o, "log.large_writes_void", atomic_load(&kvs->chain.voided));
	EMIT(o, "log.deferred_flushes", w.deferred_flushes);
	EMIT(o, "log.deferred_syncs", w.deferred_syncs);
	EMIT(o, "log.deferred_waits", w.deferred_waits);
	EMIT(o, "log.defers", wal_defers());
	EMIT(o, "log.durable", wal_durable());
	EMIT(o, "log.flush_bytes", w.flush_bytes);
	EMIT(o, "log.flush_ns", w.flush_ns);
	EMIT(o, "log.flush_ns_max", w.flush_ns_max);
	EMIT(o, "log.flushed", atomic_load(&kvs->flushed));
	EMIT(o, "log.flushes", w.flushes);
	EMIT(o, "log.inserted", wal_inserted());
	EMIT(o, "log.records", w.records);
	EMIT(o, "log.ring_full", w.ring_full);
	EMIT(o, "log.segments_created", w.segments_created);
	EMIT(o, "log.segments_inline", w.segments_inline);
	EMIT(o, "log.segments_recycled", w.segments_recycled);
	EMIT(o, "log.synced", wal_synced());
	EMIT(o, "log.written", wal_written());
	return ST_OK;
}

static Status
emit_memtables(const Out *o)
{
	const Superversion *sv = read_superversion();

	EMIT(o, "memtable.active_bytes", memtable_used(sv->active));
	EMIT(o, "memtable.active_entries", memtable_count(sv->active));
	EMIT(o, "memtable.freezes", atomic_load(&kvs->freezes));
	EMIT(o, "memtable.frozen", sv->nfrozen);
	EMIT(o, "memtable.stalls", atomic_load(&kvs->stalls));
	EMIT(o, "metadata.bytes_total", shheap_total());
	EMIT(o, "metadata.bytes_used", shheap_used());
	EMIT(o, "snapshot.floor", atomic_load(&kvs->snapshot_floor));
	EMIT(o, "snapshot.oldest_pin", epoch_min_version(kvstore_applied()));
	EMIT(o, "backup.archive_seen_ms", atomic_load(&kvs->archive_seen_ms));
	EMIT(o, "backup.archived_ms", atomic_load(&kvs->archived_ms));
	EMIT(o, "backup.last_ms", atomic_load(&kvs->backup_ms));
	EMIT(o, "backup.log_from", space_claimed_log(CLAIM_ARCHIVE) == CLAIM_NO_LOG ? 0 : space_claimed_log(CLAIM_ARCHIVE));
	KV_TRY(emit_space(o));
	EMIT(o, "write.conditions_failed", atomic_load(&kvs->condition_failures));
	EMIT(o, "write.no_space", space_level() == SPACE_FULL || kvstore_metadata_is_full());
	EMIT(o, "write.operations", atomic_load(&kvs->applied_ops));
	EMIT(o, "write.rate_limit", throttle_now());
	EMIT(o, "write.records", atomic_load(&kvs->applied_records));
	EMIT(o, "write.slowed", atomic_load(&kvs->throttle.slowed));
	EMIT(o, "write.slowed_us", atomic_load(&kvs->throttle.slowed_us));
	EMIT(o, "write.slowed_us_max", atomic_load(&kvs->throttle.slowed_us_max));
	return ST_OK;
}

static Status
emit_leases(const Out *o, Snapshot *s)
{
	uint64_t n = 0;
	bool all;

	/* A count that cannot be read is left out. The other metrics have to tell of the damage. */
	if (!reaper_is_needed() || lease_count(s, &n, &all) == ST_OK)
		EMIT(o, "leases.open", n);
	EMIT(o, "leases.expired", atomic_load(&kvs->leases_expired));
	return ST_OK;
}

static Status
emit_sweeper(const Out *o)
{
	uint64_t began_ns = atomic_load(&kvs->sweeper_behind_ns);

	EMIT(o, "collection.parts_swept", atomic_load(&kvs->parts_swept));
	EMIT(o, "collection.sweeps", atomic_load(&kvs->sweeper_passes));
	/* It is rounded up, because 0 means that there is nothing to do. */
	EMIT(o, "collection.sweep_age_ms", began_ns != 0 ? (clock_mono_ns() - began_ns) / 1000000 + 1 : 0);
	return ST_OK;
}

static Status
emit_sessions(const Out *o, Snapshot *s)
{
	uint64_t open, last;

	if (session_count(s, &open, &last) == ST_OK) /* as in emit_leases() */
		EMIT(o, "session.open", open);
	EMIT(o, "session.refusals", atomic_load(&kvs->session_refusals));
	EMIT(o, "session.repeats", atomic_load(&kvs->session_repeats));
	return ST_OK;
}

static Status
emit_waiters(const Out *o)
{
	NotifierStats n;

	notifier_stats(&n);
	EMIT(o, "wait.interests", n.interests);
	EMIT(o, "wait.lag_bytes", n.lag_bytes);
	EMIT(o, "wait.pause_us", n.pause_us);
	EMIT(o, "wait.waiters", n.waiters);
	EMIT(o, "wait.wakeups", n.wakeups);
	return ST_OK;
}

Status
kvstore_stats(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg)
{
	Out o = { emit, arg };
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = emit_cache(&o);
	if (st == ST_OK)
		st = emit_tables(&o);
	if (st == ST_OK)
		st = emit_values(&o);
	if (st == ST_OK)
		st = emit_ranges(&o);
	if (st == ST_OK)
		st = emit_history(&o);
	if (st == ST_OK)
		st = emit_log(&o);
	if (st == ST_OK)
		st = emit_memtables(&o);
	if (st == ST_OK)
		st = emit_sessions(&o, &s);
	if (st == ST_OK)
		st = emit_waiters(&o);
	if (st == ST_OK)
		st = emit_leases(&o, &s);
	if (st == ST_OK)
		st = emit_sweeper(&o);
	kvstore_end_read();
	return st;
}

Status
kvstore_traffic_stats(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg)
{
	Out o = { emit, arg };

	KV_TRY(emit_tables(&o));
	KV_TRY(emit_values(&o));
	KV_TRY(emit_log(&o));
	return emit(arg, "write.operations", atomic_load(&kvs->applied_ops));
}
