/*
 * encrypt.c - the TLS handshake of an incoming connection, and the refusal of plain ones where TLS is required.
 *
 * One port serves both plain and encrypted connections, so TLS is recognized by the first bytes. After the handshake,
 * the first decrypted bytes tell the protocol, just as on a plain connection.
 *
 * Other nodes connect to the same port, and may use TLS even if the setting tls is off for clients. They prove who they
 * are by the cluster's secret. So the ClientHello is examined first, to choose the TLS context for nodes or for
 * clients.
 */
#include <string.h>

#include "backend/identity.h"
#include "backend/login.h"
#include "common/config.h"
#include "common/crc32c.h"
#include "common/elog.h"
#include "backend_internal.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/tls.h"

/* Each reason for a failed handshake is logged at most this often. */
#define REFUSAL_LOG_S 60

/*
 * Returns true if this reason for a failed handshake should be logged now. Each entry of the shared list has a reason's
 * checksum and the time when it was logged.
 */
static bool
refusal_is_due(const char *why)
{
	_Atomic uint64_t *logged = nodestate()->tls_refusals;
	uint32_t now_s = (uint32_t) (clock_mono_ns() / 1000000000), sum = crc32c(0, why, strlen(why));
	uint64_t old_entry = 0;
	int old = -1;

	for (int i = 0; i < NODESTATE_TLS_REFUSALS; i++) {
		uint64_t entry = atomic_load(&logged[i]);

		if (entry == 0 || now_s - (uint32_t) entry >= REFUSAL_LOG_S) {
			old = i;
			old_entry = entry;
		} else if (entry >> 32 == sum) {
			return false;
		}
	}
	return old >= 0 && atomic_compare_exchange_strong(&logged[old], &old_entry, (uint64_t) sum << 32 | now_s);
}

/*
 * Logs a failed TLS handshake. Any client can make a handshake fail, so the log gets only a few lines a minute, and
 * none for a client that left.
 */
static void
log_failed_handshake(const Conn *conn)
{
	char peer[64];

	if (conn->why == NULL || !refusal_is_due(conn->why)) {
		elog(LOG_LEVEL_DEBUG, "%s", status_detail());
		return;
	}
	net_peer_name(conn->fd, peer, sizeof peer);
	elog(LOG_LEVEL_LOG, "the TLS handshake with %s failed: %s (logged at most once a minute)", peer,
		 conn->why);
}

/* The handshake waits in steps, since a provisional connection may have to go before login_timeout. */
static uint64_t
next_look_ns(uint64_t until_ns)
{
	uint64_t look_ns = clock_mono_ns() + UINT64_C(1000000) * LOGIN_PROVISIONAL_LOOK_MS;

	return my_client->door.provisional && look_ns < until_ns ? look_ns : until_ns;
}

/*
 * Receives the client's whole TLS hello. A node is told from a client by that hello, which TCP may deliver in pieces.
 */
static Status
receive_hello(Client *c, uint64_t until_ns)
{
	while (!tls_first_record_ends(slice_buf(&c->in))) {
		int ready = conn_wait(&c->conn, CONN_READ, next_look_ns(until_ns));

		if (ready < 0)
			return status_fail_errno(ST_CLOSED, "cannot wait for the client");
		if (clock_mono_ns() >= until_ns)
			return status_fail(ST_TIMEOUT, "the TLS handshake took too long");
		KV_TRY(ready > 0 ? client_receive(c) : login_in_time());
	}
	return ST_OK;
}

Status
client_begin_tls(Client *c)
{
	bool node = tls_nodes() != TLS_NODES_PLAIN && tls_from_node(slice_buf(&c->in));
	const TlsContext *t;

	if (!node && tls_own_load() != ST_OK)
		/* The postmaster logs this failure, too. */
		elog(LOG_LEVEL_DEBUG, "%s", status_detail());
	t = node ? tls_node_server() : tls_own();
	if (t == NULL)
		return status_fail(ST_BAD_SETTING,
						   "this server accepts no encrypted connections (its setting tls is off)");
	c->peer.tls_from_node = node;
	KV_TRY(tls_accept(&c->conn, t, slice_buf(&c->in)));
	/* Do not offer HTTP/2 in a reserved slot, which is for HTTP/1.1. */
	if (c->arrival.own_port && c->protocol->setting == PROTOCOLS_ETCD && !c->peer.reserved_slot)
		tls_prefer_h2(&c->conn);
	buf_clear(&c->in);
	/* The identity has to show that the connection is encrypted now. */
	identity_begin(&c->conn);
	return ST_OK;
}

Status
client_continue_tls(Client *c, uint64_t until_ns)
{
	Status st = tls_handshake(&c->conn, until_ns);

	if (st == ST_OK && !c->peer.tls_from_node)
		login_certificate(&c->conn);
	else if (st != ST_OK && st != ST_TIMEOUT)
		log_failed_handshake(&c->conn);
	return st;
}

Status
client_encrypt(Client *c)
{
	uint64_t until_ns = clock_mono_ns() + UINT64_C(1000000) * (uint64_t) config.login_timeout;
	Status st;

	if (tls_nodes() != TLS_NODES_PLAIN)
		KV_TRY(receive_hello(c, until_ns));
	KV_TRY(client_begin_tls(c));
	while ((st = client_continue_tls(c, next_look_ns(until_ns))) == ST_TIMEOUT && clock_mono_ns() < until_ns)
		KV_TRY(login_in_time());
	return st;
}

Status
client_check_tls(const Client *c)
{
	if (c->arrival.tls_port && conn_is_plain(&c->conn))
		return status_fail(ST_TLS_NEEDED, "this port accepts only encrypted connections: use rediss://");
	if (c->arrival.tls_port && config.tls_redis_certificate && !tls_has_certificate(&c->conn))
		return status_fail(ST_TLS_NEEDED, "this port serves only clients that show a certificate of its CA");
	if (config.tls == TLS_CERTIFICATE &&
		(conn_is_plain(&c->conn) || (!c->peer.tls_from_node && identity()->certified[0] == '\0')))
		return status_fail(ST_TLS_NEEDED, "this server serves only clients that use TLS and show a "
										  "certificate of its CA (tls = certificate)");
	if (config.tls != TLS_REQUIRE || !conn_is_plain(&c->conn) || identity()->loopback)
		return ST_OK;
	return status_fail(ST_TLS_NEEDED, "this server accepts only encrypted connections from other "
									  "machines (its setting tls): use kvs://, https:// or rediss://");
}

/*
 * Returns true if the client may log in with the admin key, and so needs no certificate. Without that key,
 * users_ask_login() stops it later.
 */
static bool
may_bring_admin_key(const Protocol *p)
{
	return identity()->loopback && p->alpn != NULL && strcmp(p->alpn, TLS_ALPN_KVD) == 0;
}

Status
client_encrypted_enough(const Client *c, const Protocol *p)
{
	const char *agreed;

	/* Over TLS, HTTP/2 may carry a probe, which needs no certificate. Each of its requests is checked. */
	if (!p->checks_tls && !may_bring_admin_key(p) &&
		(p->setting != PROTOCOLS_ETCD || conn_is_plain(&c->conn)))
		KV_TRY(client_check_tls(c));
	if (conn_is_plain(&c->conn))
		return ST_OK;
	agreed = tls_protocol(&c->conn);
	if (agreed[0] == '\0' || (p->alpn != NULL && strcmp(agreed, p->alpn) == 0))
		return ST_OK;
	return status_fail(ST_BAD_REQUEST,
					   "%s was agreed on for this connection (ALPN), but the client speaks %s", agreed,
					   p->name);
}
