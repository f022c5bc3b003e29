/*
 * kv_raw.h - requests that have no function of their own. Not a part of the library that programs get: kvctl, which is
 * built of the same objects, copies log and tables with it.
 *
 * What kv.h declares has to stay compatible in all later releases. These functions can change with kvctl, and still
 * use the library's connections, logins and TLS.
 */
#ifndef KV_RAW_H
#define KV_RAW_H

#include "kv.h"

/*
 * Ask the server that this is connected to, whoever leads; *out: the payload of its answer, to be freed with
 * kv_value_free() once no more calls come. Its code, or the failure, as with every call.
 */
int kv_raw_call(kv_client *c, int command, const void *payload, size_t len, kv_value *out);
/* The same with a time limit; 0: the handle's. */
int kv_raw_call_within(kv_client *c, int timeout_ms, int command, const void *payload, size_t len,
					   kv_value *out);
/*
 * As kv_open(), for other nodes of the same servers: addresses as a map of shards has them. It logs in and encrypts as
 * `like` does, and has its time limit and its name.
 */
int kv_raw_open(kv_client **out, kv_client *like, const char *addresses);
/* Connects to the leader if it is among the handle's hosts. Otherwise the next call goes to the same host as before. */
void kv_raw_prefer_leader(kv_client *c);
/* CALL with any number of commands in the Redis protocol. *out: their answers in RESP3, errors among them. */
int kv_raw_commands(kv_client *c, kv_bytes commands, const kv_call_options *o, kv_value *out);
/*
 * Corrects *count, an estimate of the keys of a range, by counting: it is exact if they are at most KV_RAW_FEW.
 * shard 0: in all shards.
 */
#define KV_RAW_FEW 20000
int kv_raw_count_few(kv_client *c, const kv_range *r, const kv_read_options *o, int shard, uint64_t *count);
/* kv_set_database() without its checks. kv_raw_commands() takes its database only from its options. */
void kv_raw_set_database(kv_client *c, int database);
/* As kv_shards(), with the ranges of all Redis databases. Their starts are cuts (common/cut.h). */
int kv_raw_shards(kv_client *c, kv_shard_map *out);
/* The id of the shard to which the handle sends this key. It is 0 while the handle knows of no shards. */
int kv_raw_shard_of(kv_client *c, kv_bytes key);
/* The snapshot that a scan reads, if other scans can share it; 0 before its first page, and with shards. */
uint64_t kv_raw_common_snapshot(const kv_iter *it);
/* Before its first page: have a scan read such a snapshot; 0: the present. TTLs still count from now. */
void kv_raw_set_snapshot(kv_iter *it, uint64_t snapshot);
/* When the item that a scan has just given expires, in ms since 1970 by this machine's clock; 0: never. */
uint64_t kv_raw_deadline(const kv_iter *it, const kv_item *item);
/*
 * As kv_iter_elements(). KV_NOT_FOUND: the key has expired since its page of the scan was read. Without shards, it
 * reads the next small collections in the same round trip.
 */
int kv_raw_iter_elements(kv_iter *it, const kv_item *item, kv_elements **out);
/* kv_scan_at() whose items have attributes, as those of kv_scan_attributes(). */
int kv_raw_scan_attributes_at(kv_client *c, kv_at at, const kv_scan_options *o, kv_iter **out);
/* Is it a hash in which a field has a deadline? */
int kv_raw_has_deadlines(const kv_elements *e);
/* As kv_elements_next(), but it also gives a stream's counters and groups (common/item.h). */
struct Item;
int kv_raw_next_item(kv_elements *e, struct Item *item);

/* Another handle with the same hosts and options. It tries the host of `like` first, and is not connected yet. */
int kv_raw_open_twin(kv_client **out, kv_client *like);
/* Gives such a handle other hosts, before its first call. A host without a port gets the port that the handle had. */
int kv_raw_set_hosts(kv_client *twin, const char *hosts);
/*
 * As kv_get_info(), but host and port are those of the URI's first host that has not failed. Returns 1 if the
 * handle has left that host for a leader.
 */
int kv_raw_named_host(kv_client *c, kv_info *info);
/* As kv_raw_open_twin(), with only that host. */
int kv_raw_open_named(kv_client **out, kv_client *like);
/*
 * Gives a connected handle another member of its cluster, to try when its hosts fail. A member never becomes the named
 * host, and is used only while it belongs to that cluster.
 */
void kv_raw_add_member(kv_client *c, const char *name, uint16_t port);
/* Closes the connection, so that the next call tries the named host first. */
void kv_raw_return_to_named(kv_client *c);
/* Does the server at this host and port answer a request on a new connection, which is encrypted as those of `like`? */
int kv_raw_host_answers(kv_client *like, const kv_info *node, int timeout_ms);
/* Does that server work on a command that a client with the name and login of `like` has sent at sent_ns? */
int kv_raw_host_works(kv_client *like, const kv_info *node, uint64_t sent_ns, int timeout_ms);
/* With this, the handle's time limit ends a Redis command only if its server shows no work on it for that long. */
void kv_raw_set_patient(kv_client *c, int patient);
/*
 * As kv_iter_set_typed() for the iterator of a transaction. The transaction's own writes are strings, whatever
 * kv_iter_collection() says. They have version 0.
 */
void kv_raw_set_typed_in_txn(kv_iter *it);
/* Measures the batch that a commit would send now. KV_BATCH_TOO_LARGE: the commit would fail with that code. */
int kv_raw_txn_size(const kv_txn *t, size_t *operations, size_t *bytes);

/* A connection for the Redis protocol, to the node of a handle. */
struct Conn;
typedef struct kv_raw_redis_login {
	const char *user, *password; /* These point into the handle. The user is NULL if no password is needed. */
	int is_private;              /* The node is on this machine, or its certificate was checked. */
} kv_raw_redis_login;
/* Connects and encrypts as the handle does, but sends nothing. REQUIRES a connected handle. The socket never blocks. */
int kv_raw_connect_redis(kv_client *like, struct Conn *out, kv_raw_redis_login *login);

/* Would a call of a command on all keys, such as DBSIZE, leave out other shards? 0 also if the server does not tell. */
int kv_raw_calls_miss_shards(kv_client *c);
/*
 * As kv_mget_at() with one request, so the values fit into a frame. out->n says how many of the keys it has read,
 * which is at least one. REQUIRES a server without shards, and n > 0.
 */
int kv_raw_mget_some(kv_client *c, const kv_bytes *keys, size_t n, kv_at at, const kv_read_options *o,
					 kv_items *out);
/*
 * As kv_elements_open() for each key, in one round trip. out[i] is NULL if that read has failed, or if the pages before
 * it are large: kv_elements_open() then reads it, or says why it cannot. REQUIRES a server without shards.
 */
void kv_raw_elements_open_many(kv_client *c, const kv_bytes *keys, size_t n, kv_at at,
							   const kv_read_options *o, kv_elements **out);

/* As kv_watch_open(), for the same keys in each Redis database whose bit is set. Shards have only database 0. */
int kv_raw_watch_open(kv_client *c, const kv_watch_options *o, uint16_t databases, kv_watch **out);
/* How often it has asked a node to serve it. Each time may have reached another copy of the data. */
uint64_t kv_raw_watch_requests(const kv_watch *w);
/* Each event of a watch is the first member of this struct. */
typedef struct kv_raw_event {
	kv_event event;
	int database;
	uint64_t lease; /* of a put; 0: none */
} kv_raw_event;

#endif
