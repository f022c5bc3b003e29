/*
 * client_io.c - receives requests and sends answers in a process that serves one client, and may block on its socket.
 *
 * A slow or idle client must not tie up the server's resources. So buffers start small, grow only with the bytes that
 * arrive, and are freed after large requests. The connection is closed after client_timeout if the client stalls inside
 * a request or does not read its answers, and after its protocol's idle timeout if it is silent between requests. After
 * client_timeout of silence the process also closes deleted data files, which frees their space.
 *
 * Some clients send a whole pipeline before they read, which would deadlock with a blocked send. So while answers
 * cannot be sent, requests are still received, into a second buffer (`ahead`).
 */
#include <stdlib.h>

#include "backend/activity.h"
#include "backend/pool.h"
#include "backend/seat.h"
#include "backend/slow.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/integer.h"
#include "common/process_local.h"
#include "ipc/childsig.h"
#include "ipc/delegate.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/net.h"
#include "backend/audit_keys.h"
#include "backend/login.h"
#include "backend/work.h"
#include "backend_internal.h"
#include "storage/wait.h"

#define IN_START_BYTES 16384
/* A dump often goes into a pipe, such as that of an upload. So its reader gets this multiple of the usual time. */
#define DUMP_TIMEOUTS 20
/* A request that takes longer than client_timeout must keep at least this pace: large values over slow lines. */
#define SLOWEST_BYTES_PER_SECOND 16384
/* The most bytes of requests that are received while answers wait to be sent. They are handled in pieces. */
#define AHEAD_BYTES_MAX ((size_t) 128 << 20)
#define AHEAD_PIECE_BYTES ((size_t) 262144)
/*
 * poll() reports room for sending only when there is much. A slow client makes little, so sends are tried this often.
 */
#define SEND_AGAIN_NS UINT64_C(250000000)
/* A client whose user exceeds user_memory is closed if it reads nothing for this long. */
#define STALL_NS UINT64_C(1000000000)
/* How often the login timeout of an unauthenticated client is checked. */
#define UNAUTHENTICATED_CHECK_MS 1000
/* A backend that has to watch its postmaster waits at most this long at a time. */
#define POSTMASTER_LOOK_NS (500 * MS_NS)

void
client_drop_handled(Client *c)
{
	size_t left = c->in.len - c->in_at;

	if (c->in_at > 0) {
		memmove(c->in.data, c->in.data + c->in_at, left);
		c->in.len = left;
		c->in_at = 0;
	}
}

/* Make room: move what is left to the front, grow when full. */
static Status
make_room(Client *c)
{
	client_drop_handled(c);
	if (c->in.cap == c->in.len)
		return buf_reserve(&c->in, c->in.cap == 0 ? IN_START_BYTES : c->in.cap);
	return ST_OK;
}

uint64_t
client_allowed_ms(uint64_t bytes)
{
	return (uint64_t) config.client_timeout + bytes * 1000 / SLOWEST_BYTES_PER_SECOND;
}

/* Is an incomplete request taking too long? */
static bool
too_slow(const Client *c)
{
	uint64_t allowed_ms = client_allowed_ms(c->in.len - c->in_at);

	return c->receiving.request_since_ns != 0 &&
		   clock_mono_ns() - c->receiving.request_since_ns > allowed_ms * 1000000;
}

static Status
wait_over(Client *c, uint64_t idle_since_ns)
{
	if (too_slow(c) || c->receiving.discard > 0)
		return status_fail(ST_CLOSED, "client stalled inside a request");
	if (c->receiving.request_since_ns == 0 && *c->protocol->idle_timeout > 0 && !c->subscribed &&
		clock_mono_ns() - idle_since_ns > (uint64_t) *c->protocol->idle_timeout * 1000000)
		return status_fail(ST_CLOSED, "client idle for longer than its idle timeout");
	return ST_OK;
}

/* Returns true if the client is idle, and would simply reconnect later. A stop need not wait for such a client. */
static bool
only_idles(const Client *c)
{
	uint8_t first;

	return c->protocol->comes_back && c->receiving.request_since_ns == 0 && c->receiving.discard == 0 &&
		   c->in.len == c->in_at && !conn_pending(&c->conn) && net_peek(c->conn.fd, &first, 1) < 0;
}

Status
client_take_ahead(Client *c)
{
	size_t left = c->receiving.ahead.len - c->receiving.ahead_at,
		   n = left < AHEAD_PIECE_BYTES ? left : AHEAD_PIECE_BYTES;

	KV_TRY(buf_append(&c->in, c->receiving.ahead.data + c->receiving.ahead_at, n));
	c->receiving.ahead_at += n;
	if (n == left) {
		secret_wipe(c->receiving.ahead.data, c->receiving.ahead.len);
		buf_free(&c->receiving.ahead);
		c->receiving.ahead_at = 0;
	} else if (c->receiving.ahead_at > c->receiving.ahead.len / 2) {
		memmove(c->receiving.ahead.data, c->receiving.ahead.data + c->receiving.ahead_at, left - n);
		secret_wipe(c->receiving.ahead.data + left - n, c->receiving.ahead_at);
		c->receiving.ahead.len = left - n;
		c->receiving.ahead_at = 0;
	}
	if (c->receiving.request_since_ns != 0)
		/* Restart the request's timeout, because the delay was the server's, not the client's. */
		c->receiving.request_since_ns = clock_mono_ns();
	return ST_OK;
}

int
client_receive_ms(void)
{
	if (my_client->door.provisional)
		return LOGIN_PROVISIONAL_LOOK_MS;
	return my_client->door.needs_login ? UNAUTHENTICATED_CHECK_MS : (int) config.client_timeout;
}

/*
 * Gives idle memory back before a receive, which may block for long. If that is due later, this first waits for input
 * until then.
 */
static inline void
tend_memory(Client *c)
{
	uint64_t due_ns = idle_memory_tend();

	if (due_ns != UINT64_MAX && !c->subscribed && !my_client->door.watched && !child_retire &&
		conn_wait(&c->conn, CONN_READ, due_ns) == 0)
		(void) idle_memory_tend();
}

/*
 * Like conn_recv(), but it returns CONN_SIGNAL now and then, so that the caller can look for the postmaster (rule P4).
 * *until_ns is 0 at first, and keeps the end of the whole wait between the calls.
 */
static ssize_t
receive_with_breaks(Client *c, uint64_t *until_ns)
{
	uint64_t now = clock_mono_ns();

	if (*until_ns == 0)
		*until_ns = now + MS_NS * (uint64_t) client_receive_ms();
	if (conn_wait(&c->conn, CONN_READ, min_u64(*until_ns, now + POSTMASTER_LOOK_NS)) != 0)
		return conn_recv(&c->conn, c->in.data + c->in.len, c->in.cap - c->in.len);
	if (clock_mono_ns() < *until_ns)
		return CONN_SIGNAL;
	*until_ns = 0;
	return CONN_AGAIN;
}

Status
client_receive(Client *c)
{
	uint64_t idle_since_ns = *c->protocol->idle_timeout > 0 ? clock_mono_ns() : 0, until_ns = 0;

	KV_TRY(make_room(c));
	if (c->receiving.ahead.len > 0)
		return client_take_ahead(c);
	procslot_note_sleep();
	/* A client that waits for an answer from the WAL writer sends nothing before it, so spinning would be in vain. */
	if (!conn_pending(&c->conn) && !delegate_pending() && !c->subscribed)
		spin_wait(&c->receiving.spin, c->conn.fd);
	tend_memory(c);
	for (;;) {
		ssize_t n;

		if (child_retire && only_idles(c))
			return status_fail(ST_CLOSED, "the server is shutting down, and the client is idle");
		if (c->subscribed)
			KV_TRY(client_sleep_parked(c));
		if (c->subscribed && (c->pool.woken & WOKEN_CLIENT) == 0)
			n = CONN_AGAIN;
		else if (child_watches_postmaster())
			n = receive_with_breaks(c, &until_ns);
		else
			n = conn_recv(&c->conn, c->in.data + c->in.len, c->in.cap - c->in.len);
		child_end_if_orphaned();
		if (my_client->door.watched)
			KV_TRY(login_in_time());
		if (n > 0) {
			c->in.len += (size_t) n;
			count_received((uint64_t) n);
			return too_slow(c) ? status_fail(ST_CLOSED, "client sends a request too slowly") : ST_OK;
		}
		if (n == CONN_END)
			return status_fail(ST_CLOSED, "client closed the connection");
		if (n == CONN_BROKEN)
			return conn_failed(&c->conn, ST_CLOSED, "cannot receive from the client");
		if (n == CONN_AGAIN)
			KV_TRY(wait_over(c, idle_since_ns));
		kvstore_release_files();
		if (child_reload || c->subscribed)
			return ST_OK;
	}
}

Status
client_receive_now(Client *c)
{
	bool encrypted = !conn_is_plain(&c->conn);
	ssize_t n;

	child_end_if_orphaned();
	if (c->in_at == c->in.len && c->in.cap > AHEAD_PIECE_BYTES) {
		buf_free(&c->in);
		c->in_at = 0;
	}
	KV_TRY(make_room(c));
	if (c->receiving.ahead.len > 0)
		return client_take_ahead(c);
	/* Do not block, because the bytes that have arrived may be only a part of a TLS record. */
	if (encrypted)
		net_set_waiting(c->conn.fd, false);
	n = conn_recv(&c->conn, c->in.data + c->in.len, c->in.cap - c->in.len);
	if (encrypted)
		net_set_waiting(c->conn.fd, true);
	if (n > 0) {
		c->in.len += (size_t) n;
		count_received((uint64_t) n);
		activity_heard(clock_mono_ns());
	}
	if (n == CONN_BROKEN)
		return conn_failed(&c->conn, ST_CLOSED, "cannot receive from the client");
	return n != CONN_END || child_stop ? ST_OK : status_fail(ST_CLOSED, "client closed the connection");
}

void
client_wipe(Client *c)
{
	secret_wipe(c->in.data, c->in_at);
	secret_wipe(c->in.data + c->in.len, c->in.cap - c->in.len);
}

/* Tries once to send the rest of Client.out, and adds the bytes that were sent to *done. */
static inline Status
send_some(Client *c, size_t *done)
{
	ssize_t n = conn_send(&c->conn, c->out.data + *done, c->out.len - *done);

	/* Some of the output has been sent, so it must not be sent again as the last answers. */
	if (child_quit)
		child_before_quit(NULL);
	child_end_if_orphaned();
	if (n > 0)
		*done += (size_t) n;
	return n != CONN_BROKEN ? ST_OK : conn_failed(&c->conn, ST_CLOSED, "cannot send to the client");
}

/* Receives into Client.receiving.ahead. Sets *ended if nothing more will come. client_receive() later finds out why. */
static Status
receive_ahead(Client *c, bool *ended)
{
	ssize_t n;

	KV_TRY(buf_reserve(&c->receiving.ahead, AHEAD_PIECE_BYTES));
	n = conn_recv(&c->conn, c->receiving.ahead.data + c->receiving.ahead.len, AHEAD_PIECE_BYTES);
	*ended = n == CONN_END || n == CONN_BROKEN;
	if (n > 0) {
		c->receiving.ahead.len += (size_t) n;
		count_received((uint64_t) n);
	}
	return ST_OK;
}

static bool
ahead_is_full(const Client *c)
{
	return c->receiving.ahead.len - c->receiving.ahead_at >= AHEAD_BYTES_MAX;
}

bool
client_has_ahead(const Client *c)
{
	return c->receiving.ahead.len > c->receiving.ahead_at;
}

bool
client_may_receive_ahead(const Client *c)
{
	return !ahead_is_full(c);
}

Status
client_receive_ahead(Client *c, bool serves_rest)
{
	bool ended;

	/* The end of the connection may come right after a last request, such as QUIT (rule B2). */
	do
		KV_TRY(receive_ahead(c, &ended));
	while (!ended && !ahead_is_full(c) && conn_wait(&c->conn, CONN_READ, 0) == CONN_READ);
	if (ended && !(serves_rest && client_has_ahead(c)))
		return status_fail(ST_CLOSED, "client closed the connection");
	return ST_OK;
}

Status
client_await_answer(Client *c)
{
	bool ended = false;
	Status st = ST_OK;

	while (delegate_pending()) {
		delegate_wait_a_while(UINT64_C(1000) * CLIENT_SEND_MS);
		while (delegate_pending() && st == ST_OK && !ended && !ahead_is_full(c) &&
			   conn_wait(&c->conn, CONN_READ, 0) == CONN_READ)
			st = receive_ahead(c, &ended);
	}
	if (slow_answers_left)
		slow_answers_sent();
	return st;
}

static Status
does_not_read(const Client *c)
{
	char peer[64];

	if (c->peer.fetches_dump) {
		net_peer_name(c->conn.fd, peer, sizeof peer);
		elog(LOG_LEVEL_WARNING,
			 "closing the connection from %s: it has stalled for %d times client_timeout while it fetched a "
			 "dump; write the dump to a file first",
			 peer, DUMP_TIMEOUTS);
	} else if (ahead_is_full(c)) {
		net_peer_name(c->conn.fd, peer, sizeof peer);
		elog(LOG_LEVEL_WARNING,
			 "closing the connection from %s: it sent more than %zu MB of requests and read no answer for "
			 "client_timeout; send shorter pipelines",
			 peer, AHEAD_BYTES_MAX >> 20);
	}
	return status_fail(ST_CLOSED, "client does not read its answers");
}

Status
client_close_for_memory(void)
{
	elog(LOG_LEVEL_WARNING, "closing a connection of user \"%s\" that reads no answer: %s", identity()->user,
		 status_detail());
	return ST_CLOSED;
}

Status
client_check_reader(const Client *c, const WorkQueued *memory, uint64_t stalled_ns, uint64_t full_ns,
					uint64_t bytes)
{
	uint64_t times = c->peer.fetches_dump ? DUMP_TIMEOUTS : 1;

	if (stalled_ns / times > client_allowed_ms(0) * MS_NS ||
		full_ns / times > client_allowed_ms(bytes) * MS_NS)
		return does_not_read(c);
	if (stalled_ns <= STALL_NS || (c->pooled ? work_check_queued(memory) : work_check_user()) == ST_OK)
		return ST_OK;
	return client_close_for_memory();
}

/* The socket took no more within CLIENT_SEND_MS. Send the rest as the client takes it, and receive meanwhile. */
static Status
send_slowly(Client *c, size_t *done)
{
	uint64_t began_ns = clock_mono_ns(), moved_ns = began_ns;
	/* The bytes transferred in both directions. */
	uint64_t bytes = 0;
	bool ended = c->closing || my_client->door.needs_login;

	procslot_note_sleep();
	while (*done < c->out.len) {
		size_t before = *done + c->receiving.ahead.len;
		int want = CONN_WRITE | (ended || ahead_is_full(c) ? 0 : CONN_READ);
		uint64_t now;
		int ready;

		if (c->owns_seat && seat_is_asked(c->seat))
			return status_fail(ST_CLOSED, "another client has ended this connection");
		if (c->out.len + c->receiving.ahead.len >= WORK_MEMORY_STEP)
			work_keep(identity()->user, c->out.len + c->receiving.ahead.len);
		kvstore_release_files();
		ready = conn_wait(&c->conn, want, clock_mono_ns() + SEND_AGAIN_NS);
		if (ready < 0)
			return status_fail(ST_CLOSED, "cannot wait for the client");
		if ((ready & CONN_READ) != 0)
			KV_TRY(receive_ahead(c, &ended));
		if (ready != CONN_READ)
			KV_TRY(send_some(c, done));
		if (my_client->door.watched)
			KV_TRY(login_in_time());
		now = clock_mono_ns();
		if (*done + c->receiving.ahead.len > before)
			moved_ns = now;
		bytes += *done + c->receiving.ahead.len - before;
		KV_TRY(client_check_reader(c, NULL, now - moved_ns, now - began_ns, bytes));
	}
	return ST_OK;
}

/* Finishes client_send() after its first try, which ended with `st`, has sent only `done` bytes. */
static __attribute__((noinline)) Status
send_rest(Client *c, size_t done, Status st)
{
	WaitsFor before = activity_wait(WAITS_FOR_CLIENT);

	if (c->protocol->stall != NULL)
		c->protocol->stall(c);
	stopwatch_wait();
	if (st == ST_OK)
		st = send_slowly(c, &done);
	stopwatch_waited(SPENT_ON_PURPOSE);
	(void) activity_wait(before);
	if (c->out.len + c->receiving.ahead.len >= WORK_MEMORY_STEP)
		work_keep(identity()->user, 0);
	count_sent(done);
	/* Keep exactly the unsent bytes. A goodbye may be sent after them, and no byte may be sent twice. */
	c->out.len -= done;
	if (c->out.len > 0)
		memmove(c->out.data, c->out.data + done, c->out.len);
	return st;
}

/* Sends a large output. The time that the client takes to read it does not count for the slow log. */
static __attribute__((noinline)) Status
send_much(Client *c, size_t *done)
{
	Status st;

	stopwatch_wait();
	st = send_some(c, done);
	stopwatch_waited(SPENT_ON_PURPOSE);
	return st;
}

bool
client_has_write_left(const Client *c)
{
	const PoolKind *kind = c->known ? c->protocol->pool : NULL;

	return kind != NULL && kind->has_write_left != NULL && kind->has_write_left(c);
}

Status
client_amend_answers(Client *c)
{
	const PoolKind *kind = c->known ? c->protocol->pool : NULL;

	return kind != NULL && kind->amend_answers != NULL ? kind->amend_answers(c) : ST_OK;
}

Status
client_send(Client *c)
{
	size_t done = 0;
	Status st;

	audit_keys_send();
	if (c->out.len <= c->withholds)
		return ST_OK;
	KV_TRY(client_amend_answers(c));
	if (c->send != NULL)
		return c->send(c);
	st = c->out.len < IN_START_BYTES ? send_some(c, &done) : send_much(c, &done);
	if (done < c->out.len)
		return send_rest(c, done, st);
	count_sent(done);
	c->out.len = 0;
	return ST_OK;
}
