/*
 * history_floor.c - how far back this node keeps history.
 *
 * Watches and reads of the past need old log and old versions, which cost disk space. The *floor* is the log position
 * below which history no longer needs them.
 *
 * The floor rises to the highest of three bounds: the newest record that is older than history_retention,
 * history_max_size of log back, and the record that a client's COMPACT has named. While the disk has room, the first
 * two stop at a position that is pinned for undoing a deletion (history_keep.c). etcd's clients expect history to last
 * until they compact it, so with them age counts only if history_retention is set explicitly. History *yields*, that
 * is, it is cut back to what unfinished scans still need, if the disk is nearly full, a compaction is requested, or
 * range deletions pile up. The floor waits a moment for lagging watchers, which would otherwise fail
 * (history_readers.c).
 *
 * The compaction worker runs this between its steps, and during a long compaction. Each node decides by itself, because
 * the result of applying the log does not depend on the floor.
 */
#include "common/elog.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "history_internal.h"
#include "ipc/procslot.h"
#include "port/clock.h"

#define TRIM_EVERY_MS 100
/* An idle leader logs an empty record after 1/IDLE_PART of history_retention, and not sooner than IDLE_MIN_MS. */
#define IDLE_PART 10
#define IDLE_MIN_MS 500
#define TELL_EVERY_MS 600000
/* On a nearly full disk, history still keeps this much time, as far as it fits into one log file. */
#define FULL_DISK_MS 10000
/* For so long after a forwarded write it keeps all of that time for recalls, although that slows fast writers. */
#define RECALLS_MS 3600000
#define COMEBACK_MS 15000

typedef struct Trim {
	Snapshot s;
	LogPoint from; /* The floor of history that was found so far. */
} Trim;

/* Raise the floor to the start of the record that has this position. */
static Status
raise_to_record(Trim *t, Lsn at)
{
	HistoryPosition position;
	LogPoint record;

	if (at <= t->from.at || at > t->s.at)
		return ST_OK;
	KV_TRY(history_locate_from(&t->s, t->from, at, &position, &record));
	t->from = record;
	return ST_OK;
}

/* ---- the limits */

static Status
trim_by_size(Trim *t)
{
	uint64_t most = (uint64_t) config.history_max_size;

	return t->s.at - t->from.at > most ? history_point_below(t->from, t->s.at - most, &t->from) : ST_OK;
}

/*
 * Returns the current log time, which stands still while nothing is written. The wall clock may jump, so the monotonic
 * clock extends it.
 */
static uint64_t
log_time_now(const Snapshot *s)
{
	static uint64_t time, since_ms;

	if (s->log_time != time) {
		time = s->log_time;
		since_ms = clock_mono_ms();
	}
	return time + (clock_mono_ms() - since_ms);
}

typedef struct OldRecords {
	Lsn last, end; /* The start and the end of the newest old record. */
	uint64_t due;  /* The time of the first record that is too young, or 0. */
} OldRecords;

/* Finds the newest record whose log time is at most `old`. REQUIRES t->from.time <= old. */
static Status
find_old_records(const Trim *t, uint64_t old, OldRecords *out)
{
	HistoryWalk w = { .until = t->s.at };
	LogPoint start;
	WalRecord rec;
	Status st;

	KV_DEBUG_ASSERT(t->from.time <= old);
	/* The newest old record may end at the mark that is found, so the walk begins one mark earlier. */
	KV_TRY(history_point_before(&t->s, t->from, old, &start));
	if (start.at > t->from.at)
		KV_TRY(history_point_below(t->from, start.at - 1, &start));
	w.at = start.at;
	w.time = start.time;
	*out = (OldRecords){ .last = start.at, .end = start.at };
	while ((st = history_walk_next(&w, &rec)) == ST_OK && w.time <= old)
		*out = (OldRecords){ .last = rec.header.lsn, .end = rec.end };
	history_walk_end(&w);
	out->due = st == ST_OK ? w.time : 0;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static bool
writes_keys(const WalRecord *rec)
{
	Reader r = reader_of(rec->body.data, rec->header.kind == WAL_WRITE ? rec->body.len : 0);
	Op op;

	while (reader_left(&r) > 0)
		if (op_decode(&r, &op) != ST_OK || (op.key.data[0] != KEYSPACE_SYSTEM && op.kind != OP_CHECK))
			return true;
	return false;
}

/*
 * Finds the last record that ends in (known, until] and writes keys of users, or an earlier such record. *found is 0 if
 * there is none.
 */
static Status
find_last_write(const Trim *t, Lsn known, Lsn until, Lsn *found)
{
	for (*found = 0; *found == 0 && until > known && until > t->from.at;) {
		HistoryWalk w = { .until = until };
		LogPoint start;
		WalRecord rec;
		Status st;

		KV_TRY(history_point_below(t->from, until - 1, &start));
		w.at = until = start.at;
		while ((st = history_walk_next(&w, &rec)) == ST_OK)
			*found = writes_keys(&rec) ? rec.header.lsn : *found;
		history_walk_end(&w);
		if (st != ST_NOT_FOUND)
			return st;
	}
	return ST_OK;
}

/* Once etcd's API was served, age counts only if history_retention is set explicitly (rule H7). */
bool
history_ages(void)
{
	ConfigItem item;

	if (config.history_retention == CONFIG_WORD)
		return false;
	if (!history_serves_etcd())
		return true;
	config_item(config_find("history_retention"), &item);
	return item.source != SOURCE_DEFAULT;
}

/*
 * Returns true shortly after the start, while history must not age yet. After a long outage, the first record makes all
 * earlier ones old at once. The readers that the outage has cut off need time to connect again, and only then does the
 * floor wait for them (rule H6).
 */
static bool
awaits_readers(void)
{
	static uint64_t began_ms;

	if (began_ms == 0)
		began_ms = clock_mono_ms();
	return clock_mono_ms() - began_ms < min_u64(COMEBACK_MS, (uint64_t) config.history_retention);
}

static Status
trim_by_age(Trim *t)
{
	static OldRecords found; /* The result of the last search, which ended at `searched`. */
	static Lsn searched;
	Lsn known = found.end, to;
	uint64_t now = log_time_now(&t->s), old;

	if (awaits_readers() || now < t->from.time + (uint64_t) config.history_retention || !history_ages())
		return ST_OK;
	old = now - (uint64_t) config.history_retention;
	if (found.due != 0 ? old < found.due : searched == t->s.at)
		return ST_OK;
	KV_TRY(find_old_records(t, old, &found));
	searched = t->s.at;
	to = found.last;
	/* As in etcd, a revision stays valid until a key changes. Renewals of leases do not end it. */
	if (history_serves_etcd())
		KV_TRY(find_last_write(t, known, found.end, &to));
	return raise_to_record(t, to);
}

/*
 * Raises the floor by size and age, but not past a pinned position while the disk has room (rule H8). The limits
 * continue from where they had got, so that a pinned position does not make them search again.
 */
static Status
trim_by_limits(Trim *t)
{
	static LogPoint reached;
	LogPoint from = t->from;
	Lsn kept;

	if (reached.at > from.at && reached.at <= t->s.at)
		t->from = reached;
	KV_TRY(trim_by_size(t));
	KV_TRY(trim_by_age(t));
	reached = t->from;
	if (reached.at == from.at || !kvstore_has_room())
		return ST_OK;
	KV_TRY(history_lowest_kept(&t->s, from.at, log_time_now(&t->s), &kept));
	return kept < reached.at ? history_point_below(from, kept, &t->from) : ST_OK;
}

/* ---- yielding */

static uint64_t
hidden_bytes(const Superversion *sv, Lsn at)
{
	SuperversionRanges view;

	superversion_ranges_view(&view, sv, at);
	return lsm_hidden_bytes(sv->version, &view.base);
}

/* Do the range deletions of [from, to), which only history keeps, cost too much? */
static bool
ranges_cost_too_much(Lsn from, Lsn to)
{
	static uint64_t measured_version;
	static Lsn measured_to;
	const Superversion *sv = read_superversion();

	if (superversion_ranges_below(sv, from) == superversion_ranges_below(sv, to))
		return false;
	if (superversion_ranges_short(sv))
		return true;
	if (kvstore_has_room()) /* A deletion has not made the data any larger. */
		return false;
	/* Estimates read index blocks, so they are repeated only after a change. */
	if (sv->version->number == measured_version &&
		superversion_ranges_below(sv, measured_to) == superversion_ranges_below(sv, to))
		return false;
	measured_version = sv->version->number;
	measured_to = to;
	return hidden_bytes(sv, to) > hidden_bytes(sv, from) + (uint64_t) config.history_max_size;
}

static bool
compaction_requested(void)
{
	return atomic_load(&kvs->compact_wanted) != atomic_load(&kvs->compact_done);
}

/* Returns why history has to be cut back below its limits, or NULL if it need not be. */
static const char *
reason_to_yield(Lsn from, Lsn to)
{
	if (space_gives_way(CLAIM_HISTORY))
		return "the disk is nearly full";
	if (compaction_requested())
		return "a compaction was requested";
	return ranges_cost_too_much(from, to) ? "range deletions wait to be removed" : NULL;
}

/*
 * Lowers *to so that the newest history stays. A nearly full disk gives up its snapshots within seconds, and a full one
 * at once. But watchers that reconnect still need a little history, and so do recalls after an election (rule N7).
 */
static Status
spare_recent(const Trim *t, Lsn *to)
{
	uint64_t keep =
		config.snapshot_retention < FULL_DISK_MS ? (uint64_t) config.snapshot_retention : FULL_DISK_MS;
	uint64_t now = log_time_now(&t->s), most = kvs->control.wal_segment_size;
	bool expects_recalls = now < atomic_load(&kvs->history.forwarded_ms) + RECALLS_MS;
	OldRecords old = { .end = t->from.at };
	LogPoint far = t->from;

	if (now >= t->from.time + keep)
		KV_TRY(find_old_records(t, now - keep, &old));
	space_claim_log(CLAIM_RECALL, expects_recalls ? old.end : CLAIM_NO_LOG);
	if (t->s.at - old.end > most && (!expects_recalls || space_gives_way(CLAIM_RECALL)))
		KV_TRY(history_point_below(t->from, t->s.at - most, &far));
	if (old.end < *to && far.at < *to)
		*to = old.end > far.at ? old.end : far.at;
	return ST_OK;
}

static Status
yield(Trim *t, Lsn snapshot_floor)
{
	static uint64_t told_ms;
	const char *why = snapshot_floor > t->from.at ? reason_to_yield(t->from.at, snapshot_floor) : NULL;
	Lsn before = t->from.at;

	if (space_level() < SPACE_TIGHT)
		space_claim_log(CLAIM_RECALL, CLAIM_NO_LOG);
	if (why == NULL)
		return ST_OK;
	if (space_level() == SPACE_FULL || (space_level() >= SPACE_TIGHT && !compaction_requested()))
		KV_TRY(spare_recent(t, &snapshot_floor));
	KV_TRY(raise_to_record(t, snapshot_floor));
	if (t->from.at == before)
		return ST_OK;
	atomic_fetch_add(&kvs->history.yields, 1);
	if (told_ms == 0 || clock_mono_ms() - told_ms >= TELL_EVERY_MS) {
		elog(LOG_LEVEL_LOG, "history is shorter than history_retention, because %s", why);
		told_ms = clock_mono_ms();
	}
	return ST_OK;
}

/* ---- an idle leader */

/*
 * Logs an empty record on an idle leader. The floor never passes the start of the last record, so that the current
 * revision stays valid. Without another record, the last deletion would stay readable for ever. The new record has the
 * old log time, so that no key expires by it.
 */
static void
log_empty_record(const Trim *t)
{
	static Lsn applied, own_end;
	static uint64_t since_ms;
	bool by_age = config.history_retention != CONFIG_WORD && !history_serves_etcd();
	uint64_t wait_ms = by_age && t->from.at < t->s.at ? (uint64_t) config.history_retention / IDLE_PART : 0;
	Lsn start;

	if (t->s.at != applied) {
		applied = t->s.at;
		since_ms = clock_mono_ms();
	}
	if (t->from.at < t->s.at ? !by_age || applied == own_end : kvstore_no_space())
		return;
	if (clock_mono_ms() - since_ms < (wait_ms > IDLE_MIN_MS ? wait_ms : IDLE_MIN_MS) ||
		!wal_generation_open(wal_generation()) || wal_inserted() != applied || wal_out_of_space())
		return;
	if (wal_insert(wal_generation(), WAL_TIME, 0, t->s.log_time, NULL, 0, &start, &own_end) != ST_OK)
		/* The node no longer leads, or has no room. The next call tries again. */
		return;
	procslot_wake(PROC_WALWRITER);
	if (!wal_alone())
		procslot_wake(PROC_CONSENSUS);
}

/* ---- one step */

static Status
find_floor(Trim *t, Lsn snapshot_floor)
{
	KV_TRY(history_look_for_etcd(&t->s));
	KV_TRY(raise_to_record(t, atomic_load(&kvs->history.compacted)));
	KV_TRY(trim_by_limits(t));
	return yield(t, snapshot_floor);
}

Lsn
history_trim(void)
{
	static uint64_t next_ms;
	Lsn snapshot_floor = atomic_load(&kvs->snapshot_floor), segment = kvs->control.wal_segment_size;
	LogPoint kept = history_kept();
	bool urgent = compaction_requested() || space_level() == SPACE_FULL || space_awaits_release();
	Trim t = { .from = kvs->history.wanted.at > kept.at ? kvs->history.wanted : kept };
	Status st;

	KV_DEBUG_ASSERT(kept.at == 0 || !kvstore_is_reading());
	/* There is no snapshot floor before the start has replayed the log. */
	if (kept.at == 0 || snapshot_floor == 0 || kept.at > kvstore_applied() ||
		(clock_mono_ms() < next_ms && !urgent))
		return t.from.at;
	next_ms = clock_mono_ms() + TRIM_EVERY_MS;
	kvstore_begin_read(&t.s, 0);
	st = find_floor(&t, snapshot_floor);
	kvstore_end_read();
	/* The node can continue without its history. If the floor stayed, nothing would be removed any more. */
	if (st != ST_OK && st != ST_OUT_OF_MEMORY) {
		elog(LOG_LEVEL_ERROR, "this node gives up its history so far, because it cannot be read: %s",
			 status_detail());
		t.from = (LogPoint){ t.s.at, t.s.log_time };
	}
	kvs->history.wanted = t.from;
	history_raise_kept(t.from);
	if (history_kept().at / segment > kept.at / segment)
		commit_poke_walwriter();
	log_empty_record(&t);
	return t.from.at;
}

uint64_t
history_expired_by(uint64_t time)
{
	LogPoint kept = history_kept();

	return kept.at != 0 ? min_u64(min_u64(kept.time, time), atomic_load(&kvs->snapshot_floor_time)) : time;
}
