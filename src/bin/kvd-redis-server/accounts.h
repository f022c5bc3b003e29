/*
 * accounts.h - what accounts.c, passwords.c and records.c share. The launcher's other files use launcher.h.
 */
#ifndef LAUNCHER_ACCOUNTS_H
#define LAUNCHER_ACCOUNTS_H

#include "common/kv_assert.h"
#include "launcher.h"

/* The most passwords that the record of a line remembers. */
#define KNOWN_PASSWORDS_MAX 16

/* A stored user, and what its line was when the launcher last applied it. */
typedef struct Stored {
	const char *name;
	/* The server's description of the user, or "" if it has none. */
	const char *shown;
	/* The record of the line, or "" if nothing shows that the stored user ever agreed with it. */
	const char *recorded;
} Stored;

typedef enum PasswordOrigin {
	PASSWORD_OF_LINE,
	PASSWORD_SET,
	/* A password of the line that CONFIG SET has replaced until the next start. */
	PASSWORD_PAUSED,
	PASSWORD_REVOKED
} PasswordOrigin;

typedef struct KnownPassword {
	PasswordOrigin origin;
	/* The verifier is "" for a paused or revoked password. */
	const char *digest, *verifier;
} KnownPassword;

/* What is to become of a user's passwords. */
typedef struct Passwords {
	/* Says whether the line's passwords come from redis.conf or from CONFIG SET. */
	PasswordOrigin origin;
	/* Only the passwords are used: those of the line that were not revoked. */
	AclUser wanted;
	/* The line has a revoked password; the stored passwords have to change. */
	bool has_revoked, writes;
	/* The number of stored passwords that no line has brought. */
	int foreign;
	/* The next record. */
	uint8_t salt[SCRAM_SALT];
	KnownPassword known[KNOWN_PASSWORDS_MAX];
	int n;
} Passwords;

/* Sends a USER request with n changes. Unless `shown` is NULL, *shown gets a newline followed by the answer. */
KV_CHECK Status user_request(kv_client *c, int action, const char *name, const Slice *change, size_t n,
							 const char **shown);

/* Sets *text to the record of this user's line, or to "". */
KV_CHECK Status record_read(const char *store, kv_client *c, const char *name, const char **text);
/* Replaces the record, or removes it if `text` is empty. An unchanged one is not written. */
KV_CHECK Status record_write(const char *store, kv_client *c, const char *name, const char *text);
/* Sets *names to the users whose records the server has, each followed by a newline. */
KV_CHECK Status records_list(kv_client *c, const char **names);

/* Compares the passwords of the line `u` with the stored and the recorded ones. CONFIG SET ends a revocation. */
KV_CHECK Status passwords_review(kv_client *c, const Stored *s, const AclUser *u, PasswordOrigin origin,
								 Passwords *p);
/* Adds the changes that the review has found necessary, and notes the new verifiers in *p. */
KV_CHECK Status passwords_change(Passwords *p, AclChanges *c);
/* Drops all passwords but the revoked ones from the next record. */
void passwords_keep_revoked(Passwords *p);
/* Appends the lines about passwords for the next record. */
KV_CHECK Status passwords_describe(const Passwords *p, Buf *out);

#endif
