/*
 * tunnel.c - a pool backend acts as a TLS proxy for a connection that needs a process of its own.
 *
 * A *pool backend* is a process that serves many Redis and HTTP clients, while the binary protocol and gRPC need a
 * backend for each connection. Without ALPN, the protocol shows only after the TLS handshake, and a TLS session cannot
 * move between processes. So the socket stays in the pool backend, and this file copies the plain bytes to and from a
 * dedicated backend. That one has the client's timeouts, and its entry in the table of connections (its *seat*).
 */
#include <stdlib.h>

#include "backend/login.h"
#include "backend/pool_shared.h"
#include "common/config.h"
#include "connection.h"
#include "ipc/childsig.h"
#include "port/clock.h"
#include "port/net.h"

/* The most bytes that a tunnel buffers in each direction. */
#define BUFFER_BYTES ((size_t) 262144)

typedef struct TunnelEnd {
	EventSource source;
	Conn conn;
	ByteQueue unsent;
	bool ready;
	/* True if nothing more is received from this end. */
	bool ended;
	/* True if this end was told that nothing more is sent to it. */
	bool told_end;
	bool broken;
} TunnelEnd;

typedef struct Tunnel {
	ListNode all;
	TunnelEnd client, backend;
	uint64_t active_ns;
} Tunnel;

static ListNode tunnels = { &tunnels, &tunnels };

/* The event loop calls this, as EventSource.ready(), when one end of a tunnel is ready. */
static void
on_ready(EventSource *s)
{
	OWNER_OF(s, TunnelEnd, source)->ready = true;
}

static void
close_end(TunnelEnd *e)
{
	events_forget(&e->source);
	conn_close(&e->conn);
	secret_wipe(e->unsent.bytes.data, e->unsent.bytes.cap);
	buf_free(&e->unsent.bytes);
}

static Status
call_backend(const Client *c, TunnelEnd *backend)
{
	Arrival a = {
		.kind = ARRIVAL_TUNNEL, .socket = c->conn.fd, .who = *identity(), .tls = tunnel_describe(&c->conn)
	};

	if (child_stop || child_retire)
		return status_fail(ST_SHUTTING_DOWN, "the server is shutting down");
	if (pool_free_backends() <= 0) {
		(void) status_fail(ST_TOO_MANY_CONNECTIONS,
						   "the connection needs a process of its own, and all %d are in use (max_backends)",
						   (int) config.max_backends);
		login_log_refusal(status_detail());
		return ST_TOO_MANY_CONNECTIONS;
	}
	KV_TRY(buf_append_slice(&backend->unsent.bytes, slice_after(slice_buf(&c->in), c->in_at)));
	if (c->receiving.ahead.len > 0)
		KV_TRY(buf_append_slice(&backend->unsent.bytes,
								slice_after(slice_buf(&c->receiving.ahead), c->receiving.ahead_at)));
	return pool_call_backend(&a, &backend->conn.fd);
}

Status
tunnel_begin(Connection *n)
{
	Tunnel *t = calloc(1, sizeof *t);
	Status st;

	if (t == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a connection");
	t->backend.conn = (Conn) CONN_NONE;
	st = call_backend(n->member.client, &t->backend);
	if (st != ST_OK) {
		close_end(&t->backend);
		free(t);
		return st;
	}
	t->client = (TunnelEnd){ .source = { on_ready, n->source.fd, 0 }, .unsent = n->unsent, .ready = true };
	t->backend.source = (EventSource){ on_ready, t->backend.conn.fd, 0 };
	n->unsent = (ByteQueue){ 0 };
	t->client.conn = connection_release(n);
	list_node_append(&tunnels, &t->all);
	pool_count(&my_pool->left[POOL_FOR_REQUEST], 1);
	return ST_OK;
}

static bool
may_read(const TunnelEnd *from, const TunnelEnd *to)
{
	return !from->ended && queue_bytes(&to->unsent).len < BUFFER_BYTES;
}

static void
copy_bytes(TunnelEnd *from, TunnelEnd *to)
{
	if (from->ready && may_read(from, to)) {
		int end = receive_available(&from->conn, &to->unsent.bytes, BUFFER_BYTES);

		from->ended = end != CONN_AGAIN;
		from->broken |= end == CONN_BROKEN;
	}
	from->ready = false;
	to->broken = to->broken || queue_send(&to->unsent, &to->conn) < 0;
	if (to->broken)
		queue_drop(&to->unsent, queue_bytes(&to->unsent).len);
}

static Status
listen_to(TunnelEnd *e, const TunnelEnd *other)
{
	int want = (may_read(e, other) ? CONN_READ : 0) | (e->unsent.bytes.len > 0 ? CONN_WRITE : 0);

	return events_want(&e->source, conn_needs(&e->conn, want));
}

/*
 * Copies what is ready in both directions, and returns false if the tunnel has ended. A client whose backend has gone
 * has no seat, so it must not be able to stay by sending more.
 */
static bool
tend_tunnel(Tunnel *t)
{
	bool ready = t->client.ready || t->backend.ready;

	if (ready && !t->backend.broken)
		t->active_ns = loop_now_ns;
	if (t->client.unsent.bytes.len > 0 &&
		loop_now_ns >= t->active_ns + MS_NS * (uint64_t) config.client_timeout)
		return false;
	if (!ready)
		return true;
	copy_bytes(&t->client, &t->backend);
	copy_bytes(&t->backend, &t->client);
	if (t->client.ended && t->backend.unsent.bytes.len == 0 && !t->backend.told_end) {
		t->backend.told_end = true;
		tunnel_end_output(t->backend.conn.fd);
	}
	return !t->client.broken && !(t->backend.ended && t->client.unsent.bytes.len == 0) &&
		   listen_to(&t->client, &t->backend) == ST_OK && listen_to(&t->backend, &t->client) == ST_OK;
}

int
tunnels_tend(void)
{
	int n = 0;

	for (ListNode *at = tunnels.next, *next; at != &tunnels; at = next) {
		Tunnel *t = OWNER_OF(at, Tunnel, all);

		next = at->next;
		if (tend_tunnel(t)) {
			n++;
			continue;
		}
		list_node_remove(at);
		close_end(&t->client);
		close_end(&t->backend);
		free(t);
	}
	return n;
}
