/*
 * size_limit.h - size limits for prefixes: caches, which evict, and quotas, which refuse growth.
 *
 * An operator can bound the bytes under a key prefix, as Redis' maxmemory does for a whole server. A key belongs to the
 * limit with the longest prefix. All limits are in one system key, so they are replicated like data, and each node
 * publishes them in shared memory. Writers cannot afford to measure a prefix. So the leader's background process, the
 * *reaper*, measures and evicts, and writers ask size_limits_admit(), which uses the published counters (*figures*).
 */
#ifndef STORAGE_SIZE_LIMIT_H
#define STORAGE_SIZE_LIMIT_H

#include "storage/submit.h"

#define SIZE_LIMITS_KEY "\0bounds"
#define SIZE_LIMITS_MAX 64
#define SIZE_LIMIT_PREFIX_MAX 128
#define SIZE_LIMIT_FREE_PREFIX 128
#define SIZE_LIMIT_LEAST (UINT64_C(64) << 10)
#define SIZE_LIMIT_MOST (UINT64_C(1) << 56)
/* Room for size_limit_name(). */
#define SIZE_LIMIT_NAME_MAX (3 * SIZE_LIMIT_PREFIX_MAX + 4)

/* Stored: never renumber. */
typedef enum LimitKind { LIMIT_QUOTA = 1, LIMIT_CACHE = 2 } LimitKind;

typedef struct SizeLimit {
	uint64_t bytes;
	LimitKind kind;
	bool no_sync;  /* a cache answers plain SETs before their sync */
	uint8_t place; /* of its figures, below SIZE_LIMITS_MAX. It stays while the limit exists */
	uint8_t space; /* a keyspace of users */
	uint8_t len;
	uint8_t prefix[SIZE_LIMIT_PREFIX_MAX];
	uint32_t since; /* not stored: it changes at this node when the limit gets other keys */
} SizeLimit;

/* In the order of keyspace and prefix. */
typedef struct SizeLimits {
	int n;
	SizeLimit limit[SIZE_LIMITS_MAX];
} SizeLimits;

static inline Slice
size_limits_key(void)
{
	return slice_of(SIZE_LIMITS_KEY, sizeof SIZE_LIMITS_KEY - 1);
}

static inline Slice
size_limit_prefix(const SizeLimit *l)
{
	return slice_of(l->prefix, l->len);
}

/* ---- limit_parts.c */

/* Adds what a part of a collection counts in the limit that it belongs to now. OUT_OF_MEMORY. */
KV_CHECK Status size_limit_add_part(Slice key, Slice value, Buf *scratch, uint64_t *bytes);

/* ---- limit_format.c: pure */

/* Appends. OUT_OF_MEMORY. */
KV_CHECK Status size_limits_encode(const SizeLimits *t, Buf *out);
/* No bytes are an empty table. CORRUPT: the table is empty then. */
KV_CHECK Status size_limits_decode(Slice bytes, SizeLimits *out);
/* Adds the limit, or changes the one that has its prefix. It chooses the place. BAD_REQUEST: the table is full. */
KV_CHECK Status size_limits_put(SizeLimits *t, const SizeLimit *l);
/* False: no limit has this keyspace and prefix. */
bool size_limits_remove(SizeLimits *t, const SizeLimit *l);
/* The limit of a key as clients name it. NULL: it has none. */
const SizeLimit *size_limits_find(const SizeLimits *t, uint8_t space, Slice key);
/* "0:cache:": the database and the prefix. Unusual bytes are written as %XX. */
const char *size_limit_name(const SizeLimit *l, char out[SIZE_LIMIT_NAME_MAX]);

/* ---- limit_table.c: any process */

/* It changes together with access_epoch(). */
bool size_limits_exist(void);
bool size_limits_have_cache(void);
/* Has a cache with no_sync existed since this node's start? */
bool size_limits_had_no_sync(void);
/* This process's copy of the applied table. It is valid until the next call of a function of this header. */
const SizeLimits *size_limits(void);

typedef struct LimitUsage {
	bool measured; /* this node leads, and knows the next three */
	uint64_t bytes, keys;
	uint64_t share;                                 /* the part of the limit that this shard may use */
	uint64_t hits, misses, evicted, refused, scans; /* at this node, since its start */
} LimitUsage;
LimitUsage size_limit_usage(const SizeLimit *l);
/* From all caches, also removed ones. */
uint64_t size_limits_evicted(void);
/* How much of eviction_memory this leader uses. */
uint64_t size_limits_memory(void);
/* Does this internal key or part belong to a limit? */
KV_CHECK Status size_limits_cover(Slice key, bool *out);

/* A client has looked up this internal key. A look-up in a transaction is neither a hit nor a miss. */
typedef enum LimitRead { LIMIT_MISS, LIMIT_HIT, LIMIT_IN_TRANSACTION } LimitRead;
void size_limits_note_read(Slice key, LimitRead how);
/* The same on a follower, for a read that counts at the leader (storage/use_report.h). */
void size_limits_report_read(Slice key, bool hit);

/* ---- limit_admit.c: backends on the leader, outside of a read */

/* What a record may add to the limits that it meets, by their places. */
typedef struct Admission {
	uint64_t met, looks;
	uint64_t bytes[SIZE_LIMITS_MAX];
} Admission;

/*
 * Before a client's record is submitted: waits until its limits have room for it. NO_SPACE: one has none, or the record
 * is `divisible` and should come in smaller pieces. TIMEOUT, NOT_LEADER; BUSY instead of a wait with s->no_sleep.
 */
KV_CHECK Status size_limits_admit(const Submission *s, bool divisible, Admission *out);
/* Call this once that record is in the log, before it is answered. */
void size_limits_inserted(const Admission *a);
/* May a limit refuse the next megabytes? Then requests that can only fail together should not be joined. A hint. */
bool size_limits_are_tight(void);
/* Waits until the figures include all writes that were answered, but at most so long. */
void size_limits_await(int timeout_ms);

/* ---- limit_early.c: backends on the leader */

/* Has this record only plain writes into caches with no_sync? */
bool size_limits_answer_early(Slice body);
/* Call this before such a record is answered. */
void size_limits_note_early(Slice body, const RecordId *record);
/* A snapshot from here on has all records that were answered early; or all that have this key, as clients name it. */
Lsn size_limits_early_end(void);
Lsn size_limits_early_end_of(Slice key);
/* The same for those from before the gate opened. size_limits_early_end_of() leaves them out. */
Lsn size_limits_early_before_gate(void);
/* Two nodes with the same digest agree on which keys are in caches with no_sync. It is above the next value. */
uint64_t size_limits_no_sync_digest(void);
#define SIZE_LIMITS_NO_DIGEST 1
/* Waits until that is applied. REQUIRES no read. NOT_LEADER, TIMEOUT. */
KV_CHECK Status size_limits_await_early(Lsn end, int timeout_ms);

/* ---- limit_keeper.c */

/* One step, in the reaper's process. It lowers *nap_us if the next one is due earlier. */
KV_CHECK Status size_limits_step(uint64_t *nap_us);

#endif
