/*
 * redis_batch.h - writes keys of any type by Redis commands, many in one CALL. For kvctl load, import and restore.
 *
 * CALL is the request of kvd's protocol that carries Redis commands, and a batch saves a round trip for each key.
 * batch_send() runs the commands in order, but not atomically: after a failure, any of them may have run.
 *
 * Commands such as RPUSH must not run twice when a failover loses the answer. So batch_send_once() sends them as one
 * transaction with a unique id, the *ticket*. The server records that id as a *receipt*, and kvctl asks for the
 * receipt before it sends the commands again.
 */
#ifndef KVCTL_REDIS_BATCH_H
#define KVCTL_REDIS_BATCH_H

#include "common/item.h"
#include "kv.h"

#define DATABASES 16

/* Begin with { .client = ... }. Free with batch_free(). */
typedef struct RedisBatch {
	kv_client *client;
	Buf commands;
	size_t count;
	int database;                     /* of the last command */
	bool once;                        /* they must not be sent again after a failure */
	bool fills;                       /* one of them writes a collection */
	bool timed_fields;                /* the latest collection has a field with a deadline */
	bool if_absent;                   /* keys that exist are left as they are */
	uint64_t present;                 /* how many of those there were */
	bool undone;                      /* batch_send() has failed at an EXEC, none of whose commands has run */
	bool repeated;                    /* batch_send_once() has found no receipt; the caller resets this */
	unsigned long long id[2], serial; /* the ticket of batch_send_once() */
	kv_value answers;
} RedisBatch;

/* Add a command. repeatable: running it twice leaves what running it once does. */
KV_CHECK Status batch_add(RedisBatch *b, int database, const Slice *word, size_t n, bool repeatable);
/* Would so many more bytes make it too large? */
bool batch_is_full(const RedisBatch *b, size_t more);
/* batch_add(), after sending what is there if that is much. */
KV_CHECK Status batch_write(RedisBatch *b, int database, const Slice *word, size_t n, bool repeatable);
/* Run the commands, and keep their answers. It fails with the first error among these, and names its key. */
KV_CHECK Status batch_send(RedisBatch *b);
/* Run the commands as one transaction, which takes effect once even if a failover loses its answer. */
KV_CHECK Status batch_send_once(RedisBatch *b);
/* After so many tries of something repeatable: is another one worthwhile? Then this has paused for it. */
bool batch_tries_again(Status st, int tries);
/* One try of KVD SETTLE or KVD CACHES. It fails if any shard does. Free *shards in any case. */
KV_CHECK Status ask_each_shard(kv_client *client, const kv_bytes *word, size_t n, kv_answer **shards);
void batch_free(RedisBatch *b);

/* When a key expires: after so many ms, or at so many ms since 1970. 0: never. */
typedef struct Expiry {
	uint64_t ms;
	bool absolute;
} Expiry;
/* As a point in time. It ends at the latest deadline that there is. */
Expiry expiry_from_now(uint64_t ttl_ms);
KV_CHECK Status batch_put_string(RedisBatch *b, int database, Slice key, Slice value, Expiry expiry);

/* A collection on its way. Set the first six members, give it its items, end it, and free `items`. */
typedef struct Filling {
	RedisBatch *batch;
	int database;
	Slice key;
	int type;      /* enum kv_type */
	bool begun;    /* the key has a first piece, which has replaced its old value */
	uint64_t sent; /* elements of the earlier pieces */
	Buf items;
	uint64_t count, elements; /* of these */
	bool more;                /* further pieces follow after filling_end() */
	bool left;                /* the key exists, and the batch leaves it as it is */
} Filling;
/* An ItemVisit. */
KV_CHECK Status filling_add(void *filling, const Item *item);
/* Would adding this item first store those before it? */
bool filling_is_full(const Filling *f, const Item *next);
KV_CHECK Status filling_end(Filling *f, Expiry expiry);
/* Copy the collection that a typed scan has just given as `item`, perhaps from another server, to `key`. */
KV_CHECK Status batch_copy_collection(RedisBatch *b, kv_iter *it, const kv_item *item, int database,
									  Slice key);

/* USAGE: the server has no such database. */
KV_CHECK Status check_database(kv_client *client, int database);
/* Has a Redis database other than 0 keys? False also if the server is too old to tell, or the user may not know. */
bool has_other_databases(kv_client *client);

#endif
