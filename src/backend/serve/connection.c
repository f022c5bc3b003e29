/*
 * connection.c - a pooled connection receives, runs its requests, sends and closes (connection.h). Nothing here waits.
 *
 * A *pooled* connection shares one process and its event loop with many others, so a wait would stall them all.
 *
 * Some clients send a whole pipeline before they read. So requests are still received while answers cannot be sent.
 * Others send and close without reading. Their answers are dropped, but the requests that have arrived still run.
 */
#include "connection.h"

#include <stdio.h>
#include <stdlib.h>

#include "backend/activity.h"
#include "backend/counters.h"
#include "backend/links.h"
#include "backend/login.h"
#include "backend/own_port.h"
#include "backend/park.h"
#include "backend/pool.h"
#include "backend/pool_shared.h"
#include "backend/seat.h"
#include "backend/work.h"
#include "backend_internal.h"
#include "client_life.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/integer.h"
#include "common/key_table.h"
#include "first_bytes.h"
#include "ipc/childsig.h"
#include "port/net.h"
#include "port/net_state.h"
#include "storage/wait.h"

/* The most bytes that are received from a connection at a time. */
#define BATCH_BYTES ((size_t) 262144)
#define KEEP_BYTES 65536
/* How long a close waits for the rest of a pipeline at most, because some clients never pause. */
#define REST_OF_PIPELINE_NS (2000 * MS_NS)
/* The most bytes that are received to be refused, if a connection is closed without a wait. */
#define LAST_INPUT_BYTES ((size_t) 8 << 20)
#define LINK_UNSENT_BYTES ((size_t) 16 << 20)
/* While memory is short, a client with this many unsent bytes gets no further answers. */
#define SHORT_UNSENT_BYTES 32768

volatile sig_atomic_t loop_continues;
uint64_t loop_removed_ns;
bool loop_dismisses;
uint64_t loop_stop_stall_ns;
static ListNode senders = { &senders, &senders };
static ListNode connections = { &connections, &connections };

/* The last result of find_largest_holder(), and its loop_now_ns. */
static struct {
	char name[USER_NAME_MAX + 1];
	uint64_t found_ns;
} largest_holder;

static Connection *
connection_of(const Client *c)
{
	return OWNER_OF(c->pool.member, Connection, member);
}

static void
count_connections(int more)
{
	atomic_store(&my_pool->connections, atomic_load(&my_pool->connections) + more);
}

void
connection_close(Connection *n)
{
	events_forget(&n->source);
	count_connections(-1);
	if (n->is_link)
		atomic_fetch_sub(&my_pool->open_links, 1);
	work_keep_queued(&n->memory, 0);
	buffer_budget_charge(&n->charge, (BufferCharge){ 0 });
	intake_end(&n->intake);
	member_remove(&n->member);
	list_node_remove(&n->all);
	list_node_remove(&n->sends);
	list_node_remove(&n->handshake);
	output_free(&n->unsent, &n->later);
	free(n);
}

Conn
connection_release(Connection *n)
{
	Conn conn = n->member.client->conn;

	n->member.client->conn = (Conn) CONN_NONE;
	connection_close(n);
	return conn;
}

/*
 * Handles a failure of the socket. If this returns OK, the requests that have arrived still run. Otherwise the
 * connection has to be closed now.
 */
static Status
lose_client(Connection *n, const char *what)
{
	Client *c = n->member.client;

	if (n->is_link || n->stage != STAGE_OPEN || c->door.needs_login)
		return conn_failed(&c->conn, ST_CLOSED, "%s", what);
	n->gone_ns = n->gone_ns != 0 ? n->gone_ns : loop_now_ns;
	member_wake(c, 0);
	return ST_OK;
}

/* Returns true while the connection's requests wait for a sign that their client has given them up. */
static bool
is_held(const Connection *n)
{
	return n->given_up.until_ns != 0;
}

static PipelineRest
rest_of_pipeline(const Connection *n)
{
	Client *c = n->member.client;
	const PoolKind *kind = c->known && !n->is_link ? c->protocol->pool : NULL;

	return kind != NULL && kind->rest_of_pipeline != NULL ? kind->rest_of_pipeline(c) : (PipelineRest){ 0 };
}

/* Returns true while the connection waits for the rest of a pipeline, as update_wait_for_rest() has decided. */
static bool
awaits_rest(const Connection *n)
{
	return n->awaits_rest_ns != 0 && !n->has_whole_pipeline;
}

/*
 * Before the server closes a connection, it waits for the rest of a pipeline that has written (rule O13). At a stop the
 * new requests do not run meanwhile. So a client that waits for an answer falls silent, which shows the pipeline's end.
 */
static void
update_wait_for_rest(Connection *n)
{
	const Client *c = n->member.client;
	PipelineRest rest;
	uint64_t until_ns;

	if (n->has_whole_pipeline ||
		(n->stage == STAGE_OPEN && (client_is_parked(c) || !(child_stop || child_retire))))
		return;
	rest = rest_of_pipeline(n);
	if (n->awaits_rest_ns == 0 && rest.pause_ns == 0)
		return;
	if (n->awaits_rest_ns == 0)
		n->awaits_rest_ns = loop_now_ns;
	n->rest_pause_ns = max_u64(n->rest_pause_ns, rest.pause_ns);
	until_ns = min_u64(c->activity->heard_ns + n->rest_pause_ns, n->awaits_rest_ns + REST_OF_PIPELINE_NS);
	n->has_whole_pipeline = loop_now_ns >= until_ns || c->input_ended;
	if (!n->has_whole_pipeline)
		member_wake_at(&n->member, until_ns);
}

/* ---- receiving */

/*
 * Returns true if more bytes should be received. A client that only waits to be scheduled is slowed down by its socket.
 * One that does not read its answers must be able to continue sending.
 */
static bool
may_receive(const Connection *n)
{
	const Client *c = n->member.client;

	if ((n->intake.waits || n->intake.is_full) && n->stage == STAGE_OPEN && n->gone_ns == 0)
		return false;
	if (c->input_ended || n->stage >= STAGE_CLOSING || !client_has_ahead(c))
		return !c->input_ended;
	if (c->door.needs_login)
		return false;
	return c->pool.congested || c->park.on == PARK_CHANGE || is_held(n) || n->gone_ns != 0 || child_stop ||
				   child_retire
			   ? client_may_receive_ahead(c)
			   : c->receiving.ahead.len - c->receiving.ahead_at < BATCH_BYTES;
}

Status
connection_listen(Connection *n)
{
	int want = (may_receive(n) ? CONN_READ : 0) | (n->full_ns != 0 ? CONN_WRITE : 0);

	return events_want(&n->source, conn_needs(&n->member.client->conn, want));
}

static bool
takes_requests(const Client *c)
{
	return !client_is_parked(c) && !c->pool.congested;
}

/* Receives the bytes that have arrived. Sets *fresh if they went to Client.in, and not to Client.receiving.ahead. */
static Status
receive_requests(Connection *n, bool *fresh)
{
	Client *c = n->member.client;
	bool direct = n->stage == STAGE_OPEN && takes_requests(c) && !client_has_ahead(c) && !is_held(n) &&
				  !((child_stop || child_retire) && (awaits_rest(n) || rest_of_pipeline(n).is_due));
	Buf *to = direct ? &c->in : &c->receiving.ahead;
	size_t before;
	int end;

	if (direct)
		client_drop_handled(c);
	before = to->len;
	end = receive_available(&c->conn, to, c->door.needs_login ? 1 : intake_portion(&n->intake, BATCH_BYTES));
	c->input_ended = end == CONN_END || end == CONN_BROKEN || (n->gone_ns != 0 && to->len == before);
	if (n->stage >= STAGE_CLOSING && !awaits_rest(n)) {
		c->pool.lingers |= to->len > before;
		to->len = before;
	} else if (to->len > before) {
		count_received(to->len - before);
		c->activity->heard_ns = n->active_ns = loop_now_ns;
		c->door.heard = true;
		n->full_bytes += to->len - before;
		n->rests = false;
		*fresh = direct;
	}
	if (c->input_ended && !n->is_link)
		given_up_note_input_end(loop_now_ns);
	return end == CONN_BROKEN ? lose_client(n, "cannot receive from the client") : ST_OK;
}

/* ---- sending */

static bool
has_much_unsent(const Connection *n)
{
	bool has_large_queue = n->is_link && link_has_large_queue(n->member.client);
	size_t most = buffer_budget_has_room() ? OUT_FLUSH_BYTES : SHORT_UNSENT_BYTES;

	return queue_bytes(&n->unsent).len + n->later.bytes >= (has_large_queue ? LINK_UNSENT_BYTES : most);
}

void
connection_charge(Connection *n)
{
	const Client *c = n->member.client;

	buffer_budget_charge(&n->charge, (BufferCharge){ .bytes = n->unsent.bytes.len,
													 .is_stuck = c->pool.congested && n->full_ns != 0 });
}

typedef struct UserBytes {
	/* The user's name. It must come first, as the key of common/key_table.h. */
	Slice name;
	size_t bytes;
	bool is_stuck;
} UserBytes;

static void
find_largest_holder(char name[USER_NAME_MAX + 1])
{
	KeyTable users = { .entry_size = sizeof(UserBytes) };
	const UserBytes *largest = NULL;

	for (ListNode *at = connections.next; at != &connections; at = at->next) {
		const Connection *n = OWNER_OF(at, Connection, all);
		const Client *c = n->member.client;
		UserBytes *user = key_table_entry(&users, slice_str(c->identity.user));

		if (user == NULL)
			continue;
		user->bytes += n->charge.bytes + n->later.bytes + links_untaken_bytes(c) + c->pool.inbox_bytes;
		user->is_stuck |= n->charge.is_stuck;
	}
	for (size_t i = 0; i < users.n; i++) {
		const UserBytes *user = key_table_at(&users, i);

		if (user->is_stuck && (largest == NULL || user->bytes > largest->bytes))
			largest = user;
	}
	if (largest != NULL)
		(void) snprintf(name, USER_NAME_MAX + 1, "%.*s", (int) largest->name.len,
						(const char *) largest->name.data);
	key_table_free(&users);
}

/* Many connections ask in the same iteration, so they share one count. */
bool
connection_user_holds_most(const Connection *n)
{
	if (largest_holder.found_ns != loop_now_ns)
		find_largest_holder(largest_holder.name);
	largest_holder.found_ns = loop_now_ns;
	return strcmp(largest_holder.name, n->member.client->identity.user) == 0;
}

void
connection_send_soon(Client *c)
{
	Connection *n = connection_of(c);

	if (list_node_is_alone(&n->sends))
		list_node_append(&senders, &n->sends);
}

/* Queues the client's answers for sending. This implements Client.send() for a pooled connection. */
static Status
queue_answers(Client *c)
{
	Connection *n = connection_of(c);

	KV_TRY(output_take_all(&n->unsent, &n->later, &c->out));
	buffer_budget_shrink(&c->out);
	c->pool.congested |= has_much_unsent(n);
	connection_send_soon(c);
	return ST_OK;
}

/* This implements Client.send_shared() for a pooled connection. */
static Status
queue_shared(Client *c, SharedBytes *shared, Slice bytes)
{
	Connection *n = connection_of(c);

	KV_ASSERT(c->out.len > 0);
	KV_TRY(queue_answers(c));
	KV_TRY(output_add_shared(&n->later, shared, bytes));
	c->pool.congested |= has_much_unsent(n);
	return ST_OK;
}

/* Sends as many of the waiting answers as the socket takes. After a failure, the connection has to be closed now. */
static Status
send_answers(Connection *n)
{
	Client *c = n->member.client;
	ssize_t sent;

	KV_TRY(client_send(c));
	list_node_remove(&n->sends);
	sent = n->gone_ns == 0 ? output_send(&n->unsent, &n->later, &c->conn) : 0;
	if (sent < 0)
		KV_TRY(lose_client(n, "cannot send to the client"));
	if (n->gone_ns != 0) {
		output_free(&n->unsent, &n->later);
		sent = 0;
	}
	count_sent((uint64_t) sent);
	n->full_bytes += (uint64_t) sent;
	n->tried_ns = loop_now_ns;
	n->active_ns = sent > 0 ? loop_now_ns : n->active_ns;
	n->rests = false;
	if ((n->full_ns != 0) != (n->unsent.bytes.len > 0)) {
		n->full_ns = n->full_ns == 0 ? loop_now_ns : 0;
		n->active_ns = loop_now_ns;
		n->full_bytes = 0;
		member_wake(c, WOKEN_DEADLINE);
	}
	if ((c->pool.congested && !has_much_unsent(n)) || (n->stage == STAGE_CLOSING && n->full_ns == 0)) {
		c->pool.congested = false;
		member_wake(c, 0);
	}
	connection_charge(n);
	return connection_listen(n);
}

void
connections_send(void)
{
	while (!list_node_is_alone(&senders)) {
		Connection *n = OWNER_OF(senders.next, Connection, sends);

		client_switch(n->member.client);
		if (send_answers(n) != ST_OK)
			connection_close(n);
	}
	client_switch(&no_client);
}

/*
 * Sends the last answers of a connection that has to be closed without a wait (rule O13). Its input is then read,
 * because closing with unread input resets the connection, which may discard those answers.
 */
static void
send_last_answers(Connection *n)
{
	Client *c = n->member.client;

	if (n->stage < STAGE_OPEN || n->gone_ns != 0 || !client_has_last_answers(c))
		return;
	if (n->stage == STAGE_OPEN)
		(void) receive_available(&c->conn, &c->receiving.ahead, LAST_INPUT_BYTES);
	client_put_last_answers(c);
	if (client_amend_answers(c) != ST_OK || output_take_all(&n->unsent, &n->later, &c->out) != ST_OK ||
		n->unsent.bytes.len == 0)
		return;
	while (n->unsent.bytes.len > 0 && output_send(&n->unsent, &n->later, &c->conn) > 0)
		;
	(void) receive_available(&c->conn, &c->receiving.ahead, BATCH_BYTES);
}

void
connections_abandon(void)
{
	for (ListNode *at = connections.next; at != &connections; at = at->next)
		send_last_answers(OWNER_OF(at, Connection, all));
}

/* ---- running */

static bool
has_left_its_wait(const Client *c)
{
	return c->input_ended && (c->park.on == PARK_CHANGE || c->park.needs_client);
}

/*
 * Returns true if the connection's parked client has a write whose outcome it still has to be told. A library repeats
 * the requests of a closed connection, so a write in doubt gets an error first (rule O13).
 */
static bool
owes_outcome(const Connection *n)
{
	const Client *c = n->member.client;
	const PoolKind *kind = c->protocol->pool;

	return n->stage == STAGE_OPEN && client_is_parked(c) && !c->pool.congested && kind != NULL &&
		   kind->owes_outcome != NULL && kind->owes_outcome(c);
}

/*
 * Returns true if the connection should begin to close. A stop closes a connection between two requests, but a link
 * says goodbye first.
 */
static bool
is_finished(const Connection *n)
{
	const Client *c = n->member.client;

	if (c->is_dismissed)
		return !owes_outcome(n);
	if (!takes_requests(c))
		return has_left_its_wait(c);
	if (c->closing)
		return true;
	if (awaits_rest(n) && !loop_dismisses)
		return false;
	if (child_stop && !n->is_link)
		return loop_dismisses || !client_has_ahead(c) || !rest_of_pipeline(n).is_due;
	/* A library replaces an idle connection that it finds closed, but fails a request that gets no answer. */
	if (n->active_ns < loop_removed_ns && c->known && c->protocol->setting == PROTOCOLS_REDIS)
		return true;
	return !client_has_ahead(c) && (c->input_ended || (child_retire && !n->is_link && c->in_at == c->in.len &&
													   c->receiving.discard == 0));
}

static Status
run_connection_requests(Connection *n, bool fresh)
{
	Client *c = n->member.client;

	if (c->pool.congested && c->protocol->stall != NULL)
		c->protocol->stall(c);
	if (c->pool.congested || has_left_its_wait(c))
		return ST_OK;
	update_wait_for_rest(n);
	if (awaits_rest(n) && !fresh && !client_is_parked(c))
		return ST_OK;
	if (!client_is_parked(c) && client_has_ahead(c)) {
		client_drop_handled(c);
		KV_TRY(client_take_ahead(c));
		fresh = true;
	}
	if (!c->known)
		KV_TRY(connection_meet(n));
	c = n->member.client;
	if (!c->known || c->pool.needs_tunnel || (c->closing && !client_is_parked(c)))
		return ST_OK;
	if (!(fresh || client_is_parked(c) || c->subscribed || n->is_link))
		return ST_OK;
	KV_TRY(member_run_client(&n->member));
	update_wait_for_rest(n);
	if (!client_is_parked(c) && client_has_ahead(c))
		member_wake(c, 0);
	return ST_OK;
}

/* Enters STAGE_CLOSING. The client's waits for changes end now, although its last answers may take a while. */
static void
begin_closing(Connection *n)
{
	Client *c = n->member.client;

	client_put_last_answers(c);
	n->stage = STAGE_CLOSING;
	c->withholds = 0;
	c->pool.lingers |= c->in_at < c->in.len || client_has_ahead(c) || child_stop || child_retire;
	wait_clear();
	update_wait_for_rest(n);
}

/* Advances a closing connection. Returns CLOSED when it has to be closed now. */
static Status
continue_closing(Connection *n)
{
	const Client *c = n->member.client;

	if (n->unsent.bytes.len > 0 || awaits_rest(n))
		return ST_OK;
	if (c->input_ended || !c->pool.lingers)
		return ST_CLOSED;
	if (n->stage == STAGE_LINGERING)
		return ST_OK;
	if (c->conn.kind->goodbye != NULL)
		c->conn.kind->goodbye(&n->member.client->conn);
	tunnel_end_output(c->conn.fd);
	n->stage = STAGE_LINGERING;
	n->active_ns = loop_now_ns;
	return ST_OK;
}

/*
 * Returns true if the connection has to be closed without running its requests: it was killed, or it was given up while
 * this process was stopped. The client may then have given up the requests that are still in its socket (rule G8).
 */
static bool
is_given_up(Connection *n)
{
	Client *c = n->member.client;
	bool was_stopped = n->continues != loop_continues, is_killed = c->seat >= 0 && seat_is_asked(c->seat);

	n->continues = loop_continues;
	c->is_dismissed |= (is_killed || loop_dismisses) && owes_outcome(n);
	return (is_killed && (!c->is_dismissed || n->full_ns != 0)) || (was_stopped && net_was_reset(c->conn.fd));
}

/* Receives and runs a connection's requests, and checks its timeouts. After a failure, it has to be closed now. */
static Status
serve_connection(Connection *n)
{
	bool fresh = false;

	/* A link needs no such check, because its requests have cutoffs. */
	if (n->stage == STAGE_OPEN && !n->is_link &&
		given_up_check(&n->given_up, n->readable, loop_now_ns) == REQUESTS_GIVEN_UP)
		return ST_CLOSED;
	if ((n->readable || n->gone_ns != 0 || child_stop || child_retire) && may_receive(n))
		KV_TRY(receive_requests(n, &fresh));
	n->readable = false;
	if (is_held(n)) {
		member_wake_at(&n->member, n->given_up.until_ns);
		return connection_listen(n);
	}
	if (n->stage == STAGE_OPEN &&
		(run_connection_requests(n, fresh) != ST_OK || (!my_client->pool.needs_tunnel && is_finished(n))))
		begin_closing(n);
	if (n->stage == STAGE_CLOSING && awaits_rest(n)) {
		client_put_last_answers(my_client);
		update_wait_for_rest(n);
	}
	KV_TRY(client_send(my_client));
	if (n->full_ns != 0)
		connection_send_soon(my_client);
	if (n->stage >= STAGE_CLOSING)
		KV_TRY(continue_closing(n));
	client_shrink(my_client, KEEP_BYTES);
	intake_update(&n->intake);
	connection_charge(n);
	KV_TRY(connection_check_time(n));
	return connection_listen(n);
}

/* Runs a connection when its pool backend schedules it. This implements MemberKind.run(). */
static void
run_connection(PoolMember *m)
{
	Connection *n = OWNER_OF(m, Connection, member);
	Status st = is_given_up(n) ? ST_CLOSED : ST_OK;

	if (st == ST_OK && n->stage < STAGE_OPEN && !connection_start(n))
		return;
	if (st != ST_OK || serve_connection(n) != ST_OK) {
		send_last_answers(n);
		connection_close(n);
	} else if (n->stage == STAGE_OPEN && m->client->pool.needs_tunnel && (st = tunnel_begin(n)) != ST_OK) {
		m->client->pool.needs_tunnel = false;
		member_wake(m->client, 0);
		if (client_refuse(m->client, st) != ST_OK)
			connection_close(n);
	}
}

/* The event loop calls this, as EventSource.ready(), when the connection's socket is ready. */
static void
on_ready(EventSource *s)
{
	Connection *n = OWNER_OF(s, Connection, source);

	n->readable = true;
	member_wake(n->member.client, 0);
}

void
connection_open(int fd)
{
	static const MemberKind kind = { run_connection };
	const Protocol *own = own_port_protocol(backend_protocols, fd);
	Connection *n = calloc(1, sizeof *n);
	Client *c = n != NULL ? client_new(own != NULL ? own : backend_protocols[0]) : NULL;

	if (c == NULL || member_add(&n->member, &kind, c) != ST_OK) {
		elog(LOG_LEVEL_WARNING, "a connection was closed, because there is no memory for it");
		if (c != NULL)
			client_free(c);
		free(n);
		net_close(fd);
		return;
	}
	n->source = (EventSource){ .ready = on_ready, .fd = fd };
	n->continues = loop_continues != 0 ? -1 : 0;
	n->active_ns = loop_now_ns;
	list_node_append(&connections, &n->all);
	list_node_init(&n->sends);
	list_node_init(&n->handshake);
	c->arrival.own_port = own != NULL;
	c->arrival.tls_port = own_port_needs_tls(fd);
	c->send = queue_answers;
	c->send_shared = buffer_budget_is_set() ? queue_shared : NULL;
	intake_begin(&n->intake, &n->member);
	count_connections(1);
	client_connect(fd);
	login_enter(false);
	member_wake(c, 0);
}
