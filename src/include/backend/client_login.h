/*
 * client_login.h - what a Client contains of its login and its permissions. The files of backend/auth write it.
 *
 * One process may serve many clients, and a login may be suspended halfway. So this state is in each Client, and not in
 * static variables. LoginDoor limits how long a client may stay without a login, Login is an attempt under way, and
 * Rights caches the user's permissions. A *turn* is one of the node's limited permits to have a login checked, which
 * slow down the guessing of passwords.
 */
#ifndef BACKEND_CLIENT_LOGIN_H
#define BACKEND_CLIENT_LOGIN_H

#include "backend/identity.h"
#include "common/key_head.h"

/* ---- backend/login.h */

typedef struct LoginDoor {
	bool needs_login; /* it has to log in, and has not */
	bool provisional; /* it is closed early if it is silent or its slot is needed */
	bool watched;     /* one of these two: call login_in_time() while waiting for it */
	bool reserved;    /* it has one of reserved_connections */
	bool heard;       /* it has sent something */
	bool node;        /* it has proved to be a node, so it is no stranger whomever it speaks for */
	bool per_call;    /* its calls bring tokens, so it counts for the last one's user between them */
	bool listens;     /* login_listens() has given it a place */
	bool in_burst;    /* it came while many other strangers waited */
	unsigned looks;
	uint64_t address;            /* of a stranger, as a hash */
	uint64_t since_ns, until_ns; /* monotonic: when the watch began, and when the client is left */
} LoginDoor;

typedef struct Login {
	struct LoginScram *scram;        /* between the two steps of SCRAM; else NULL */
	struct LoginHashing *hashing;    /* a password that is hashed in slices; else NULL */
	int turn;                        /* its place among the logins that are being checked, ... */
	uint64_t permit_word;            /* ... and what it has written there. 0: it has no turn */
	uint64_t credentials;            /* login_name_credentials() of this attempt; 0: they have no name */
	uint64_t scram_user;             /* login_user_hash() of an attempt by SCRAM; else 0 */
	uint64_t waits_since_ns;         /* for a turn; 0: it does not wait */
	uint64_t began_ns;               /* when it got its turn */
	uint64_t delayed_until_ns;       /* the answer to a failed login is due then; 0: none is */
	bool is_sleepless;               /* login_set_sleepless() */
	bool is_parked;                  /* the request that runs again continues its login */
	uint8_t kept[SHA256_SIZE];       /* login_keep(): a digest of the credentials, ... */
	uint64_t kept_number;            /* ... and access_number() then */
	char audited[USER_NAME_MAX + 1]; /* the user of its last login in the audit log */
} Login;

/* ---- backend/rights.h */

/* Zero-initialise it. It owns its buffers. */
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

typedef struct Rights {
	uint64_t number; /* access_number() when they were read */
	/* access_epoch() before that. What they allow may be written as long as it is the same. */
	uint64_t checked_epoch;
	uint64_t fresh;    /* the same as long as nothing else has to be looked at, such as the time */
	uint64_t until_ms; /* the user, its token or a group ends then, ms since 1970; 0: never */
	uint64_t since;    /* they have been the same since this version; UINT64_MAX: not known */
	unsigned all;      /* rights on every key, whatever the grants say */
	unsigned cluster;  /* the others: RIGHT_ADMIN ... */
	KeySpan reads;     /* these keys may be read, ... */
	KeySpan writes;    /* ... and these read and written: as found out last, and not where keys are hashed */
	KeyGlance glance;  /* the same, or less: none where there are several shards, or keys are audited */
	uint16_t account;  /* share_account() */
	unsigned reloads;  /* rights_reloads when they last took the settings in */

	/* Only rights.c uses these. */
	Grants grants;
	Status refused;      /* not OK: nothing is allowed, ... */
	char *why;           /* ... for this reason. NULL: they have not been read */
	bool own_user;       /* rights_change_own() */
	bool no_flush;       /* USER_NO_FLUSH */
	bool confined;       /* USER_CONFINED */
	bool by_certificate; /* they were read with tls = certificate */
} Rights;

#define RIGHTS_UNKNOWN UINT64_MAX /* Rights.number: the client is new, or has logged in */

#endif
