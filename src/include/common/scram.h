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

/* The bytes of a salt that kvd generates. */
#define SCRAM_SALT 16
/* The random bytes that each side contributes to the nonce. */
#define SCRAM_NONCE 18
/* The longest user name, in bytes. */
#define SCRAM_USER_MAX 63
/* The longest SCRAM message that is accepted, in bytes. */
#define SCRAM_TEXT_MAX 1024
/* Pass this as `binding` for a login without channel binding. */
#define SCRAM_UNBOUND ((Slice) { NULL, 0 })
/* A client passes this as `binding` if it supports channel binding, but the server has not offered it. */
#define SCRAM_NOT_OFFERED ((Slice) { (const uint8_t *) "", 0 })
/*
 * The rounds of PBKDF2 for generated passwords (RANDOM) and for those that people choose (TYPED). A client accepts from
 * MIN to MAX rounds. With fewer, a false server could find out a password from one proof.
 */
#define SCRAM_ROUNDS_RANDOM 4096
#define SCRAM_ROUNDS_MIN 4096
#define SCRAM_ROUNDS_TYPED 15000
#define SCRAM_ROUNDS_MAX 1000000

/* Computes PBKDF2-HMAC-SHA-256, the RFC's SaltedPassword. `rounds` is at least 1, and 4096 take some milliseconds. */
void scram_salt(Slice password, Slice salt, uint32_t rounds, uint8_t salted[SHA256_SIZE]);
/* The state for computing scram_salt() in several steps. It contains secrets, so wipe it after use. */
typedef struct ScramSalting {
	HmacKey key;
	uint8_t last[SHA256_SIZE], salted[SHA256_SIZE];
	/* The rounds that remain until `salted` is the result. */
	uint32_t left;
} ScramSalting;
void scram_salt_begin(ScramSalting *s, Slice password, Slice salt, uint32_t rounds);
void scram_salt_step(ScramSalting *s, uint32_t most_rounds);

/* What a server keeps of a password. */
typedef struct ScramKeys {
	/* The RFC's StoredKey, with which the server checks a client's proof. */
	uint8_t stored[SHA256_SIZE];
	/* The RFC's ServerKey, with which the server proves itself to the client. */
	uint8_t server[SHA256_SIZE];
} ScramKeys;
void scram_keys(const uint8_t salted[SHA256_SIZE], ScramKeys *out);
/* Writes a password's verifier as the command USER takes it: the rounds, a comma, and the salt and keys in hex. */
#define SCRAM_VERIFIER_TEXT (16 + 2 * (SCRAM_SALT + sizeof(ScramKeys)))
void scram_verifier_text(uint32_t rounds, const uint8_t salt[SCRAM_SALT], const ScramKeys *keys,
						 char out[SCRAM_VERIFIER_TEXT]);
/* Computes the RFC's ClientKey. It proves knowledge of the password, so a server never stores it. */
void scram_client_key(const uint8_t salted[SHA256_SIZE], uint8_t out[SHA256_SIZE]);
/* Is this the ClientKey of the password from which `keys` were made? */
bool scram_is_client_key(const uint8_t key[SHA256_SIZE], const ScramKeys *keys);

/* ---- the server's side. Zero the struct first. scram_server_end() may be called after any step, also repeatedly. */
typedef struct ScramServer {
	/* The user's name as the client has sent it. It may have any bytes except zeros. */
	char user[SCRAM_USER_MAX + 1];
	/* The messages so far, which the proofs of both sides cover (the start of the RFC's AuthMessage). */
	Buf said;
	/* The client's nonce. scram_server_challenge() appends the server's. */
	Buf nonce;
	/* The value that the field c= of the client's last message has to have. */
	Buf binding;
	bool bound;
	/* The index of the keys that matched the proof. It is valid after scram_server_finish() has returned OK. */
	int matched;
} ScramServer;
/*
 * Handles the client's first message. `binding` is the connection's tls-exporter value, or SCRAM_UNBOUND if the server
 * offers no channel binding. Returns BAD_REQUEST if the message is malformed, or asks for a binding that is not
 * offered. Returns FOREIGN if the client was falsely told that none is offered, which suggests a man in the middle.
 */
KV_CHECK Status scram_server_begin(ScramServer *s, Slice text, Slice binding);
/* Appends the server's first message to `out`. `nonce` has to be printable, without a comma. */
KV_CHECK Status scram_server_challenge(ScramServer *s, Slice nonce, Slice salt, uint32_t rounds, Buf *out);
/*
 * Checks the proof in the client's last message against the `n` (0 to 2) passwords in `keys`. If one matches, it
 * appends the server's last message and returns OK. Returns LOGIN_FAILED if none does, after the same time for each n.
 * Returns BAD_REQUEST for a malformed message, and FOREIGN if the login is bound to another connection.
 */
KV_CHECK Status scram_server_finish(ScramServer *s, Slice text, const ScramKeys *keys, int n, Buf *out);
void scram_server_end(ScramServer *s);

/* ---- the client's side. Zero the struct first. scram_client_end() may be called after any step, also repeatedly. */
typedef struct ScramClient {
	Buf said, nonce;
	/* The value for the field c= of the client's last message. */
	Buf binding;
	bool bound;
	/* The salt that the server has sent. scram_client_challenge() sets it and `rounds`. */
	Buf salt;
	uint32_t rounds;
	/* The signature that the server's last message has to contain. */
	uint8_t signature[SHA256_SIZE];
} ScramClient;
/*
 * Appends the client's first message to `out`. `user` has at most SCRAM_USER_MAX bytes, and `nonce` is printable,
 * without a comma. `binding` is the connection's tls-exporter value if the server offers channel binding, and otherwise
 * SCRAM_UNBOUND or SCRAM_NOT_OFFERED.
 */
KV_CHECK Status scram_client_begin(ScramClient *c, const char *user, Slice nonce, Slice binding, Buf *out);
/*
 * Handles the server's first message, and sets c->salt and c->rounds for scram_salt(). Returns PROTOCOL if it is
 * invalid.
 */
KV_CHECK Status scram_client_challenge(ScramClient *c, Slice text);
/* Appends the client's last message, with its proof, to `out`. `salted` is the result of scram_salt(). */
KV_CHECK Status scram_client_answer(ScramClient *c, const uint8_t salted[SHA256_SIZE], Buf *out);
/*
 * Checks the server's last message. Returns PROTOCOL if the server has not proved that it knows the user's keys. It may
 * then be an impostor, so send it nothing more.
 */
KV_CHECK Status scram_client_check(const ScramClient *c, Slice text);
void scram_client_end(ScramClient *c);

#endif
