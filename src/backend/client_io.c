/*
 * client_io.c - a client's bytes: receive what is there, send what has gathered.
 *
 * Buffers start small, grow with what really arrives and are given back after large requests, so that an
 * idle connection costs little. A client that stalls inside a request, or does not take its answers,
 * is left after client_timeout; one that is silent between requests after its protocol's idle timeout. After
 * client_timeout of silence the process lets go of deleted files.
 */
#include <stdlib.h>

#include "common/config.h"
#include "common/elog.h"
#include "ipc/childsig.h"
#include "ipc/delegate.h"
#include "port/clock.h"
#include "port/net.h"
#include "backend/audit_keys.h"
#include "backend/login.h"
#include "backend_internal.h"

#define IN_START_BYTES 16384
/* A request that takes longer than client_timeout must keep at least this pace: large values over slow lines. */
#define SLOWEST_BYTES_PER_SECOND 16384

/* Make room: move what is left to the front, grow when full. */
static Status
make_room(Client *c)
{
	size_t left = c->in.len - c->in_at;

	if (c->in_at > 0) {
		memmove(c->in.data, c->in.data + c->in_at, left);
		c->in.len = left;
		c->in_at = 0;
	}
	if (c->in.cap == c->in.len)
		return buf_reserve(&c->in, c->in.cap == 0 ? IN_START_BYTES : c->in.cap);
	return ST_OK;
}

/* Is an incomplete request taking too long? */
static bool
too_slow(const Client *c)
{
	uint64_t bytes = c->in.len - c->in_at;
	uint64_t allowed_ms = (uint64_t) config.client_timeout + bytes * 1000 / SLOWEST_BYTES_PER_SECOND;

	return c->request_since_ns != 0 && clock_mono_ns() - c->request_since_ns > allowed_ms * 1000000;
}

static Status
wait_over(Client *c, uint64_t idle_since_ns)
{
	if (too_slow(c) || c->discard > 0)
		return status_fail(ST_CLOSED, "client stalled inside a request");
	if (c->request_since_ns == 0 && *c->protocol->idle_timeout > 0 &&
		clock_mono_ns() - idle_since_ns > (uint64_t) *c->protocol->idle_timeout * 1000000)
		return status_fail(ST_CLOSED, "client idle for longer than its idle timeout");
	return ST_OK;
}

/* A stop waits until all clients have left. Must it wait for this one, which may only keep its connection for later? */
static bool
only_idles(const Client *c)
{
	uint8_t first;

	return c->protocol->comes_back && c->request_since_ns == 0 && c->discard == 0 && c->in.len == c->in_at &&
		   !conn_pending(&c->conn) && net_peek(c->conn.fd, &first, 1) < 0;
}

Status
client_receive(Client *c)
{
	uint64_t idle_since_ns = *c->protocol->idle_timeout > 0 ? clock_mono_ns() : 0;

	KV_TRY(make_room(c));
	/* Who waits for an answer that the WAL writer has sends nothing before it. */
	if (!conn_pending(&c->conn) && !delegate_pending())
		awake_wait(&c->awake, c->conn.fd);
	for (;;) {
		ssize_t n;

		if (child_retire && only_idles(c))
			return status_fail(ST_CLOSED, "the server is shutting down, and the client is idle");
		n = conn_recv(&c->conn, c->in.data + c->in.len, c->in.cap - c->in.len);

		if (login_door.watched)
			KV_TRY(login_in_time());
		if (n > 0) {
			c->in.len += (size_t) n;
			count_bytes((uint64_t) n, 0);
			return too_slow(c) ? status_fail(ST_CLOSED, "client sends a request too slowly") : ST_OK;
		}
		if (n == CONN_END)
			return status_fail(ST_CLOSED, "client closed the connection");
		if (n == CONN_BROKEN)
			return conn_failed(&c->conn, ST_CLOSED, "cannot receive from the client");
		if (n == CONN_AGAIN) {
			KV_TRY(wait_over(c, idle_since_ns));
			kvstore_release_files();
		}
		if (child_reload)
			return ST_OK;
	}
}

void
client_wipe(Client *c)
{
	secret_wipe(c->in.data, c->in_at);
	secret_wipe(c->in.data + c->in.len, c->in.cap - c->in.len);
}

/* The client did not take all. What it has not got stays: a goodbye may follow, and no byte may come twice. */
static Status
send_failed(Client *c, size_t done, ssize_t code)
{
	c->out.len -= done;
	memmove(c->out.data, c->out.data + done, c->out.len);
	return code == CONN_BROKEN ? conn_failed(&c->conn, ST_CLOSED, "cannot send to the client")
							   : status_fail(ST_CLOSED, "client does not read its answers");
}

Status
client_send(Client *c)
{
	size_t done = 0;

	audit_keys_send();
	while (done < c->out.len) {
		ssize_t n = conn_send(&c->conn, c->out.data + done, c->out.len - done);

		if (n > 0)
			done += (size_t) n;
		else if (n != CONN_SIGNAL)
			return send_failed(c, done, n);
	}
	count_bytes(0, done);
	buf_clear(&c->out);
	return ST_OK;
}
