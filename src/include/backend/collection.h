/*
 * collection.h - opens the collection under a key, for any protocol.
 *
 * A *collection* is one of Redis' hashes, lists, sets, sorted sets or streams. It is stored as a *head* under its key
 * and further entries, its *parts*, so that a change need not rewrite all of it.
 *
 * Head and parts have to change atomically, so a collection can be changed only in a transaction (Client.txn).
 * Elsewhere it can be read, at the client's open snapshot. If a transaction's parts do not fit into one log record,
 * they are *staged* when it ends: logged first, and followed by the head. The caller does not notice that.
 *
 * Keys are in their internal form (backend/key.h), and are copied. The key's permissions and shard also apply to its
 * parts. Commands of the Redis protocol use resp_collection.h instead.
 */
#ifndef BACKEND_COLLECTION_H
#define BACKEND_COLLECTION_H

#include "backend/txn.h"
#include "types/collection.h"

/*
 * Opens the collection under an internal key. An absent key gives a new, empty collection of `type`, whose `exists` is
 * false. TYPE_NONE accepts any collection. A key that is open already gives the same pointer. Returns WRONG_TYPE if the
 * key is a string or has another type, after which the transaction may continue.
 */
KV_CHECK Status op_collection_open(Client *c, Slice key, CollectionType type, Collection **out);
/*
 * Announces that the command will read this many fields or members. If that is much of the collection, one scan reads
 * all of it.
 */
void op_collection_expect(const Collection *c, uint64_t fields);

/* Gets a field's short name and its part, which live until it returns. OUT_OF_RANGE asks to end the walk after it. */
typedef Status (*RowVisit)(void *arg, Slice name, Slice part);
/*
 * Visits about n fields of a hash or a sorted set whose short names come after *after, which is empty at first, and
 * advances it. Returns NOT_FOUND after the last field, and BUSY if it has ended early because most were deleted.
 * Only a transaction that has written to the collection gets more than n, or another order than that of the names.
 * REQUIRES a collection with parts.
 */
KV_CHECK Status op_collection_each_row(Collection *c, Buf *after, uint64_t n, RowVisit visit, void *arg);
/*
 * Starts the disk reads for the next n fields or members, so that they overlap. Call it before each lookup in a loop.
 */
void op_collection_prefetch(const Collection *c, const Slice *field, int n);
/* Like op_collection_prefetch(), for field names that lie `stride` bytes apart in memory. */
void op_collection_prefetch_apart(const Collection *c, const Slice *first, int n, size_t stride);
/*
 * Opens a new, empty collection. When it is saved, it replaces the key's value, deadline and lease. Until then the
 * key's old collection can be opened and read. `exists` says whether the key has a value of any type.
 */
KV_CHECK Status op_collection_replace(Client *c, Slice key, CollectionType type, Collection **out);
/*
 * Writes the collection's head, with `cause` as its keyspace event. The key's deadline and lease stay. Each command
 * that has changed a collection calls this once for each of its events. An empty collection is deleted instead, unless
 * it is a stream, and the event "del" then follows the command's own. It can be filled and saved again after that.
 *
 * Returns KEY_TOO_LARGE if the key is too long.
 */
KV_CHECK Status op_collection_save(Collection *c, Cause cause);
/* Says that the command is draining a queue. A full disk then allows the save, although it removes no element. */
void op_collection_drains(Collection *c);
/* Sets the key's deadline, as log time in ms, or removes it with 0. This takes effect with the next save. */
void op_collection_set_deadline(Collection *c, uint64_t expire_ms);

/*
 * op_collections_close() closes the collections that were opened after op_collections_open_count() returned
 * `open_count`. It fails, and so does the transaction, if one of them has parts that were changed after its last save.
 */
size_t op_collections_open_count(void);
KV_CHECK Status op_collections_close(size_t open_count);
/* Returns true if a collection that was opened after `open_count` has unsaved changes. */
bool op_collections_changed(size_t open_count);

/*
 * Puts a copy of `e`, with its deadline or lease, under the key `to`. `e` comes from txn_get_any(), and may be of any
 * type. The parts of a collection are copied when the transaction ends. Fails as a put on a lease or
 * op_collection_save() does.
 */
KV_CHECK Status op_put_copy(Txn *t, const Entry *e, Slice to, Cause cause);
/* Estimates the bytes of a collection's parts from a few elements. A stream's groups do not count. */
KV_CHECK Status op_parts_bytes(Collection *c, uint64_t *bytes);
/* The same for a head that a scan has given. That counts as no read of its key, and may renew the read. */
KV_CHECK Status op_parts_bytes_of_head(Client *c, const Entry *head, uint64_t *bytes);

#endif
