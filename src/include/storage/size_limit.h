/*
 * size_limit.h - size limits for prefixes: caches, which evict, and quotas, which refuse growth.
 *
 * An operator can bound the bytes under a key prefix, as Redis' maxmemory does for a whole server. A key belongs to the
 * limit with the longest prefix. All limits are in one system key, so they are replicated like data, and each node
 * publishes them in shared memory. Writers cannot afford to measure a prefix. So the leader's background process, the
 * *reaper*, measures and evicts, and writers ask size_limits_admit(), which uses the published counters.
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
/*
 * In SizeLimit.space, this stands for all databases together. Such a limit is a cache with an empty prefix, and has the
 * keys that no other limit covers. It sorts last in the table. The number is stored: never renumber.
 */
#define SIZE_LIMIT_ALL_SPACES 127
/* The size of the output buffer of size_limit_name(). */
#define SIZE_LIMIT_NAME_MAX (3 * SIZE_LIMIT_PREFIX_MAX + 4)

/* The kind of a size limit: a quota refuses writes, and a cache evicts keys. The numbers are stored: never renumber. */
typedef enum LimitKind { LIMIT_QUOTA = 1, LIMIT_CACHE = 2 } LimitKind;

typedef struct SizeLimit {
	uint64_t bytes;
	LimitKind kind;
	/* True for a cache that answers plain SETs before their log record is synced. */
	bool no_sync;
	/*
	 * The limit's slot: the index of its counters in shared memory, below SIZE_LIMITS_MAX. The slot stays the same
	 * while the limit exists.
	 */
	uint8_t slot;
	/* The keyspace of the database to which the limit applies, or SIZE_LIMIT_ALL_SPACES. */
	uint8_t space;
	uint8_t len;
	uint8_t prefix[SIZE_LIMIT_PREFIX_MAX];
	/* A number that changes on this node whenever the limit comes to cover other keys. It is not stored. */
	uint32_t since;
} SizeLimit;

/* The table of all size limits, sorted by keyspace and prefix. */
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

static inline bool
size_limit_spans_databases(const SizeLimit *l)
{
	return l->space == SIZE_LIMIT_ALL_SPACES;
}

/* Returns the limit of all databases, or NULL if the table has none. */
static inline const SizeLimit *
size_limits_spanning(const SizeLimits *t)
{
	return t->n > 0 && size_limit_spans_databases(&t->limit[t->n - 1]) ? &t->limit[t->n - 1] : NULL;
}

/* ---- limit_parts.c */

/*
 * Adds to *bytes what one part of a collection counts towards the size limit that now covers it. May return
 * OUT_OF_MEMORY.
 */
KV_CHECK Status size_limit_add_part(Slice key, Slice value, Buf *scratch, uint64_t *bytes);

/* ---- limit_format.c: pure */

/* Appends the stored form of the table to `out`. May return OUT_OF_MEMORY. */
KV_CHECK Status size_limits_encode(const SizeLimits *t, Buf *out);
/*
 * Decodes a stored table of limits. Empty input gives an empty table. Returns CORRUPT, and leaves the table empty, if
 * the bytes are damaged or of a newer release.
 */
KV_CHECK Status size_limits_decode(Slice bytes, SizeLimits *out);
/*
 * Adds the limit to the table and gives it a free slot, or changes the limit that has the same keyspace and prefix.
 * Returns BAD_REQUEST if the table is full.
 */
KV_CHECK Status size_limits_put(SizeLimits *t, const SizeLimit *l);
/* Removes the limit that has the keyspace and prefix of `l`. Returns false if there is no such limit. */
bool size_limits_remove(SizeLimits *t, const SizeLimit *l);
/* Returns the limit with the longest prefix of `key`, or NULL if no limit covers it. The key is as clients name it. */
const SizeLimit *size_limits_find(const SizeLimits *t, uint8_t space, Slice key);
/* Returns the limit's database and prefix as text, such as "0:cache:" or "all:". Unusual bytes are written as %XX. */
const char *size_limit_name(const SizeLimit *l, char out[SIZE_LIMIT_NAME_MAX]);

/* ---- limit_table.c: any process */

/*
 * Returns BAD_REQUEST if the cluster's feature level does not allow this table in the log. A level that is about to
 * rise, as right after a start, is waited for.
 */
KV_CHECK Status size_limits_check_level(const SizeLimits *t);
/* Returns true if any size limit is set. The result changes together with access_epoch(). */
bool size_limits_exist(void);
bool size_limits_have_cache(void);
/* Has a cache with no_sync existed since this node's start? */
bool size_limits_had_no_sync(void);
/* Returns this process's copy of the applied table. It is valid until the next call of a function of this header. */
const SizeLimits *size_limits(void);

typedef struct LimitUsage {
	/* True if this node leads and knows the limit's size. Only then are `bytes`, `keys` and `share` set. */
	bool measured;
	uint64_t bytes, keys;
	/* The number of bytes of the limit that this shard may use. */
	uint64_t share;
	/* These counters cover this node since its start. */
	uint64_t hits, misses, evicted, refused, scans;
} LimitUsage;
LimitUsage size_limit_usage(const SizeLimit *l);
/* Returns how many keys this node has evicted from all caches, including caches that have been removed. */
uint64_t size_limits_evicted(void);
/* Returns how many bytes of eviction_memory this leader uses. */
uint64_t size_limits_memory(void);
/* Sets *out to whether a size limit covers this internal key, which may be the key of a collection's part. */
KV_CHECK Status size_limits_cover(Slice key, bool *out);

/*
 * size_limits_record_read() counts a client's lookup of an internal key for its size limit. This is the result of the
 * lookup. A lookup in a transaction is neither a hit nor a miss.
 */
typedef enum LimitRead { LIMIT_MISS, LIMIT_HIT, LIMIT_IN_TRANSACTION } LimitRead;
void size_limits_record_read(Slice key, LimitRead how);
/*
 * Queues a lookup that this follower has served, so that the leader counts it for the key's size limit
 * (storage/use_report.h).
 */
void size_limits_report_read(Slice key, bool hit);

/* ---- limit_admit.c: backends on the leader, outside of a read */

/*
 * What size_limits_admit() has reserved for a record. `met` has a bit for the slot of each limit that the record may
 * change, and `bytes` has the most that it adds, by slot.
 */
typedef struct Admission {
	uint64_t met, looks;
	uint64_t bytes[SIZE_LIMITS_MAX];
} Admission;

/*
 * Waits until the size limits have room for a client's record. Call this before the record is submitted. Returns
 * NO_SPACE if a limit has no room, or if the record is `divisible` and should come in smaller pieces. Returns TIMEOUT
 * or NOT_LEADER if the wait ends that way. With s->no_sleep, it returns BUSY instead of waiting.
 */
KV_CHECK Status size_limits_admit(const Submission *s, bool divisible, Admission *out);
/* Call this once a record that size_limits_admit() has admitted is in the log, and before it is answered. */
void size_limits_inserted(const Admission *a);
/*
 * Returns true if a limit may refuse one of the next few megabytes of writes. Requests should then not be batched into
 * a record that can only fail as a whole. This is only a hint.
 */
bool size_limits_are_tight(void);
/* Returns true if this node leads, and its caches can evict more than the disk lacks for writes. */
bool size_limits_can_free_disk(void);
/* Waits until the published sizes include all writes that have been answered, but at most timeout_ms. */
void size_limits_await(int timeout_ms);

/* ---- limit_early.c: backends on the leader */

/* Returns true if the record has only plain writes into caches with no_sync, so it may be answered before its sync. */
bool size_limits_answer_early(Slice body);
/*
 * Publishes the position of a record that is answered before its sync, so that readers of its keys wait for it. Call
 * this before the answer is sent.
 */
void size_limits_publish_early(Slice body, const RecordId *record);
/*
 * Return a log position from which on a snapshot contains the records that were answered before their sync. The first
 * function covers all such records, and the second one those that have `key`, as clients name it.
 */
Lsn size_limits_early_end(void);
Lsn size_limits_early_end_of(Slice key);
/*
 * Returns a log position from which on a snapshot contains the records that were answered before their sync, and before
 * the log last opened for writes. size_limits_early_end_of() leaves those records out.
 */
Lsn size_limits_early_before_gate(void);
/*
 * Returns a hash of the table of limits, which is above SIZE_LIMITS_NO_DIGEST. Two nodes with the same hash agree on
 * which keys are in caches with no_sync.
 */
uint64_t size_limits_no_sync_digest(void);
#define SIZE_LIMITS_NO_DIGEST 1
/*
 * Waits until the log is applied up to `end`, a result of size_limits_early_end() or its variants. Returns NOT_LEADER
 * if the node loses the lead, and TIMEOUT if no majority has that log in time. REQUIRES that no read is open.
 */
KV_CHECK Status size_limits_await_early(Lsn end, int timeout_ms);

/* ---- limit_keeper.c */

/* Does one step of measuring and evicting, in the reaper process. Lowers *nap_us if the next step is due earlier. */
KV_CHECK Status size_limits_step(uint64_t *nap_us);

#endif
