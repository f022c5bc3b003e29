/*
 * redis_batch.h - writes keys of any type by Redis commands, many in one CALL. For kvctl load, import and restore.
 *
 * CALL is the request of kvd's protocol that carries Redis commands, and a batch saves a round trip for each key.
 * batch_send() runs the commands in order, but not atomically: after a failure, any of them may have run.
 *
 * Commands such as RPUSH must not run twice when a failover loses the answer. So batch_send_once() sends them as one
 * transaction with a unique retry id. The server records that id as a *receipt*, and kvctl asks for the
 * receipt before it sends the commands again.
 */
#ifndef KVCTL_REDIS_BATCH_H
#define KVCTL_REDIS_BATCH_H

#include "common/item.h"
#include "kv.h"

#define DATABASES 16

/* Redis commands that are sent to kvd in one CALL. Begin with { .client = ... }, and free with batch_free(). */
typedef struct RedisBatch {
	kv_client *client;
	Buf commands;
	size_t count;
	/* The database of the command that was added last. */
	int database;
	/* True if the commands must not be sent again after a failure, because one of them is not repeatable. */
	bool once;
	/* True if one of the commands writes a collection. */
	bool fills;
	/* True if the latest collection has a field with a deadline. */
	bool timed_fields;
	/* The caller sets this to leave existing keys as they are. */
	bool if_absent;
	/* The number of keys that were left as they are because of if_absent. */
	uint64_t present;
	/* True if batch_send() has failed at an EXEC, and none of that transaction's commands has run. */
	bool undone;
	/*
	 * True if batch_send_once() found no receipt after a failure, and sent the commands again. The caller resets this.
	 */
	bool repeated;
	/* The retry id of batch_send_once(), by which the server recognizes a transaction that it has run. */
	unsigned long long id[2], serial;
	kv_value answers;
} RedisBatch;

/* Adds a command to the batch. It is `repeatable` if running it twice has the same effect as running it once. */
KV_CHECK Status batch_add(RedisBatch *b, int database, const Slice *word, size_t n, bool repeatable);
/* Returns true if the batch should be sent before `more` bytes are added to it. */
bool batch_is_full(const RedisBatch *b, size_t more);
/* Adds a command like batch_add(), but first sends the batch if it is full. */
KV_CHECK Status batch_write(RedisBatch *b, int database, const Slice *word, size_t n, bool repeatable);
/*
 * Runs the commands, and keeps their answers in b->answers. It fails with the first error among these, and names its
 * key.
 */
KV_CHECK Status batch_send(RedisBatch *b);
/* Run the commands as one transaction, which takes effect once even if a failover loses its answer. */
KV_CHECK Status batch_send_once(RedisBatch *b);
/*
 * Returns true, after a pause, if a repeatable request that has ended with `st` is worth another try. `tries` is the
 * number of tries so far.
 */
bool batch_tries_again(Status st, int tries);
/*
 * Sends KVD SETTLE or KVD CACHES once, and sets *shards to the shards' answers. It fails if any shard does. Free
 * *shards in any case.
 */
KV_CHECK Status ask_each_shard(kv_client *client, const kv_bytes *word, size_t n, kv_answer **shards);
void batch_free(RedisBatch *b);

/*
 * When a key expires: after `ms` milliseconds, or at `ms` since 1970 if `absolute` is set. If `ms` is 0, it never does.
 */
typedef struct Expiry {
	uint64_t ms;
	bool absolute;
} Expiry;
/* Returns the absolute Expiry that is ttl_ms from now, or the latest possible deadline if that is earlier. */
Expiry expiry_from_now(uint64_t ttl_ms);
KV_CHECK Status batch_put_string(RedisBatch *b, int database, Slice key, Slice value, Expiry expiry);

/*
 * A collection that is being written to kvd in pieces. Set the first six members, call filling_add() for each item and
 * then filling_end(), and free `items`.
 */
typedef struct Filling {
	RedisBatch *batch;
	int database;
	Slice key;
	/* The type of the collection, an enum kv_type. */
	int type;
	/* True once a first piece has been written, which has replaced the key's old value. */
	bool begun;
	/* The number of elements in the earlier pieces. */
	uint64_t sent;
	Buf items;
	/* The number of items in `items`, and how many of them are elements of the collection. */
	uint64_t count, elements;
	/* True if further pieces follow after filling_end(). */
	bool more;
	/* True if the key exists already, and is left as it is because of RedisBatch.if_absent. */
	bool left;
} Filling;
/* An ItemVisit that adds one item to a Filling. It writes the current piece first if that is full. */
KV_CHECK Status filling_add(void *filling, const Item *item);
/* Returns true if filling_add() would write the current piece before it adds the item `next`. */
bool filling_is_full(const Filling *f, const Item *next);
KV_CHECK Status filling_end(Filling *f, Expiry expiry);
/* Copy the collection that a typed scan has just given as `item`, perhaps from another server, to `key`. */
KV_CHECK Status batch_copy_collection(RedisBatch *b, kv_iter *it, const kv_item *item, int database,
									  Slice key);

/* Returns USAGE if the server has no database of this number. */
KV_CHECK Status check_database(kv_client *client, int database);
/* Returns true if a database above 0 has a key with this prefix (NULL: any key). It selects database 0. */
bool has_keys_in_other_databases(kv_client *client, const kv_bytes *prefix);

#endif
