/*
 * share.h - accounts by which shared tables of a fixed size count what each user takes.
 *
 * No user may fill such a table and so make all others fail (rule P7). Each table sets its own limit for an account.
 */
#ifndef BACKEND_SHARE_H
#define BACKEND_SHARE_H

#include "backend/identity.h"
#include "common/hash.h"

/* A table counts what a user takes in one of so many accounts. Users whose names hash alike share one. */
#define SHARE_ACCOUNTS 4096

/* The account of the client that is served. */
static inline uint16_t
share_account(void)
{
	return (uint16_t) (hash64(identity()->user, strlen(identity()->user), 0) % SHARE_ACCOUNTS);
}

#endif
