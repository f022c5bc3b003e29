/*
 * part_keys.h - the keys of the parts of collections, and the sweeper that deletes the parts that no head names.
 *
 * A large collection is split into many entries, so that a change need not rewrite all of it: a small *head*, and
 * *parts* with the elements. Parts lie in a parallel keyspace, the *twin*, which clients do not see. Each new
 * collection gets a new *generation* number, so the parts of its predecessor can be deleted later, in the background.
 *
 * A collection's head is stored under its key. Its parts are in the twin of that keyspace:
 *
 *   keyspace + 128 | escaped place | 00 01 | generation (8, big-endian) | kind (1) | name
 *
 * Escaping turns each 00 into 00 FF, which keeps the order. So the parts of the keys in [a, b) are the range
 * [parts_bound_in(a), parts_bound_in(b)). All up to the generation is the prefix of a part.
 */
#ifndef STORAGE_PART_KEYS_H
#define STORAGE_PART_KEYS_H

#include "storage/kvstore.h"
#include "types/parts.h"

/* ---- part_keys.c. Keys are internal. `out` is replaced. OUT_OF_MEMORY. */

/* Room for the twin of a bound of `len` bytes. */
#define PARTS_BOUND_ROOM(len) (2 * (len))
/* A bound may also be the end of a keyspace (range_space_end()). */
Slice parts_bound_in(Slice bound, uint8_t *room);
KV_CHECK Status parts_bound(Slice bound, Buf *out);
KV_CHECK Status part_key_prefix(Slice key, uint64_t generation, Buf *out);
/* The range of all parts under one key. */
KV_CHECK Status parts_range_of_key(Slice key, Buf *start, Buf *end);
KV_CHECK Status part_key_make(Slice prefix, PartKind kind, Slice name, Buf *out);

/* Its slices point into the key of the part. */
typedef struct PartKey {
	Slice prefix;
	uint64_t generation;
	PartKind kind;
	Slice name;
} PartKey;
/* False: it is no key of a part. */
bool part_key_parse(Slice part, PartKey *out);
/* The key of the head. REQUIRES a part that part_key_parse() accepts. */
KV_CHECK Status part_head_key(Slice part, Buf *out);
/* How the keys of the heads begin, if their parts begin so. *whole: it is the key of their only head. */
KV_CHECK Status part_head_start(Slice start, Buf *out, bool *whole);

/* Has this node had a part since its start? If not, its twin keyspaces are empty. Any process, also the postmaster. */
bool parts_keyspace_is_used(void);
/* Within a read: adds the bytes of the parts of the keys in [start, end) to *sum, as kvstore_estimate() finds them. */
KV_CHECK Status parts_add_estimate(Slice start, Slice end, EntrySum *sum);

/* ---- field_expiry.c */

/* A record that removes expired fields of hashes. It may have other deletions, too. Set `body`. */
typedef struct FieldRemoval {
	Buf *body;
	uint32_t generation, ops, fields;
	uint64_t judged;
	int timeout_ms;
	bool more; /* the last hash has more such fields than its group takes */
} FieldRemoval;

/* Empties the record. Call it before the read begins. */
KV_CHECK Status field_expiry_begin(uint32_t generation, int timeout_ms, FieldRemoval *out);
/* Adds a group if the key is a hash with fields that are due by this log time. REQUIRES that the shard owns it. */
KV_CHECK Status field_expiry_add(Snapshot *s, Slice key, uint64_t until_ms, FieldRemoval *out);
/* Fails as kvstore_commit() does. WRONG_SHARD: the shard's ranges have changed since the beginning. */
KV_CHECK Status field_expiry_write(const FieldRemoval *r);
/* Any process: asks the sweeper to remove no field of this hash before that log time. It is only a hint. */
void field_expiry_put_off(Slice key, uint64_t until_ms);
/* `due`, or the later time that was asked for. */
uint64_t field_expiry_due(Slice key, uint64_t due);
struct Submission;
/*
 * Outside of a read: inserts the deletions of these hashes without live fields, and does not wait for their commit.
 * item_put_string() has listed the keys. They go before the record `next`, and fail as that would.
 */
KV_CHECK Status field_expiry_delete_hashes(Slice keys, const struct Submission *next);

/* ---- hash_deadline.c */

/* The earliest deadline of a field. 0: there is none, or the entry lacks its value. */
uint64_t hash_first_deadline(const Entry *e);
/* fields_last_deadline() for an entry of any type that the snapshot has. */
KV_CHECK Status hash_deadline(Snapshot *s, const Entry *e, uint64_t exact_until_ms, uint64_t *deadline);
/* For a typed entry of the snapshot. NOT_FOUND: Snapshot.hides_hashes makes it absent. */
KV_CHECK Status hash_check_live(Snapshot *s, const Entry *e);

/* ---- sweeper.c */

/* One step of the sweeper, in the reaper's process. It lowers *nap_us if the next one is due earlier. */
KV_CHECK Status sweeper_step(uint64_t *nap_us);

#endif
