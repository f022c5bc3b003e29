/*
 * connection_start.c - a pooled connection until its protocol is known: its first bytes, and the handshake of TLS.
 *
 * A *pooled* connection shares one process and its event loop with many others. All protocols use one port, and some
 * need a process of their own. So the first bytes are only peeked at, and such a socket is passed on unread. A *link*
 * is a connection on which another node forwards its clients' requests.
 *
 * A TLS handshake takes about a millisecond of CPU time, so a storm of new connections would stall the existing ones.
 * Handshakes therefore wait in a queue, which gets a bounded time in each iteration of the loop.
 */
#include "backend/activity.h"
#include "backend/backend.h"
#include "backend/counters.h"
#include "backend/link_frames.h"
#include "backend/login.h"
#include "backend/pool_shared.h"
#include "backend_internal.h"
#include "client_life.h"
#include "common/config.h"
#include "common/integer.h"
#include "connection.h"
#include "first_bytes.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/net_state.h"

#define HANDSHAKES_NS (5 * MS_NS)
#define BURST_PAUSE_NS (100 * MS_NS)
#define PEEK_AGAIN_MAX_NS (100 * MS_NS)

static ListNode handshakes = { &handshakes, &handshakes };

/* How many steps of handshakes have followed each other without a pause, and when the last one was. */
static struct {
	uint64_t steps, last_ns;
} burst;

static const Protocol *
own_protocol(const Client *c)
{
	return c->arrival.own_port ? c->protocol : NULL;
}

/* ---- the unread socket */

/* Waits for more first bytes. The unread socket stays readable, so only a timer can tell when to peek again. */
static Status
peek_later(Connection *n)
{
	Client *c = n->member.client;

	if (c->receiving.request_since_ns == 0)
		c->receiving.request_since_ns = loop_now_ns;
	c->door.heard = true;
	events_forget(&n->source);
	member_wake_at(&n->member,
				   loop_now_ns +
					   min_u64(MS_NS + (loop_now_ns - c->receiving.request_since_ns) / 2, PEEK_AGAIN_MAX_NS));
	return ST_OK;
}

static Status
welcome_link(Connection *n)
{
	uint8_t greeting[sizeof LINK_GREETING - 1];
	Conn *conn = &n->member.client->conn;

	if (!child_stop && !child_retire && pool_give_link(n->source.fd))
		return ST_CLOSED;
	n->is_link = n->member.is_urgent = true;
	atomic_fetch_add(&my_pool->open_links, 1);
	if (net_receive_some(conn->fd, greeting, sizeof greeting) != (int) sizeof greeting ||
		!conn_send_now(conn, LINK_WELCOME, strlen(LINK_WELCOME)))
		return ST_CLOSED;
	return connection_listen(n);
}

static void
keep_connection(Connection *n, ConnectionStage stage)
{
	n->stage = stage;
	n->readable = true;
	n->active_ns = loop_now_ns;
	n->member.client->receiving.request_since_ns = 0;
	net_set_waiting(n->source.fd, false);
	count_connection();
	pool_count(&my_pool->arrived, 1);
}

/* Peeks at a new socket, and keeps it or passes it on. After a failure, this process closes its copy of the socket. */
static Status
look_at_first_bytes(Connection *n)
{
	Newcomer newcomer = newcomer_of(n->source.fd, own_protocol(n->member.client));
	uint8_t first = 0;

	if (newcomer == NEWCOMER_GONE || (newcomer == NEWCOMER_UNSURE && net_state(n->source.fd) != NET_OPEN))
		return ST_CLOSED;
	if (newcomer == NEWCOMER_SILENT)
		return connection_listen(n);
	if (newcomer == NEWCOMER_UNSURE)
		return peek_later(n);
	if (node_is_gateway() && newcomer != NEWCOMER_PLAIN) {
		(void) backend_refuse(
			n->source.fd, ST_BAD_REQUEST,
			"this is a gateway, which serves only Redis clients without TLS: connect to a node");
		refusal_discard_request(n->source.fd);
		return ST_CLOSED;
	}
	if (n->is_link && net_peek(n->source.fd, &first, 1) > 0)
		newcomer = first == TLS_FIRST_BYTE ? NEWCOMER_TLS : NEWCOMER_PLAIN;
	if (newcomer == NEWCOMER_LINK)
		return welcome_link(n);
	if (newcomer == NEWCOMER_OWN)
		return pool_send_back(&(Arrival){ .fd = n->source.fd, .socket = -1 }) == ST_OK ? ST_CLOSED
																					   : peek_later(n);
	keep_connection(n, newcomer == NEWCOMER_TLS ? STAGE_HANDSHAKE : STAGE_OPEN);
	return ST_OK;
}

bool
connection_start(Connection *n)
{
	Status st = n->stage == STAGE_UNREAD ? look_at_first_bytes(n) : ST_OK;

	if (st == ST_OK && n->stage == STAGE_OPEN)
		return true;
	if (st == ST_OK && n->stage == STAGE_HANDSHAKE && n->readable && list_node_is_alone(&n->handshake)) {
		n->member.client->door.heard = true;
		events_forget(&n->source);
		list_node_append(&handshakes, &n->handshake);
	}
	if (child_stop || child_retire)
		/* Reset the connection, as for a refusal, because libraries take an end inside TLS for an attack. */
		net_reset_on_close(n->source.fd);
	if (st != ST_OK || child_stop || child_retire || connection_check_time(n) != ST_OK)
		connection_close(n);
	return false;
}

/* ---- TLS */

/* Advances the client's TLS handshake without waiting. Returns TIMEOUT if the client has to send more. */
static Status
shake_hands(Client *c)
{
	if (conn_is_plain(&c->conn)) {
		Status st = receive_available(&c->conn, &c->in, 1) == CONN_AGAIN ? client_begin_tls(c) : ST_CLOSED;

		if (st == ST_BAD_SETTING)
			return client_refuse(c, ST_BAD_REQUEST);
		KV_TRY(st);
	}
	return client_continue_tls(c, 0);
}

static void
count_login_step(void)
{
	burst.steps = loop_now_ns < burst.last_ns + BURST_PAUSE_NS ? burst.steps + 1 : 0;
	burst.last_ns = loop_now_ns;
	if (burst.steps >= LOGIN_BURST_CLIENTS || my_client->door.in_burst)
		login_record_burst();
}

void
connections_shake_hands(void)
{
	uint64_t until_ns = loop_now_ns + HANDSHAKES_NS;

	while (!list_node_is_alone(&handshakes) && loop_now_ns < until_ns) {
		Connection *n = OWNER_OF(handshakes.next, Connection, handshake);
		Status st;

		list_node_remove(&n->handshake);
		client_switch(n->member.client);
		if (conn_is_plain(&my_client->conn))
			n->active_ns = loop_now_ns;
		member_wake_at(&n->member, n->active_ns + MS_NS * (uint64_t) config.login_timeout);
		count_login_step();
		st = shake_hands(my_client);
		n->readable = st == ST_OK;
		if (st == ST_OK) {
			n->stage = STAGE_OPEN;
			member_wake(my_client, 0);
		} else if (st != ST_TIMEOUT || connection_listen(n) != ST_OK) {
			connection_close(n);
		}
		loop_now_ns = clock_mono_ns();
	}
	client_switch(&no_client);
}

bool
connections_await_handshake(void)
{
	return !list_node_is_alone(&handshakes);
}

/* ---- the protocol */

Status
connection_meet(Connection *n)
{
	Client *c = n->member.client;
	const Protocol *p = NULL;
	Status st;

	if (c->in.len == 0)
		return ST_OK;
	if (c->in.len >= PROTOCOL_FIRST_BYTES || (c->arrival.own_port && c->protocol->pool != NULL))
		p = n->is_link ? &link_protocol : protocol_of(own_protocol(c), slice_buf(&c->in), false);
	if (p == NULL) {
		c->receiving.request_since_ns =
			c->receiving.request_since_ns != 0 ? c->receiving.request_since_ns : loop_now_ns;
		return ST_OK;
	}
	st = client_meet(p);
	c = n->member.client = my_client;
	c->pool.needs_tunnel = p->pool == NULL && !n->is_link && !c->closing;
	return st;
}
