/*
 * tls.h - encrypted connections: a kind of connection (port/conn.h), made with OpenSSL.
 *
 * The rest of kvd should not depend on OpenSSL, or care whether a connection is encrypted. So TLS is started on an
 * existing Conn, which is then used by the same rules as a plain one. Its socket may block or not.
 *
 * A *context* is the configuration with which connections begin: this side's certificate and key, and the CAs that it
 * trusts. It may be freed while they last. In a build without OpenSSL (make WITH_OPENSSL=no), making a
 * context fails with a message that says so.
 */
#ifndef PORT_TLS_H
#define PORT_TLS_H

#include "common/bytes.h"
#include "port/conn.h"

typedef struct TlsContext TlsContext;

/* The protocol names that a kvd server accepts in ALPN (RFC 7301). */
#define TLS_ALPN_KVD "kvd/1"
#define TLS_ALPN_HTTP "http/1.1"
#define TLS_ALPN_H2 "h2"

/* This value of TlsOptions.ca selects the CAs that the operating system trusts. */
#define TLS_SYSTEM_CA "system"

/* The options for making a TlsContext. The files are in PEM format, and an empty name means no file. */
typedef struct TlsOptions {
	/*
	 * The files with this side's certificate, followed by its chain, and with its key. If `key` is empty, `cert` has
	 * the key, too.
	 */
	const char *cert, *key;
	/* The file of the trusted CAs. A server that has one asks its clients for their certificates. */
	const char *ca;
	/* Accept a key file that users other than its owner can access. */
	bool key_may_be_open;
	/* Accept TLS 1.2 as well as 1.3. */
	bool tls12;
	/* For a client, this is the TLS_ALPN_... name that the server has to agree to, or NULL to offer none. */
	const char *protocol;
} TlsOptions;

/* How a client verifies the server's certificate. */
typedef enum TlsCheck {
	/* Any certificate is accepted, so the connection is encrypted, but the server is not authenticated. */
	TLS_CHECK_NOTHING,
	/* The certificate has to be signed by a trusted CA, and valid now. The caller has to check whose it is. */
	TLS_CHECK_CA,
	/* The certificate has to be signed by a trusted CA, valid now, and issued for the host that was asked for. */
	TLS_CHECK_NAME
} TlsCheck;

bool tls_built(void);
#define TLS_NOT_BUILT                                                                                        \
	"this program was built without TLS. Install OpenSSL's headers and pkg-config (on Debian: libssl-dev, "  \
	"pkg-config), then run make again"
/*
 * These two make a context, which the caller frees. They return BAD_SETTING, with the file's name, if a file is
 * unreadable or not PEM, if certificate and key do not match, or if other users may read the key.
 */
KV_CHECK Status tls_server_context(const TlsOptions *f, TlsContext **out);
KV_CHECK Status tls_client_context(const TlsOptions *f, TlsCheck check, TlsContext **out);
/* Frees a context, which may be NULL. */
void tls_context_free(TlsContext *t);

typedef struct TlsLimit {
	/* The time of the limit, in seconds since 1970. */
	int64_t at;
	/* A description of the certificate that sets the limit, for the log. */
	char what[448];
} TlsLimit;

/* When, and for which uses, the other side of a connection will accept this side's certificates. */
typedef struct TlsValidity {
	/* The latest start of validity among the certificates of the chain. */
	TlsLimit begins;
	/* The earliest expiry among the chain and the trusted CAs. ends.at is 0 if there is no certificate. */
	TlsLimit ends;
	/* The key usage of this side's certificate rules out TLS servers, or TLS clients. */
	bool not_for_servers, not_for_clients;
	bool names_no_host;
} TlsValidity;
/* Returns the validity of the certificates in a server's context. The result lives as long as the context. */
const TlsValidity *tls_context_validity(const TlsContext *t);

#define TLS_FIRST_BYTE 0x16

/* Returns whether the first bytes of a connection begin a TLS handshake. It needs at least two bytes to say yes. */
static inline bool
tls_begins(Slice came)
{
	return came.len >= 2 && came.data[0] == TLS_FIRST_BYTE && came.data[1] == 0x03;
}

/*
 * Returns whether the first bytes of a TLS connection contain a whole record, or announce a longer one than TLS allows.
 */
static inline bool
tls_first_record_ends(Slice came)
{
	size_t len = came.len >= 5 ? (size_t) came.data[3] << 8 | came.data[4] : 0;

	return came.len >= 5 + len || len > 16384;
}

/* Does a client offer this protocol (ALPN) in its first record? */
bool tls_offers(Slice hello, const char *protocol);

/* Frees the empty TLS buffers of an idle connection. It does nothing for a connection without TLS. */
void tls_rest(Conn *c);
/*
 * Makes conn_close() send no TLS close_notify, so that the peer sees the end only when the last copy of the socket is
 * closed. It does nothing for a connection without TLS.
 */
void tls_omit_goodbye(Conn *c);

/*
 * These two start TLS on a connection, as server or as client. The first receives and sends do the handshake. `came`
 * has the bytes that the server has already received, and `host` is the name that the client wants to reach. After
 * OUT_OF_MEMORY the connection is unchanged.
 */
KV_CHECK Status tls_accept(Conn *c, const TlsContext *t, Slice came);
KV_CHECK Status tls_connect(Conn *c, const TlsContext *t, const char *host);
/* Makes the handshake choose HTTP/2 instead of HTTP/1.1 if the client offers both. Call it after tls_accept(). */
void tls_prefer_h2(Conn *c);
/*
 * Completes the TLS handshake now, whether the socket blocks or not. Returns CLOSED if it fails or the peer leaves, and
 * TIMEOUT at the monotonic time until_ns.
 */
KV_CHECK Status tls_handshake(Conn *c, uint64_t until_ns);
/*
 * Returns the protocol that ALPN has selected, one of TLS_ALPN_..., or "" if the client named none or the handshake is
 * not done.
 */
const char *tls_protocol(const Conn *c);
/*
 * Copies the common name of the client's certificate to `out`, with a NUL. Returns false if there is no certificate, or
 * it does not have exactly one such name of less than `size` bytes.
 */
bool tls_user(const Conn *c, char *out, size_t size);
/* Has the other side shown a certificate? The handshake has verified it. */
bool tls_has_certificate(const Conn *c);
/*
 * tls_binding() writes this many bytes that only the two ends of the connection know (tls-exporter, RFC 9266). It
 * returns false unless the connection uses TLS 1.3.
 */
#define TLS_BINDING 32
bool tls_binding(const Conn *c, uint8_t out[TLS_BINDING]);
/*
 * After a client's handshake has failed because the server did not answer with TLS, returns the server's bytes.
 * Otherwise the result is empty.
 */
Slice tls_heard(const Conn *c);

/*
 * ---- between nodes. The cluster's secret (port/secret.h) authenticates both sides, so no certificate is needed. If
 * the setting peer_tls asks for certificates, the handshake proves the secret as well.
 */
typedef enum TlsNodes {
	/* Connections between nodes are not encrypted. */
	TLS_NODES_PLAIN,
	/* A node connects with TLS, and falls back to a plain connection. It accepts both kinds. */
	TLS_NODES_PREFER,
	TLS_NODES_REQUIRE
} TlsNodes;
/*
 * Returns whether connections between nodes use TLS. That depends on peer_tls, on the build, and on whether a secret is
 * loaded.
 */
TlsNodes tls_nodes(void);
/*
 * Checks the settings for TLS between nodes. Returns BAD_SETTING if they cannot work, or one of their files is
 * unusable. Call it after secret_load().
 */
KV_CHECK Status tls_check_nodes(void);
/*
 * These two return the context for connecting to another node, and for accepting one. It is valid until the next call.
 * Changed files are loaded at once, and the old context stays if they are unusable. They return NULL without memory, a
 * usable certificate, or OpenSSL.
 */
const TlsContext *tls_node_client(void);
const TlsContext *tls_node_server(void);

/*
 * Starts TLS on a connection to another node, if peer_tls asks for it. `plain` says that this node has refused TLS
 * before. The first receives and sends do the handshake. Returns false if TLS is needed and cannot be started.
 */
static inline bool
tls_connect_node(Conn *c, const char *host, bool plain)
{
	const TlsContext *t;

	if (tls_nodes() == TLS_NODES_PLAIN || (plain && tls_nodes() == TLS_NODES_PREFER))
		return true;
	t = tls_node_client();
	return t != NULL && tls_connect(c, t, host) == ST_OK;
}

/*
 * Checks that the peer's certificate has `node` as a DNS name, and returns BUSY if not. Returns OK if the peer has
 * shown no certificate, as when the secret alone has authenticated it.
 */
KV_CHECK Status tls_check_name(const Conn *c, const char *node);
/*
 * Returns whether the connection is as secure as peer_tls demands between nodes: encrypted, or also with a node's
 * certificate (rule C12: nodes with a secret accept no plain text).
 */
bool tls_node_suffices(const Conn *c);
/*
 * Returns whether the first TLS record claims to come from a node. Any client can claim that, so only the handshake
 * proves it.
 */
bool tls_from_node(Slice came);

/* ---- the server's context for clients, from the settings tls and tls_..., in each process that accepts clients */
/*
 * Loads the server's certificate, key and CAs if these files or their settings have changed since the last call. If
 * they are unusable, it returns BAD_SETTING once, and the old context stays until they change again. So a certificate
 * and its key can be replaced one after the other.
 */
KV_CHECK Status tls_own_load(void);
const char *tls_own_key_file(void);
/*
 * Returns whether the server's key file may be open to other users. That is so under kvd-redis-server, because Redis
 * accepts it, and on a read-only mount, where the mode cannot be changed.
 */
bool tls_own_key_may_be_open(void);
/* Returns the context that tls_own_load() has made for clients, or NULL if the server offers them no TLS. */
const TlsContext *tls_own(void);
/*
 * Sets *out to the validity of the context for clients or of that for nodes, whichever expires first. It is all zeros
 * if neither has a certificate.
 */
void tls_own_validity(TlsValidity *out);
/*
 * Returns when the first of the server's certificates and trusted CAs expires, in seconds since 1970, or 0 if it has
 * none.
 */
int64_t tls_own_ends(void);

#endif
