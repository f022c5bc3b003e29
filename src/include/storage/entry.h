/*
 * entry.h - one version of one key: what memtables and tables hold, and the iterator over them.
 *
 * Order everywhere: key ascending (unsigned bytes), then version DESCENDING (newest first). A (key,
 * version) pair exists once. Keys here are internal keys: one byte of keyspace, then the user's key.
 */
#ifndef STORAGE_ENTRY_H
#define STORAGE_ENTRY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bytes.h"
#include "common/coding.h"
#include "common/key_head.h"
#include "common/limits.h"

/* On disk and in the log: never renumber. */
typedef enum EntryKind {
	ENTRY_PUT = 0,
	ENTRY_DELETE = 1,
	/*
	 * A put whose value lies in a value file; the entry's value is a reference to it (storage/value_file.h). Not in the
	 * log, not in memtables: iterators over tables give it, point reads and scans resolve it.
	 */
	ENTRY_VALUE_REF = 2,
	/*
	 * A put with the value of an older version of its key; the entry's value names that (same_value_encode()). Only in
	 * memtables: point reads, scans and the flush resolve it (storage/same_value.c).
	 */
	ENTRY_SAME_VALUE = 3
} EntryKind;

/* The value of an ENTRY_SAME_VALUE: that version, and the length of its value. */
#define SAME_VALUE_SIZE 12

static inline Slice
same_value_encode(uint64_t version, uint32_t length, uint8_t out[SAME_VALUE_SIZE])
{
	put_u64(out, version);
	put_u32(out + 8, length);
	return slice_of(out, SAME_VALUE_SIZE);
}

static inline uint64_t same_value_version(Slice value) { return get_u64(value.data); }
static inline uint32_t same_value_length(Slice value) { return get_u32(value.data + 8); }

/*
 * First byte of an internal key. SYSTEM holds replicated state that users do not see (sessions, users, ...). USER is
 * what every client sees; those behind it, up to LAST, are further databases that only some protocols show.
 */
typedef enum Keyspace { KEYSPACE_SYSTEM = 0, KEYSPACE_USER = 1, KEYSPACE_LAST = 16 } Keyspace;

/* A keyspace of users plus this is its twin, which has the parts of its collections (storage/part_keys.h). */
#define KEYSPACE_PARTS 128

static inline bool
is_parts_keyspace(uint8_t space)
{
	return space >= KEYSPACE_PARTS + KEYSPACE_USER && space <= KEYSPACE_PARTS + KEYSPACE_LAST;
}

/* For people; "?" is none. Databases are numbered as clients do it: 0 is the one that all of them see, "user". */
static inline const char *
keyspace_name(uint8_t space)
{
	static const char *const names[KEYSPACE_LAST + 1] = { "system", "user", "db1", "db2", "db3", "db4", "db5", "db6",
		"db7", "db8", "db9", "db10", "db11", "db12", "db13", "db14", "db15" };
	static const char *const twins[KEYSPACE_LAST] = { "parts", "parts1", "parts2", "parts3", "parts4", "parts5",
		"parts6", "parts7", "parts8", "parts9", "parts10", "parts11", "parts12", "parts13", "parts14", "parts15" };

	if (is_parts_keyspace(space))
		return twins[space - KEYSPACE_PARTS - KEYSPACE_USER];
	return space <= KEYSPACE_LAST ? names[space] : "?";
}

#define INTERNAL_KEY_MAX (KV_KEY_MAX + 1)

/*
 * What a COUNTED put stores beside its value (storage/op.h). Revisions here are versions as clients see them, so they
 * stay true when the key moves to another shard.
 */
typedef struct Attributes {
	uint64_t distance; /* the entry's version less the revision of its write */
	uint64_t created;  /* the revision at which the key came to life */
	uint64_t counter;  /* puts since then, from 1 */
	uint64_t lease;    /* 0: none. An entry has a lease or a deadline, not both */
} Attributes;

typedef struct Entry {
	Slice key;          /* internal key, 1 .. INTERNAL_KEY_MAX bytes */
	Slice value;        /* empty for a tombstone */
	uint64_t version;   /* LSN of the record + place of the operation in it; never 0 */
	uint64_t expire_ms; /* log time at which it is gone; 0 = never */
	EntryKind kind;
	bool typed;            /* the value is the head of a collection (types/collection.h); never a tombstone */
	uint8_t head_type;     /* only of a head that a read has left out (data NULL): its type, or 0 if that is unknown */
	bool has_attributes;   /* never a tombstone */
	Attributes attributes; /* undefined without has_attributes: use the functions below */
} Entry;

/* The first two REQUIRE an entry whose version is as clients see it, as those of backend/ops.h are. */
static inline uint64_t
entry_revision(const Entry *e)
{
	return e->version - (e->has_attributes ? e->attributes.distance : 0);
}
static inline uint64_t entry_created(const Entry *e) { return e->has_attributes ? e->attributes.created : e->version; }
static inline uint64_t entry_counter(const Entry *e) { return e->has_attributes ? e->attributes.counter : 1; }
static inline uint64_t entry_lease(const Entry *e) { return e->has_attributes ? e->attributes.lease : 0; }

/*
 * *to = *from, for an entry whose fields were stored a moment ago. A compiler copies 16 bytes at a time, and a load
 * that spans two recent stores waits for both (a store forwarding stall). volatile keeps the loads apart.
 */
static inline void
entry_copy_fresh(Entry *to, const volatile Entry *from)
{
	to->key.data = from->key.data;
	to->key.len = from->key.len;
	to->value.data = from->value.data;
	to->value.len = from->value.len;
	to->version = from->version;
	to->expire_ms = from->expire_ms;
	to->kind = from->kind;
	to->typed = from->typed;
	to->has_attributes = from->has_attributes;
	if (to->has_attributes)
		to->attributes = from->attributes;
}

/* Of a range of keys, estimates: entries of all versions, tombstones among them, bytes of their keys and values. */
typedef struct EntrySum {
	uint64_t entries, tombstones, bytes;
	uint64_t disk_bytes; /* of the files that they take */
	uint64_t expired, expired_bytes; /* among the entries, and among the bytes */
} EntrySum;

/* A guess: a tombstone hides one entry, beside itself. Old versions count until they are merged away. */
static inline uint64_t
entry_sum_keys(const EntrySum *sum)
{
	uint64_t gone = 2 * sum->tombstones + sum->expired;

	return sum->entries > gone ? sum->entries - gone : 0;
}

/* Order of (key, version) pairs as above. */
static inline int
entry_cmp(Slice ak, uint64_t av, Slice bk, uint64_t bv)
{
	int c = key_cmp(ak, bk);

	return c != 0 ? c : (av < bv) - (av > bv);
}

/*
 * Iterator over entries of one or many sources. Not positioned after creation.
 *   REQUIRES valid(): next, prev, entry.
 * The entry's slices stay valid until the iterator moves or is closed (and no longer than the pin
 * of the process). After a failed read valid() is false and status() says why: "not valid" alone is
 * never the end of the data, ask status().
 */
typedef struct Iter Iter;
typedef struct IterOps {
	void (*seek_first)(Iter *it);
	void (*seek_last)(Iter *it);
	/* First entry at or after (key, version) in iterator order. version UINT64_MAX = before all of key. */
	void (*seek)(Iter *it, Slice key, uint64_t version);
	/* Last entry strictly before (key, version) in iterator order. */
	void (*seek_before)(Iter *it, Slice key, uint64_t version);
	void (*next)(Iter *it);
	void (*prev)(Iter *it);
	void (*close)(Iter *it); /* frees the iterator itself too */
	/*
	 * seek() in parts, so that several iterators wait for memory at the same time: a part ends by asking memory for
	 * what the next one needs. Call it with step 0, 1, ... and the same target until it returns true; nothing else of
	 * the iterator may be used in between. NULL: there is only seek().
	 */
	bool (*seek_step)(Iter *it, Slice key, uint64_t version, uint32_t step);
} IterOps;

struct Iter {
	const IterOps *ops;
	bool valid;       /* maintained by the implementation */
	Status status;    /* first failure; sticky until the next seek */
	Entry entry;      /* current entry while valid */
};

static inline void iter_seek_first(Iter *it) { it->ops->seek_first(it); }
static inline void iter_seek_last(Iter *it) { it->ops->seek_last(it); }
static inline void iter_seek(Iter *it, Slice key, uint64_t version) { it->ops->seek(it, key, version); }
static inline bool
iter_seek_step(Iter *it, Slice key, uint64_t version, uint32_t step)
{
	if (it->ops->seek_step != NULL)
		return it->ops->seek_step(it, key, version, step);
	it->ops->seek(it, key, version);
	return true;
}

/* As seek() of iterators that have seek_step(). */
static inline void
iter_seek_by_steps(Iter *it, Slice key, uint64_t version)
{
	for (uint32_t step = 0; !it->ops->seek_step(it, key, version, step); step++)
		;
}

static inline void
iter_seek_before(Iter *it, Slice key, uint64_t version)
{
	it->ops->seek_before(it, key, version);
}

static inline void iter_next(Iter *it) { it->ops->next(it); }
static inline void iter_prev(Iter *it) { it->ops->prev(it); }
static inline void iter_close(Iter *it) { if (it) it->ops->close(it); }

#endif
