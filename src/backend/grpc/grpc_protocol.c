/*
 * grpc_protocol.c - gRPC as a backend sees it: a client comes, its calls are served by backend/calls.h, and it leaves.
 *
 * One port serves several protocols, each through a table of functions (backend/client.h). This is the table for
 * etcd's clients, which are recognized by the preface of HTTP/2. It feeds their bytes to backend/h2.h. Each connection
 * takes a process (a *backend*), so this file also warns when max_backends is nearly reached.
 */
#include "backend/grpc.h"

#include "backend/etcd.h"
#include "common/config.h"
#include "common/elog.h"
#include "grpc_streams.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/tls.h"
#include <stdlib.h>

#define FIRST_LINE "PRI * HTTP/2.0\r\n"
#define STOPPING "the server is shutting down"
/* A full input buffer grows up to this size, so that one iteration of the loop receives many calls. */
#define RECEIVE_BYTES 65536
#define WARN_NS UINT64_C(600000000000)

static Client *
grpc_begin_client(void)
{
	GrpcClient *g = malloc(sizeof *g);

	if (g == NULL)
		return NULL;
	memset(g, 0, offsetof(GrpcClient, request));
	return &g->client;
}

static Beginning
grpc_recognize(Slice came, bool all)
{
	if (slice_has_prefix(came, slice_str(FIRST_LINE)))
		return BEGINS_SO;
	return !all && slice_has_prefix(slice_str(FIRST_LINE), came) ? BEGINS_UNSURE : BEGINS_OTHERWISE;
}

/*
 * Log a warning, at most every WARN_NS, if 80% of max_backends is in use. Kubernetes opens more connections than most
 * operators expect.
 */
static void
warn_of_connections(void)
{
	uint64_t now = clock_mono_ns(), before = atomic_load(&nodestate()->etcd_warned_ns);
	int used = procslot_count_duty(DUTY_SERVING);

	if (INT64_C(5) * used < 4 * config.max_backends || (before != 0 && now - before < WARN_NS) ||
		!atomic_compare_exchange_strong(&nodestate()->etcd_warned_ns, &before, now))
		return;
	elog(LOG_LEVEL_WARNING,
		 "%d of %d connections are in use (max_backends), and clients of etcd's API open more. Kubernetes "
		 "needs up to (62 + CRDs) x API servers x nodes connections on the leader: raise max_backends "
		 "(doc/etcd.md)",
		 used, (int) config.max_backends);
}

static Status
receive_frames(Client *c)
{
	size_t used;

	KV_TRY(h2_receive(&grpc_client(c)->h2, slice_of(c->in.data + c->in_at, c->in.len - c->in_at), &used));
	c->in_at += used;
	if (used > 0)
		c->receiving.request_since_ns = 0;
	if (c->in_at < c->in.len && c->receiving.request_since_ns == 0)
		c->receiving.request_since_ns = clock_mono_ns();
	return c->in.len == c->in.cap && c->in.cap < RECEIVE_BYTES ? buf_reserve(&c->in, c->in.cap) : ST_OK;
}

static Status
send_goaway(Client *c)
{
	return h2_go_away(&grpc_client(c)->h2, H2_NO_ERROR, STOPPING);
}

static Status
grpc_handle(Client *c)
{
	static const CallTransport transport = { .receive = receive_frames,
											 .send = grpc_send,
											 .stop = send_goaway };
	GrpcClient *g = grpc_client(c);

	/* The first bytes may still turn out to be TLS. */
	if (!c->known)
		return ST_OK;
	if (!g->begun) {
		g->begun = true;
		grpc_request_clear(&g->request);
		calls_begin(c, &etcd_service);
		warn_of_connections();
		KV_TRY(h2_begin(&g->h2, &grpc_events, g, &c->out));
	}
	return calls_serve(c, &transport);
}

static Status
grpc_refuse_connection(Buf *out, Slice came, Status code, const char *text)
{
	(void) came;
	(void) code;
	return h2_refuse(out, text);
}

static void
grpc_shrink_client(Client *c, size_t keep)
{
	(void) c;
	(void) keep;
}

static void
grpc_end_client(Client *c)
{
	GrpcClient *g = grpc_client(c);

	if (!g->begun)
		return;
	if ((child_stop || child_retire) && c->out.len == 0 && send_goaway(c) == ST_OK && client_send(c) != ST_OK)
		elog(LOG_LEVEL_DEBUG, "client left before the goodbye");
	calls_end();
	while (g->http_streams != NULL)
		grpc_free_http(g->http_streams);
	if (g->h2.leaving)
		/* Close gracefully, so that what the client still sends does not destroy the GOAWAY. */
		conn_finish(&c->conn);
	h2_free(&g->h2);
	buf_free(&g->block);
	secret_wipe(g->request.token, sizeof g->request.token);
	secret_wipe(g->h2.hpack.bytes, g->h2.hpack.end);
	g->begun = false;
}

const Protocol grpc_protocol = {
	.name = "etcd's API",
	.alpn = TLS_ALPN_H2,
	.setting = PROTOCOLS_ETCD,
	.idle_timeout = &config.idle_timeout,
	.comes_back = true,
	.begin = grpc_begin_client,
	.begins = grpc_recognize,
	.handle = grpc_handle,
	.refuse = grpc_refuse_connection,
	.shrink = grpc_shrink_client,
	.end = grpc_end_client,
};
