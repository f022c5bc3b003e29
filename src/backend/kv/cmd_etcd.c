/*
 * cmd_etcd.c - ETCD: from now on a follower forwards calls of etcd's API on this connection (dev/protocol-nodes.md).
 *
 * A follower connects to its leader and logs in with the binary protocol, which answers requests in order. etcd's
 * requests (*calls*) run concurrently, and are answered in any order. So this command replaces the connection's table
 * of functions with one that hands the input to their scheduler (backend/calls.h).
 */
#include "backend/calls.h"
#include "backend/etcd.h"
#include "common/config.h"
#include "kv_client.h"

static void
etcd_shrink_client(Client *c, size_t keep)
{
	kv_protocol.shrink(c, keep);
}

static void
etcd_end_client(Client *c)
{
	calls_end();
	kv_protocol.end(c);
}

static Status
etcd_refuse_connection(Buf *out, Slice came, Status code, const char *text)
{
	return kv_protocol.refuse(out, came, code, text);
}

/* The protocol that a connection speaks after the command ETCD. */
static const Protocol forwarded_calls = {
	.name = "forwarded calls of etcd's API",
	.idle_timeout = &config.idle_timeout,
	.comes_back = true,
	.handle = calls_serve_follower,
	.refuse = etcd_refuse_connection,
	.shrink = etcd_shrink_client,
	.end = etcd_end_client,
};

Status
cmd_etcd(Client *c, const Request *r)
{
	size_t at;

	if (!kv_client(c)->router.from_node || r->header.length != 0 || c->in_at < c->in.len) {
		(void) status_fail(ST_BAD_REQUEST,
						   "ETCD is for nodes: it is empty, and its answer has to be awaited");
		return answer_error(c, r, ST_BAD_REQUEST, 0);
	}
	KV_TRY(answer_begin(c, &at));
	answer_end(c, r, at);
	calls_begin(c, &etcd_service);
	c->protocol = &forwarded_calls;
	return ST_OK;
}
