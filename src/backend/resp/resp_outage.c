/*
 * resp_outage.c - decides whether a refusal becomes a closed connection (resp_outage.h). Runs in a backend.
 *
 * During an outage, Redis libraries reconnect after a closed connection, but hand an error to their program, and many
 * workers of job queues then exit. A person at redis-cli is better served by the error. So by default (the setting
 * redis_outage), kvd guesses the kind of client from *signs*, which it remembers by user and address: a *worker* has
 * sent a blocking command, and a *program* has looked for the master or names its library.
 *
 * A library may repeat its request after the close. So no client is closed while a write of it may have been done
 * and lacks its answer (rule O13).
 */
#include "resp_outage.h"

#include <strings.h>

#include "backend/activity.h"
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
#define ANY_USER "*"

/* The values of the setting redis_outage. */
enum { OUTAGE_AUTO, OUTAGE_ERROR, OUTAGE_CLOSE };

typedef enum Sign { SIGN_OF_PROGRAM, SIGN_OF_WORKER } Sign;

/*
 * The kinds of clients that were seen, in shared memory: a bit for each hash of a Sign, a user and an address. Any
 * backend sets bits, and none clears them.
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
word_at_this_address(Sign sign, const char *user, uint64_t *bit)
{
	const Identity *who = identity();
	uint64_t hash = hash64(user, strlen(user), hash64(who->address, sizeof who->address, sign));

	*bit = UINT64_C(1) << hash % 64;
	return &workers[hash / 64 % WORKER_WORDS];
}

static bool
sign_is_recorded(Sign sign, const char *user)
{
	uint64_t bit;
	const _Atomic uint64_t *word = word_at_this_address(sign, user, &bit);

	return (atomic_load(word) & bit) != 0;
}

static void
record_sign(Sign sign, const char *user)
{
	uint64_t bit;
	_Atomic uint64_t *word = word_at_this_address(sign, user, &bit);

	if ((atomic_load(word) & bit) == 0)
		atomic_fetch_or(word, bit);
}

void
resp_outage_record_worker(void)
{
	record_sign(SIGN_OF_WORKER, identity()->user);
}

void
resp_outage_record_program(void)
{
	record_sign(SIGN_OF_PROGRAM, identity()->user);
}

/*
 * Notes that a load balancer has checked this node from the client's address, so clients from there count as programs.
 * A check from the node's own machine is more likely an operator's, and is ignored.
 */
void
resp_outage_record_balancer(void)
{
	if (!identity()->loopback)
		record_sign(SIGN_OF_PROGRAM, ANY_USER);
}

bool
resp_outage_is_worker(void)
{
	return sign_is_recorded(SIGN_OF_WORKER, identity()->user);
}

/*
 * Returns true if the setting demands a close, or if the client belongs to a job queue's worker, which an error would
 * end.
 */
static bool
prefers_close(void)
{
	return config.redis_outage == OUTAGE_CLOSE || resp_outage_is_worker();
}

/*
 * Returns true if the client seems to be a program. Older libraries do not name themselves, so the signs count, too. A
 * gateway takes all clients for programs: even a login needs the leader there, and that comes before any sign.
 */
static bool
is_program(void)
{
	return node_is_gateway() || my_client->activity->text[ACTIVITY_LIBRARY][0] != '\0' ||
		   sign_is_recorded(SIGN_OF_PROGRAM, identity()->user) || sign_is_recorded(SIGN_OF_PROGRAM, ANY_USER);
}

/*
 * Returns true if st means that the cluster is unavailable. After a mere failover, an unknown outcome is reported as an
 * error, because a library may repeat the request of a closed connection.
 */
static bool
is_outage(const RespClient *k, Status st)
{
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
	if (resp_outage_follows_write(k) && !is_planned(k, st))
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

Closing
resp_outage_closing(const Client *c)
{
	const RespClient *k = (const RespClient *) (const void *) c;

	if (k->reply == REPLY_OFF || k->parser.has_had_inline)
		return CLOSES_WHEN_DONE;
	return is_program() ? CLOSES_TO_GIVE_UP : CLOSES_EITHER_WAY;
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
	return !may_have_written(k, st) && (prefers_close() || is_planned(k, st) || is_program());
}
