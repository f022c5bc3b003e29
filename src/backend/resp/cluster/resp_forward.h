/*
 * resp_forward.h - Redis requests that run at the leader or on another shard (backend/route.h).
 *
 * An ordinary Redis client knows one server, and sends it every command. So the node forwards what it cannot run, and
 * passes the answer back. A request's destination is this node, the leader, or a certain shard. Requests for one
 * destination leave together. A request *follows* its keys, and is sent again, if they have moved to another shard.
 */
#ifndef BACKEND_RESP_FORWARD_H
#define BACKEND_RESP_FORWARD_H

#include "resp_client.h"
#include "backend/pool.h"

/* For how long a Redis client waits for a leader, in ms. Libraries for Redis give up sooner than libkv does. */
#define RESP_PATIENCE_MS 10000

/* Returns true if the leader may take long over this command, so that forwarding has to wait longer for it. */
bool resp_may_be_slow(const struct RespCommand *c);
/* Returns true for a script, an EXEC, or a command that may become a large write (RouteRequest.is_heavy). */
bool resp_is_heavy(const RespRequest *r);

extern const RouteKind resp_route_kind;

/*
 * Finds where the request has to run. A request that MULTI queues, or that changes the connection, stays here. Returns
 * OK, or PARKED while the key of a write is being handed to another shard.
 */
KV_CHECK Status resp_destination(const RespClient *k, const RespRequest *r, RouteDestination *destination);
/* Describes a request that changes nothing, for route_ask(). Its time limit includes the timeout that it names. */
RouteRequest resp_describe_read(const RespRequest *r);
/*
 * Adds the request to those that are forwarded together to this destination. With ROUTE_HERE, the request runs here by
 * itself, and is forwarded if its keys move away meanwhile.
 */
KV_CHECK Status resp_forward(RespClient *k, const RespRequest *r, RouteDestination destination);
/*
 * Runs one request at `destination`, which may be ROUTE_HERE, and appends its answer. The request follows its keys if
 * they move. REQUIRES resp_commit().
 */
KV_CHECK Status resp_forward_alone(RespClient *k, const RespRequest *r, RouteDestination destination,
								   bool write);
/* Have another shard run a request that may write, and append its answer. REQUIRES resp_commit(). */
KV_CHECK Status resp_ask_shard(RespClient *k, const RespRequest *r, uint16_t shard);
/*
 * Sends the leader n requests that take effect together. *answer is the answer to the last one, or the error for which
 * the leader discarded them, and is valid until the next request is forwarded. *elected is set if this node has become
 * the leader meanwhile, and nothing was done. A failure says what became of the requests.
 */
KV_CHECK Status resp_ask_leader(RespClient *k, Slice requests, int n, Slice *answer, bool *elected);
/*
 * Like resp_ask_leader(), for any destination. Returns WRONG_SHARD if the keys have moved, which the caller must not
 * report to the client.
 */
KV_CHECK Status resp_ask_at(RespClient *k, RouteDestination destination, Slice requests, int n, Slice *answer,
							bool *elected);
/*
 * Sends the leader one request that changes nothing. Fails if no answer came within timeout_ms, and with
 * NOT_LEADER if this node has become the leader meanwhile. A pooled client gets PARKED until the answer is there.
 */
KV_CHECK Status resp_ask_leader_within(RespClient *k, Slice request, int timeout_ms, Slice *answer);
/*
 * Sends a command to another shard's leader. If it `changes` something, it is sent only once. *answer is valid until
 * the next request is forwarded.
 */
KV_CHECK Status resp_ask_shard_words(RespClient *k, uint16_t shard, const Slice *word, int n, bool changes,
									 int timeout_ms, Slice *answer);

/* ---- resp_whole_multi.c */
/*
 * Parses the request at the offset *at of the input into *r, advances *at, and returns the command. Returns NULL if no
 * complete and valid request begins there.
 */
const struct RespCommand *resp_take_ahead(const Client *c, RespParser *parser, size_t *at, RespRequest *r);
/*
 * The present request is MULTI. Returns the destination to which it can be forwarded as a whole, and in *end the offset
 * after its EXEC. Returns ROUTE_HERE if it has to be queued on this node.
 */
RouteDestination resp_destination_of_whole_multi(const RespClient *k, size_t *end);

/* ---- resp_recall.c. resp_recall() rebuilds the lost answers of a forwarded pipeline (PoolKind.recall()). */
KV_CHECK Status resp_recall(Client *c);

/* ---- resp_context.c */
extern const PoolKind resp_pool_kind;
/*
 * Updates the client from the connection state that came back with forwarded answers (RouteKind.take_back()). `local`
 * means that it came from a borrowed backend.
 */
KV_CHECK Status resp_take_back_context(Router *router, Slice context, bool local);

/* Answers a request whose forwarding to `destination` has failed with the status `why`. */
KV_CHECK Status resp_refuse_at(RespClient *k, RouteDestination destination, Status why);

#endif
