/*
 * share.h - accounts by which shared tables of a fixed size count what each user takes.
 *
 * Some resources of a node have a fixed size, such as its room for scripts and for subscribed channels. One user must
 * not fill them and so make all others fail (rule P7). So each such table counts its use per *account*, and sets its
 * own limit for one. An account is a hash of the user's name, so a fixed array of counters serves any number of users.
 */
#ifndef BACKEND_SHARE_H
#define BACKEND_SHARE_H

#include "backend/identity.h"
#include "common/hash.h"

/* The number of accounts in which a table counts what users take. Users whose names hash alike share an account. */
#define SHARE_ACCOUNTS 4096

/* Returns the account of the current client's user, which is below SHARE_ACCOUNTS. */
static inline uint16_t
share_account(void)
{
	return (uint16_t) (hash64(identity()->user, strlen(identity()->user), 0) % SHARE_ACCOUNTS);
}

#endif
