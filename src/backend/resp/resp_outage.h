/*
 * resp_outage.h - during an outage, a Redis client gets a closed connection in place of an error, where that is safe.
 *
 * A node cannot serve while it has no leader, or while it stops or joins. Redis libraries reconnect after a closed
 * connection, but hand an error to their program, and many workers of job queues then exit. So by default (the setting
 * redis_outage), kvd closes each connection for which resp_pipeline.h allows that.
 */
#ifndef BACKEND_RESP_OUTAGE_H
#define BACKEND_RESP_OUTAGE_H

#include "backend/pool.h"
#include "resp_client.h"
#include "resp_pipeline.h"

size_t resp_outage_shmem_size(void);
void resp_outage_shmem_init(void *mem);

/*
 * Notes that the client has sent a blocking command. Clients with its user and address then count as workers of a job
 * queue.
 */
void resp_outage_record_worker(void);
bool resp_outage_is_worker(void);
/* Returns true if the client's connection is to be closed without an answer, instead of getting the error for `st`. */
bool resp_outage_closes(const RespClient *k, Status st);
/* Is a client in a blocking command to be closed, because no leader will ever come to this node? */
bool resp_outage_ends_wait(const RespClient *k);
/*
 * Returns true if a blocking pop whose outcome is in doubt waits for a leader without a time limit. An error would end
 * the worker that sent it, and a closed connection would hide that an element may be lost.
 */
bool resp_outage_pop_waits(const RespClient *k);
/* Returns true if the client still has to learn the outcome of a write that is under way (PoolKind.owes_outcome()). */
bool resp_outage_owes_outcome(const Client *c);
/* Returns true if the client has turned its answers off, or types its requests (PoolKind.closes_when_done()). */
bool resp_outage_closes_when_done(const Client *c);
/* Returns true if these first bytes are inline, or turn the answers off (PoolKind.will_close_when_done()). */
bool resp_outage_will_close_when_done(Slice came);
/*
 * Returns CLOSED if CLIENT KILL has named this client. If the client still has to learn the outcome of a write, this
 * only sets Client.is_dismissed, and the connection closes after that answer.
 */
KV_CHECK Status resp_outage_check_kill(RespClient *k);

/*
 * Returns true if the next request may run. After CLIENT KILL, only requests that may have taken effect are answered.
 */
static inline bool
resp_outage_may_go_on(const RespClient *k)
{
	const Client *c = &k->client;

	return !c->closing && (!c->is_dismissed || c->in_at < k->router.lost_until ||
						   route_is_asking(&k->router) || k->continues != NULL);
}

/* Returns false if the setting redis_outage demands an error for every client, instead of a closed connection. */
bool resp_outage_may_close(void);

#endif
