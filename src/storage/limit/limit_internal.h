/*
 * limit_internal.h - what the files of this folder share.
 */
#ifndef STORAGE_LIMIT_INTERNAL_H
#define STORAGE_LIMIT_INTERNAL_H

#include "common/key_table.h"
#include "kvstore_internal.h"
#include "storage/size_limit.h"
#include "storage/twin.h"

#define LIMIT_HEADER_SIZE 12
#define LIMITS_BYTES_MAX (1 + SIZE_LIMITS_MAX * (LIMIT_HEADER_SIZE + SIZE_LIMIT_PREFIX_MAX))
#define EARLY_PLACES 16384
#define SKETCH_BYTES ((size_t) 4 << 20)

typedef struct LimitFigures {
	/* Writers add at least 1 for each record, and as much as it can add to the size. */
	_Alignas(64) _Atomic uint64_t admitted;
	/* A writer that waits for so much room in a cache, and when it last said so. Monotonic. */
	_Atomic uint64_t wanted, wanted_ms;
	/* The reaper. It stores `settled` and `stamp` after the others, and readers load them first. */
	_Alignas(64) _Atomic uint64_t used;
	_Atomic uint64_t keys, share;
	_Atomic uint64_t lowest;   /* of `used`, with this stamp */
	_Atomic uint64_t settled;  /* so much of `admitted` is included in `used` */
	_Atomic uint64_t followed; /* so much of it has been read from the log */
	_Atomic uint64_t stamp;    /* limit_stamp() when `used` was found */
	_Atomic uint64_t walk_ms;  /* the walk that is under way began then, monotonic; 0: there is none */
	_Atomic bool stuck;        /* the cache is too large, and has nothing to evict */
	/* Anybody adds. The holder of APPLY clears them when the limit goes. */
	_Alignas(64) _Atomic uint64_t hits;
	_Atomic uint64_t misses, evicted, refused;
} LimitFigures;

typedef struct LimitShared {
	/* Holder of APPLY, and the start. `number` is odd while the others change. */
	_Atomic uint32_t number, length;
	_Atomic uint8_t table[LIMITS_BYTES_MAX];
	_Atomic bool sketch_ready; /* the same; until then `early` and `sketch` may hold anything */
	_Atomic uint64_t evicted;  /* the reaper */
	_Atomic uint64_t looks;    /* the reaper adds 1 between reading `admitted` and the end of the log */
	LimitFigures figures[SIZE_LIMITS_MAX];
	_Alignas(64) _Atomic uint64_t
		reads; /* in the sketch since it was halved. Backends add, and the reaper clears it */
	/* Writers raise these: where the newest record ends that was answered early, of all keys and by a key's hash. */
	_Alignas(64) _Atomic uint64_t newest_early;
	_Alignas(64) _Atomic uint64_t early[EARLY_PLACES];
	/* Backends raise counters, and the reaper halves them. An update that gets lost does no harm. */
	_Alignas(64) _Atomic uint8_t sketch[SKETCH_BYTES];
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

/* ---- limit_keeper.c */
/* The bytes of the limit that a shard with these ranges may use. NULL: it has all keys. */
uint64_t limit_share_of(const SizeLimit *l, const Ownership *o);

/* ---- limit_sketch.c */
uint64_t sketch_hash(Slice key);
/* sketch_count() will soon be called. */
void sketch_prefetch(uint64_t hash);
/* Not 0 if the key was read lately, and higher if more often. */
uint8_t sketch_count(uint64_t hash);
void sketch_halve(void);

/* ---- limit_victims.c */
#define WRITE_MARKS 16

/* So many bytes had been admitted to a cache when the log ended there. */
typedef struct WriteMark {
	uint64_t admitted;
	Lsn at;
} WriteMark;

typedef struct Victims {
	KeyTable keys;
	bool partial;  /* the cache has further keys that may be evicted */
	bool left_out; /* a live key was ever left out, also one on a lease */
	Buf order;
	uint64_t draws;
	WriteMark mark[WRITE_MARKS]; /* the oldest first. Keys that were written since then are new */
	size_t marks;
} Victims;

typedef struct Victim {
	Slice key; /* comes first: common/key_table.h */
	Lsn version;
	uint64_t expire_ms;
	uint64_t hash; /* sketch_hash() */
	uint32_t value_len;
	bool typed;
} Victim;

/* The key now has this entry. NULL: it has none. */
KV_CHECK Status victims_note(Victims *v, Slice key, const Entry *e);
/* The entry that was noted last, without its value. NOT_FOUND: the key has none. BUSY: ask the store. */
KV_CHECK Status victims_recall(const Victims *v, Slice key, uint64_t now_ms, Entry *out);
bool victims_have_room(const Victims *v);
/* Once in each step. `share` is the size that the cache may have. */
void victims_note_writes(Victims *v, WriteMark now, uint64_t share);
/* Appends the `wanted` least used keys of a sample to *out, each behind a u32 length. They stay in the table. */
KV_CHECK Status victims_draw(Victims *v, size_t wanted, uint64_t now_ms, Buf *out);
void victims_free(Victims *v);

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
	Buf head, scratch;
} MeterView;

typedef enum MeterPhase { METER_PARTS, METER_HEADS, METER_DONE } MeterPhase;

typedef struct Meter {
	const SizeLimit *limit;
	MeterPhase phase;
	Buf next; /* the walk goes on here; empty: at the beginning of the phase */
	uint64_t began_ms, took_ms;
	Amount sum;
	KeyTable generations; /* the bytes of the parts of each */
	/* By deadline: the buckets above `passed` count, and those from `horizon` on have no place in `expiring`. */
	Amount *expiring;
	uint64_t bucket_ms, passed, horizon, keys_beyond;
	Victims victims;
	Buf refill; /* the walk for further victims goes on here */
} Meter;

/* Forget all, and begin a walk. */
KV_CHECK Status meter_restart(Meter *m, uint64_t now_ms);
void meter_free(Meter *m);
/* Subtract what has expired. It restarts the meter when that no longer knows the next deadlines. */
KV_CHECK Status meter_pass_time(Meter *m, uint64_t now_ms);
/* A key has changed between the snapshots. Call these in this order, each for all keys or parts that have. */
KV_CHECK Status meter_subtract_key(Meter *m, MeterView *v, Slice key);
KV_CHECK Status meter_change_part(Meter *m, MeterView *v, Slice part);
KV_CHECK Status meter_add_key(Meter *m, MeterView *v, Slice key);
/* Go on with the walk for a few milliseconds. */
KV_CHECK Status meter_walk(Meter *m, MeterView *v);
/* The same for the walk that finds victims. *wrapped: it has reached its end. */
KV_CHECK Status meter_refill(Meter *m, MeterView *v, bool *wrapped);
/* As kvstore_peek(), but without a read if the victims know the key. The snapshot is the one that they are as of. */
KV_CHECK Status meter_look_up(Meter *m, Snapshot *s, Slice key, Entry *e);
/* What an entry of a key counts, with its parts. */
KV_CHECK Status meter_size_of(Meter *m, MeterView *v, Entry *e, uint64_t *bytes);
/* Does the shard serve this key? writes: and does it take writes for it? */
bool meter_owns(const MeterView *v, Slice key, bool writes);

#endif
