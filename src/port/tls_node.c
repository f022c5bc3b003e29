/*
 * tls_node.c - TLS between nodes, authenticated by the cluster's shared secret and optionally by certificates.
 *
 * Nodes share a secret anyway (peer_secret_file), so they can encrypt without a CA: a key derived from it is a
 * pre-shared key of TLS 1.3 (RFC 8446, 4.2.11). Each connection also exchanges fresh keys, so a later theft of the
 * secret does not reveal recorded traffic. A client sends only a hash that tells which line of the file it uses.
 *
 * With peer_tls = certificate, a node refuses pre-shared keys and demands a certificate, which any node that has
 * peer_ca_file can show. A CA may sign more than the nodes of one cluster, and the handshake does not know which name
 * to expect. So both sides then also send an HMAC, with the secret, of a value that is unique to this connection.
 *
 * Each process makes a client's and a server's OpenSSL context when it needs them, and again when settings or files
 * have changed. The secret is looked up at each handshake.
 */
#include "port/tls.h"

#include <string.h>

#include "common/config.h"
#include "port/secret.h"

#define NAME "kvd node "

/* The values of the setting peer_tls, in their order. */
enum { PEER_TLS_AUTO, PEER_TLS_OFF, PEER_TLS_PREFER, PEER_TLS_REQUIRE, PEER_TLS_CERTIFICATE };

static Status check_contexts(void);

Status
tls_check_nodes(void)
{
	bool certificates = config.peer_ca_file[0] != '\0';

	if (config.peer_tls < PEER_TLS_PREFER && !certificates)
		return ST_OK;
	if (!tls_built())
		return status_fail(ST_BAD_SETTING, "%s: " TLS_NOT_BUILT, certificates ? "peer_ca_file" : "peer_tls");
	if (!secret_known())
		return status_fail(ST_BAD_SETTING, "%s needs a secret: set peer_secret_file, too",
						   certificates ? "peer_ca_file" : "peer_tls");
	if (config.peer_tls == PEER_TLS_CERTIFICATE && !certificates)
		return status_fail(ST_BAD_SETTING,
						   "peer_tls = certificate needs peer_ca_file, tls_cert_file and tls_key_file");
	return check_contexts();
}

TlsNodes
tls_nodes(void)
{
	if (!tls_built() || !secret_known() || config.peer_tls == PEER_TLS_OFF)
		return TLS_NODES_PLAIN;
	if (config.peer_tls == PEER_TLS_AUTO)
		return secret_required() ? TLS_NODES_REQUIRE : TLS_NODES_PREFER;
	return config.peer_tls == PEER_TLS_PREFER ? TLS_NODES_PREFER : TLS_NODES_REQUIRE;
}

bool
tls_from_node(Slice came)
{
	size_t len = sizeof NAME - 1;

	for (size_t i = 0; i + len <= came.len; i++)
		if (memcmp(came.data + i, NAME, len) == 0)
			return true;
	return false;
}

#ifdef WITH_OPENSSL

#include <stdio.h>

#include "file_sign.h"
#include "tls_internal.h"

/*
 * The cipher suites between nodes. A pre-shared key belongs to one hash, SHA-256. With another, the server would ignore
 * the key and look for a certificate.
 */
#define SUITES "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256"
#define UNKNOWN_SECRET "the other side does not know this cluster's secret (peer_secret_file)"
#define NO_CERTIFICATE                                                                                       \
	"one of the two nodes has no certificate that the other one accepts: compare peer_tls, peer_ca_file "    \
	"and "                                                                                                   \
	"tls_cert_file of both nodes"
/*
 * A node that offers no pre-shared key sends this ALPN name (RFC 7301), so that its first bytes still identify it as a
 * node.
 */
#define PROTOCOL "\x0a" NAME "1"
_Static_assert(sizeof PROTOCOL == 1 + 10 + 1, "the first byte is the length");

typedef struct Offer {
	char name[sizeof NAME + 16];
} Offer;

/*
 * Returns the identity of the pre-shared key for the secret number `line`. Different secrets have different identities.
 */
static Offer
name_of(int line)
{
	SecretClaim claim = { "kvd tls name", { { NULL, 0 } } };
	uint8_t hash[SECRET_PROOF];
	Offer o;

	secret_prove(line, &claim, hash);
	snprintf(o.name, sizeof o.name, NAME "%02x%02x%02x%02x%02x%02x%02x%02x", hash[0], hash[1], hash[2],
			 hash[3], hash[4], hash[5], hash[6], hash[7]);
	return o;
}

/* Returns the pre-shared key for the secret number `line`, as an SSL_SESSION, or NULL if there is no memory. */
static SSL_SESSION *
key_of(SSL *ssl, int line)
{
	static const unsigned char aes_128_gcm_sha256[] = { 0x13, 0x01 };
	SecretClaim claim = { "kvd tls key", { { NULL, 0 } } };
	uint8_t key[SECRET_PROOF];
	SSL_SESSION *s = SSL_SESSION_new();

	secret_prove(line, &claim, key);
	if (s != NULL && (SSL_SESSION_set1_master_key(s, key, sizeof key) != 1 ||
					  SSL_SESSION_set_cipher(s, SSL_CIPHER_find(ssl, aes_128_gcm_sha256)) != 1 ||
					  SSL_SESSION_set_protocol_version(s, TLS1_3_VERSION) != 1)) {
		SSL_SESSION_free(s);
		s = NULL;
	}
	secret_wipe(key, sizeof key);
	return s;
}

static int
offer(SSL *ssl, const EVP_MD *hash, const unsigned char **name, size_t *len, SSL_SESSION **key)
{
	/* The offer has to live until the ClientHello is built. */
	static _Thread_local Offer offered;

	*key = NULL;
	if (!secret_known() || config.peer_tls == PEER_TLS_CERTIFICATE ||
		(hash != NULL && EVP_MD_get_type(hash) != NID_sha256))
		return 1;
	offered = name_of(0);
	*name = (const unsigned char *) offered.name;
	*len = strlen(offered.name);
	*key = key_of(ssl, 0);
	return *key != NULL;
}

static int
find(SSL *ssl, const unsigned char *name, size_t len, SSL_SESSION **key)
{
	*key = NULL;
	if (config.peer_tls == PEER_TLS_CERTIFICATE)
		return 1;
	for (int i = 0; secret_known() && i < secret_count(); i++) {
		Offer known = name_of(i);

		if (slice_eq(slice_of(name, len), slice_str(known.name))) {
			*key = key_of(ssl, i);
			return *key != NULL;
		}
	}
	return 1; /* The key is unknown, so the handshake fails unless the client has a certificate. */
}

/* A verify callback that rejects every certificate. Without peer_ca_file, only the secret authenticates a node. */
static int
believe_nobody(int ok, X509_STORE_CTX *store)
{
	(void) ok;
	(void) store;
	return 0;
}

/*
 * The TlsProof between nodes, an HMAC with the cluster's secret. This node makes its proof with the first secret, and
 * accepts one made with any.
 */
static bool
prove(SSL *ssl, bool of_client, bool check, uint8_t proof[TLS_PROOF])
{
	static const char label[] = "EXPORTER-kvd-node";
	uint8_t shared[32];
	SecretClaim claim = { of_client ? "kvd tls client" : "kvd tls server",
						  { { shared, sizeof shared }, { NULL, 0 } } };

	_Static_assert(TLS_PROOF == SECRET_PROOF, "the same");
	if (!secret_known() ||
		SSL_export_keying_material(ssl, shared, sizeof shared, label, sizeof label - 1, NULL, 0, 0) != 1)
		return false;
	if (!check) {
		secret_prove(0, &claim, proof);
		return true;
	}
	if (secret_of_proof(&claim, proof) != SECRET_NONE)
		return true;
	tls_record_failure(ssl, "%s", UNKNOWN_SECRET);
	return false;
}

/* The settings and file states from which a context was made. The context is made again when they change. */
typedef struct Signs {
	int64_t peer_tls;
	FileSigns files; /* The states of the certificate files, or zeros if nodes use no certificates. */
} Signs;

typedef struct Side {
	TlsContext *made;
	Signs signs;
} Side;

static Signs
signs(void)
{
	const char *const names[] = { config.tls_cert_file, config.tls_key_file, config.peer_ca_file };
	Signs s;

	/* Clear the padding, too, because the struct is compared as bytes. */
	memset(&s, 0, sizeof s);
	s.peer_tls = config.peer_tls;
	if (config.peer_ca_file[0] != '\0')
		file_signs(names, &s.files);
	return s;
}

static Status
make(bool client, TlsContext **out)
{
	bool certificates = config.peer_ca_file[0] != '\0';
	TlsOptions o = { .cert = certificates ? config.tls_cert_file : "",
					 .key = certificates ? config.tls_key_file : "",
					 .ca = config.peer_ca_file,
					 .key_may_be_open = tls_own_key_may_be_open() };

	if (certificates && o.cert[0] == '\0' && o.key[0] == '\0')
		return status_fail(ST_BAD_SETTING, "peer_ca_file needs a certificate: set tls_cert_file and "
										   "tls_key_file");
	KV_TRY(client ? tls_client_context(&o, certificates ? TLS_CHECK_CA : TLS_CHECK_NOTHING, out)
				  : tls_server_context(&o, out));
	(*out)->failure_hint = config.peer_tls == PEER_TLS_CERTIFICATE ? NO_CERTIFICATE : UNKNOWN_SECRET;
	(*out)->prove = prove;
	(void) SSL_CTX_set_ciphersuites((*out)->ctx, SUITES);
	if (!client) {
		SSL_CTX_set_alpn_select_cb((*out)->ctx, NULL, NULL);
		SSL_CTX_set_psk_find_session_callback((*out)->ctx, find);
		if (certificates)
			SSL_CTX_set_verify((*out)->ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, tls_verify);
		return ST_OK;
	}
	SSL_CTX_set_psk_use_session_callback((*out)->ctx, offer);
	if (!certificates)
		SSL_CTX_set_verify((*out)->ctx, SSL_VERIFY_PEER, believe_nobody);
	if (config.peer_tls == PEER_TLS_CERTIFICATE)
		(void) SSL_CTX_set_alpn_protos((*out)->ctx, (const uint8_t *) PROTOCOL, sizeof PROTOCOL - 1);
	return ST_OK;
}

/*
 * Returns the context of this side, and makes it again if settings or files have changed. If that fails, the old one
 * stays, and the postmaster reports why.
 */
static const TlsContext *
context(Side *side, bool client)
{
	Signs now = signs();
	TlsContext *next = NULL;

	if (side->made != NULL && memcmp(&now, &side->signs, sizeof now) == 0)
		return side->made;
	side->signs =
		now; /* This is the state before the files are read, so the next call notices a change meanwhile. */
	if (make(client, &next) == ST_OK) {
		tls_context_free(side->made);
		side->made = next;
	}
	return side->made;
}

static Status
check_contexts(void)
{
	TlsContext *t = NULL;

	KV_TRY(make(true, &t));
	tls_context_free(t);
	KV_TRY(make(false, &t));
	tls_context_free(t);
	return ST_OK;
}

const TlsContext *
tls_node_client(void)
{
	static Side side;

	return context(&side, true);
}

const TlsContext *
tls_node_server(void)
{
	static Side side;

	return context(&side, false);
}

bool
tls_node_suffices(const Conn *c)
{
	SSL *ssl = config.peer_tls == PEER_TLS_CERTIFICATE ? tls_ssl(c) : NULL;

	if (conn_is_plain(c))
		return tls_nodes() != TLS_NODES_REQUIRE;
	/* The handshake of an ordinary client has no proof, and a pre-shared key needs no certificate. */
	if (ssl == NULL)
		return config.peer_tls != PEER_TLS_CERTIFICATE;
	return ((const Tls *) c->own)->prove != NULL && !SSL_session_reused(ssl);
}

#else

static Status
check_contexts(void)
{
	return ST_OK;
}

const TlsContext *
tls_node_client(void)
{
	return NULL;
}

const TlsContext *
tls_node_server(void)
{
	return NULL;
}

bool
tls_node_suffices(const Conn *c)
{
	(void) c;
	return true;
}

Status
tls_check_name(const Conn *c, const char *node)
{
	(void) c;
	(void) node;
	return ST_OK;
}

#endif
