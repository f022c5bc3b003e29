/*
 * resp_cmd_pause.c - CLIENT PAUSE and UNPAUSE, and the wait of the other clients. A backend runs it.
 *
 * A pause delays the writes, or nearly all commands, of this node's Redis clients. Many processes serve those, so the
 * end of the pause is a time in shared memory that each request checks (resp_pause.h). Logins and UNPAUSE are exempt,
 * so that an administrator can always end it.
 */
#include "resp_pause.h"

#include "backend/resp.h"
#include "backend/sleep.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_key_specs.h"
#include "resp_multi.h"
#include "syntax/resp_word.h"

#define PAUSE_MS_MAX (INT64_MAX / (int64_t) MS_NS)
/* The index of the blocking command's name in "KVD TRY word command ...". */
#define TRIED_AT 3

/* Stands in for shared memory in programs that have none. */
static RespPause none;
RespPause *resp_pause = &none;

size_t
resp_pause_shmem_size(void)
{
	return sizeof *resp_pause;
}

Status
resp_pause_shmem_init(void *mem)
{
	resp_pause = memset(mem, 0, sizeof *resp_pause);
	return ST_OK;
}

static bool
pause_lasts(_Atomic uint64_t *until_ns)
{
	uint64_t until = atomic_load(until_ns);

	if (until > clock_mono_ns())
		return true;
	atomic_compare_exchange_strong(until_ns, &until, 0);
	return false;
}

/* Returns true if CLIENT PAUSE WRITE applies to the command. KVD TRY is a blocking command that a follower forwards. */
static bool
counts_as_write(const RespCommand *c)
{
	return (c->flags & (RESP_WRITE | RESP_ATOMIC)) != 0 || resp_command_is(c, "kvd|try");
}

/* An administrator can always log in and end the pause, and another node can always connect. */
bool
resp_pause_holds(const RespCommand *c)
{
	if (!pause_lasts(&resp_pause->writes_until_ns))
		return false;
	return counts_as_write(c) ||
		   (pause_lasts(&resp_pause->all_until_ns) &&
			!resp_command_is_among(
				c, "auth client|setinfo client|unpause hello kvd|auth kvd|passed kvd|shard quit select"));
}

static bool queue_is_held;

/* A QueuedVisit that sets queue_is_held if the queued command has to wait. */
static void
look_at_queued(RespClient *k, const RespRequest *r, int database)
{
	(void) k, (void) database;
	queue_is_held |= resp_pause_holds(r->command);
}

static bool
has_to_wait(RespClient *k, const RespRequest *r)
{
	bool tries = r->n > TRIED_AT && resp_command_is(r->command, "kvd|try");
	const RespCommand *tried = tries ? resp_find(r->arg[TRIED_AT]) : NULL;

	/* The pool backend has already let the request pass. It may belong to the EXEC that has begun the pause. */
	if (client_is_borrowed(&k->client) && !counts_as_write(r->command) && !resp_queueing(k))
		return false;
	/* KVD TRY is paused if the command that it wraps is. A follower forwards XREAD in this way, too. */
	if (tried != NULL)
		return resp_pause_holds(tried);
	queue_is_held = false;
	if (resp_queueing(k) && resp_command_is(r->command, "exec"))
		resp_queue_visit(k, look_at_queued);
	return queue_is_held || resp_pause_holds(r->command);
}

/*
 * Returns true if a blocking pop has to wait because the node is about to stop. A worker drops the job that it is just
 * getting if any of its connections closes (rule P9).
 */
static bool
waits_for_stop(const RespClient *k, const RespCommand *c)
{
	uint64_t from_ms = atomic_load(&nodestate()->rest_from_ms);

	return from_ms != 0 && (c->flags & RESP_BLOCKS) != 0 && counts_as_write(c) && !resp_queueing(k) &&
		   !resp_is_forwarded(k) && clock_mono_ms() >= from_ms;
}

/* A CALL does not wait here, because it is a request of another protocol. */
Status
resp_pause_wait(RespClient *k, const RespRequest *r)
{
	if (k->called || !(waits_for_stop(k, r->command) || (resp_may_be_paused() && has_to_wait(k, r))))
		return ST_OK;
	KV_TRY(resp_commit(k));
	KV_TRY(client_check_wait(false));
	return client_park(&k->client,
					   (Park){ .on = PARK_CHANGE, .until_ns = clock_mono_ns() + RESP_PAUSE_LOOK_NS });
}

/* Moves the end of a pause to end_ns, unless it is later already. A new pause never shortens an earlier one. */
static void
prolong_pause(_Atomic uint64_t *until_ns, uint64_t end_ns)
{
	uint64_t until = atomic_load(until_ns);

	while (until < end_ns && !atomic_compare_exchange_weak(until_ns, &until, end_ns))
		;
}

static Status
cmd_client_pause(RespClient *k, const RespRequest *r)
{
	bool all = r->n == 3 || resp_is_word(r->arg[3], "all");
	uint64_t end_ns;
	int64_t ms;

	if (r->n > 4)
		return resp_refuse(k, resp_wrong_subcommand(r, "CLIENT"));
	if (!all && !resp_is_word(r->arg[3], "write"))
		return resp_error(k, "ERR CLIENT PAUSE mode must be WRITE or ALL");
	if (!integer_parse(r->arg[2], &ms) || ms > PAUSE_MS_MAX)
		return resp_error(k, "ERR timeout is not an integer or out of range");
	if (ms < 0)
		return resp_error(k, "ERR timeout is negative");
	end_ns = clock_mono_ns() + (uint64_t) ms * MS_NS;
	if (all)
		prolong_pause(&resp_pause->all_until_ns, end_ns);
	prolong_pause(&resp_pause->writes_until_ns, end_ns);
	audit(all ? "client pause" : "client pause write", r->arg[2], ST_OK);
	return resp_ok(k);
}

static Status
cmd_client_unpause(RespClient *k, const RespRequest *r)
{
	(void) r;
	atomic_store(&resp_pause->all_until_ns, 0);
	atomic_store(&resp_pause->writes_until_ns, 0);
	audit("client unpause", slice_of(NULL, 0), ST_OK);
	return resp_ok(k);
}

const RespCommand resp_pause_commands[] = {
	{ "client|pause", cmd_client_pause, -3, RESP_GATEWAY_REFUSES | RESP_ALONE | RESP_ADMIN, ACCESS_ADMIN,
	  RESP_NO_KEYS, PROTO_PING, "connection", "timeout [WRITE|ALL]",
	  "Makes the Redis clients of this node wait for so many milliseconds." },
	{ "client|unpause", cmd_client_unpause, 2, RESP_GATEWAY_REFUSES | RESP_ALONE | RESP_ADMIN, ACCESS_ADMIN,
	  RESP_NO_KEYS, PROTO_PING, "connection", "", "Ends CLIENT PAUSE." },
	{ 0 },
};
