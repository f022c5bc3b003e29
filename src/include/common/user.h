/*
 * user.h - a user as it is stored: its passwords, its allowed networks, and its permissions. Pure.
 *
 * Users are internal keys, so they are replicated and backed up like any data. There is a key for each user, one for
 * the *mode*, which says who has to log in, and one for each login token. A *grant* is one permission.
 *
 * Keys of the system keyspace, values little-endian (doc/dev/formats.md):
 *
 *   "\0u" NAME     offset bytes
 *                       0 1     format 1, or 2 if user_has_second_format()
 *                       1 1     flags
 *                       2 2     grants g
 *                       4 4     rounds of PBKDF2
 *                       8 16    salt
 *                      24 2*64  ScramKeys of the newer and of the older password, zeros: none
 *                     152 8     valid until, ms since 1970; 0: always
 *                               With USER_NO_FLUSH: 1 + seconds
 *                     160 2     most connections; 0: any number
 *                     162 2     networks a
 *                     164 a*18  family 4 or 6, bits, address
 *                       . g *   permissions, kind, length (2), bytes
 *   "\0a"               0 1     format 1
 *                       1 1     mode
 *                       2 6     0
 *                       8 32    the cluster's secret for names of unknown users
 *   "\0t" SHA-256       0 1     format 1
 *                       1 7     0
 *                       8 8     valid until, ms since 1970; 0: always
 *                      16 .     the user's name
 *   "\0n" NAME          0 1     format 1
 *                       1 .     the text of a note (backend/admin/user_note.c)
 */
#ifndef COMMON_USER_H
#define COMMON_USER_H

#include "common/coding.h"
#include "common/scram.h"

enum { USER_TAG = 'u', USER_TAG_MODE = 'a', USER_TAG_TOKEN = 't', USER_TAG_NOTE = 'n' };
#define USER_KEY_MAX (2 + SCRAM_USER_MAX)
#define USER_MODE_KEY "\0a"
#define USER_MODE_KEY_SIZE 2
#define USER_MODE_SIZE 40
#define USER_TOKEN_KEY_SIZE (2 + SHA256_SIZE)
#define USER_TOKEN_HEAD 16

/* Which clients have to log in. The numbers are stored: never renumber them. */
typedef enum UserMode {
	/* No client has to log in. */
	USER_MODE_OPEN,
	/* Clients on other machines have to log in. */
	USER_MODE_LOCAL,
	/* All clients have to log in. */
	USER_MODE_REQUIRED
} UserMode;
/* Returns the name of a login mode, such as "open", or NULL if no mode has this number. */
const char *user_mode_name(int mode);
/* Finds the login mode with this name. Returns false if there is none. */
bool user_mode_parse(Slice name, UserMode *out);

/*
 * The bits of a user's permissions. The last four apply to the cluster, not to keys. The numbers are stored: never
 * renumber them.
 */
typedef enum Right {
	PERM_READ = 1,
	PERM_WRITE = 2,
	/* An administrator may do everything. */
	PERM_ADMIN = 4,
	PERM_BACKUP = 8,
	PERM_MONITOR = 16,
	PERM_SCRIPT = 32
} Right;
#define PERM_READ_WRITE (PERM_READ | PERM_WRITE)
#define PERM_ALL (PERM_READ_WRITE | PERM_ADMIN | PERM_BACKUP | PERM_MONITOR | PERM_SCRIPT)

typedef enum GrantKind {
	/* The grant has permissions that are not about keys. */
	GRANT_CLUSTER,
	/* The grant has permissions for the keys that begin with its text. */
	GRANT_PREFIX,
	/* The grant gives the permissions of the user that its text names, except those from that user's own groups. */
	GRANT_GROUP,
	/*
	 * The grant has permissions for the Redis channels that begin with its text. A channel that no such grant covers
	 * has the permissions of the key with its name.
	 */
	GRANT_CHANNEL,
	/* The user may not send the Redis command that the text names, which is one of user_deniable(). */
	GRANT_DENIAL
} GrantKind;
typedef struct UserGrant {
	uint8_t kind, permissions;
	/* A prefix, or the name of a user or of a command. GrantKind says which. */
	Slice text;
} UserGrant;

typedef struct UserNetwork {
	/* This is 4 for IPv4, and 6 for IPv6. */
	uint8_t family;
	/* The length of the network's prefix, in bits. */
	uint8_t bits;
	uint8_t address[16];
} UserNetwork;

#define USER_DISABLED 1
#define USER_TLS_ONLY 2
/* The user may log in with a client certificate that names it. */
#define USER_CERTIFICATE 4
/* The user may not delete many keys at once (backend/deletion.h). */
#define USER_NO_FLUSH 8
/* The user may store data only where a size limit applies. */
#define USER_CONFINED 16
/*
 * The passwords came from Redis, which keeps only their SHA-256, so the ScramKeys were made from those 32 bytes. A hash
 * must not serve as a login, so only a client that sends the password itself can log in.
 */
#define USER_HASHED_PASSWORD 32
/* A password is shorter than USER_PASSWORD_MIN. Only kvctl doctor reads this. */
#define USER_SHORT_PASSWORD 64

/* The shortest password that kvctl accepts, unless it comes from Redis. */
#define USER_PASSWORD_MIN 8

#define USER_GRANTS_MAX 128
/* The longest key prefix of a grant, in bytes. */
#define USER_PREFIX_MAX 1024
#define USER_NETWORKS_MAX 32
typedef struct User {
	uint8_t flags;
	uint32_t rounds;
	uint8_t salt[SCRAM_SALT];
	ScramKeys keys[2];
	/* The number of valid elements of `keys`, from 0 to 2. */
	int passwords;
	uint64_t until_ms;
	uint16_t connections;
	int networks, grants;
	UserNetwork network[USER_NETWORKS_MAX];
	UserGrant grant[USER_GRANTS_MAX];
} User;

/* Returns whether `name` is a valid user name: 1 to SCRAM_USER_MAX letters, digits and the signs . _ - @. */
bool user_name_ok(Slice name);
/*
 * Builds in `out`, which has USER_KEY_MAX bytes, the internal key that stores a user. `name` may be any bytes, and is
 * cut to SCRAM_USER_MAX.
 */
Slice user_key(Slice name, uint8_t *out);
/*
 * Decodes a stored user, whose grants then point into `value`. Returns CORRUPT if it is damaged, or from a newer
 * release.
 */
KV_CHECK Status user_decode(Slice value, User *out);
/* Returns true if the user has a property that release 0.7 does not know. Storing it needs LEVEL_REDIS_USERS. */
bool user_has_second_format(const User *u);
/* Appends the user to `out` in its stored format. */
KV_CHECK Status user_encode(const User *u, Buf *out);

/*
 * Adds a grant, or replaces the one with the same kind and text. The text has to live as long as `u`. Returns
 * BATCH_TOO_LARGE if the user already has USER_GRANTS_MAX grants.
 */
KV_CHECK Status user_grant(User *u, UserGrant g);
/* Removes the grant with this kind and text. Returns false if the user has none. */
bool user_revoke(User *u, GrantKind kind, Slice text);
/* Returns the bits of the user's own permissions that are not about keys. */
unsigned user_cluster_permissions(const User *u);

/* The Redis commands that can be denied one by one: those on a user's own keys that Redis counts as dangerous. */
#define USER_DENIABLE "keys, restore, sort and sort_ro"
/* Returns a bit that stands for this command, whose name is in lower case, or 0 if it cannot be denied. */
unsigned user_deniable(Slice command);

/* Parses a network such as "10.0.0.0/8" or "::1". Returns BAD_REQUEST if the text is none. */
KV_CHECK Status user_network_parse(Slice text, UserNetwork *out);
/* The size of the buffer that user_network_text() needs. */
#define USER_NETWORK_TEXT 64
void user_network_text(const UserNetwork *n, char *out);
/* Is this address (4 or 16 bytes) in the network? */
bool user_network_has(const UserNetwork *n, uint8_t family, const uint8_t *address);

/* Returns the permissions for keys in `permissions` as letters: "rw", "r", "w" or "-". */
const char *user_letters(unsigned permissions);

#endif
