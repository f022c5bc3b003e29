/*
 * first_bytes.c - detects a new connection's protocol by its first bytes (first_bytes.h).
 *
 * All protocols share one port, but not one kind of process. Most Redis and HTTP connections go to a pool backend,
 * which serves many connections, while the binary protocol and gRPC keep a backend of their own. So does plain HTTP
 * that begins with a request to etcd's gateway, or from another node. This file also passes the unread socket to the
 * pool, and writes a refusal in the client's protocol.
 */
#include "first_bytes.h"

#include <stdio.h>

#include "backend/activity.h"
#include "backend/backend.h"
#include "backend/link_frames.h"
#include "backend/login.h"
#include "backend/own_port.h"
#include "backend/pool_shared.h"
#include "backend_internal.h"
#include "client_life.h"
#include "common/config.h"
#include "common/elog.h"
#include "port/net.h"
#include "port/tls.h"

#define PEEK_BYTES 4096
#define TLS_RECORD_BYTES (5 + 16384)

const Protocol *const *backend_protocols;

const Protocol *
protocol_of(const Protocol *own, Slice came, bool all)
{
	for (int i = 1; backend_protocols[i] != NULL && came.len >= PROTOCOL_FIRST_BYTES; i++) {
		const Protocol *p = backend_protocols[i];
		Beginning b =
			own == NULL || p->shares_port_of == own->setting ? p->begins(came, all) : BEGINS_OTHERWISE;

		if (b != BEGINS_OTHERWISE)
			return b == BEGINS_SO ? p : NULL;
	}
	return own != NULL ? own : backend_protocols[0];
}

const Protocol *
protocol_by_setting(int64_t setting)
{
	for (const Protocol *const *p = backend_protocols; *p != NULL; p++)
		if ((*p)->setting == setting && (*p)->pool != NULL)
			return *p;
	return NULL;
}

/* ---- which backend */

/*
 * Classifies a new connection by its TLS hello. HTTP/2 has only etcd's API, so a client that also offers HTTP/1.1 gets
 * HTTP/2 only at etcd's own port.
 */
static Newcomer
newcomer_by_hello(Slice hello, const Protocol *own)
{
	bool prefers_h2 = own != NULL && own->setting == PROTOCOLS_ETCD;

	/* A server without TLS refuses at once, and needs no whole hello. */
	if (!tls_first_record_ends(hello))
		return config.tls == TLS_OFF && tls_nodes() == TLS_NODES_PLAIN ? NEWCOMER_TLS : NEWCOMER_UNSURE;
	if (tls_from_node(hello) || tls_offers(hello, TLS_ALPN_KVD) ||
		(tls_offers(hello, TLS_ALPN_H2) && (prefers_h2 || !tls_offers(hello, TLS_ALPN_HTTP))))
		return NEWCOMER_OWN;
	return NEWCOMER_TLS;
}

static Newcomer
newcomer_by_bytes(Slice came, const Protocol *own)
{
	const Protocol *p;

	if (slice_has_prefix(came, slice_str(LINK_GREETING)))
		return NEWCOMER_LINK;
	if (came.len < PROTOCOL_FIRST_BYTES)
		return own != NULL && own->pool != NULL && came.data[0] != TLS_FIRST_BYTE ? NEWCOMER_PLAIN
																				  : NEWCOMER_UNSURE;
	if (tls_begins(came))
		return newcomer_by_hello(came, own);
	p = protocol_of(own, came, false);
	/* Only the first line of HTTP or Redis can be so long. */
	if (p == NULL)
		return came.len < PEEK_BYTES ? NEWCOMER_UNSURE : NEWCOMER_PLAIN;
	if (p->pool == NULL || (p->from_node != NULL && p->from_node(came)))
		return NEWCOMER_OWN;
	return p->pool->keeps_backend != NULL && p->pool->keeps_backend(came) ? NEWCOMER_OWN : NEWCOMER_PLAIN;
}

Newcomer
newcomer_of(int fd, const Protocol *own)
{
	uint8_t first[TLS_RECORD_BYTES];
	int n = net_peek(fd, first, sizeof first);
	Newcomer newcomer;

	if (n <= 0)
		return n < 0 ? NEWCOMER_SILENT : NEWCOMER_GONE;
	newcomer = newcomer_by_bytes(slice_of(first, (size_t) n), own);
	/* Wipe the first bytes, because they may contain a password. */
	secret_wipe(first, (size_t) n);
	return newcomer;
}

Status
backend_pass_to_pool(int fd)
{
	if (!pool_is_on() || newcomer_of(fd, own_port_protocol(backend_protocols, fd)) == NEWCOMER_OWN)
		return ST_NOT_FOUND;
	KV_TRY(pool_give(fd));
	net_close(fd);
	return ST_OK;
}

/* ---- refusals */

/*
 * Appends the refusal of a new connection. A client that begins a TLS handshake can read nothing but TLS. Only libkv
 * and other nodes get the reason in plain text: they look for it, and decide by it whether to try again. The others get
 * an alert, except from a server that starts or stops. Libraries hand an alert to their program, but try again after a
 * closed connection.
 */
static Status
put_refusal(Buf *out, const Protocol *p, Slice came, Status code, const char *text)
{
	enum { RECORD_ALERT = 21, FATAL = 2, HANDSHAKE_FAILURE = 40, INTERNAL_ERROR = 80 };
	uint8_t reason = code == ST_BAD_REQUEST ? HANDSHAKE_FAILURE : INTERNAL_ERROR;
	/* This is a fatal TLS alert record, as in RFC 8446, sections 5.1 and 6. */
	uint8_t alert[] = { RECORD_ALERT, 3, 3, 0, 2, FATAL, reason };

	if (!tls_begins(came) || tls_offers(came, TLS_ALPN_KVD) || tls_from_node(came))
		return p->refuse(out, came, code, text);
	return code == ST_STARTING || code == ST_SHUTTING_DOWN ? ST_OK : buf_append(out, alert, sizeof alert);
}

Status
client_refuse(Client *c, Status code)
{
	char why[STATUS_DETAIL_MAX];
	Status st;

	snprintf(why, sizeof why, "%s", status_detail());
	c->closing = true;
	st = put_refusal(&c->out, c->protocol, slice_buf(&c->in), code, why);
	secret_wipe(c->in.data, c->in.len);
	c->in.len = c->in_at = 0;
	return st;
}

void
refusal_discard_request(int fd)
{
	uint8_t unread[4096];

	(void) net_receive_some(fd, unread, sizeof unread);
	secret_wipe(unread, sizeof unread);
}

RefusalStep
backend_refuse(int client_fd, Status code, const char *text)
{
	uint8_t first[PEEK_BYTES];
	int n = net_peek(client_fd, first, sizeof first);
	Slice came = slice_of(first, n > 0 ? (size_t) n : 0);
	const Protocol *p = protocol_of(own_port_protocol(backend_protocols, client_fd), came, true);
	Buf b = { 0 };

	/* Browsers keep silent connections ready, and would take a refusal for their first answer. */
	if (n < 0)
		return REFUSAL_WAITS;
	if (put_refusal(&b, p, came, code, text) != ST_OK || b.len == 0) {
		buf_free(&b);
		return REFUSAL_RESETS;
	}
	if (net_send_some(client_fd, b.data, b.len) < 0)
		elog(LOG_LEVEL_DEBUG, "a refused client did not read the reason");
	buf_free(&b);
	return REFUSAL_SENT;
}

/*
 * Checks that the client may use the protocol `p` on this connection. Reserved slots serve administrators, who ask for
 * one in the binary protocol's HELLO. They also serve HTTP for a single request, such as a health check.
 */
static Status
check_protocol(const Client *c, const Protocol *p)
{
	KV_TRY(client_encrypted_enough(c, p));
	if (p == backend_protocols[0])
		return ST_OK;
	if ((config.protocols & p->setting) == 0 && !c->arrival.own_port &&
		(p->from_node == NULL || !p->from_node(slice_buf(&c->in))))
		return status_fail(ST_BAD_REQUEST, "%s is switched off on this port (setting protocols)", p->name);
	return c->peer.reserved_slot && p->setting != PROTOCOLS_HTTP ? login_no_slot() : ST_OK;
}

Status
client_meet(const Protocol *p)
{
	Client *c = my_client;
	Status may;

	c->known = true;
	activity_set_protocol(p);
	c->arrival.shared_port = c->arrival.own_port && p != c->protocol;
	if (p != c->protocol && (c = client_become(p)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a connection");
	may = check_protocol(c, p);
	return may == ST_OK ? ST_OK : client_refuse(c, may);
}
