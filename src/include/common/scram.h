/*
 * scram.h - logging in with a password that never travels: SCRAM-SHA-256 (RFC 5802, RFC 7677), both sides.
 *
 * These functions only make and check the messages; the caller does the I/O and supplies the random bytes. A login may
 * be bound to its TLS connection (-PLUS, RFC 9266), so that a man in the middle cannot relay it.
 *
 *   client                                  server
 *   scram_client_begin()   n,,n=USER,r=..   scram_server_begin()
 *   scram_client_answer()  r=..,s=..,i=..   scram_server_challenge()
 *   scram_client_answer()  c=..,r=..,p=..   scram_server_finish()
 *   scram_client_check()   v=..             scram_server_finish()
 *
 * The client knows the password, or what PBKDF2 derives from it. The server stores only ScramKeys, which alone do not
 * let a thief log in. Each side may trust the other only after its own last step has returned OK.
 */
#ifndef COMMON_SCRAM_H
#define COMMON_SCRAM_H

#include "common/sha256.h"

#define SCRAM_SALT 16                      /* bytes that kvd takes for a salt */
#define SCRAM_NONCE 18                     /* random bytes that each side contributes */
#define SCRAM_USER_MAX 63                  /* bytes of a user's name */
#define SCRAM_TEXT_MAX 1024                /* bytes of a text: longer ones are refused */
#define SCRAM_UNBOUND ((Slice){ NULL, 0 }) /* instead of a binding: none */
/* The client has one, but the server offered none. */
#define SCRAM_NOT_OFFERED ((Slice){ (const uint8_t *) "", 0 })
/*
 * Rounds of PBKDF2: for passwords that are random, for those that people choose; and what a client agrees to. With
 * fewer, whoever passes for the server could find out a password from one proof.
 */
#define SCRAM_ROUNDS_RANDOM 4096
#define SCRAM_ROUNDS_MIN 4096
#define SCRAM_ROUNDS_TYPED 15000
#define SCRAM_ROUNDS_MAX 1000000

/* PBKDF2-HMAC-SHA-256: "SaltedPassword" of the RFC. rounds: from 1 on; 4096 take some milliseconds. */
void scram_salt(Slice password, Slice salt, uint32_t rounds, uint8_t salted[SHA256_SIZE]);
/* The same in steps. Wipe it after use. */
typedef struct ScramSalting {
	HmacKey key;
	uint8_t last[SHA256_SIZE], salted[SHA256_SIZE];
	uint32_t left; /* rounds until `salted` is the result */
} ScramSalting;
void scram_salt_begin(ScramSalting *s, Slice password, Slice salt, uint32_t rounds);
void scram_salt_step(ScramSalting *s, uint32_t most_rounds);

/* What a server keeps of a password. */
typedef struct ScramKeys {
	uint8_t stored[SHA256_SIZE]; /* proves a client */
	uint8_t server[SHA256_SIZE]; /* proves the server */
} ScramKeys;
void scram_keys(const uint8_t salted[SHA256_SIZE], ScramKeys *out);

/* ---- the server's side. All zero before it begins; scram_server_end() after any step, as often as one likes. */
typedef struct ScramServer {
	char user[SCRAM_USER_MAX + 1]; /* as the client gave it: any bytes but zeros */
	Buf said;                      /* so far, as both sides prove it */
	Buf nonce;                     /* of the client, then of both */
	Buf binding;                   /* what c= has to be */
	bool bound;
	int matched; /* after scram_server_finish() has returned OK: which of the keys fit */
} ScramServer;
/*
 * The client's first text. binding: what only the two ends of this connection know (tls-exporter), SCRAM_UNBOUND: that
 * is not offered. BAD_REQUEST: it is no such text, or asks for what is not offered. FOREIGN: the client was told that
 * nothing is offered, by somebody who is not this server.
 */
KV_CHECK Status scram_server_begin(ScramServer *s, Slice text, Slice binding);
/* Append the answer. nonce: printable, without a comma. */
KV_CHECK Status scram_server_challenge(ScramServer *s, Slice nonce, Slice salt, uint32_t rounds, Buf *out);
/*
 * The client's last text. OK: it knows a password of which these are the keys, and the answer has been appended.
 * BAD_REQUEST; FOREIGN: it logs in to another connection; LOGIN_FAILED, after the same time for each n, 0 to 2.
 */
KV_CHECK Status scram_server_finish(ScramServer *s, Slice text, const ScramKeys *keys, int n, Buf *out);
void scram_server_end(ScramServer *s);

/* ---- the client's side, likewise */
typedef struct ScramClient {
	Buf said, nonce;
	Buf binding; /* c= */
	bool bound;
	Buf salt; /* scram_client_challenge() */
	uint32_t rounds;
	uint8_t signature[SHA256_SIZE]; /* with which the server has to answer */
} ScramClient;
/*
 * Append the first text. user: at most SCRAM_USER_MAX bytes; nonce: printable, without a comma; binding: as for the
 * server, which has to offer it.
 */
KV_CHECK Status scram_client_begin(ScramClient *c, const char *user, Slice nonce, Slice binding, Buf *out);
/* The server's first text: after this, `salt` and `rounds` are for scram_salt(). PROTOCOL. */
KV_CHECK Status scram_client_challenge(ScramClient *c, Slice text);
/* Append the last text. */
KV_CHECK Status scram_client_answer(ScramClient *c, const uint8_t salted[SHA256_SIZE], Buf *out);
/* The server's last text. PROTOCOL: it does not know the user's keys, so it is not the server. Tell it nothing. */
KV_CHECK Status scram_client_check(const ScramClient *c, Slice text);
void scram_client_end(ScramClient *c);

#endif
