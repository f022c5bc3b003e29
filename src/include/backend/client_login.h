/*
 * client_login.h - what a Client contains of its login and its permissions. The files of backend/auth write it.
 *
 * One process may serve many clients, and a login may be suspended halfway. So this state is in each Client, and not in
 * static variables. LoginDoor limits how long a client may stay without a login, Login is an attempt under way, and
 * Permissions caches the user's permissions. A login is checked only with one of the node's few permits, which slows
 * down the guessing of passwords.
 */
#ifndef BACKEND_CLIENT_LOGIN_H
#define BACKEND_CLIENT_LOGIN_H

#include "backend/identity.h"
#include "common/key_head.h"

/* ---- backend/login.h */

typedef struct LoginDoor {
	/* The client has to log in, and has not done so. */
	bool needs_login;
	/* The connection is closed early if it stays silent, or if another client needs its room. */
	bool provisional;
	/* needs_login or provisional is set, so login_in_time() has to be called while the server waits for the client. */
	bool watched;
	/* The client uses one of the reserved_connections. */
	bool reserved;
	/* The client has sent at least one byte. */
	bool heard;
	/* The client has proved to be a node, so it needs no login, whichever client it speaks for. */
	bool node;
	/* The connection is a gateway's link, and one of that gateway's clients has proved a login on it. */
	bool vouched;
	/* The client's calls bring their own tokens. Between calls, the connection counts for the last call's user. */
	bool per_call;
	/* login_listens() has admitted the client as a subscriber without a login. */
	bool listens;
	/*
	 * When the client began to need a login, at least LOGIN_BURST_CLIENTS other unauthenticated clients were waiting,
	 * or the share for such clients had no room for it.
	 */
	bool in_burst;
	unsigned looks;
	/* A hash of the address of an unauthenticated client. */
	uint64_t address;
	/* When the time for the login began, and when it ends, by clock_mono_ns(). */
	uint64_t since_ns, until_ns;
} LoginDoor;

typedef struct Login {
	/* The state between the two steps of a SCRAM login, and otherwise NULL. */
	struct LoginScram *scram;
	/* The state of a password that is being hashed in slices, and otherwise NULL. */
	struct LoginHashing *hashing;
	/* The most connections that the user of the last login may have, or 0 for any number. */
	int most_connections;
	/* The index of the permit with which this login is being checked. */
	int permit;
	/* The value that this login has written into its permit, or 0 if it has no permit. */
	uint64_t permit_word;
	/* The result of login_name_credentials() for this attempt, or 0 if its credentials have no such name. */
	uint64_t credentials;
	/* The user's login_user_hash() during an attempt by SCRAM or through a gateway, and otherwise 0. */
	uint64_t scram_user;
	/* Since when the login has waited for a permit, or 0 if it does not wait. */
	uint64_t waits_since_ns;
	/* When the login got its permit. */
	uint64_t began_ns;
	/* When the delayed answer to a failed login is due, or 0 if no answer is delayed. */
	uint64_t delayed_until_ns;
	/* Logins must not sleep (login_set_sleepless()). */
	bool is_sleepless;
	/*
	 * Other logins wait for this client's place on a gateway's link. So credentials that have failed before fail again
	 * without a delay, and a user gets only a few permits.
	 */
	bool has_waiting_logins;
	/* The login has parked the client, and continues when the request runs again. */
	bool is_parked;
	/* The digest of the credentials that login_keep() has stored. */
	uint8_t kept[SHA256_SIZE];
	/* The value of access_number() when `kept` was stored. */
	uint64_t kept_number;
	/* The value of login_signatures_prove() at that time. */
	bool kept_when_proving;
	/* The user of this connection's last successful login in the audit log. */
	char audited[USER_NAME_MAX + 1];
} Login;

/* ---- backend/permissions.h */

/* A user's permissions on keys, by prefix and by range. Initialize it with zeros. It owns its buffers. */
typedef struct Grants {
	Buf texts;
	ARRAY_OF(struct Prefix) prefixes;
	ARRAY_OF(struct GrantRange) ranges;
} Grants;

/*
 * A readable key prefix, cached so that a check takes few instructions. A key matches if its length is between
 * `shortest` and `shortest + more`, and the 8-byte words at the offsets at[] equal is[]. Lengths and offsets count from
 * GLANCE_FRONT bytes before the key. The last 8 of those are 0, so a short prefix can be compared as a whole word, too.
 */
typedef struct KeyGlance {
	size_t shortest, more;
	size_t at[2];
	uint64_t is[2];
} KeyGlance;
#define GLANCE_FRONT 16

typedef struct Permissions {
	/* The value of access_number() when these permissions were read. */
	uint64_t number;
	/*
	 * The value of access_epoch() before these permissions were read. Writes that they allow may enter the log while
	 * the epoch is unchanged.
	 */
	uint64_t checked_epoch;
	/*
	 * Equal to checked_epoch if these permissions are valid until the epoch changes. Otherwise something else, such as
	 * an expiry time, has to be checked before each use.
	 */
	uint64_t fresh;
	/* When the user, its token or one of its groups expires, in ms since 1970, or 0 if none does. */
	uint64_t until_ms;
	/* The version since which these permissions have not changed, or UINT64_MAX if that is not known. */
	uint64_t since;
	/* The Right bits that apply to every key, whatever the grants say. */
	unsigned all;
	/* The Right bits that do not concern keys, such as PERM_ADMIN. */
	unsigned cluster;
	/* The span of keys that a check has last found readable. It is a cache, and is not used if keys are hashed. */
	KeySpan reads;
	/* Like `reads`, for keys that may be both read and written. */
	KeySpan writes;
	/*
	 * All or a part of `reads`, for the fastest check. It matches no key if there are several shards, or if keys are
	 * audited.
	 */
	KeyGlance glance;
	/* True if permissions_refresh() was called since the permissions were dropped. Only assertions read this. */
	bool were_refreshed;
	/* The user's share_account(). */
	uint16_t account;
	/* The value of permissions_reloads when the settings were last applied to these permissions. */
	unsigned reloads;

	/* Only permissions.c uses the following fields. */
	Grants grants;
	/* The grants for channels. They are empty for an administrator. */
	Grants channels;
	/* The bits of user_deniable() for the commands that the user may not send. */
	unsigned denied;
	/* If this is not OK, the client may do nothing, and gets this status. */
	Status refused;
	/* The text for `refused`. It is NULL if the permissions have not been read yet. */
	char *why;
	/* True while the client may write its own user without being an administrator (permissions_change_own()). */
	bool own_user;
	/* True if the user has the flag USER_NO_FLUSH. */
	bool no_flush;
	/* True if the user has the flag USER_CONFINED. */
	bool confined;
	/* True if the permissions were read under the setting tls = certificate. */
	bool by_certificate;
} Permissions;

/*
 * The value of Permissions.number for a client that is new or has just logged in, whose permissions are not read yet.
 */
#define PERMISSIONS_UNKNOWN UINT64_MAX

#endif
