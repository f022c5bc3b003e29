/*
 * part_keys.h - the keys of the parts of collections, and the sweeper that deletes the parts that no head names.
 *
 * A large collection is split into many entries, so that a change need not rewrite all of it: a small *head*, and
 * *parts* with the elements. Parts lie in a parallel parts keyspace, which clients do not see. Each new
 * collection gets a new *generation* number, so the parts of its predecessor can be deleted later, in the background.
 *
 * A collection's head is stored under its key. Its parts are in the parts keyspace of its database:
 *
 *   keyspace + 128 | escaped sort key | 00 01 | generation (8, big-endian) | kind (1) | name
 *
 * Escaping turns each 00 into 00 FF, which keeps the order. So the parts of the keys in [a, b) are the range
 * [parts_bound_in(a), parts_bound_in(b)). Everything up to and including the generation is the prefix of a part.
 */
#ifndef STORAGE_PART_KEYS_H
#define STORAGE_PART_KEYS_H

#include "storage/kvstore.h"
#include "types/parts.h"

/* ---- part_keys.c. Keys are internal keys. The functions replace `out`, and may return OUT_OF_MEMORY. */

/* The buffer size that parts_bound_in() needs for a bound of `len` bytes. */
#define PARTS_BOUND_ROOM(len) (2 * (len))
/*
 * Converts the bound of a range of keys to the bound of their parts. The bound may also be the end of a keyspace
 * (range_space_end()).
 */
Slice parts_bound_in(Slice bound, uint8_t *room);
KV_CHECK Status parts_bound(Slice bound, Buf *out);
KV_CHECK Status part_key_prefix(Slice key, uint64_t generation, Buf *out);
/* Sets [start, end) to the range of all parts of one key, in all generations. */
KV_CHECK Status parts_range_of_key(Slice key, Buf *start, Buf *end);
KV_CHECK Status part_key_make(Slice prefix, PartKind kind, Slice name, Buf *out);

/* The decoded key of a collection's part. Its slices point into that key. */
typedef struct PartKey {
	Slice prefix;
	uint64_t generation;
	PartKind kind;
	Slice name;
} PartKey;
/* Decodes the key of a collection's part. Returns false if `part` is no such key. */
bool part_key_parse(Slice part, PartKey *out);
/* Sets `out` to the key of the collection to which a part belongs. REQUIRES a part's key, or its PartKey.prefix. */
KV_CHECK Status part_head_key(Slice part, Buf *out);
/*
 * Sets `out` to the prefix of the collections' keys whose parts begin with `start`. *whole is set if only one
 * collection's key fits, and `out` is that key.
 */
KV_CHECK Status part_head_start(Slice start, Buf *out, bool *whole);

/*
 * Returns true if this node has had a collection's part since its start. If not, its parts keyspaces are empty. Any
 * process may call this, also the postmaster.
 */
bool parts_keyspace_is_used(void);
/*
 * Adds the bytes of the parts of the keys in [start, end) to *sum, as kvstore_estimate() finds them. REQUIRES an open
 * read.
 */
KV_CHECK Status parts_add_estimate(Slice start, Slice end, EntrySum *sum);

/* ---- field_expiry.c */

/*
 * A log record under construction that removes expired fields of hashes. It may have other deletions, too. The caller
 * sets `body`.
 */
typedef struct FieldRemoval {
	Buf *body;
	uint32_t generation, ops, fields;
	uint64_t checked_epoch;
	int timeout_ms;
	/* True if the last hash has more expired fields than its group of operations could take. */
	bool more;
} FieldRemoval;

/* Empties the record, and notes the current access epoch in it. Call this before the read begins. */
KV_CHECK Status field_expiry_begin(uint32_t generation, int timeout_ms, FieldRemoval *out);
/*
 * Adds an atomic group that removes expired fields, if the key is a hash with fields that are due by the log time
 * until_ms. REQUIRES that the shard owns the key.
 */
KV_CHECK Status field_expiry_add(Snapshot *s, Slice key, uint64_t until_ms, FieldRemoval *out);
/*
 * Writes the record, and fails as kvstore_commit() does. Returns WRONG_SHARD if the access epoch, which covers the
 * shard's ranges, has changed since field_expiry_begin().
 */
KV_CHECK Status field_expiry_write(const FieldRemoval *r);
/*
 * Asks the sweeper to remove no field of this hash before the log time until_ms. This is only a hint. Any process may
 * call it.
 */
void field_expiry_put_off(Slice key, uint64_t until_ms);
/* Returns `due`, or a later time if field_expiry_put_off() has asked for one for this hash. */
uint64_t field_expiry_due(Slice key, uint64_t due);
struct Submission;
/*
 * Inserts the deletions of hashes whose fields have all expired, and does not wait for their commit. `keys` lists them
 * as item_put_string() writes them. The deletions precede the record `next`, and fail as that record would. REQUIRES
 * that no read is open.
 */
KV_CHECK Status field_expiry_delete_hashes(Slice keys, const struct Submission *next);

/* ---- hash_deadline.c */

/* Returns the earliest deadline of a hash's fields, or 0 if there is none or the entry lacks its value. */
uint64_t hash_first_deadline(const Entry *e);
/*
 * Sets *deadline to the time at which the last field of a hash expires, as fields_last_deadline() does. The entry is
 * from the snapshot and may have any type. Without such a time, *deadline is UINT64_MAX.
 */
KV_CHECK Status hash_deadline(Snapshot *s, const Entry *e, uint64_t exact_until_ms, uint64_t *deadline);
/*
 * Checks a collection's entry from the snapshot. Returns NOT_FOUND if Snapshot.hides_hashes is set and the entry is a
 * hash whose fields have all expired.
 */
KV_CHECK Status hash_check_live(Snapshot *s, const Entry *e);

/* ---- sweeper.c */

/* Does one step of deleting unused parts, in the reaper process. Lowers *nap_us if the next step is due earlier. */
KV_CHECK Status sweeper_step(uint64_t *nap_us);

#endif
