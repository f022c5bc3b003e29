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
 * An absent key gives a new, empty collection of `type`, whose `exists` is false. TYPE_NONE accepts any collection.
 * A key that is open already gives the same pointer. WRONG_TYPE: the key is a string or has another type, and the
 * transaction may go on.
 */
KV_CHECK Status op_collection_open(Client *c, Slice key, CollectionType type, Collection **out);
/* The command is about to read so many fields or members. If they are much of the collection, one scan reads all. */
void op_collection_expect(const Collection *c, uint64_t fields);
/* Call it before each lookup in a loop over fields or members, with those that are left. Their disk reads overlap. */
void op_collection_prefetch(const Collection *c, const Slice *field, int n);
/* The same for fields that lie `stride` bytes apart. */
void op_collection_prefetch_apart(const Collection *c, const Slice *first, int n, size_t stride);
/*
 * A new, empty collection that replaces whatever the key has when it is saved, with its deadline and lease. Until then
 * the key's old collection can be opened and read. `exists` says whether the key has a value of any type.
 */
KV_CHECK Status op_collection_replace(Client *c, Slice key, CollectionType type, Collection **out);
/*
 * Writes the head, with this keyspace event; deadline and lease stay. Each command that has changed a collection calls
 * it, once for each of its events. An empty collection is deleted instead, unless it is a stream: the event "del"
 * follows the command's own. It can be filled and saved again after that.
 * KEY_TOO_LARGE; BAD_REQUEST: a member of the cluster is of an older release.
 */
KV_CHECK Status op_collection_save(Collection *c, Cause cause);
/* The command works a queue off, so a full disk lets it save this collection although that loses no element. */
void op_collection_drains(Collection *c);
/* Log time in ms; 0: none. It takes effect with the next save. */
void op_collection_set_deadline(Collection *c, uint64_t expire_ms);

/*
 * Collections stay open until op_collections_close() is called with a mark from before they were opened. It fails, and
 * so does the transaction, if one has parts that were changed after its last save.
 */
size_t op_collections_mark(void);
KV_CHECK Status op_collections_close(size_t mark);
/* Would it fail so? */
bool op_collections_changed(size_t mark);

/*
 * Puts a copy of `e` under another key, with its deadline or lease. txn_get_any() has given `e`, and it is of any type.
 * The parts of a collection are copied when the transaction ends. It fails as a put on a lease or a save does.
 */
KV_CHECK Status op_put_copy(Txn *t, const Entry *e, Slice to, Cause cause);
/* About how many bytes its parts have, judged by a few elements. A stream's groups do not count. */
KV_CHECK Status op_parts_bytes(Collection *c, uint64_t *bytes);

#endif
