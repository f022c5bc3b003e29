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
#include "storage/wait.h"
#include "backend/watchers.h"
#include "backend_internal.h"
#include "crowd.h"
#include "backend/pool_shared.h"
#include "types/parts.h"

/* More than this is given back when a buffer is empty. */
#define KEEP_BYTES 65536
/* Who is refused is known by so much. */
#define FIRST_LINE_BYTES 4096

static CLIENT_STATE _Atomic(Conn *) conn_for_signal; /* NULL: none */
const Protocol *const *backend_protocols;

size_t
backend_shmem_size(int slots)
{
	return turns_shmem_size() + crowd_shmem_size() + watchers_shmem_size(slots) + counters_shmem_size(slots) +
		   work_shmem_size(slots) + seats_shmem_size(slots) + activity_shmem_size(slots) +
		   hot_keys_shmem_size() + slow_shmem_size();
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
	activity_shmem_init(next, slots);
	next += activity_shmem_size(slots);
	hot_keys_shmem_init(next);
	next += hot_keys_shmem_size();
	turns_shmem_init(next);
	next += turns_shmem_size();
	crowd_shmem_init(next);
	next += crowd_shmem_size();
	watchers_shmem_init(next, slots);
	counters_shmem_init(next + watchers_shmem_size(slots), slots);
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

/* activity_end(). The shutdown ends every wait for the client, also one that has not begun yet. */
static void
on_end_client(int signo)
{
	int saved = errno;
	Conn *conn = conn_for_signal;

	(void) signo;
	if (conn != NULL && my_client->seat >= 0 && seat_is_asked(my_client->seat))
		net_shutdown(conn->fd);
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

/* Who speaks? came, all: as in Protocol.begins(). NULL: more must come. */
static const Protocol *
protocol_of(const Protocol *const *protocols, Slice came, bool all)
{
	if (came.len < PROTOCOL_FIRST_BYTES)
		return protocols[0];
	for (int i = 1; protocols[i] != NULL; i++) {
		Beginning b = protocols[i]->begins(came, all);

		if (b != BEGINS_OTHERWISE)
			return b == BEGINS_SO ? protocols[i] : NULL;
	}
	return protocols[0];
}

/* The same at the own port of `host`. */
static const Protocol *
protocol_at(const Protocol *const *protocols, const Protocol *host, Slice came, bool all)
{
	for (int i = 1; protocols[i] != NULL && came.len >= PROTOCOL_FIRST_BYTES; i++) {
		Beginning b =
			protocols[i]->guest_of == host->setting ? protocols[i]->begins(came, all) : BEGINS_OTHERWISE;

		if (b != BEGINS_OTHERWISE)
			return b == BEGINS_SO ? protocols[i] : NULL;
	}
	return host;
}

/* The client goes on as one of this protocol; nothing has been handled yet. Without memory it is closed. */
static Client *
become(const Protocol *protocol)
{
	conn_for_signal = NULL;
	if (client_become(protocol) == NULL)
		my_client->closing = true;
	conn_for_signal = &my_client->conn;
	if (child_stop) /* the signal may have come in between */
		conn_stop_reading(&my_client->conn);
	return my_client;
}

static bool
offers_own_protocol(Slice hello)
{
	Slice name = slice_str(TLS_ALPN_KVD);

	for (size_t i = 1; i + name.len <= hello.len; i++)
		if (hello.data[i - 1] == name.len && slice_eq(slice_of(hello.data + i, name.len), name))
			return true;
	return false;
}

/*
 * A client that begins a TLS handshake can read nothing but TLS, so it gets an alert. Only libkv and other nodes get
 * the reason in plain text: they look for it, and decide by it whether to try again.
 */
static Status
put_refusal(Buf *out, const Protocol *p, Slice came, Status code, const char *text)
{
	enum { RECORD_ALERT = 21, FATAL = 2, HANDSHAKE_FAILURE = 40, INTERNAL_ERROR = 80 };
	uint8_t reason = code == ST_BAD_REQUEST ? HANDSHAKE_FAILURE : INTERNAL_ERROR;
	uint8_t alert[] = { RECORD_ALERT, 3, 3, 0, 2, FATAL, reason }; /* RFC 8446, 5.1 and 6 */

	if (tls_begins(came) && !offers_own_protocol(came) && !tls_from_node(came))
		return buf_append(out, alert, sizeof alert);
	return p->refuse(out, came, code, text);
}

/* In the protocol's own words, with the text of the failure. Nothing that has come is handled. */
static Status
turn_away(Client *c, const Protocol *p, Status code)
{
	char why[STATUS_DETAIL_MAX];
	Status st;

	snprintf(why, sizeof why, "%s", status_detail());
	c->closing = true;
	st = put_refusal(&c->out, p, slice_buf(&c->in), code, why);
	buf_clear(&c->in);
	return st;
}

/*
 * Reserved slots serve administrators, who ask for one in the first protocol's HELLO, and HTTP for a single request,
 * such as a health check.
 */
static bool
may_use_reserved(const Protocol *p, const Protocol *const *protocols)
{
	return p == protocols[0] || p->setting == PROTOCOLS_HTTP;
}

/* The first bytes have come. *st: as of Protocol.handle(). */
static Client *
meet(Client *c, const Protocol *const *protocols, Status *st)
{
	const Protocol *p;
	Status may;

	if (c->in.len < PROTOCOL_FIRST_BYTES)
		return c; /* the first protocol waits for more */
	if (conn_is_plain(&c->conn) && tls_begins(slice_buf(&c->in))) {
		*st = client_encrypt(c);
		if (*st == ST_BAD_SETTING)
			*st = turn_away(c, c->protocol, ST_BAD_REQUEST);
		return c;
	}
	p = c->own_port ? protocol_at(protocols, c->protocol, slice_buf(&c->in), false)
					: protocol_of(protocols, slice_buf(&c->in), false);
	if (p == NULL) {
		if (c->request_since_ns == 0)
			c->request_since_ns = clock_mono_ns();
		return c;
	}
	c->known = true;
	activity_set_protocol(p);
	c->guest = c->own_port && p != c->protocol;
	may = client_encrypted_enough(c, p);
	if (may == ST_OK && p != protocols[0] && (config.protocols & p->setting) == 0 && !c->own_port &&
	    (p->from_node == NULL || !p->from_node(slice_buf(&c->in))))
		may = status_fail(ST_BAD_REQUEST, "%s is switched off on this port (setting protocols)", p->name);
	if (may == ST_OK && c->reserved_slot && !may_use_reserved(p, protocols))
		may = login_no_slot();
	if (p != c->protocol)
		c = become(p);
	if (may != ST_OK)
		*st = turn_away(c, p, may);
	return c;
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
		KV_TRY(turn_away(c, c->protocol, st));
	return st;
}

/* A client in a reserved slot is still here after its HELLO, so it has asked for that slot. */
static bool
keeps_reserved(const Client *c, const Protocol *const *protocols)
{
	return c->protocol == protocols[0] && c->known && c->request_since_ns == 0;
}

/* Returns the client, who may have become one of another protocol. */
static Client *
serve(Client *c, const Protocol *const *protocols)
{
	int waits_ms;

	(void) reload_if_asked(); /* the deadline for the login is set only once */
	slow_review_limit();
	login_enter(c->reserved_slot);
	waits_ms = take_timeouts(c->conn.fd);
	for (;;) {
		Status st = client_is_parked(c) ? client_sleep_parked(c) : receive(c);
		uint64_t now_ns = crowd_note(my_slot_no, config.sched_batch);
		bool timed;

		if (c->in.len != 0 && !client_is_parked(c)) /* else it was only woken */
			activity_heard(now_ns);
		if (reload_if_asked())
			waits_ms = take_timeouts(c->conn.fd);
		if (slow_answers_left && st == ST_OK)
			st = client_await_answer(c); /* answers keep their order */
		else if (slow_answers_left)
			delegate_wait();
		if (st == ST_OK && !c->known)
			c = meet(c, protocols, &st);
		timed = request_time_begin();
		if (st == ST_OK && (c->known || c->in.len < PROTOCOL_FIRST_BYTES))
			st = client_run(c);
		if (timed)
			request_time_end();
		if (c->out.len > 0) {
			Status sent = client_send(c);

			if (st == ST_OK)
				st = sent;
		} else if (slow_answers_left && st == ST_OK && slow_expects_entry()) {
			st = client_await_answer(c); /* else the entry would wait for the client's next request */
		}
		if (st != ST_OK || c->closing || child_stop)
			return c;
		(void) activity_wait(WAITS_FOR_REQUEST);
		if (my_client->door.watched || identity()->login == LOGIN_NONE)
			login_review(keeps_reserved(c, protocols));
		if (waits_ms != client_receive_ms())
			waits_ms = take_timeouts(c->conn.fd);
		client_shrink(c, KEEP_BYTES);
	}
}

static void
serve_client(const Protocol *const *protocols, PoolMove *came, bool reserved)
{
	int client_fd = came->fd;
	const Protocol *own = own_port_protocol(protocols, client_fd);
	static CLIENT_STATE int served;
	bool tell = config.log_level == LOG_LEVEL_DEBUG;
	char peer[64] = "";
	Client *c;

	if (served++ > 0)
		count_reuse();
	c = client_new(own != NULL ? own : protocols[0]);
	if (c == NULL) {
		elog(LOG_LEVEL_WARNING, "a connection was closed, because there is no memory for it");
		net_close(client_fd);
		return;
	}
	c->own_port = own != NULL;
	c->reserved_slot = reserved;
	client_connect(client_fd);
	work_serve(client_fd);
	conn_for_signal = &c->conn;
	if (child_stop) /* it came before there was a connection to shut down */
		conn_stop_reading(&c->conn);
	if (tell)
		net_peer_name(client_fd, peer, sizeof peer);
	elog(LOG_LEVEL_DEBUG, "connection from %s", peer);
	c = serve(c, protocols);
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
backend_main(const Protocol *const *protocols, int client_fd, bool reserved)
{
	PoolMove came = { .fd = client_fd };

	proc_signal(SIGTERM, on_terminate);
	proc_signal(SIGCONT, on_continue);
	proc_signal(CHILDSIG_END_CLIENT, on_end_client);
#ifndef KV_DEBUG /* the sanitizers have to see each block freed */
	block_reuse_start();
#endif
	count_process();
	watchers_leave();
	if (client_fd >= 0) {
		procslot_set_duty(DUTY_SERVING);
		serve_client(protocols, &came, reserved);
	}
	while (!reserved && next_client(&came))
		serve_client(protocols, &came, false);
	procslot_detach();
	child_exit(EXIT_SUCCESS);
}

Status
backend_put_refusal(Buf *out, const Protocol *p, int fd, Slice came, Status code, const char *text)
{
	const Protocol *own = p == NULL ? own_port_protocol(backend_protocols, fd) : NULL;

	if (p == NULL)
		p = own != NULL ? protocol_at(backend_protocols, own, came, true) : protocol_of(backend_protocols, came, true);
	return put_refusal(out, p, came, code, text);
}

bool
backend_refuse(const Protocol *const *protocols, int client_fd, Status code, const char *text)
{
	uint8_t first[FIRST_LINE_BYTES];
	int n = net_peek(client_fd, first, sizeof first);
	Buf b = { 0 };

	if (n < 0)
		return false; /* as in say_goodbye() */
	backend_protocols = protocols;
	if (backend_put_refusal(&b, NULL, client_fd, slice_of(first, (size_t) n), code, text) == ST_OK &&
		net_send_some(client_fd, b.data, b.len) < 0)
		elog(LOG_LEVEL_DEBUG, "a refused client did not read the reason");
	buf_free(&b);
	return true;
}
