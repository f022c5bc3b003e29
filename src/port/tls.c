/*
 * tls.c - contexts: this side's certificate, and the CAs that it trusts.
 *
 * A *context* wraps OpenSSL's SSL_CTX: this side's certificate and key, the trusted CAs, and the allowed versions and
 * ciphers. Servers and clients make theirs here, so all get the same choices (port/tls.h).
 *
 * No state of its own, no locks.
 */
#include "port/tls.h"

#ifdef WITH_OPENSSL

#include <stdlib.h>
#include <string.h>

#include "tls_internal.h"

/*
 * A program that links libkv.a decides whether it links OpenSSL, because all references to it are weak there
 * (GNUmakefile). These symbols come from several parts of OpenSSL, because a static program may contain only some of
 * them.
 */
#pragma weak SSL_CTX_new
#pragma weak SSL_load_client_CA_file
#pragma weak BIO_meth_new
#pragma weak X509_NAME_print_ex
#pragma weak ASN1_TIME_to_tm

bool
tls_built(void)
{
	return SSL_CTX_new != NULL && SSL_load_client_CA_file != NULL && BIO_meth_new != NULL &&
		   X509_NAME_print_ex != NULL && ASN1_TIME_to_tm != NULL;
}

const char *
tls_reason(void)
{
	const char *text = ERR_reason_error_string(ERR_peek_last_error());

	return text != NULL ? text : "no reason is known";
}

static int
no_passphrase(char *to, int size, int writing, void *arg)
{
	(void) to;
	(void) size;
	(void) writing;
	(void) arg;
	/* Never prompt for a passphrase. */
	return 0;
}

/*
 * Returns whether OpenSSL is 3.5 or later. It then prefers a key exchange that resists quantum computers, which kvd's
 * own list of groups would turn off.
 */
static bool
has_better_groups(void)
{
#if OPENSSL_VERSION_NUMBER >= 0x30000000L
	return OPENSSL_version_major() > 3 || OPENSSL_version_minor() >= 5;
#else
	return false;
#endif
}

/* ---- contexts */

#define SUITES "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"

static TlsContext *
new_context(const SSL_METHOD *method, bool tls12)
{
	TlsContext *t = calloc(1, sizeof *t);

	if (t == NULL)
		return NULL;
	ERR_clear_error();
	t->ctx = SSL_CTX_new(method);
	if (t->ctx == NULL ||
		SSL_CTX_set_min_proto_version(t->ctx, tls12 ? TLS1_2_VERSION : TLS1_3_VERSION) != 1 ||
		SSL_CTX_set_cipher_list(t->ctx, "ECDHE+AESGCM:ECDHE+CHACHA20") != 1) {
		tls_context_free(t);
		return NULL;
	}
	/*
	 * The fast groups come first, because P-384 takes milliseconds. If the system forbids them, its own list applies.
	 */
	if (!has_better_groups())
		(void) SSL_CTX_set1_groups_list(t->ctx, "X25519:P-256:P-384:P-521");
	SSL_CTX_set_options(t->ctx, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
	/* Connections last, so resuming them is not worth a secret that many processes would have to share. */
	SSL_CTX_set_session_cache_mode(t->ctx, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_default_passwd_cb(t->ctx, no_passphrase);
	return t;
}

/* Clears OpenSSL's errors, and returns `st`. After a failure it frees the context, and sets *out to NULL. */
static Status
finish(Status st, TlsContext **out)
{
	ERR_clear_error();
	if (st == ST_OK)
		return ST_OK;
	tls_context_free(*out);
	*out = NULL;
	return st;
}

static Status
no_memory(void)
{
	return status_fail(ST_OUT_OF_MEMORY, "OpenSSL cannot begin: %s", tls_reason());
}

/*
 * The server's ALPN callback. It chooses one of the protocols that the client offers, and refuses the client if kvd
 * speaks none of them.
 */
static int
choose_protocol(SSL *ssl, const unsigned char **out, unsigned char *out_len, const unsigned char *in,
				unsigned in_len, void *arg)
{
	/* HTTP/2 has only etcd's API. Browsers and curl offer both versions, and so do proxies. */
	static const unsigned char usual[] = "\x05" TLS_ALPN_KVD "\x08" TLS_ALPN_HTTP "\x02" TLS_ALPN_H2;
	static const unsigned char h2_first[] = "\x05" TLS_ALPN_KVD "\x02" TLS_ALPN_H2 "\x08" TLS_ALPN_HTTP;
	const Tls *t = SSL_get_app_data(ssl);
	unsigned char *chosen;

	(void) arg;
	if (SSL_select_next_proto(&chosen, out_len, t->prefers_h2 ? h2_first : usual, sizeof usual - 1, in,
							  in_len) != OPENSSL_NPN_NEGOTIATED) {
		tls_record_failure(ssl, "the client wants a protocol (ALPN) that kvd does not speak");
		return SSL_TLSEXT_ERR_ALERT_FATAL;
	}
	*out = chosen;
	return SSL_TLSEXT_ERR_OK;
}

Status
tls_server_context(const TlsOptions *f, TlsContext **out)
{
	Status st = ST_OK;

	*out = new_context(TLS_server_method(), f->tls12);
	if (*out == NULL)
		return no_memory();
	/* The fastest cipher comes first, unless a client without AES instructions prefers ChaCha20. */
	(void) SSL_CTX_set_ciphersuites((*out)->ctx, SUITES);
	SSL_CTX_set_options((*out)->ctx,
						SSL_OP_NO_TICKET | SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
	/* SSL_OP_NO_TICKET alone still sends session tickets in TLS 1.3. */
	(void) SSL_CTX_set_num_tickets((*out)->ctx, 0);
	/* OpenSSL's buffers would cost each idle client 33 kB. */
	(void) SSL_CTX_set_mode((*out)->ctx, SSL_MODE_RELEASE_BUFFERS);
	SSL_CTX_set_alpn_select_cb((*out)->ctx, choose_protocol, NULL);
	if (f->cert[0] != '\0' || f->key[0] != '\0')
		st = tls_use_certificate(*out, f);
	if (st == ST_OK && f->ca[0] != '\0') {
		SSL_CTX_set_verify((*out)->ctx, SSL_VERIFY_PEER, tls_verify);
		st = tls_use_ca(*out, f->ca, true);
	}
	if (st == ST_OK)
		tls_find_validity(*out, f);
	return finish(st, out);
}

Status
tls_client_context(const TlsOptions *f, TlsCheck check, TlsContext **out)
{
	size_t len = f->protocol != NULL ? strlen(f->protocol) : 0;
	unsigned char protocol[32];
	Status st = ST_OK;

	*out = new_context(TLS_client_method(), f->tls12);
	if (*out == NULL)
		return no_memory();
	(*out)->check = check;
	(*out)->protocol = f->protocol;
	protocol[0] = (unsigned char) len;
	memcpy(protocol + 1, f->protocol != NULL ? f->protocol : "", len);
	if (len > 0 && SSL_CTX_set_alpn_protos((*out)->ctx, protocol, (unsigned) len + 1) != 0)
		st = no_memory();
	if (st == ST_OK && (f->cert[0] != '\0' || f->key[0] != '\0'))
		st = tls_use_certificate(*out, f);
	if (st == ST_OK && check != TLS_CHECK_NOTHING) {
		SSL_CTX_set_verify((*out)->ctx, SSL_VERIFY_PEER, tls_verify);
		st = tls_use_ca(*out, f->ca, false);
	}
	return finish(st, out);
}

void
tls_context_free(TlsContext *t)
{
	if (t != NULL)
		SSL_CTX_free(t->ctx);
	free(t);
}

const TlsValidity *
tls_context_validity(const TlsContext *t)
{
	return &t->validity;
}

#else

bool
tls_built(void)
{
	return false;
}

static Status
not_built(TlsContext **out)
{
	*out = NULL;
	return status_fail(ST_BAD_SETTING, TLS_NOT_BUILT);
}

Status
tls_server_context(const TlsOptions *f, TlsContext **out)
{
	(void) f;
	return not_built(out);
}

Status
tls_client_context(const TlsOptions *f, TlsCheck check, TlsContext **out)
{
	(void) f;
	(void) check;
	return not_built(out);
}

void
tls_context_free(TlsContext *t)
{
	(void) t;
}

const TlsValidity *
tls_context_validity(const TlsContext *t)
{
	static const TlsValidity none;

	(void) t;
	return &none;
}

#endif
