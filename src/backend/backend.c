/*
 * backend.c - a backend's life: from fork to exit, one client at a time.
 *
 * The process waits in conn_recv(); SIGTERM shuts the connection's reading side down from the handler, which ends
 * that wait without a race and lets requests already received be answered. Nothing here touches shared
 * memory but through the rooms below.
 */
#include "backend/backend.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backend/activity.h"
#include "backend/audit_keys.h"
#include "backend/first_auth.h"
#include "backend/hot_keys.h"
#include "backend/login.h"
#include "backend/seat.h"
#include "backend/shards.h"
#include "backend/slow_log.h"
#include "backend/txn.h"
#include "backend/work.h"
#include "backend/node_memory.h"
#include "common/block_reuse.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "ipc/childsig.h"
#include "ipc/cutoff.h"
#include "ipc/delegate.h"
#include "ipc/procslot.h"
#include "ipc/stop_point.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"
#include "port/tls.h"
#include "serve/client_life.h"
#include "serve/first_bytes.h"
#include "serve/given_up.h"
#include "serve/linked.h"
#include "storage/wait.h"
#include "backend/watchers.h"
#include "backend_internal.h"
#include "waiting/batch_sched.h"
#include "backend/pool_shared.h"
#include "types/parts.h"

/* More than this is given back when a buffer is empty. */
#define KEEP_BYTES 65536

static CLIENT_STATE _Atomic(Conn *) conn_for_signal; /* NULL: none */
/* A batch is under way whose client gets last answers before a close (rule O13). */
static CLIENT_STATE volatile sig_atomic_t owes_answers;

size_t
backend_shmem_size(int slots)
{
	return contention_locks_shmem_size() + batch_sched_shmem_size() + counters_shmem_size(slots) +
		   work_shmem_size(slots) + seats_shmem_size(slots) + hot_keys_shmem_size() + slow_shmem_size();
}

void
backend_shmem_init(void *mem, int slots)
{
	uint8_t *next = mem;

	type_limits_from_environment();
	slow_shmem_init(next);
	next += slow_shmem_size();
	work_shmem_init(next, slots);
	next += work_shmem_size(slots);
	seats_shmem_init(next, slots);
	next += seats_shmem_size(slots);
	hot_keys_shmem_init(next);
	next += hot_keys_shmem_size();
	contention_locks_shmem_init(next);
	next += contention_locks_shmem_size();
	batch_sched_shmem_init(next);
	next += batch_sched_shmem_size();
	counters_shmem_init(next, slots);
}

static void
on_terminate(int signo)
{
	int saved = errno;
	Conn *conn = conn_for_signal;

	(void) signo;
	child_stop = 1;
	if (conn != NULL)
		conn_stop_reading(conn);
	if (my_slot_no >= 0)
		procslot_wake(my_slot_no);
	errno = saved;
}

/*
 * activity_end(). The shutdown ends every wait for the client, also one that has not begun yet. A client whose batch is
 * under way has to get its last answers, so only its input is ended.
 */
static void
on_end_client(int signo)
{
	int saved = errno;
	Conn *conn = conn_for_signal;

	(void) signo;
	if (conn != NULL && my_client->seat >= 0 && seat_is_asked(my_client->seat)) {
		if (owes_answers)
			conn_stop_reading(conn);
		else
			net_shutdown(conn->fd);
	}
	errno = saved;
}

/* This process was stopped. Its socket may still hold requests of a client that has given them up (rule G8). */
static void
on_continue(int signo)
{
	int saved = errno;
	Conn *conn = conn_for_signal;

	if (conn != NULL && net_was_reset(conn->fd)) {
		cutoff_now();
		on_terminate(signo);
	}
	errno = saved;
}

/*
 * Tell the client why it is being left; it may be gone already. Nothing to one that has not spoken: browsers keep such
 * connections ready, and would take it for the answer to what they ask later.
 */
static void
say_goodbye(Client *c)
{
	const Protocol *p = c->protocol;

	if (child_stop && c->known &&
		(p->put_error == NULL ||
		 p->put_error(&c->out, ST_SHUTTING_DOWN, "the server is shutting down") == ST_OK) &&
		client_send(c) != ST_OK)
		elog(LOG_LEVEL_DEBUG, "client left before the goodbye");
}

/* Returns client_receive_ms(). */
static int
take_timeouts(int fd)
{
	net_set_timeouts(fd, client_receive_ms(), CLIENT_SEND_MS);
	return client_receive_ms();
}

/* The first bytes have come. *st: as of Protocol.handle(). */
static Client *
meet(Client *c, Status *st)
{
	const Protocol *p;

	if (c->in.len < PROTOCOL_FIRST_BYTES)
		return c; /* the first protocol waits for more */
	if (conn_is_plain(&c->conn) && tls_begins(slice_buf(&c->in))) {
		*st = client_encrypt(c);
		if (*st == ST_BAD_SETTING)
			*st = client_refuse(c, ST_BAD_REQUEST);
		return c;
	}
	p = protocol_of(c->arrival.own_port ? c->protocol : NULL, slice_buf(&c->in), false);
	if (p == NULL) {
		if (c->receiving.request_since_ns == 0)
			c->receiving.request_since_ns = clock_mono_ns();
		return c;
	}
	conn_for_signal = NULL;
	*st = client_meet(p);
	conn_for_signal = &my_client->conn;
	if (child_stop) /* the signal may have come in between */
		conn_stop_reading(&my_client->conn);
	return my_client;
}

/* Receives, and tells a provisional client why it has to go. */
static Status
receive(Client *c)
{
	Status st = client_receive(c);

	my_client->door.heard |= c->in.len > 0;
	if (st != ST_TOO_MANY_CONNECTIONS)
		return st;
	if (c->known)
		KV_TRY(client_refuse(c, st));
	return st;
}

/* A client in a reserved slot is still here after its HELLO, so it has asked for that slot. */
static bool
keeps_reserved(const Client *c)
{
	return c->protocol == backend_protocols[0] && c->known && c->receiving.request_since_ns == 0;
}

/* The last step after SIGQUIT. The socket's timeout for sending is short, so this hardly waits. */
static void
send_last_answers(void)
{
	Client *c = my_client;

	client_put_last_answers(c);
	if (c->out.len > 0 && client_amend_answers(c) == ST_OK && conn_send_now(&c->conn, c->out.data, c->out.len))
		conn_finish(&c->conn);
}

/* Says whether a batch of the client is under way, or has answers that are not sent yet. */
static void
note_batch(const Client *c, bool is_under_way)
{
	owes_answers = is_under_way && client_has_last_answers(c);
	child_before_quit(owes_answers || (client_is_parked(c) && client_has_last_answers(c)) ? send_last_answers : NULL);
}

/* Returns the client, who may have become one of another protocol. */
static Client *
serve(Client *c)
{
	GivenUpCheck given_up = { 0 };
	int waits_ms;

	(void) reload_if_asked(); /* the deadline for the login is set only once */
	slow_review_limit();
	login_enter(c->peer.reserved_slot);
	waits_ms = take_timeouts(c->conn.fd);
	for (;;) {
		Status st = client_is_parked(c) ? client_sleep_parked(c) : receive(c);
		uint64_t now_ns = batch_sched_count_requests(my_slot_no, config.sched_batch);

		if (c->in.len != 0 && !client_is_parked(c)) { /* else it was only woken */
			if (st == ST_OK && (!c->known || c->protocol->pool != NULL))
				st = given_up_await_check(&given_up, now_ns);
			activity_heard(now_ns);
		}
		if (reload_if_asked())
			waits_ms = take_timeouts(c->conn.fd);
		if (slow_answers_left && st == ST_OK)
			st = client_await_answer(c); /* answers keep their order */
		else if (slow_answers_left)
			delegate_wait();
		if (st == ST_OK && !c->known)
			c = meet(c, &st);
		note_batch(c, true);
		if (st == ST_OK && (c->known || c->in.len < PROTOCOL_FIRST_BYTES))
			st = client_run(c);
		/* The next iteration sleeps until the event that the client waits for. */
		if (st == ST_PARKED)
			st = ST_OK;
		if (st != ST_OK || child_stop) {
			client_put_last_answers(c);
			c->withholds = 0;
		}
		if (c->out.len > 0) {
			Status sent = client_send(c);

			if (st == ST_OK)
				st = sent;
		} else if (slow_answers_left && st == ST_OK && slow_expects_entry()) {
			st = client_await_answer(c); /* else the entry would wait for the client's next request */
		}
		note_batch(c, false);
		if (st != ST_OK || c->closing || child_stop)
			return c;
		(void) activity_wait(WAITS_FOR_REQUEST);
		if (my_client->door.watched || identity()->login == LOGIN_NONE)
			login_review(keeps_reserved(c));
		if (waits_ms != client_receive_ms())
			waits_ms = take_timeouts(c->conn.fd);
		client_shrink(c, KEEP_BYTES);
	}
}

/* The client's own socket has told its addresses. Its bytes come from the pool backend. */
static void
enter_tunnel(Client *c, Arrival *came)
{
	net_close(came->socket);
	tunnel_open(&c->conn, came->fd, &came->tls);
	identity_become(&came->who);
	activity_set_user(&came->who);
	c->closing = came->who.user[0] != '\0' && login_take_slot(came->who.user, 0) != ST_OK;
}

static void
serve_client(Arrival *came, bool reserved)
{
	int client_fd = came->kind == ARRIVAL_TUNNEL ? came->socket : came->fd;
	const Protocol *own = own_port_protocol(backend_protocols, client_fd);
	static CLIENT_STATE int served;
	bool tell = config.log_level == LOG_LEVEL_DEBUG;
	char peer[64] = "";
	Client *c;

	if (served++ > 0)
		count_reuse();
	c = client_new(own != NULL ? own : backend_protocols[0]);
	if (c == NULL) {
		elog(LOG_LEVEL_WARNING, "a connection was closed, because there is no memory for it");
		arrival_close(came);
		return;
	}
	c->arrival.own_port = own != NULL;
	c->arrival.tls_port = own_port_needs_tls(client_fd);
	c->peer.reserved_slot = reserved;
	if (tell)
		net_peer_name(client_fd, peer, sizeof peer);
	client_connect(client_fd);
	if (came->kind == ARRIVAL_TUNNEL)
		enter_tunnel(c, came);
	else
		count_connection();
	work_serve(c->conn.fd);
	conn_for_signal = &c->conn;
	if (child_stop) /* it came before there was a connection to shut down */
		conn_stop_reading(&c->conn);
	elog(LOG_LEVEL_DEBUG, "connection from %s", peer);
	c = serve(c);
	stop_point("backend-exit");
	delegate_wait();
	slow_answers_sent();
	request_time_end();
	say_goodbye(c);
	if (delegate_end_connection())
		conn_shutdown(&c->conn); /* the WAL writer may have a descriptor of it too */
	conn_for_signal = NULL;
	op_end_read(c);
	procslot_end_client();
	elog(LOG_LEVEL_DEBUG, "connection from %s ends", peer);
	client_free(c);
}

void
backend_main(int client_fd, bool reserved)
{
	Arrival came = { .fd = client_fd, .socket = -1 };

	proc_signal(SIGTERM, on_terminate);
	proc_signal(SIGCONT, on_continue);
	proc_signal(CHILDSIG_INTERRUPT, on_end_client);
#ifndef KV_DEBUG /* the sanitizers have to see each block freed */
	block_reuse_start();
#endif
	node_memory_start();
	count_process();
	if (client_fd >= 0) {
		pool_set_borrowed(false);
		procslot_set_duty(DUTY_SERVING);
		serve_client(&came, reserved);
	}
	while (!reserved && next_client(&came))
		if (came.kind == ARRIVAL_BORROWER)
			borrowed_serve(came.fd);
		else
			serve_client(&came, false);
	procslot_detach();
	child_exit(EXIT_SUCCESS);
}
