/*
 * connection_time.c - the timeouts of a pooled connection. They are those of a connection with its own backend.
 *
 * A client that does not log in, finish its request or read its answers must not keep resources for ever. A *pooled*
 * connection shares an event loop with many others, so it cannot sleep with a timeout. Each check here either finds its
 * time over, or sets a timer for it.
 */
#include "backend/activity.h"
#include "backend/links.h"
#include "backend/login.h"
#include "backend/park.h"
#include "backend/pool.h"
#include "backend/users.h"
#include "backend/work.h"
#include "backend_internal.h"
#include "client_life.h"
#include "common/config.h"
#include "connection.h"
#include "first_bytes.h"
#include "ipc/childsig.h"
#include "port/tls.h"

#define LINGER_MS 1000
#define STOP_LINGER_MS 100
/* A connection that is silent for this long frees its buffers. */
#define REST_MS 200
/* How long the requests of a client that has gone keep running, if no write is among them (rule P7). */
#define GONE_MS 1000
#define UNAUTHENTICATED_CHECK_MS 1000
/*
 * poll() reports room for sending only when there is much. A slow client makes little, so sends are tried this often.
 */
#define SEND_AGAIN_MS 250
/* While memory is exhausted, the largest holder's clients are closed if they stall, or stay behind, for this long. */
#define SHORT_STALL_NS (1000 * MS_NS)
#define SHORT_BEHIND_NS (5000 * MS_NS)

/* Returns true if `ms` have passed since since_ns. Otherwise sets the connection's timer for that time. */
static bool
is_past(Connection *n, uint64_t since_ns, uint64_t ms)
{
	if (loop_now_ns >= since_ns + ms * MS_NS)
		return true;
	member_wake_at(&n->member, since_ns + ms * MS_NS);
	return false;
}

static Status
check_login(Connection *n)
{
	Client *c = n->member.client;
	Status st;

	if ((c->door.watched || identity()->login == LOGIN_NONE) && !users_are_changing())
		login_review(false);
	if (!c->door.watched)
		return ST_OK;
	(void) is_past(n, loop_now_ns,
				   c->door.provisional && pool_room_for_connections(0) <= config.max_backends
					   ? 2 * LOGIN_PROVISIONAL_LOOK_MS
					   : UNAUTHENTICATED_CHECK_MS);
	st = login_in_time();
	if (st != ST_TOO_MANY_CONNECTIONS || !c->known || n->stage != STAGE_OPEN)
		return st;
	n->stage = STAGE_CLOSING;
	connection_send_soon(c);
	return client_refuse(c, st);
}

/* The time that a handshake waits in the queue is not the client's. */
static Status
check_handshake(Connection *n)
{
	(void) is_past(n, loop_now_ns, UNAUTHENTICATED_CHECK_MS);
	if (list_node_is_alone(&n->handshake) &&
		login_is_late(n->active_ns, n->active_ns + MS_NS * (uint64_t) config.login_timeout, loop_now_ns))
		return status_fail(ST_CLOSED, "the TLS handshake took too long");
	return ST_OK;
}

/*
 * Checks whether a client that does not read its answers has to be closed. The stall is measured up to the last try to
 * send, because this process itself may have been delayed since.
 */
static Status
check_reader(Connection *n)
{
	uint64_t stalled_ns = n->tried_ns > n->active_ns ? n->tried_ns - n->active_ns : 0;

	(void) is_past(n, loop_now_ns, SEND_AGAIN_MS);
	(void) activity_wait(WAITS_FOR_CLIENT);
	links_record_reading(n->member.client, n->active_ns);
	if (n->charge.is_stuck && buffer_budget_is_exhausted() &&
		(stalled_ns > SHORT_STALL_NS || n->tried_ns > n->full_ns + SHORT_BEHIND_NS) &&
		connection_user_holds_most(n)) {
		(void) status_fail(ST_CLOSED,
						   "unsent answers fill this gateway's memory: read them sooner, or raise its limit");
		return client_close_for_memory();
	}
	if (child_retire && loop_stop_stall_ns != 0 && stalled_ns > loop_stop_stall_ns)
		return status_fail(ST_CLOSED, "the gateway stops, and the client does not read its answers");
	return client_check_reader(n->member.client, n->memory, stalled_ns, loop_now_ns - n->full_ns,
							   n->full_bytes);
}

static Status
check_sender(Connection *n)
{
	const Client *c = n->member.client;
	uint64_t idle_ms = (uint64_t) *c->protocol->idle_timeout;

	if ((c->receiving.request_since_ns != 0 &&
		 is_past(n, c->receiving.request_since_ns, client_allowed_ms(c->in.len - c->in_at))) ||
		(c->receiving.discard > 0 && is_past(n, n->active_ns, client_allowed_ms(0))))
		return status_fail(ST_CLOSED, "client stalled inside a request");
	if (c->receiving.request_since_ns == 0 && idle_ms > 0 && !c->subscribed &&
		is_past(n, n->active_ns, idle_ms))
		return status_fail(ST_CLOSED, "client idle for longer than its idle timeout");
	return ST_OK;
}

static void
let_connection_rest(Connection *n)
{
	Client *c = n->member.client;

	n->rests = true;
	client_shrink(c, 0);
	buf_free(&n->unsent.bytes);
	tls_rest(&c->conn);
}

Status
connection_check_time(Connection *n)
{
	const Client *c = n->member.client;

	work_keep_queued(&n->memory,
					 n->is_link ? 0 : n->unsent.bytes.len + c->receiving.ahead.len + links_untaken_bytes(c));
	if (n->is_link)
		KV_TRY(link_check_memory(n->member.client));
	if (n->stage == STAGE_LINGERING)
		return is_past(n, n->active_ns, child_stop || child_retire ? STOP_LINGER_MS : LINGER_MS) ? ST_CLOSED
																								 : ST_OK;
	if (n->gone_ns != 0 && is_past(n, n->gone_ns, GONE_MS) &&
		(n->stage != STAGE_OPEN ||
		 (c->input_ended ? !client_has_write_left(c) : !client_may_receive_ahead(c))))
		return status_fail(ST_CLOSED, "the client has gone");
	KV_TRY(check_login(n));
	if (n->stage == STAGE_HANDSHAKE)
		return check_handshake(n);
	if (n->full_ns != 0)
		return check_reader(n);
	/* The connection is not idle, because its answers are about to be sent. */
	if (n->unsent.bytes.len > 0 || c->out.len > 0) {
		n->active_ns = loop_now_ns;
		n->rests = false;
	}
	if (!n->rests && is_past(n, n->active_ns, REST_MS))
		let_connection_rest(n);
	return client_is_parked(c) || client_has_ahead(c) ? ST_OK : check_sender(n);
}
