/*
 * resp_admit.c - admits requests, and refuses those that their connection may not send (resp_admit.h). Runs in a
 * backend.
 *
 * A request may run several times, for example after a wait. *Admission* is what must happen only once: the request
 * is counted, is shown to MONITOR, and uses up CLIENT CACHING.
 *
 * The connection's state is checked before each attempt, unless the request may already have taken effect. Reasons for
 * a refusal include a missing login, a failed SELECT, and data that is still being loaded.
 */
#include "resp_admit.h"

#include "backend/activity.h"
#include "backend/users.h"
#include "cluster/resp_gateway.h"
#include "common/config.h"
#include "launcher/resp_launcher.h"
#include "pubsub/resp_subscribe.h"
#include "pubsub/resp_tracking.h"
#include "resp_answer.h"
#include "resp_multi.h"
#include "resp_select.h"
#include "resp_timing.h"

bool
resp_lacks_login(RespClient *k)
{
	if (identity()->login != LOGIN_NONE || (my_client->permissions.all != 0 && permissions_are_fresh()))
		return false;
	op_end_read(&k->client);
	return users_ask_login(identity());
}

/* ---- refusals */

/* Refuses an unauthenticated client. A MULTI that was opened before a login became necessary fails, too. */
static Status
refuse_without_login(RespClient *k, const RespRequest *r)
{
	KV_TRY(resp_commit(k));
	resp_queue_abort(k);
	if (resp_command_is(r->command, "exec") || resp_command_is(r->command, "discard"))
		resp_multi_end(k);
	return resp_refuse(k, users_refuse());
}

static Status
refuse_without_database(RespClient *k, const RespRequest *r)
{
	(void) r;
	KV_TRY(resp_commit(k));
	resp_queue_abort(k);
	return resp_select_refuse(k);
}

static Status
refuse_without_proof(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_refuse_closed(k);
}

static Status
refuse_ended_login(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_close_for_login(k);
}

static Status
refuse_while_loading(RespClient *k, const RespRequest *r)
{
	(void) r;
	KV_TRY(resp_commit(k));
	resp_queue_abort(k);
	return resp_error(k, "LOADING Redis is loading the dataset in memory");
}

static Status
refuse_replica(RespClient *k, const RespRequest *r)
{
	(void) r;
	KV_TRY(resp_commit(k));
	resp_queue_abort(k);
	return resp_error(k, LAUNCHER_NO_REPLICAS);
}

static Status
refuse_on_link(RespClient *k, const RespRequest *r)
{
	KV_TRY(resp_commit(k));
	resp_queue_abort(k);
	return resp_error(k, "ERR '%s' is about its connection, and cannot be forwarded: nothing was done",
					  r->command->name);
}

static Status
refuse_from_client(RespClient *k, const RespRequest *r)
{
	KV_TRY(resp_commit(k));
	resp_queue_abort(k);
	return resp_error(k, "ERR only the nodes of shards send KVD %.*s", RESP_SHOWN(r->arg[1]));
}

/*
 * Returns true if the command cannot run on a shared link. A SELECT inside a MULTI can, because it travels with the
 * MULTI, and the sending node reads its answer.
 */
static bool
needs_own_connection(const RespClient *k, const RespCommand *c)
{
	return (c->flags & RESP_OF_CONNECTION) != 0 && !((c->flags & RESP_SELECTS) != 0 && resp_queueing(k));
}

/*
 * Returns true if the command needs a login. With redis_only there is no leader to discover, so even PING needs a
 * login, as in Redis. A gateway's request to log a client in never does.
 */
static bool
needs_login(const RespCommand *c)
{
	if ((c->flags & RESP_BEFORE_LOGIN) == 0)
		return true;
	return config.redis_only &&
		   ((c->flags & (RESP_OF_CONNECTION | RESP_OF_NODES)) == 0 || (c->flags & RESP_PUBSUB) != 0);
}

static RespHandler
refusal_of(RespClient *k, const RespRequest *r)
{
	const RespCommand *c = r->command;

	if (k->needs_proof && !k->node.proved && !resp_command_is(c, "kvd|auth") &&
		!resp_command_is(c, "kvd|passed"))
		return refuse_without_proof;
	if (k->client.linked && needs_own_connection(k, c))
		return refuse_on_link;
	if (needs_login(c) && resp_lacks_login(k))
		return refuse_without_login;
	if (needs_login(c) && resp_login_has_ended(k))
		return refuse_ended_login;
	if (resp_gateway_refuses(c))
		return resp_gateway_refuse;
	if ((c->flags & RESP_OF_NODES) != 0 && !resp_is_forwarded(k))
		return refuse_from_client;
	if (launcher_is_loading() && !k->called && (resp_touches_keys(c) || (c->flags & RESP_AFTER_LOADING) != 0))
		return refuse_while_loading;
	if ((c->flags & RESP_SENDS_DUMP) != 0 &&
		(k->called || (!k->wants_dump && !client_is_borrowed(&k->client))))
		return refuse_replica;
	if (resp_only_listens(k) && !resp_listener_may(r))
		return resp_refuse_listener;
	return resp_select_forbids(k, c) ? refuse_without_database : NULL;
}

/*
 * Returns true if the request must not be refused here: it may have taken effect already, or it belongs to a MULTI that
 * another node checks.
 */
static bool
is_past_refusal(const RespClient *k)
{
	return k->continues != NULL || route_is_asking(&k->router) || k->request_at < k->batch.forwards_until;
}

/* ---- admission */

static inline void
count_request(const RespClient *k, const RespCommand *c)
{
	count_command(c->counts);
	/* A CALL has already been counted as one request of its own protocol. */
	activity_requests(c->name, !k->called);
}

RespHandler
resp_admit(RespClient *k, const RespRequest *r)
{
	RespHandler refusal = is_past_refusal(k) ? NULL : refusal_of(k, r);

	if (k->request_at < k->batch.admitted_until) {
		resp_timing_resume(k, r->command);
		return refusal;
	}
	k->batch.admitted_until = k->client.in_at;
	count_request(k, r->command);
	resp_timing_begin(k, r->command);
	if (refusal == NULL && monitor_wants())
		resp_timing_show(k, r, false);
	if (k->tracking != NULL)
		resp_tracking_admit(k, r);
	return refusal;
}

void
resp_admit_joined(RespClient *k, const RespRequest *r)
{
	if (!resp_admit_through(k, r->arg[r->n - 1]))
		return;
	count_request(k, r->command);
	(void) resp_stats_count(resp_stats_row(r->command->name), 1);
}

size_t
resp_longest_argument(const RespClient *k)
{
	if (!resp_owns_connection(k))
		return KV_RECORD_MAX;
	return config.max_value_size > KV_KEY_MAX ? (size_t) config.max_value_size : KV_KEY_MAX;
}
