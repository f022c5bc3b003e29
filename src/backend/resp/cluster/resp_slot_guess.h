/*
 * resp_slot_guess.h - is this connection one of a Redis Cluster client?
 *
 * Such a client reads the map on one connection and sends its commands on others, which never say CLUSTER. It reads
 * the map again only after MOVED. An ordinary client takes MOVED for an error. So the keys have to tell them apart: a
 * cluster client sends only keys that this shard has, or had when the client read the map.
 *
 * A connection gets MOVED for a key that has left once it has used so many slots, all of this shard, that an ordinary
 * client would do so less than once in a million times. One key of a slot that the shard never had ends that for good.
 */
#ifndef BACKEND_RESP_SLOT_GUESS_H
#define BACKEND_RESP_SLOT_GUESS_H

#include "resp_client.h"

/* Call one of these before a request is routed, where there are shards. They may change k->routes. */
void resp_slot_guess_request(RespClient *k, const RespRequest *r);
void resp_slot_guess_key(RespClient *k, Slice key);
/* The client has sent a command that only cluster clients send: it gets MOVED from now on. */
void resp_slot_guess_settle(RespClient *k);
/* The client has left. */
void resp_slot_guess_end(RespClient *k);
/*
 * Is the request about all keys of this shard, which has given slots to a new shard since the connection last used a
 * key? A client that sends it to every shard of an old map would miss keys. True only once for each new shard.
 */
bool resp_slot_guess_is_stale(RespClient *k, const RespRequest *r);

#endif
