/*
 * limit_internal.h - the shared memory of size limits, and the functions that the files of this folder share.
 *
 * A *size limit* bounds the bytes under a key prefix: a cache evicts keys, and a quota refuses writes. Writers cannot
 * afford to measure the prefix, so they only count what they may add. A background process of the leader, the *reaper*,
 * finds the true size with a *meter*: one scan (*walk*) of the keys, and then the changes in the log. Both sides meet
 * in a limit's counters in shared memory, LimitCounters.
 */
#ifndef STORAGE_LIMIT_INTERNAL_H
#define STORAGE_LIMIT_INTERNAL_H

#include "common/key_table.h"
#include "kvstore_internal.h"
#include "limit_saved.h"
#include "storage/size_limit.h"
#include "storage/trash.h"

#define LIMIT_HEADER_SIZE 12
#define LIMITS_BYTES_MAX (1 + SIZE_LIMITS_MAX * (LIMIT_HEADER_SIZE + SIZE_LIMIT_PREFIX_MAX))
#define EARLY_BUCKETS 16384
/*
 * The number of times that a cache's clock ticks during one turnover, in which the cache takes in as much new data as
 * it contains.
 */
#define TURNOVER_TICKS 64U
/*
 * A limit may be exceeded by 1/ALLOWANCE_PART, its allowance. A cache uses it while the reaper evicts. A full quota
 * uses it for certain writes, such as those that free as much as they add (rule Z6).
 */
#define ALLOWANCE_PART 16

/* Says whether the size of a limit was measured, or which kind of estimate it is (rule Z8). */
typedef enum SizeSource {
	SIZE_MEASURED,
	/*
	 * An earlier leader has saved the size. The scan that will replace it has not begun, or only keeps pace with
	 * writes.
	 */
	SIZE_SAVED,
	/* The size is an earlier size plus the changes since then, while a scan is under way. */
	SIZE_CARRIED
} SizeSource;

typedef struct LimitCounters {
	/*
	 * A running total of the bytes of admitted records. A writer adds the most that its record can add to the size, and
	 * at least 1.
	 */
	_Alignas(64) _Atomic uint64_t admitted;
	/*
	 * The bytes of room for which a large write waits in a cache, and the monotonic time at which its writer last
	 * asked.
	 */
	_Atomic uint64_t wanted, wanted_ms;
	/* The monotonic time at which a backend last waited for an exact size. */
	_Atomic uint64_t needed_ms;
	/*
	 * The size of the limit's keys, in bytes. The reaper writes this field and the following ones, up to `ranges`. It
	 * stores `settled` and `scope_id` after the size, and readers load them first.
	 */
	_Alignas(64) _Atomic uint64_t used;
	_Atomic uint64_t keys, share;
	/*
	 * The lowest value of `used` since `scope_id` or `share` changed. If it exceeds the share, the allowance counts
	 * from it.
	 */
	_Atomic uint64_t lowest;
	/* The value of `admitted` up to which `used` includes the writes. */
	_Atomic uint64_t settled;
	/* The value of `admitted` up to which the reaper has read the writes from the log. */
	_Atomic uint64_t followed;
	/*
	 * The LimitScope.scope_id under which `used` was found. The size is valid only while the scope still has this
	 * value.
	 */
	_Atomic uint64_t scope_id;
	/* The monotonic time at which the current scan of the limit's keys began, or 0 if no scan is under way. */
	_Atomic uint64_t walk_ms;
	/* How long the last scan of the limit's keys took. */
	_Atomic uint64_t took_ms;
	/* The bytes that the current scan has counted, or 0 if no scan is under way. */
	_Atomic uint64_t walked;
	/* True while no scan has reached the keys themselves, so that a cache cannot evict yet. */
	_Atomic bool before_keys;
	/* True if the current scan takes too long for a writer to wait for it. */
	_Atomic bool long_walk;
	/* The SizeSource of `used`. It is stored after `settled`, and loaded before `settled`. */
	_Atomic uint32_t source;
	/* True if the cache is too large but cannot evict, because its remaining keys are on leases. */
	_Atomic bool stuck;
	/* True if the limit is far from full, so that writers need not wait for the reaper to read their records. */
	_Atomic bool far;
	/*
	 * The log generation and the LimitScope.ranges under which `used` was found. For a new limit, the process that
	 * applies the log stores the current generation here, and 0 in `ranges`.
	 */
	_Atomic uint32_t generation;
	_Atomic uint64_t ranges;
	/*
	 * Counters for statistics. Any process adds to them. The process that applies the log clears them when the limit is
	 * removed.
	 */
	_Alignas(64) _Atomic uint64_t hits;
	_Atomic uint64_t misses, evicted, refused, scans;
} LimitCounters;

typedef struct LimitShared {
	/*
	 * A sequence lock and the length of the encoded `table`. `number` is odd while the table changes. The process that
	 * applies the log writes them, and so does the start.
	 */
	_Atomic uint32_t number, length;
	_Atomic uint8_t table[LIMITS_BYTES_MAX];
	/* The SizeLimit.since of each limit, indexed by its slot. */
	_Atomic uint32_t since[SIZE_LIMITS_MAX];
	/* A bit for the slot of each limit that is a cache. */
	_Atomic uint64_t caches;
	/* True once `early` has been cleared. Until then that array may contain anything. */
	_Atomic bool early_ready;
	/*
	 * The reaper writes the next three fields: the clock of each cache by slot, the number of all evictions, and the
	 * bytes of eviction_memory that are in use.
	 */
	_Atomic uint32_t clock[SIZE_LIMITS_MAX];
	_Alignas(64) _Atomic uint64_t evicted;
	_Atomic uint64_t memory;
	/*
	 * The reaper adds 1 between reading `admitted` and reading the end of the log. A writer that sees a change knows
	 * that the reaper may have missed its record.
	 */
	_Atomic uint64_t looks;
	LimitCounters counters[SIZE_LIMITS_MAX];
	/*
	 * The end of the newest record that was answered before its sync: over all keys, and in `early` by the hash of a
	 * key. Writers raise these positions.
	 */
	_Alignas(64) _Atomic uint64_t newest_early;
	_Alignas(64) _Atomic uint64_t early[EARLY_BUCKETS];
} LimitShared;

extern LimitShared *limit_shared;

static inline LimitCounters *
limit_counters(const SizeLimit *l)
{
	return &limit_shared->counters[l->slot];
}

/*
 * Returns the published size plus all that was admitted since. Unlike a meter's sum, it is valid during pauses and
 * scans.
 */
static inline uint64_t
limit_size_at_most(LimitCounters *f, uint64_t admitted)
{
	return atomic_load(&f->used) + (admitted - atomic_load(&f->settled));
}

/* ---- limit_table.c */
/* Returns a number that identifies both the table that size_limits() last returned and this log generation. */
uint64_t limit_scope_id(uint32_t generation);
/*
 * Returns how many bytes of an internal key precede the client's key: the keyspace, and the hash slot if there is one.
 */
size_t limit_key_before(void);
/*
 * Sets *out to the limit that covers an internal key, or to NULL. For a part of a collection, the collection's key
 * decides. *head is set to the deciding key, which may lie in `scratch`.
 */
KV_CHECK Status limit_of_key(const SizeLimits *t, Slice key, Buf *scratch, Slice *head,
							 const SizeLimit **out);
/* Returns the bytes that a key or part counts towards a limit if its value has this length. */
uint64_t limit_size_of(Slice key, size_t value_len);

/* ---- limit_parts.c. Within a read. */

/*
 * Returns the bytes that a key or part counts towards the limit `l`. If `l` is NULL, that is the stored size, which no
 * limit's count exceeds. A string counts the same whether or not it is in chunks: the chunks count only their bytes,
 * and the head only its key.
 */
uint64_t limit_size_of_value(const SizeLimit *l, Slice key, Slice value, bool typed);
/* Sets *bytes to what an entry counts towards the limit, without the parts of a collection. */
KV_CHECK Status limit_size_of_entry(const SizeLimit *l, Entry *e, uint64_t *bytes);
/*
 * Sets *bytes to what a collection's part counts towards the limit. A part with a deadline belongs to a staged build
 * that is under way, and counts nothing.
 */
KV_CHECK Status limit_size_of_part(const SizeLimit *l, Entry *e, uint64_t *bytes);
/* Sets *generation to that of the collection's parts, or to 0 if the entry has no parts or is damaged. */
KV_CHECK Status limit_generation_of(Entry *e, uint64_t *generation);

/*
 * Adds up what the parts of collections count towards a limit. Set `limit` and `snapshot`, and optionally `enough`,
 * `except` and `below`. Free it with part_sum_free().
 */
typedef struct PartSum {
	const SizeLimit *limit;
	Snapshot *snapshot;
	/*
	 * The sum stops once it has this many bytes, and renews the read on its way. If this is 0, the sum instead fails
	 * with BUSY when it takes long.
	 */
	uint64_t enough;
	/* The keys of parts that are left out of the sum. This may be NULL. */
	const KeyTable *except;
	/* Parts from this key on are left out of the sum, unless it is empty. */
	Slice below;
	uint64_t bytes;
	Trash trash;
	Buf from, end;
} PartSum;

static inline bool
part_sum_has_enough(const PartSum *sum)
{
	return sum->enough != 0 && sum->bytes >= sum->enough;
}

/* Adds the parts of one generation of a collection to the sum, except for elements that have been trimmed. */
KV_CHECK Status part_sum_add_generation(PartSum *sum, Slice key, uint64_t generation);
KV_CHECK Status part_sum_add_run(PartSum *sum, Slice prefix, TrashRun run);
void part_sum_free(PartSum *sum);

/* ---- limit_growth.c. Outside of a read. */

/* What a record adds to one limit, compared with what is applied. */
typedef struct Growth {
	/* The bytes added minus the bytes freed. The number is exact only if it is above 0. */
	int64_t net;
	/* The bytes added, without credit for anything that the record removes. */
	uint64_t gross;
	/* True if the record is one atomic group, and changes only one key or collection. */
	bool alone;
	/* True if the record writes a key that does not exist yet. */
	bool creates;
} Growth;

/*
 * Returns true if `op` has this kind and names the guard key of a staged build, which writes a collection in several
 * records (backend/ops/txn_stage.c). Each staged record puts the guard, and the last record deletes it.
 */
bool limit_is_guard(const Op *op, OpKind kind);
/* Adds to *bytes the most that an operation can add to the size of a limit. */
KV_CHECK Status limit_add_at_most(const Op *op, uint64_t *bytes);
/*
 * Finds how much the record `body` adds to the limit `l`. `divisible` says that the record has several requests, which
 * make no room for each other (rule Z6).
 */
KV_CHECK Status limit_find_growth(const SizeLimits *table, const SizeLimit *l, Slice body, bool divisible,
								  Growth *out);

/* ---- limit_scope.c */

/*
 * Identifies the keys that a limit covers at this leader. A measured size is valid as long as `scope_id`, a hash of
 * that scope, stays the same.
 */
typedef struct LimitScope {
	uint64_t scope_id;
	/* A hash of the shard's ranges that may have keys of the limit. It is never 0. */
	uint64_t ranges;
	/* The bytes of the limit that this shard may use. */
	uint64_t share;
} LimitScope;

/* Returns the scope of a limit on a shard with the ranges `o`. If `o` is NULL, the shard has all keys. */
LimitScope limit_scope(const SizeLimit *l, uint32_t generation, const Ownership *o);
/* Returns the scope of a limit under the shard's current ranges. */
LimitScope limit_scope_now(const SizeLimit *l, uint32_t generation);
/*
 * Returns true if the i-th limit of `a` covers exactly the keys of the j-th limit of `b`, given the limits nested in
 * each.
 */
bool limit_has_same_keys(const SizeLimits *a, int i, const SizeLimits *b, int j);

/* ---- use_report.c */

/* The kinds of key use that a follower reports to its leader. Nodes send these numbers: never renumber. */
typedef enum UseKind { USE_TOUCH = 0, USE_HIT = 1, USE_MISS = 2 } UseKind;
void use_report_add(UseKind kind, uint8_t slot, uint64_t hash);
/* Counts a read that a follower has served, for the limit in the slot `slot`. This is defined in limit_table.c. */
void limit_count_reported(uint8_t slot, bool hit, uint64_t hash);

/* ---- use_table.c */
#define USE_RANK_BITS 17

uint64_t use_hash(Slice key);
/* Starts loading the key's entry of the use table into the CPU cache, ahead of use_count() or use_touch(). */
void use_prefetch(uint64_t hash);
/* Counts a client's read or write of the key with this hash. `slot` is the slot of the key's cache. */
void use_count(uint64_t hash, uint8_t slot);
/* Resets the idle time of the key with this hash. Returns false if it was already reset in this second. */
bool use_touch(uint64_t hash, uint32_t now);
/*
 * Returns a key's rank in the cache with the slot `slot`. The key with the lowest rank should be evicted first. The
 * rank is 0 if no use of the key is known.
 */
uint32_t use_rank(uint64_t hash, uint8_t slot);
/*
 * Grows the use table, within its memory limit, for this total number of keys in all caches. Returns the table's size
 * in bytes. The reaper calls this.
 */
size_t use_make_room(uint64_t keys);

/* ---- limit_sample.c */

typedef struct SampledKey {
	/* The key must be the first field (common/key_table.h). */
	Slice key;
	/* The use_hash() of the key. */
	uint64_t hash;
	Lsn version;
	uint64_t expire_ms;
	uint32_t value_len;
	bool typed, leased;
} SampledKey;

typedef struct Sample {
	KeyTable keys;
	/* The sample has one in 2^halvings of the cache's keys. With 0 it has all of them. */
	int halvings;
	/* The number of keys in the sample when it was last tidied. */
	size_t tidied;
	/* The number of keys in the cache when the sample was last thinned. */
	uint64_t drawn_from;
} Sample;

static inline SampledKey
sampled_key_of(Slice key, uint64_t hash, const Entry *e)
{
	return (SampledKey) {
		key, hash, e->version, e->expire_ms, (uint32_t) e->value.len, e->typed, entry_lease(e) != 0
	};
}

static inline bool
sampled_key_has_expired(const SampledKey *k, uint64_t now_ms)
{
	return k->expire_ms != 0 && k->expire_ms <= now_ms;
}

/* Records `e` as the key's current entry, if the key belongs to the sample. NULL means that the key is gone. */
KV_CHECK Status sample_record(Sample *s, Slice key, const Entry *e);
/*
 * Sets *out to the key's entry as the sample has it, without the value. Returns NOT_FOUND if the key does not exist,
 * and BUSY if the sample cannot tell, so that the caller has to read the store.
 */
KV_CHECK Status sample_recall(const Sample *s, Slice key, uint64_t now_ms, Entry *out);
size_t sample_bytes(const Sample *s);
/* Drops about half of the sample's keys or more, and leaves a few thousand at most. */
KV_CHECK Status sample_thin(Sample *s, uint64_t cache_keys);
/* Now and then drops the sample's keys that have expired or are not needed. Call this in each step of the reaper. */
KV_CHECK Status sample_tidy(Sample *s, uint64_t cache_keys, uint64_t now_ms);
bool sample_is_too_thin(const Sample *s, uint64_t cache_keys);

/* ---- limit_meter.c. Within a read. */
#define METER_BUCKETS 8192

typedef struct Amount {
	uint64_t bytes, keys;
} Amount;

/* What the meters of all limits see in one step of the reaper. Both snapshots have the same log time. */
typedef struct MeterView {
	const SizeLimits *table;
	/* The shard's ranges, or NULL if the shard has all keys. */
	const Ownership *owned;
	Snapshot before, now;
	/* The trimmed elements of collections in each snapshot, loaded as far as the step has needed them. */
	Trash trash_before, trash_now;
	Buf head, scratch;
} MeterView;

typedef enum MeterPhase { METER_PARTS, METER_HEADS, METER_DONE } MeterPhase;

/* The position at which a cache's circular search for keys to evict continues. */
typedef struct Hand {
	/* The position in the sample, used if the sample has all keys of the cache. */
	size_t index;
	/* The position in the store, used if the sample lacks keys. */
	Buf next;
	/* The number of rounds over the keys that have ended since the last victim was found. */
	int idle_rounds;
	/* True if the search has met a key on a lease since the last victim was found. */
	bool met_lease;
} Hand;

typedef struct Meter {
	const SizeLimit *limit;
	LimitScope scope;
	/* The value of LimitCounters.admitted up to which `sum` includes the writes. */
	uint64_t settled;
	/* The keys and parts that the log has named in this step. */
	KeyTable changed;
	/* True if the meter has restarted in this step, so that it can ignore the step's changes. */
	bool fresh;
	/* True if the limit is so far from full that the meter may pause. */
	bool far;
	/* The monotonic time since which the meter has ignored the log, or 0 if it follows the log. */
	uint64_t paused_ms;
	/* The time by which following the log has exceeded this meter's share of the time. */
	uint64_t debt_ns;
	/* The bytes of new data since the last tick of the cache's clock. */
	uint64_t added;
	/* The monotonic time since which the scan has only kept pace with the writes, or 0 if it runs at full speed. */
	uint64_t paced_ms;
	/* The bytes that a paced scan may still read. */
	int64_t credit;
	MeterPhase phase;
	/* The key at which the scan continues. It is empty at the beginning of a phase. */
	Buf next;
	uint64_t began_ms, took_ms;
	/* The bytes that the current scan has counted. */
	uint64_t walked;
	/* The monotonic time since which the scan has run at full speed. */
	uint64_t hurried_ms;
	/* True if the scan takes too long for a writer to wait for it. */
	bool long_walk;
	Amount sum;
	SizeSource source;
	/* The bytes of nested limits that have just been removed, whose keys now belong to this limit. */
	uint64_t joined;
	/* The estimated size in bytes, while `source` is SIZE_CARRIED. */
	int64_t carried;
	/* The bytes of the live parts of each collection, by the key prefix of its generation. */
	KeyTable generations;
	/*
	 * The bytes and keys that expire, in buckets by deadline. The buckets above `passed` still count. Deadlines from
	 * the bucket `horizon` on do not fit into the array, and `keys_beyond` counts their keys.
	 */
	Amount *expiring;
	uint64_t bucket_ms, passed, horizon, keys_beyond;
	Sample sample;
	/* The keys that the last step chose for eviction. They are kept here only if `sample` lacks keys. */
	Sample victims;
	Hand hand;
} Meter;

static inline uint64_t
meter_bytes(const Meter *m)
{
	if (m->source != SIZE_CARRIED)
		return m->sum.bytes;
	return m->carried > 0 ? (uint64_t) m->carried : 0;
}

static inline bool
meter_may_walk(const Meter *m)
{
	return m->phase != METER_DONE && (m->paced_ms == 0 || m->credit > 0);
}

/* Makes the meter forget its size, and begins a new scan of the limit's keys. */
KV_CHECK Status meter_restart(Meter *m, uint64_t now_ms);
void meter_free(Meter *m);
/* Subtracts what has expired by now_ms. Restarts the meter if its buckets no longer cover the next deadlines. */
KV_CHECK Status meter_pass_time(Meter *m, uint64_t now_ms);
/* Tells the meter that a key or part may have changed between the two snapshots of this step. */
KV_CHECK Status meter_record_change(Meter *m, Slice key);
/* Updates the size for the keys that were passed to meter_record_change(). */
KV_CHECK Status meter_take_changes(Meter *m, MeterView *v);
/* Remembers an entry that is about to be evicted, so that the next step can subtract it without reading it again. */
KV_CHECK Status meter_expect_eviction(Meter *m, const Entry *e);
/* Continues the scan of the limit's keys for a few milliseconds. */
KV_CHECK Status meter_walk(Meter *m, MeterView *v);
/*
 * The visitor of meter_each_key(), which passes it the limit's keys from *next on, for a few milliseconds or until the
 * visitor returns BUSY.
 */
typedef Status (*MeterVisit)(void *arg, Entry *e);
KV_CHECK Status meter_each_key(Meter *m, MeterView *v, Buf *next, MeterVisit visit, void *arg, bool *ended);
/*
 * Works like kvstore_peek(), but saves the read if the meter's sample has the key. REQUIRES that the sample is as of
 * the snapshot `s`.
 */
KV_CHECK Status meter_look_up(Meter *m, Snapshot *s, Slice key, Entry *e);
/* Sets *bytes to what a key's entry counts towards the limit, including the parts of a collection. */
KV_CHECK Status meter_size_of(Meter *m, MeterView *v, Entry *e, uint64_t *bytes);
/* Returns true if the shard serves this key. With `writes`, the shard also has to accept writes to it. */
bool meter_owns(const MeterView *v, Slice key, bool writes);

/* ---- limit_follow.c. Within a read. */
/* Updates the meters, which are indexed by slot, with the log between the two snapshots of the view. */
KV_CHECK Status follow_log(Meter *meters, MeterView *v);

/* ---- limit_evict.c. Within a read. */
/* Adds evictions to the record that free about `excess` bytes, but of at most `most` keys. */
KV_CHECK Status evict_some(Meter *m, MeterView *v, uint64_t excess, uint32_t most, FieldRemoval *record);
bool evict_finds_nothing(const Meter *m);

/* ---- limit_disk.c */

/* The wait until a tight disk has freed what was dead at the position `mark`, which is 0 if there is no wait. */
typedef struct DiskWait {
	Lsn mark;
	/* True if the compaction worker has done so. */
	bool is_freed;
	/* The monotonic time of the last progress, or of the last help for the worker. */
	uint64_t since_ms;
} DiskWait;

typedef struct DiskFit {
	/* The size for which the disk has room, by the slot of a cache. It is 0 if only the limit counts. */
	uint64_t bound[SIZE_LIMITS_MAX];
	DiskWait wait;
} DiskFit;

/*
 * Lowers or raises the bounds of the caches among the meters, which are indexed by slot. Returns true if the disk
 * waits for the caches, so that the next call should come soon.
 */
bool limit_fit_disk(DiskFit *fit, const Meter *meters);

#endif
