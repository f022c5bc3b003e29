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
 * Send a request of the binary protocol to the connected server, whether or not it leads. Returns the server's code, or
 * the library's failure. *out gets the payload of the answer. It can be reused for further calls, and is finally freed
 * with kv_value_free().
 */
int kv_raw_call(kv_client *c, int command, const void *payload, size_t len, kv_value *out);
/* Like kv_raw_call(), with a time limit. With 0, the handle's limit applies. */
int kv_raw_call_within(kv_client *c, int timeout_ms, int command, const void *payload, size_t len,
					   kv_value *out);
/*
 * Open a handle for other nodes, whose addresses have the form that the shard map uses. It has the login, the
 * encryption, the time limit and the name of `like`.
 */
int kv_raw_open(kv_client **out, kv_client *like, const char *addresses);
/* Connects to the leader if it is among the handle's hosts. Otherwise the next call goes to the same host as before. */
void kv_raw_prefer_leader(kv_client *c);
/* Run any number of commands, encoded in the Redis protocol. *out gets their answers in RESP3, including errors. */
int kv_raw_commands(kv_client *c, kv_bytes commands, const kv_call_options *o, kv_value *out);
/*
 * kv_raw_count_few() corrects *count, an estimate of the keys in a range, by counting. The result is exact if there are
 * at most KV_RAW_FEW keys. With shard 0, it counts in all shards.
 */
#define KV_RAW_FEW 20000
int kv_raw_count_few(kv_client *c, const kv_range *r, const kv_read_options *o, int shard, uint64_t *count);
/* kv_set_database() without its checks. kv_raw_commands() takes its database only from its options. */
void kv_raw_set_database(kv_client *c, int database);
/*
 * Like kv_shards(), with the ranges of all Redis databases. Each start is a Cut, which also encodes its database
 * (common/cut.h).
 */
int kv_raw_shards(kv_client *c, kv_shard_map *out);
/* The id of the shard to which the handle sends this key. It is 0 while the handle knows of no shards. */
int kv_raw_shard_of(kv_client *c, kv_bytes key);
/*
 * Returns the snapshot that a scan reads, so that other scans can share it. It is 0 before the first page, and with
 * shards.
 */
uint64_t kv_raw_common_snapshot(const kv_iter *it);
/*
 * Before its first page, make a scan read a snapshot from kv_raw_common_snapshot(), or the present with 0. TTLs still
 * count from now.
 */
void kv_raw_set_snapshot(kv_iter *it, uint64_t snapshot);
/*
 * Returns when the item that a scan has just given expires, in ms since 1970 by this machine's clock, or 0 for never.
 */
uint64_t kv_raw_deadline(const kv_iter *it, const kv_item *item);
/*
 * Like kv_iter_elements(). Returns KV_NOT_FOUND if the key has expired since its page of the scan was read. Without
 * shards, it reads the next small collections in the same round trip.
 */
int kv_raw_iter_elements(kv_iter *it, const kv_item *item, kv_elements **out);
/* kv_scan_at() whose items have attributes, as those of kv_scan_attributes(). */
int kv_raw_scan_attributes_at(kv_client *c, kv_at at, const kv_scan_options *o, kv_iter **out);
/* Is the collection a hash in which a field has an expiry time? */
int kv_raw_has_deadlines(const kv_elements *e);
/* As kv_elements_next(), but it also gives a stream's counters and groups (common/item.h). */
struct Item;
int kv_raw_next_item(kv_elements *e, struct Item *item);

/*
 * Open a second handle with the hosts and options of `like`. It is not connected yet, and tries the host of `like`
 * first.
 */
int kv_raw_open_copy(kv_client **out, kv_client *like);
/*
 * Give a handle from kv_raw_open_copy() other hosts, before its first call. A host without a port gets the port that
 * the handle had.
 */
int kv_raw_set_hosts(kv_client *copy, const char *hosts);
/*
 * As kv_get_info(), but host and port are those of the URI's first host that has not failed. Returns 1 if the
 * handle has left that host for a leader.
 */
int kv_raw_named_host(kv_client *c, kv_info *info);
/* Like kv_raw_open_copy(), but the new handle has only the host that kv_raw_named_host() reports. */
int kv_raw_open_named(kv_client **out, kv_client *like);
/*
 * Gives a connected handle another member of its cluster, to try when its hosts fail. A member never becomes the named
 * host, and is used only while it belongs to that cluster.
 */
void kv_raw_add_member(kv_client *c, const char *name, uint16_t port);
/* Close the connection, so that the next call first tries the host that kv_raw_named_host() reports. */
void kv_raw_return_to_named(kv_client *c);
/*
 * Does the server at node's host and port answer a request on a new connection? The connection is encrypted as for
 * `like`.
 */
int kv_raw_host_answers(kv_client *like, const kv_info *node, int timeout_ms);
/* Is the server `node` working on a command that a client with the name and login of `like` sent at sent_ns? */
int kv_raw_host_works(kv_client *like, const kv_info *node, uint64_t sent_ns, int timeout_ms);
/*
 * If `patient` is set, a Redis command times out only after its server has shown no work on it for the handle's time
 * limit.
 */
void kv_raw_set_patient(kv_client *c, int patient);
/*
 * As kv_iter_set_typed() for the iterator of a transaction. The transaction's own writes are strings, whatever
 * kv_iter_collection() says. They have version 0.
 */
void kv_raw_set_typed_in_txn(kv_iter *it);
/*
 * Measure the batch that a commit would send now. Returns KV_BATCH_TOO_LARGE if the commit would fail with that code.
 */
int kv_raw_txn_size(const kv_txn *t, size_t *operations, size_t *bytes);

/* A connection for the Redis protocol, to the node of a handle. */
struct Conn;
typedef struct kv_raw_redis_login {
	const char *user, *password; /* These point into the handle. The user is NULL if no password is needed. */
	int is_private;              /* The node is on this machine, or its certificate was checked. */
} kv_raw_redis_login;
/*
 * Open a connection for Redis commands to the node of `like`, with the same encryption, but send nothing. *login tells
 * how to log in. The socket never blocks. REQUIRES a connected handle.
 */
int kv_raw_connect_redis(kv_client *like, struct Conn *out, kv_raw_redis_login *login);

/*
 * Would kv_call() with a command on all keys, such as DBSIZE, leave out other shards? Returns 0 if that is not known.
 */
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
/* Returns how many WATCH requests the watch has sent. Each may have reached another copy of the data. */
uint64_t kv_raw_watch_requests(const kv_watch *w);
/* Each event of a watch is the first member of this struct. */
typedef struct kv_raw_event {
	kv_event event;
	int database;
	/* For a put, the id of the key's lease, or 0 if it has none. */
	uint64_t lease;
} kv_raw_event;

#endif
