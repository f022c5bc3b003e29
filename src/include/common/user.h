/*
 * user.h - a user as it is stored: how somebody proves to be it, from where, and what it may do. Pure.
 *
 * Users are internal keys, so they are replicated and backed up like any data. There is a key for each user, one for
 * the *mode*, which says who has to log in, and one for each login token. A *grant* is one permission.
 *
 * Keys of the system keyspace, values little-endian (doc/dev/formats.md):
 *
 *   "\0u" NAME     offset bytes
 *                       0 1     format 1
 *                       1 1     flags
 *                       2 2     grants g
 *                       4 4     rounds of PBKDF2
 *                       8 16    salt
 *                      24 2*64  ScramKeys of the newer and of the older password, zeros: none
 *                     152 8     valid until, ms since 1970; 0: always
 *                               With USER_NO_FLUSH: 1 + seconds. Older releases then take the user for expired
 *                     160 2     most connections; 0: any number
 *                     162 2     networks a
 *                     164 a*18  family 4 or 6, bits, address
 *                       . g *   rights, kind, length (2), bytes
 *   "\0a"               0 1     format 1
 *                       1 1     mode
 *                       2 6     0
 *                       8 32    the cluster's secret for names that are nobody's
 *   "\0t" SHA-256       0 1     format 1
 *                       1 7     0
 *                       8 8     valid until, ms since 1970; 0: always
 *                      16 .     the user's name
 */
#ifndef COMMON_USER_H
#define COMMON_USER_H

#include "common/coding.h"
#include "common/scram.h"

enum { USER_TAG = 'u', USER_TAG_MODE = 'a', USER_TAG_TOKEN = 't' };
#define USER_KEY_MAX (2 + SCRAM_USER_MAX)
#define USER_MODE_KEY "\0a"
#define USER_MODE_KEY_SIZE 2
#define USER_MODE_SIZE 40
#define USER_TOKEN_KEY_SIZE (2 + SHA256_SIZE)
#define USER_TOKEN_HEAD 16

/* Who has to log in. Stored: never renumber. */
typedef enum UserMode {
	USER_MODE_OPEN,    /* nobody */
	USER_MODE_LOCAL,   /* who comes from another machine */
	USER_MODE_REQUIRED /* everybody */
} UserMode;
/* "open"; NULL: none has this number. */
const char *user_mode_name(int mode);
/* False: there is no such mode. */
bool user_mode_parse(Slice name, UserMode *out);

/* What a user may do. Stored: never renumber. The last four are for the cluster, not for keys. */
typedef enum Right {
	RIGHT_READ = 1,
	RIGHT_WRITE = 2,
	RIGHT_ADMIN = 4, /* everything */
	RIGHT_BACKUP = 8,
	RIGHT_MONITOR = 16,
	RIGHT_SCRIPT = 32
} Right;
#define RIGHTS_OF_KEYS (RIGHT_READ | RIGHT_WRITE)
#define RIGHTS_ALL (RIGHTS_OF_KEYS | RIGHT_ADMIN | RIGHT_BACKUP | RIGHT_MONITOR | RIGHT_SCRIPT)

typedef enum GrantKind {
	GRANT_CLUSTER, /* rights that are not about keys */
	GRANT_PREFIX,  /* rights on keys that begin so */
	GRANT_GROUP    /* what this other user may do, but not what that one has by its own groups */
} GrantKind;
typedef struct UserGrant {
	uint8_t kind, rights;
	Slice text; /* prefix or name */
} UserGrant;

typedef struct UserNetwork {
	uint8_t family; /* 4 or 6 */
	uint8_t bits;   /* that count */
	uint8_t address[16];
} UserNetwork;

#define USER_DISABLED 1
#define USER_TLS_ONLY 2
#define USER_CERTIFICATE 4 /* may log in by a certificate that names it */
#define USER_NO_FLUSH 8    /* may not delete many keys at once: backend/deletion.h */
#define USER_CONFINED 16   /* may store data only within size limits */

#define USER_GRANTS_MAX 128
#define USER_PREFIX_MAX 1024 /* bytes of a grant's prefix */
#define USER_NETWORKS_MAX 32
typedef struct User {
	uint8_t flags;
	uint32_t rounds;
	uint8_t salt[SCRAM_SALT];
	ScramKeys keys[2];
	int passwords; /* 0 to 2: so many of these count */
	uint64_t until_ms;
	uint16_t connections;
	int networks, grants;
	UserNetwork network[USER_NETWORKS_MAX];
	UserGrant grant[USER_GRANTS_MAX];
} User;

/* 1 to SCRAM_USER_MAX letters, digits and . _ - @ */
bool user_name_ok(Slice name);
/* The key of a user. name: any that a client may send; out: USER_KEY_MAX bytes. */
Slice user_key(Slice name, uint8_t *out);
/* Slices point into `value`. CORRUPT: damaged, or of a newer release. */
KV_CHECK Status user_decode(Slice value, User *out);
/* Append it. */
KV_CHECK Status user_encode(const User *u, Buf *out);

/* Add a grant or replace the one for the same thing. The text has to live as long as `u`. BATCH_TOO_LARGE. */
KV_CHECK Status user_grant(User *u, UserGrant g);
/* False: there was none. */
bool user_revoke(User *u, GrantKind kind, Slice text);
/* The rights that are not about keys. */
unsigned user_cluster_rights(const User *u);

/* "10.0.0.0/8", "::1": BAD_REQUEST. */
KV_CHECK Status user_network_parse(Slice text, UserNetwork *out);
/* Room for USER_NETWORK_TEXT bytes. */
#define USER_NETWORK_TEXT 64
void user_network_text(const UserNetwork *n, char *out);
/* Is this address (4 or 16 bytes) in the network? */
bool user_network_has(const UserNetwork *n, uint8_t family, const uint8_t *address);

/* The letters of rights on keys: "rw", "r", "w", "-". */
const char *user_letters(unsigned rights);

#endif
