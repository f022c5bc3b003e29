/*
 * resp_outage.c - decides whether a refusal becomes a closed connection (resp_outage.h). Runs in a backend.
 *
 * The rule is in resp_pipeline.h, and is the same for all clients. This file also remembers the *workers* of job
 * queues, by user and address. That only lets a write in doubt wait longer for its answer (resp_rerun.h).
 */
#include "resp_outage.h"

#include <strings.h>

#include "backend/gateway.h"
#include "backend/resp.h"
#include "backend/users.h"
#include "cluster/resp_split.h"
#include "common/config.h"
#include "common/hash.h"
#include "ipc/nodestate.h"
#include "replication/leaderless.h"
#include "resp_roster.h"

#define WORKER_WORDS 1024

/* The values of the setting redis_outage. */
enum { OUTAGE_CLOSE, OUTAGE_ERROR };

/*
 * The workers that were seen, in shared memory: a bit for each hash of a user and an address. Any backend sets bits,
 * and none clears them.
 */
static _Atomic uint64_t *workers;

size_t
resp_outage_shmem_size(void)
{
	return WORKER_WORDS * sizeof *workers;
}

void
resp_outage_shmem_init(void *mem)
{
	workers = memset(mem, 0, resp_outage_shmem_size());
}

static _Atomic uint64_t *
word_of_client(uint64_t *bit)
{
	const Identity *who = identity();
	uint64_t hash = hash64(who->user, strlen(who->user), hash64(who->address, sizeof who->address, 0));

	*bit = UINT64_C(1) << hash % 64;
	return &workers[hash / 64 % WORKER_WORDS];
}

void
resp_outage_record_worker(void)
{
	uint64_t bit;
	_Atomic uint64_t *word = word_of_client(&bit);

	if ((atomic_load(word) & bit) == 0)
		atomic_fetch_or(word, bit);
}

bool
resp_outage_is_worker(void)
{
	uint64_t bit;
	const _Atomic uint64_t *word = word_of_client(&bit);

	return (atomic_load(word) & bit) != 0;
}

/*
 * Returns true if st means that the cluster is unavailable. After a mere failover, an unknown outcome is reported as an
 * error, because a library may repeat the request of a closed connection.
 */
static bool
is_outage(const RespClient *k, Status st)
{
	/* The connection is still good for the keys of that shard, like one to a node there. */
	if (node_is_gateway() && !k->client.door.needs_login && gateway_surviving_shard() != 0)
		return false;
	if (st == ST_NOT_LEADER)
		return route_forwards(&k->router, false);
	if (st != ST_OUTCOME_UNKNOWN && st != ST_BUSY && st != ST_TIMEOUT)
		return false;
	return leaderless_lacks_majority() || (node_is_gateway() && gateway_lacks_leader());
}

/* Returns true if this node stops, joins or was removed, so that any client is better served by another node. */
static bool
is_planned(const RespClient *k, Status st)
{
	if (st == ST_STARTING)
		return users_known() != ST_OK;
	return st == ST_SHUTTING_DOWN || (is_outage(k, st) && leaderless_is_removed());
}

/*
 * Returns true if this request, or another one of its pipeline, may have changed data, which a library would repeat
 * after a close. A published message does not count, because publishers such as socket.io exit after an error.
 */
static bool
may_have_written(const RespClient *k, Status st)
{
	const Router *r = &k->router;

	if (resp_split_has_written(k))
		return true;
	if (!k->has_written)
		return false;
	if (st == ST_OUTCOME_UNKNOWN || r->has_lost_write || r->lost_until > 0 ||
		k->client.held.answers.buf.len > 0)
		return true;
	if (resp_pipeline_follows_write(k) && !is_planned(k, st))
		return true;
	return st != ST_NOT_LEADER && route_gathers(r) && r->writes;
}

bool
resp_outage_may_close(void)
{
	return config.redis_outage != OUTAGE_ERROR;
}

bool
resp_outage_pop_waits(const RespClient *k)
{
	return resp_outage_may_close() && resp_owns_connection(k) && k->client.pooled;
}

bool
resp_outage_owes_outcome(const Client *c)
{
	const RespClient *k = (const RespClient *) (const void *) c;

	return resp_owns_connection(k) && (op_writes_wait(c) || route_owes_outcome(&k->router));
}

bool
resp_outage_closes_when_done(const Client *c)
{
	const RespClient *k = (const RespClient *) (const void *) c;

	return k->reply == REPLY_OFF || k->parser.has_had_inline;
}

/* The requests are not parsed. A value that looks like the command only lets a write run that might be dropped. */
bool
resp_outage_will_close_when_done(Slice came)
{
	static const char reply_off[] = "\r\nreply\r\n$3\r\noff\r\n";
	const size_t len = sizeof reply_off - 1;

	for (size_t at = 0; at + len <= came.len; at++)
		if (strncasecmp((const char *) came.data + at, reply_off, len) == 0)
			return true;
	return came.len > 0 && came.data[0] != '*';
}

Status
resp_outage_check_kill(RespClient *k)
{
	if (k->called || k->client.is_dismissed || !resp_roster_asked())
		return ST_OK;
	k->client.is_dismissed = resp_outage_owes_outcome(&k->client);
	if (k->client.is_dismissed)
		return ST_OK;
	return status_fail(ST_CLOSED, "another client has ended this connection (CLIENT KILL)");
}

bool
resp_outage_ends_wait(const RespClient *k)
{
	return resp_owns_connection(k) && leaderless_is_removed();
}

/*
 * Returns true if a borrowed backend has lost the outcome of a PUBLISH. The pool only relays the answer, so the
 * borrowed backend has to decide on the close.
 */
static bool
has_lost_borrowed_message(const RespClient *k, Status st)
{
	return st == ST_OUTCOME_UNKNOWN && !k->has_written && client_is_borrowed(&k->client) &&
		   !k->router.from_node;
}

/* A blocking command is never closed here, because it reads the answers of its tries itself, and continues to wait. */
bool
resp_outage_closes(const RespClient *k, Status st)
{
	if (!resp_outage_may_close() || !(resp_owns_connection(k) || has_lost_borrowed_message(k, st)) ||
		k->txn != NULL || k->block != NULL || !(is_planned(k, st) || is_outage(k, st)))
		return false;
	return !may_have_written(k, st);
}
