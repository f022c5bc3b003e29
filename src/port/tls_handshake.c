/*
 * tls_handshake.c - the TLS handshake of clients and servers, and queries about its result.
 *
 * No data may pass before the other side is checked. A CA may sign more than the nodes of one cluster, so a
 * certificate alone does not prove that a node is a member. So two nodes that use certificates also exchange proofs
 * that they know the cluster's shared secret (tls_node.c). Ordinary clients do not.
 *
 * If a server answers in plain text, its bytes are kept, because they may say why it refuses.
 *
 * Runs within the first calls that receive or send (port/conn.h), or in tls_handshake().
 */
#include "port/tls.h"

#ifdef WITH_OPENSSL

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <openssl/x509v3.h>

#include "port/clock.h"
#include "port/net.h"
#include "tls_internal.h"

/* ---- the handshake */

/*
 * Returns whether the server has answered the client's hello with something other than TLS, which begins with a
 * handshake or an alert record.
 */
static bool
is_strange(Tls *t)
{
	static const uint8_t handshake = 0x16, alert = 0x15;

	t->strange = t->client && SSL_get_state(t->ssl) == TLS_ST_CW_CLNT_HELLO && t->in.len > 0 &&
				 t->in.data[0] != handshake && t->in.data[0] != alert;
	return t->strange;
}

/*
 * Returns whether the server has agreed to the client's ALPN protocol. A server that has not is no kvd, even with a
 * trusted certificate.
 */
static bool
agreed(const Tls *t)
{
	const unsigned char *name = NULL;
	unsigned len = 0;

	SSL_get0_alpn_selected(t->ssl, &name, &len);
	if (t->protocol == NULL || slice_eq(slice_of(name, len), slice_str(t->protocol)))
		return true;
	tls_record_failure(t->ssl,
					   "the server speaks TLS but does not know %s: it is not kvd, or a proxy is in between",
					   t->protocol);
	return false;
}

/*
 * Exchanges the proofs of the cluster's secret after a handshake with certificates. Returns 1 when that is done or not
 * needed, 0 if more bytes have to arrive, and -1 for a wrong proof or a failure.
 */
static int
prove(Tls *t)
{
	uint8_t proof[TLS_PROOF];
	size_t n;

	/* A pre-shared key has already authenticated both sides. */
	if (t->prove == NULL || SSL_session_reused(t->ssl))
		return 1;
	if (!t->proved &&
		(!t->prove(t->ssl, t->client, false, proof) || SSL_write_ex(t->ssl, proof, sizeof proof, &n) != 1))
		return -1;
	t->proved = true;
	while (t->heard_len < TLS_PROOF) {
		if (SSL_read_ex(t->ssl, t->heard + t->heard_len, TLS_PROOF - t->heard_len, &n) != 1)
			return SSL_get_error(t->ssl, 0) == SSL_ERROR_WANT_READ ? 0 : -1;
		t->heard_len += n;
	}
	return t->prove(t->ssl, !t->client, true, t->heard) ? 1 : -1;
}

ssize_t
tls_shake(Conn *c, bool receiving)
{
	Tls *t = c->own;

	while (!t->ready) {
		int done, code;
		ssize_t n;

		ERR_clear_error();
		done = SSL_do_handshake(t->ssl);
		code = SSL_get_error(t->ssl, done);
		if (done == 1) {
			done = prove(t);
			code = done == 0 ? SSL_ERROR_WANT_READ : SSL_ERROR_SSL;
		}
		/* After a failure, this sends the alert with its reason. */
		n = tls_flush(c, tls_flags(t));
		if (done != 1 && code != SSL_ERROR_WANT_READ)
			return tls_broken(c);
		if (n != 1)
			return tls_waits(c, CONN_WRITE, receiving);
		if (done == 1 && !agreed(t))
			return tls_broken(c);
		if (done == 1) {
			t->ready = true;
			/* Either direction may have waited for the handshake. */
			c->recv_needs = CONN_READ;
			c->send_needs = CONN_WRITE;
			return 1;
		}
		n = tls_fill(c);
		if (n < 0)
			return tls_waits(c, CONN_READ, receiving);
		if (n == 0 && receiving)
			return 0;
		if (n == 0)
			tls_record_failure(t->ssl, "the other side left during the TLS handshake%s%s",
							   t->failure_hint != NULL ? "; perhaps " : "",
							   t->failure_hint != NULL ? t->failure_hint : "");
		if (n > 0 && is_strange(t))
			tls_record_failure(t->ssl, "the server does not answer with TLS");
		if (n == 0 || t->strange)
			return tls_broken(c);
	}
	return 1;
}

/* ---- beginning */

static Status
become(Conn *c, Tls *t)
{
	ERR_clear_error();
	if (t == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for an encrypted connection");
	c->kind = &conn_tls;
	c->own = t;
	c->why = NULL;
	return ST_OK;
}

Status
tls_accept(Conn *c, const TlsContext *context, Slice came)
{
	Tls *t = tls_new(context, came);

	if (t != NULL)
		SSL_set_accept_state(t->ssl);
	return become(c, t);
}

void
tls_prefer_h2(Conn *c)
{
	((Tls *) c->own)->prefers_h2 = true;
}

/*
 * Sets the host name for SNI and, with TLS_CHECK_NAME, for verification. The certificate has to name the host in its
 * subjectAltName. Its common name does not count (RFC 9525), because that may be a user's. SNI gets the name without a
 * final dot, and never an IP address (RFC 6066).
 */
static bool
set_host(SSL *ssl, TlsCheck check, const char *host)
{
	NetAddress unused;
	bool number = net_number(host, 1, &unused);
	size_t len = strlen(host);
	char name[TLSEXT_MAXLEN_host_name + 2];

	snprintf(name, sizeof name, "%.*s", (int) (len > 1 && host[len - 1] == '.' ? len - 1 : len), host);
	if (!number && SSL_set_tlsext_host_name(ssl, name) != 1)
		return false;
	if (check != TLS_CHECK_NAME)
		return true;
	SSL_set_hostflags(ssl, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
	return number ? X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1
				  : SSL_set1_host(ssl, name) == 1;
}

Status
tls_connect(Conn *c, const TlsContext *context, const char *host)
{
	Tls *t = tls_new(context, slice_of(NULL, 0));

	if (t != NULL) {
		t->client = true;
		t->protocol = context->protocol;
		SSL_set_connect_state(t->ssl);
		if (!set_host(t->ssl, context->check, host)) {
			tls_free(t);
			t = NULL;
		}
	}
	return become(c, t);
}

Status
tls_handshake(Conn *c, uint64_t until_ns)
{
	Tls *t = c->own;
	Status st = ST_OK;

	t->patient = false;
	for (;;) {
		ssize_t n = tls_shake(c, true);

		if (n == 1)
			break;
		n = conn_code(c, n);
		if (n == CONN_END)
			st = status_fail(ST_CLOSED, "the other side left during the TLS handshake");
		else if (n == CONN_BROKEN)
			st = conn_failed(c, ST_CLOSED, "the handshake failed");
		else if (clock_mono_ns() >= until_ns)
			st = status_fail(ST_TIMEOUT, "the TLS handshake took too long");
		else if (n == CONN_AGAIN && conn_wait(c, CONN_READ, until_ns) < 0)
			st = status_fail_errno(ST_CLOSED, "cannot wait for the other side");
		if (st != ST_OK)
			break;
	}
	t->patient = true;
	return st;
}

SSL *
tls_ssl(const Conn *c)
{
	const Tls *t = c->own;

	return c->kind == &conn_tls && t->ready ? t->ssl : NULL;
}

bool
tls_binding(const Conn *c, uint8_t out[TLS_BINDING])
{
	static const char label[] = "EXPORTER-Channel-Binding";
	SSL *ssl = tls_ssl(c);

	return ssl != NULL && SSL_version(ssl) >= TLS1_3_VERSION &&
		   SSL_export_keying_material(ssl, out, TLS_BINDING, label, sizeof label - 1, NULL, 0, 1) == 1;
}

const char *
tls_protocol(const Conn *c)
{
	static const char *const known[] = { TLS_ALPN_KVD, TLS_ALPN_HTTP, TLS_ALPN_H2 };
	const Tls *t = c->own;
	const unsigned char *name = NULL;
	unsigned len = 0;

	if (c->kind == &conn_tls && t->ready)
		SSL_get0_alpn_selected(t->ssl, &name, &len);
	for (size_t i = 0; i < sizeof known / sizeof *known; i++)
		if (slice_eq(slice_of(name, len), slice_str(known[i])))
			return known[i];
	return "";
}

Slice
tls_heard(const Conn *c)
{
	const Tls *t = c->own;

	return c->kind == &conn_tls && t->strange ? slice_buf(&t->in) : slice_of(NULL, 0);
}

#else /* no context can be made, so nothing of this is reached */

Status
tls_accept(Conn *c, const TlsContext *context, Slice came)
{
	(void) c;
	(void) context;
	(void) came;
	return status_fail(ST_INTERNAL, "this program was built without OpenSSL");
}

Status
tls_connect(Conn *c, const TlsContext *context, const char *host)
{
	(void) host;
	return tls_accept(c, context, slice_of(NULL, 0));
}

Status
tls_handshake(Conn *c, uint64_t until_ns)
{
	(void) until_ns;
	return tls_accept(c, NULL, slice_of(NULL, 0));
}

bool
tls_binding(const Conn *c, uint8_t out[TLS_BINDING])
{
	(void) c;
	(void) out;
	return false;
}

void
tls_prefer_h2(Conn *c)
{
	(void) c;
}

bool
tls_has_certificate(const Conn *c)
{
	(void) c;
	return false;
}

bool
tls_user(const Conn *c, char *out, size_t size)
{
	(void) c;
	(void) out;
	(void) size;
	return false;
}

const char *
tls_protocol(const Conn *c)
{
	(void) c;
	return "";
}

Slice
tls_heard(const Conn *c)
{
	(void) c;
	return slice_of(NULL, 0);
}

#endif
