/*
 * tls_internal.h - what the files about TLS share.
 *
 * OpenSSL's types stay in these files, so code that uses connections (port/tls.h) builds without that library. A
 * TlsContext is the configuration with which connections begin. A Tls is one connection, with buffers between OpenSSL
 * and the socket (tls_conn.c). A *proof* shows that a node knows the cluster's secret (tls_node.c).
 */
#ifndef PORT_TLS_INTERNAL_H
#define PORT_TLS_INTERNAL_H

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "port/tls.h"

#if OPENSSL_VERSION_NUMBER < 0x30000000L
#define EVP_MD_get_type EVP_MD_type
#endif

#define TLS_PROOF 32
/*
 * A function that makes the proof of one side, the client's or the server's, or verifies it if `check` is set. It
 * returns false for a failure or a wrong proof. The proof has to depend on SSL_export_keying_material(), so that it is
 * valid for this connection only.
 */
typedef bool (*TlsProof)(SSL *ssl, bool of_client, bool check, uint8_t proof[TLS_PROOF]);

struct TlsContext {
	SSL_CTX *ctx;
	/* For a client, this says how the server's certificate is verified. */
	TlsCheck check;
	/* For a client, this is the ALPN name that the server has to agree to, as a static string, or NULL for any. */
	const char *protocol;
	/* For a server, this says when and for what its certificates are valid. */
	TlsValidity validity;
	/* A static text that explains a failed handshake, or NULL to use OpenSSL's reason. */
	const char *failure_hint;
	/* The further proof that both sides exchange after a handshake with certificates, or NULL if there is none. */
	TlsProof prove;
};

#define TLS_WHY_MAX 400

/* The state of one TLS connection, to which Conn.own points. */
typedef struct Tls {
	SSL *ssl;
	Buf in, out;
	size_t in_at, out_at;
	size_t owed;
	/* The handshake is complete. */
	bool ready;
	/*
	 * Another process is sending the bytes of tls_seal(), so this one must write nothing until its caller's next send.
	 */
	bool sealed;
	/* Decrypting has met the peer's close_notify or a failure, which the next receive reports. */
	bool ended;
	bool client;
	/* ALPN chooses HTTP/2 over HTTP/1.1, because tls_prefer_h2() was called. */
	bool prefers_h2;
	/* This and `prove` are copied from the TlsContext. */
	const char *failure_hint;
	TlsProof prove;
	/* This side's proof has been written. */
	bool proved;
	/* The peer's proof, of which heard_len bytes have arrived. */
	uint8_t heard[TLS_PROOF];
	size_t heard_len;
	/* The ALPN name that the server has to agree to, or NULL for any. */
	const char *protocol;
	/* System calls may block if the socket is a blocking one. tls_handshake() clears this while it runs. */
	bool patient;
	/* The server's first bytes were not TLS. They are kept in `in`. */
	bool strange;
	char why[TLS_WHY_MAX];
} Tls;

/* ---- tls.c */
/* Returns OpenSSL's description of its last error. */
const char *tls_reason(void);

/* ---- tls_files.c. Both load files into a context, and return BAD_SETTING with what is wrong with a file. */
KV_CHECK Status tls_use_certificate(TlsContext *t, const TlsOptions *f);
KV_CHECK Status tls_use_ca(TlsContext *t, const char *ca, bool server);

/* ---- tls_validity.c */
/* Fill in t->validity, after the files of `f` were loaded. */
void tls_find_validity(TlsContext *t, const TlsOptions *f);

/* ---- tls_conn.c: bytes in and out */
extern const ConnKind conn_tls;
/*
 * Allocates the state of a TLS connection. `came` has the bytes that were already received. Returns NULL without
 * memory.
 */
Tls *tls_new(const TlsContext *context, Slice came);
void tls_free(Tls *t);
/*
 * Stores the reason for a failure with the connection, unless it has one already. OpenSSL's callbacks use this, because
 * they know more than its error code.
 */
void tls_record_failure(SSL *ssl, const char *fmt, ...) KV_PRINTF(2, 3);
/* Records in Conn.why the reason why TLS has failed, sets errno to EPROTO, and returns -1. */
ssize_t tls_broken(Conn *c);
/*
 * Sends all encrypted bytes that wait in Tls.out, with `how` as the flags of send(2). Returns 1 when all have left, or
 * -1 with errno.
 */
ssize_t tls_flush(Conn *c, int how);
/*
 * Receives more encrypted bytes into Tls.in, and returns what recv(2) does. REQUIRES that OpenSSL has consumed the
 * earlier ones.
 */
ssize_t tls_fill(Conn *c);
/*
 * Returns -1. If errno is EAGAIN, it first records that the receive or send needs the socket to be ready for `needs`.
 */
ssize_t tls_waits(Conn *c, int needs, bool receiving);
static inline int
tls_flags(const Tls *t)
{
	return MSG_NOSIGNAL | (t->patient ? 0 : MSG_DONTWAIT);
}

/* ---- tls_handshake.c */
/*
 * Continues the handshake. Returns 1 when it is complete, and otherwise the value that the receive or send has to
 * return.
 */
ssize_t tls_shake(Conn *c, bool receiving);
/* Returns OpenSSL's object for the connection, or NULL if it has no TLS or its handshake is not complete. */
SSL *tls_ssl(const Conn *c);

/* ---- tls_verify.c */
/* The callback for SSL_CTX_set_verify(). It keeps OpenSSL's verdict, and records a helpful reason for a rejection. */
int tls_verify(int ok, X509_STORE_CTX *store);
/* Converts a certificate's time to seconds since 1970. */
int64_t tls_seconds(const ASN1_TIME *t);
#define TLS_NAMES_MAX 160
/* Writes the whole name of a subject or issuer, such as "CN = My CA", to `out`. Returns `out`. */
const char *tls_name_of(const X509_NAME *n, char out[TLS_NAMES_MAX]);

#endif
