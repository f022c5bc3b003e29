/*
 * resp_forward.h - Redis requests that run at the leader or on another shard (backend/route.h).
 *
 * An ordinary Redis client knows one server, and sends it every command. So the node forwards what it cannot run, and
 * passes the answer back. A *place* is where a request runs: here, at the leader, or on a certain shard. Requests for
 * one place leave together. A request *follows* its keys, and is sent again, if they have moved to another shard.
 */
#ifndef BACKEND_RESP_FORWARD_H
#define BACKEND_RESP_FORWARD_H

#include "resp_client.h"
#include "backend/pool.h"

/* A client waits so long for a leader. Libraries for Redis give up sooner than ours. */
#define RESP_PATIENCE_MS 10000

/* May the leader take long over this command? */
bool resp_may_be_slow(const struct RespCommand *c);
/* RouteRequest.is_heavy: is it a script, an EXEC, or a command that may become a large write? */
bool resp_is_heavy(const RespRequest *r);
/* RouteRequest.may_outlive_client: such a command is finished if it makes progress, as Redis would finish it. */
bool resp_is_writing_script(const struct RespCommand *c);

extern const RouteKind resp_route_kind;

/* Where does the request run? One that MULTI queues, or that leaves something with the connection, stays here. */
RouteDestination resp_destination(const RespClient *k, const RespRequest *r);
/* For route_ask(): a request that changes nothing. Its time includes the timeout that it names. */
RouteRequest resp_describe_read(const RespRequest *r);
/* Have it gather with others for the same place. ROUTE_HERE: run it by itself, and have it follow if its keys leave. */
KV_CHECK Status resp_forward(RespClient *k, const RespRequest *r, RouteDestination destination);
/* Run a request here or at `place`, have it follow its keys, and append its answer. REQUIRES resp_commit(). */
KV_CHECK Status resp_forward_alone(RespClient *k, const RespRequest *r, RouteDestination destination,
								   bool write);
/* Have another shard run a request that may write, and append its answer. REQUIRES resp_commit(). */
KV_CHECK Status resp_ask_shard(RespClient *k, const RespRequest *r, uint16_t shard);
/*
 * Send the leader n requests that take effect together. *answer: that to the last one, or the error for which the
 * leader discarded them; it lives until the next request is forwarded. *elected: this node leads meanwhile, and nothing
 * was done. Not OK: what became of them.
 */
KV_CHECK Status resp_ask_leader(RespClient *k, Slice requests, int n, Slice *answer, bool *elected);
/* The same at any place. WRONG_SHARD: the keys have moved, and the client must not be told so. */
KV_CHECK Status resp_ask_at(RespClient *k, RouteDestination destination, Slice requests, int n, Slice *answer,
							bool *elected);
/* One request that only asks. False: no answer came in this time, this node leads, or the client has parked. */
bool resp_ask_leader_within(RespClient *k, Slice request, int timeout_ms, Slice *answer);

/* ---- resp_whole_multi.c */
/* Parse the later request at *at in the input, and advance *at. NULL: no whole and valid request begins there. */
const struct RespCommand *resp_take_ahead(const Client *c, RespParser *parser, size_t *at, RespRequest *r);
/* The present request is MULTI. *end: of its EXEC in the input. ROUTE_HERE: it is queued here. */
RouteDestination resp_destination_of_whole_multi(const RespClient *k, size_t *end);

/* ---- resp_recall.c: PoolKind.recall() */
KV_CHECK Status resp_recall(Client *c);

/* ---- resp_context.c */
extern const PoolKind resp_pool_kind;
/* RouteKind.take_back() */
KV_CHECK Status resp_take_back_context(Router *router, Slice context, bool local);

/* Answer a request whose forwarding to `place` has failed. */
KV_CHECK Status resp_refuse_at(RespClient *k, RouteDestination destination, Status why);

#endif
