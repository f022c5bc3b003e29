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
 * Make the proof of one side, the client's or the server's, or check it: false if it is wrong. It has to depend on
 * SSL_export_keying_material(), so that it is good for this connection only.
 */
typedef bool (*TlsProof)(SSL *ssl, bool of_client, bool check, uint8_t proof[TLS_PROOF]);

struct TlsContext {
	SSL_CTX *ctx;
	TlsCheck check;           /* of a client */
	const char *protocol;     /* the same: static; NULL: any */
	TlsValidity validity;     /* of a server */
	const char *failure_hint; /* what a handshake that fails means, static; NULL: what OpenSSL says */
	TlsProof prove;           /* what else both sides prove where certificates were shown; NULL: nothing */
};

#define TLS_WHY_MAX 400

/* Conn.own of an encrypted connection. */
typedef struct Tls {
	SSL *ssl;
	Buf in, out;
	size_t in_at, out_at;
	size_t owed;
	bool ready;  /* the handshake is done */
	bool sealed; /* another process sends what tls_seal() gave it: until the next send nothing leaves here */
	bool ended;  /* reading has met the other side's goodbye, or a failure: the next read reports it */
	bool client;
	bool prefers_h2;          /* tls_prefer_h2() */
	const char *failure_hint; /* TlsContext's */
	TlsProof prove;
	bool proved;              /* ours has been sent */
	uint8_t heard[TLS_PROOF]; /* of theirs */
	size_t heard_len;
	const char *protocol; /* that the server has to agree to; NULL: any */
	bool patient;         /* calls may wait where the socket does; not within tls_handshake() */
	bool strange;         /* a server's first bytes were not TLS: they are in `in` */
	char why[TLS_WHY_MAX];
} Tls;

/* ---- tls.c */
/* OpenSSL's words for its last error. */
const char *tls_reason(void);

/* ---- tls_files.c: BAD_SETTING says what is wrong with a file */
KV_CHECK Status tls_use_certificate(TlsContext *t, const TlsOptions *f);
KV_CHECK Status tls_use_ca(TlsContext *t, const char *ca, bool server);

/* ---- tls_validity.c */
/* Fill in t->validity, after the files of `f` were loaded. */
void tls_find_validity(TlsContext *t, const TlsOptions *f);

/* ---- tls_conn.c: bytes in and out */
extern const ConnKind conn_tls;
/* A connection's state; came: what was received already. NULL: no memory. */
Tls *tls_new(const TlsContext *context, Slice came);
void tls_free(Tls *t);
/* The text of a failure, kept with the connection: a callback of OpenSSL's knows more than its error code. */
void tls_note(SSL *ssl, const char *fmt, ...) KV_PRINTF(2, 3);
/* The connection cannot go on: -1, with errno and the reason. */
ssize_t tls_broken(Conn *c);
/* Send everything that is to be sent. 1: it has left; else as send(2). how: its flags. */
ssize_t tls_flush(Conn *c, int how);
/* More of what has come. REQUIRES that OpenSSL has taken all that was there. As recv(2). */
ssize_t tls_fill(Conn *c);
/* -1. After EAGAIN the socket has to be ready for `needs` first. */
ssize_t tls_waits(Conn *c, int needs, bool receiving);
static inline int
tls_flags(const Tls *t)
{
	return MSG_NOSIGNAL | (t->patient ? 0 : MSG_DONTWAIT);
}

/* ---- tls_handshake.c */
/* Go on with the handshake. 1: it is done; else what recv or send has to return. */
ssize_t tls_shake(Conn *c, bool receiving);
/* NULL: a plain connection, or the handshake is not done. */
SSL *tls_ssl(const Conn *c);

/* ---- tls_verify.c */
/* For SSL_CTX_set_verify(): believes what OpenSSL believes, and notes why it does not. */
int tls_verify(int ok, X509_STORE_CTX *store);
/* Seconds since 1970 of a certificate's time. */
int64_t tls_seconds(const ASN1_TIME *t);
#define TLS_NAMES_MAX 160
/* The whole name of a subject or issuer, such as "CN = My CA". Returns `out`. */
const char *tls_name_of(const X509_NAME *n, char out[TLS_NAMES_MAX]);

#endif
