/*
 * resp_slot_guess.h - is this connection one of a Redis Cluster client?
 *
 * For a key of another shard, a cluster client needs the redirect MOVED, or it would keep its stale map of slots. An
 * ordinary client takes MOVED for an error, so its request has to be forwarded. A cluster client reads the map on one
 * connection and sends its commands on others, so only the keys tell them apart: a cluster client sends only keys that
 * this shard has, or had when the client read the map.
 *
 * So the distinct slots of a connection's keys are counted. It gets MOVED once the chance that random keys would all
 * fall into such slots is below one in a million. One key of a slot that the shard never had marks it as ordinary.
 */
#ifndef BACKEND_RESP_SLOT_GUESS_H
#define BACKEND_RESP_SLOT_GUESS_H

#include "resp_client.h"

/* With shards, call one of these before a request is routed. They note its key, and may change Router.knows_shards. */
void resp_slot_guess_request(RespClient *k, const RespRequest *r);
void resp_slot_guess_key(RespClient *k, Slice key);
/* Notes that the client has sent a command that only clients of Redis Cluster send. It gets MOVED from now on. */
void resp_slot_guess_settle(RespClient *k);
/* Frees the guess when the client has left. */
void resp_slot_guess_end(RespClient *k);
/*
 * Returns true if the request is about all keys of this shard, which has given slots to a new shard since the
 * connection last used a key. A client that sends it to every shard of an old map would miss keys. The result is true
 * only once for each new shard.
 */
bool resp_slot_guess_is_stale(RespClient *k, const RespRequest *r);

#endif
