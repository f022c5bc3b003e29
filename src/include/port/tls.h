/*
 * tls.h - encrypted connections: a kind of connection (port/conn.h), made with OpenSSL.
 *
 * The rest of kvd should not depend on OpenSSL, or care whether a connection is encrypted. So TLS is started on an
 * existing Conn, which is then used by the same rules as a plain one. Its socket may block or not.
 *
 * A *context* is the configuration with which connections begin: this side's certificate and key, and the CAs that it
 * trusts ("believes"). It may be freed while they last. In a build without OpenSSL (make WITH_OPENSSL=no), making a
 * context fails with a message that says so.
 */
#ifndef PORT_TLS_H
#define PORT_TLS_H

#include "common/bytes.h"
#include "port/conn.h"

typedef struct TlsContext TlsContext;

/* The protocol names of ALPN (RFC 7301) that a server of ours knows. */
#define TLS_ALPN_KVD "kvd/1"
#define TLS_ALPN_HTTP "http/1.1"
#define TLS_ALPN_H2 "h2"

#define TLS_SYSTEM_CA "system" /* TlsOptions.ca: those that the system believes */

/* Of a context. Files are PEM, "": none. */
typedef struct TlsOptions {
	const char *cert, *key; /* this side's; the chain follows the certificate. No key: `cert` holds it, too */
	const char *ca;         /* whose certificates are believed. A server then asks its clients for theirs */
	bool key_may_be_open;   /* to other users than its owner */
	bool tls12;             /* version 1.2 will do; else only 1.3 */
	/* Of a client: TLS_ALPN_..., which the server has to agree to; NULL: it is not told. */
	const char *protocol;
} TlsOptions;

/* How a client looks at the server's certificate. */
typedef enum TlsCheck {
	TLS_CHECK_NOTHING, /* encrypted, but with whom? */
	TLS_CHECK_CA,      /* signed by one that is believed, and valid now; whose it is the caller has to see */
	TLS_CHECK_NAME     /* signed by one that is believed, valid now, and for the host that was asked for */
} TlsCheck;

bool tls_built(void);
#define TLS_NOT_BUILT                                                                                        \
	"this program was built without TLS. Install OpenSSL's headers and pkg-config (on Debian: libssl-dev, "  \
	"pkg-config), then run make again"
/*
 * BAD_SETTING names the file and what is wrong with it: unreadable, no PEM, certificate and key do not belong together,
 * a key that others may read.
 */
KV_CHECK Status tls_server_context(const TlsOptions *f, TlsContext **out);
KV_CHECK Status tls_client_context(const TlsOptions *f, TlsCheck check, TlsContext **out);
/* NULL is allowed. */
void tls_context_free(TlsContext *t);

typedef struct TlsLimit {
	int64_t at;     /* seconds since 1970 */
	char what[448]; /* the certificate that sets the limit, in words for the log */
} TlsLimit;

/* What the other side of a connection will find when it checks certificates. */
typedef struct TlsValidity {
	TlsLimit begins; /* the last beginning in the chain */
	TlsLimit ends;   /* the first end in the chain and among the trusted CAs; at 0: there is no certificate */
	bool not_for_servers, not_for_clients; /* by the uses that the own certificate names */
	bool names_no_host;
} TlsValidity;
/* Of a server's context. Valid as long as the context is. */
const TlsValidity *tls_context_validity(const TlsContext *t);

#define TLS_FIRST_BYTE 0x16

/* Do these first bytes begin TLS? At least two. */
static inline bool
tls_begins(Slice came)
{
	return came.len >= 2 && came.data[0] == TLS_FIRST_BYTE && came.data[1] == 0x03;
}

/* Do these first bytes of TLS hold a whole record, or announce a longer one than TLS allows? */
static inline bool
tls_first_record_ends(Slice came)
{
	size_t len = came.len >= 5 ? (size_t) came.data[3] << 8 | came.data[4] : 0;

	return came.len >= 5 + len || len > 16384;
}

/* Does a client offer this protocol (ALPN) in its first record? */
bool tls_offers(Slice hello, const char *protocol);

/* Give back the empty buffers of a connection that is idle. It need not be encrypted. */
void tls_rest(Conn *c);
/* Closing it will send nothing, so the other end waits for the last copy of the socket. It need not be encrypted. */
void tls_omit_goodbye(Conn *c);

/*
 * From now on the connection is encrypted; the first calls do the handshake. A server passes on what it has received
 * already. The client names the host that it wants to reach. OUT_OF_MEMORY leaves the connection as it was.
 */
KV_CHECK Status tls_accept(Conn *c, const TlsContext *t, Slice came);
KV_CHECK Status tls_connect(Conn *c, const TlsContext *t, const char *host);
/* After tls_accept(): a client that offers both versions of HTTP gets HTTP/2. Otherwise it gets HTTP/1.1. */
void tls_prefer_h2(Conn *c);
/*
 * Do the handshake now, whether the socket blocks or not. CLOSED: it failed, or the other side left. TIMEOUT: until_ns
 * (monotonic) has passed.
 */
KV_CHECK Status tls_handshake(Conn *c, uint64_t until_ns);
/* The protocol agreed on, one of TLS_ALPN_...; "" when the client named none, or before the handshake. */
const char *tls_protocol(const Conn *c);
/*
 * Whom the client's certificate names: its common name, NUL-terminated. False: it has shown none, or that is not one
 * name of less than `size` bytes.
 */
bool tls_user(const Conn *c, char *out, size_t size);
/* Has the other side shown a certificate? The handshake has verified it. */
bool tls_has_certificate(const Conn *c);
/*
 * 32 bytes that only the two ends of this connection know (tls-exporter, RFC 9266). False: it is not encrypted, or by
 * an older version of TLS.
 */
#define TLS_BINDING 32
bool tls_binding(const Conn *c, uint8_t out[TLS_BINDING]);
/* On the client's side, after the handshake failed: what the other side said instead, if that is not TLS. */
Slice tls_heard(const Conn *c);

/*
 * ---- between nodes: the cluster's secret (port/secret.h) proves both sides, and no certificate is needed. Where the
 * setting peer_tls asks for certificates, the secret is proved as well, within the handshake.
 */
typedef enum TlsNodes {
	TLS_NODES_PLAIN,  /* no node encrypts */
	TLS_NODES_PREFER, /* connect encrypted, else plain; take both */
	TLS_NODES_REQUIRE
} TlsNodes;
/* As the setting peer_tls says, and what this process knows. */
TlsNodes tls_nodes(void);
/* BAD_SETTING: the settings ask for what cannot be, or something is wrong with their files. After secret_load(). */
KV_CHECK Status tls_check_nodes(void);
/*
 * For tls_connect() and tls_accept(). New files count at once; while something is wrong with them, the old ones. NULL:
 * no memory, no certificate that can be used, or built without OpenSSL. Valid until the next call.
 */
const TlsContext *tls_node_client(void);
const TlsContext *tls_node_server(void);

/* Begin TLS to another node, as peer_tls says. plain: it has refused TLS. The handshake is done by the first calls. */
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
 * Is the node at the other end the one of this name, as far as certificates can tell? BUSY says what its certificate is
 * for; OK also when the secret alone has proved it.
 */
KV_CHECK Status tls_check_name(const Conn *c, const char *node);
/* Is the connection encrypted, and has it shown a node's certificate, as far as peer_tls asks for that (rule C12)? */
bool tls_node_suffices(const Conn *c);
/* Does a node offer its secret in this first record of TLS? Anybody can say so; the handshake tells. */
bool tls_from_node(Slice came);

/* ---- a server's own, as the settings tls... say: in each process that meets clients */
/*
 * Read the files, if they or the settings have changed since the last call. BAD_SETTING: something is wrong with them,
 * told once; what was in force stays until they change again. So a certificate and a key that are replaced one after
 * the other do no harm.
 */
KV_CHECK Status tls_own_load(void);
const char *tls_own_key_file(void);
/* Redis takes a key that others can read, and nobody can change the mode of one on a read-only mount. */
bool tls_own_key_may_be_open(void);
/* NULL: clients have to do without. */
const TlsContext *tls_own(void);
/* Of the contexts for clients and for nodes together. All zero: neither clients nor nodes are shown a certificate. */
void tls_own_validity(TlsValidity *out);
/* Its ends.at. */
int64_t tls_own_ends(void);

#endif
