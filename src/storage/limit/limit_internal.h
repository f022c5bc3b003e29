/*
 * limit_internal.h - the shared memory of size limits, and the functions that the files of this folder share.
 *
 * A *size limit* bounds the bytes under a key prefix: a cache evicts keys, and a quota refuses writes. Writers cannot
 * afford to measure the prefix, so they only count what they may add. A background process of the leader, the *reaper*,
 * finds the true size with a *meter*: one scan (*walk*) of the keys, and then the changes in the log. Both sides meet
 * in a limit's counters, its *figures*.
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
#define EARLY_PLACES 16384
/* The clock of a cache ticks so often while the cache takes in as much new data as it has: one turnover. */
#define TURNOVER_TICKS 64U
/* The allowance: a cache may be above its limit by this part while the reaper evicts, and a quota by rule Z6. */
#define ALLOWANCE_PART 16

/* Where a size comes from (rule Z8). */
typedef enum SizeSource {
	SIZE_MEASURED,
	SIZE_SAVED,  /* an earlier leader has saved it, and the meter pauses or is paced */
	SIZE_CARRIED /* an earlier size plus the changes since, while a walk is under way */
} SizeSource;

typedef struct LimitFigures {
	/* Writers add at least 1 for each record, and as much as it can add to the size. */
	_Alignas(64) _Atomic uint64_t admitted;
	/* A writer that waits for so much room in a cache, and when it last said so. Monotonic. */
	_Atomic uint64_t wanted, wanted_ms;
	_Atomic uint64_t needed_ms; /* when a backend last waited for an exact size. Monotonic */
	/* The reaper. It stores `settled` and `stamp` after the others, and readers load them first. */
	_Alignas(64) _Atomic uint64_t used;
	_Atomic uint64_t keys, share;
	_Atomic uint64_t lowest;   /* of `used`, with this stamp */
	_Atomic uint64_t settled;  /* so much of `admitted` is included in `used` */
	_Atomic uint64_t followed; /* so much of it has been read from the log */
	_Atomic uint64_t stamp;    /* LimitScope.stamp when `used` was found */
	_Atomic uint64_t walk_ms;  /* the walk that is under way began then, monotonic; 0: there is none */
	_Atomic uint64_t took_ms;  /* the last walk */
	_Atomic uint64_t walked;   /* Meter.walked of the walk that is under way; 0: there is none */
	_Atomic bool before_keys;  /* no walk has reached the keys yet, so a cache cannot evict */
	_Atomic bool long_walk;    /* the walk takes too long for a writer to wait for it */
	_Atomic uint32_t source;   /* SizeSource of `used`; stored after `settled`, and loaded before it */
	_Atomic bool stuck;        /* the cache is too large, and has only keys on leases */
	_Atomic bool far;          /* writers need not wait for the reaper to read their records */
	/* Of the scope in which `used` was found. For a new limit, the holder of APPLY stores its generation, and 0. */
	_Atomic uint32_t generation;
	_Atomic uint64_t ranges;
	/* Anybody adds. The holder of APPLY clears them when the limit goes. */
	_Alignas(64) _Atomic uint64_t hits;
	_Atomic uint64_t misses, evicted, refused, scans;
} LimitFigures;

typedef struct LimitShared {
	/* Holder of APPLY, and the start. `number` is odd while the others change. */
	_Atomic uint32_t number, length;
	_Atomic uint8_t table[LIMITS_BYTES_MAX];
	_Atomic uint32_t since[SIZE_LIMITS_MAX]; /* SizeLimit.since, by place */
	_Atomic uint64_t caches;                 /* a bit for the place of each */
	_Atomic bool early_ready;                /* until then `early` may hold anything */
	/* The reaper: the clocks of the caches by place, all evictions, and how much of eviction_memory is in use. */
	_Atomic uint32_t clock[SIZE_LIMITS_MAX];
	_Alignas(64) _Atomic uint64_t evicted;
	_Atomic uint64_t memory;
	_Atomic uint64_t looks; /* the reaper adds 1 between reading `admitted` and the end of the log */
	LimitFigures figures[SIZE_LIMITS_MAX];
	/* Writers raise these: where the newest record ends that was answered early, of all keys and by a key's hash. */
	_Alignas(64) _Atomic uint64_t newest_early;
	_Alignas(64) _Atomic uint64_t early[EARLY_PLACES];
} LimitShared;

extern LimitShared *limit_shared;

static inline LimitFigures *
limit_figures(const SizeLimit *l)
{
	return &limit_shared->figures[l->place];
}

/* ---- limit_table.c */
/* Of the table that size_limits() has returned last, and this generation of the gate. */
uint64_t limit_stamp(uint32_t generation);
/* Bytes of an internal key before the client's key. */
size_t limit_key_before(void);
/* The limit of an internal key, or of the head of a part. NULL: it has none. *head is that key; it may be `scratch`. */
KV_CHECK Status limit_of_key(const SizeLimits *t, Slice key, Buf *scratch, Slice *head,
							 const SizeLimit **out);
/* What a key or part with such a value counts. */
uint64_t limit_size_of(Slice key, size_t value_len);

/* ---- limit_parts.c. Within a read. */

/*
 * What a key or part counts in this limit. Without a limit it is the stored size, which no limit exceeds.
 * A string counts the same in both forms: its chunks count only their bytes, and its head only the key.
 */
uint64_t limit_size_of_value(const SizeLimit *l, Slice key, Slice value, bool typed);
/* What an entry counts without its parts. */
KV_CHECK Status limit_size_of_entry(const SizeLimit *l, Entry *e, uint64_t *bytes);
/* Parts with a deadline belong to a build that is under way, and count nothing. */
KV_CHECK Status limit_size_of_part(const SizeLimit *l, Entry *e, uint64_t *bytes);
/* The generation that an entry names. 0: it has no parts, or is damaged. */
KV_CHECK Status limit_generation_of(Entry *e, uint64_t *generation);

/* Set `limit` and `snapshot`, and any of the next three fields. End with part_sum_free(). */
typedef struct PartSum {
	const SizeLimit *limit;
	Snapshot *snapshot;
	/* The sum stops at so many bytes, and renews the read on its way. 0: it fails with BUSY if it takes long. */
	uint64_t enough;
	const KeyTable *except; /* these parts do not count */
	Slice below;            /* nor do those from this key on */
	uint64_t bytes;
	Trash trash;
	Buf from, end;
} PartSum;

static inline bool
part_sum_has_enough(const PartSum *sum)
{
	return sum->enough != 0 && sum->bytes >= sum->enough;
}

/* Adds the parts of a key's generation, without its trash. */
KV_CHECK Status part_sum_add_generation(PartSum *sum, Slice key, uint64_t generation);
KV_CHECK Status part_sum_add_run(PartSum *sum, Slice prefix, TrashRun run);
void part_sum_free(PartSum *sum);

/* ---- limit_growth.c. Outside of a read. */

/* What a record adds to one limit, compared with what is applied. */
typedef struct Growth {
	int64_t net;    /* it is exact only above 0 */
	uint64_t gross; /* if nothing that the record removes makes room */
	bool alone;     /* it is one group, and changes one key or collection */
	bool creates;   /* it writes a key that is absent */
} Growth;

/* The guard of a staged build (backend/ops/txn_stage.c). Each staged record puts it, and the last record deletes it. */
bool limit_is_guard(const Op *op, OpKind kind);
/* Adds the most that an operation can add to a size. */
KV_CHECK Status limit_add_at_most(const Op *op, uint64_t *bytes);
/* divisible: the record has several requests, which make no room for each other (rule Z6). */
KV_CHECK Status limit_find_growth(const SizeLimits *table, const SizeLimit *l, Slice body, bool divisible,
								  Growth *out);

/* ---- limit_scope.c */

/* Which keys a limit has at this leader. A size is valid for as long as the stamp stays. */
typedef struct LimitScope {
	uint64_t stamp;
	uint64_t ranges; /* a hash of the shard's ranges that may have keys of the limit; never 0 */
	uint64_t share;  /* the bytes of the limit that the shard may use */
} LimitScope;

/* o NULL: the shard has all keys. */
LimitScope limit_scope(const SizeLimit *l, uint32_t generation, const Ownership *o);
/* The same with the present ranges. */
LimitScope limit_scope_now(const SizeLimit *l, uint32_t generation);
/* Does each key that belongs to the i-th limit of `a` belong to the j-th of `b`, and the other way round? */
bool limit_has_same_keys(const SizeLimits *a, int i, const SizeLimits *b, int j);

/* ---- use_report.c */

/* Nodes send these numbers: never renumber. */
typedef enum UseKind { USE_TOUCH = 0, USE_HIT = 1, USE_MISS = 2 } UseKind;
void use_report_add(UseKind kind, uint8_t place, uint64_t hash);
/* limit_table.c: count a read that a follower has served. */
void limit_count_reported(uint8_t place, bool hit, uint64_t hash);

/* ---- use_table.c */
#define USE_RANK_BITS 17

uint64_t use_hash(Slice key);
/* One of the next two functions will soon be called. */
void use_prefetch(uint64_t hash);
/* A client has read or written a key of the cache with this place. */
void use_count(uint64_t hash, uint8_t place);
/* Ends the key's idle time. False: that has happened in this second already. */
bool use_touch(uint64_t hash, uint32_t now);
/* The key with the lowest rank should go first. 0: no use of it is known. */
uint32_t use_rank(uint64_t hash, uint8_t place);
/* The reaper: all caches together have so many keys. Returns the bytes of the table. */
size_t use_make_room(uint64_t keys);

/* ---- limit_sample.c */

typedef struct SampledKey {
	Slice key;     /* comes first: common/key_table.h */
	uint64_t hash; /* use_hash() */
	Lsn version;
	uint64_t expire_ms;
	uint32_t value_len;
	bool typed, leased;
} SampledKey;

typedef struct Sample {
	KeyTable keys;
	int halvings;        /* it has one key in 2 to this power */
	size_t tidied;       /* its number of keys when it was last tidied */
	uint64_t drawn_from; /* the cache's number of keys when it was last thinned */
} Sample;

static inline SampledKey
sampled_key_of(Slice key, uint64_t hash, const Entry *e)
{
	return (SampledKey){
		key, hash, e->version, e->expire_ms, (uint32_t) e->value.len, e->typed, entry_lease(e) != 0
	};
}

static inline bool
sampled_key_has_expired(const SampledKey *k, uint64_t now_ms)
{
	return k->expire_ms != 0 && k->expire_ms <= now_ms;
}

/* The key now has this entry. NULL: it has none. */
KV_CHECK Status sample_note(Sample *s, Slice key, const Entry *e);
/* The entry that was noted last, without its value. NOT_FOUND: the key has none. BUSY: ask the store. */
KV_CHECK Status sample_recall(const Sample *s, Slice key, uint64_t now_ms, Entry *out);
size_t sample_bytes(const Sample *s);
/* Drops at least half of the keys, and leaves a few thousand at most. */
KV_CHECK Status sample_thin(Sample *s, uint64_t cache_keys);
/* Call it in each step. Now and then it drops the keys that have expired or are not needed. */
KV_CHECK Status sample_tidy(Sample *s, uint64_t cache_keys, uint64_t now_ms);
bool sample_is_too_thin(const Sample *s, uint64_t cache_keys);

/* ---- limit_meter.c. Within a read. */
#define METER_BUCKETS 8192

typedef struct Amount {
	uint64_t bytes, keys;
} Amount;

/* What all meters see in one step. Both snapshots have the same time. */
typedef struct MeterView {
	const SizeLimits *table;
	const Ownership *owned; /* NULL: the shard has all keys */
	Snapshot before, now;
	Trash trash_before, trash_now; /* as far as the step has needed them */
	Buf head, scratch;
} MeterView;

typedef enum MeterPhase { METER_PARTS, METER_HEADS, METER_DONE } MeterPhase;

/* Where the search for victims continues. */
typedef struct Hand {
	size_t index;    /* in a sample that has all keys */
	Buf next;        /* else in the store */
	int idle_rounds; /* since the last victim */
	bool met_lease;  /* since then */
} Hand;

typedef struct Meter {
	const SizeLimit *limit;
	LimitScope scope;
	uint64_t settled;   /* the sum includes so much of LimitFigures.admitted */
	KeyTable changed;   /* the keys and parts that the log has named in this step */
	bool fresh;         /* it has restarted in this step, so it needs none of them */
	bool far;           /* the limit is so far away that the meter may pause */
	uint64_t paused_ms; /* it has ignored the log since then, monotonic; 0: it is exact */
	uint64_t debt_ns;   /* following the log has taken so much more than its share of the time */
	uint64_t added;     /* bytes of new data since the last tick of the cache's clock */
	uint64_t paced_ms;  /* since then its walk has only kept pace with the writes, monotonic; 0: it hurries */
	int64_t credit;     /* a paced walk may read so many bytes */
	MeterPhase phase;
	Buf next; /* the walk goes on here; empty: at the beginning of the phase */
	uint64_t began_ms, took_ms;
	uint64_t walked;     /* bytes that the walk has counted */
	uint64_t hurried_ms; /* the walk has not been paced since then, monotonic */
	bool long_walk;      /* LimitFigures.long_walk */
	Amount sum;
	SizeSource source;
	uint64_t joined;      /* bytes of the limits within this one that have just been removed */
	int64_t carried;      /* the size, with SIZE_CARRIED */
	KeyTable generations; /* the bytes of the live parts of each */
	/* By deadline: the buckets above `passed` count, and those from `horizon` on have no place in `expiring`. */
	Amount *expiring;
	uint64_t bucket_ms, passed, horizon, keys_beyond;
	Sample sample;
	Sample victims; /* of the last step, as far as `sample` lacks them */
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

/* Forget all, and begin a walk. */
KV_CHECK Status meter_restart(Meter *m, uint64_t now_ms);
void meter_free(Meter *m);
/* Subtract what has expired. It restarts the meter when that no longer knows the next deadlines. */
KV_CHECK Status meter_pass_time(Meter *m, uint64_t now_ms);
/* A key or part may have changed between the snapshots. */
KV_CHECK Status meter_note_change(Meter *m, Slice key);
/* Counts the changes that were noted. */
KV_CHECK Status meter_take_changes(Meter *m, MeterView *v);
/* The next step will subtract this entry, and need not read it again. */
KV_CHECK Status meter_expect_eviction(Meter *m, const Entry *e);
/* Go on with the walk for a few milliseconds. */
KV_CHECK Status meter_walk(Meter *m, MeterView *v);
/* Visits the limit's keys from *next on, for a few milliseconds or until the visitor returns BUSY. */
typedef Status (*MeterVisit)(void *arg, Entry *e);
KV_CHECK Status meter_each_key(Meter *m, MeterView *v, Buf *next, MeterVisit visit, void *arg, bool *ended);
/* As kvstore_peek(), but without a read if the sample has the key. The sample has to be as of that snapshot. */
KV_CHECK Status meter_look_up(Meter *m, Snapshot *s, Slice key, Entry *e);
/* What an entry of a key counts, with its parts. */
KV_CHECK Status meter_size_of(Meter *m, MeterView *v, Entry *e, uint64_t *bytes);
/* Does the shard serve this key? writes: and does it take writes for it? */
bool meter_owns(const MeterView *v, Slice key, bool writes);

/* ---- limit_follow.c. Within a read. */
/* Brings the meters, which go by place, from one snapshot of the view to the other. */
KV_CHECK Status follow_log(Meter *meters, MeterView *v);

/* ---- limit_evict.c. Within a read. */
/* Adds deletions of about `excess` bytes to the record, but at most `most` of them. */
KV_CHECK Status evict_some(Meter *m, MeterView *v, uint64_t excess, uint32_t most, FieldRemoval *record);
bool evict_finds_nothing(const Meter *m);

#endif
