/*
 * password_use.h - when each password was last used at this node, so that an operator knows whether to drop an old one.
 *
 * A password is used from a login until that connection ends. Nothing is stored, so a node knows only of the time
 * since its start.
 */
#ifndef BACKEND_PASSWORD_USE_H
#define BACKEND_PASSWORD_USE_H

#include "backend/identity.h"

/* The times are in ms since 1970. */
typedef struct PasswordUse {
	/* The node knows of each use from this time on. */
	uint64_t since_ms;
	/* For each of the user's n passwords, the newer one first: its last use, or 0 if none is known. */
	uint64_t last_ms[2];
	int n;
} PasswordUse;

/* The postmaster calls these before it forks. */
size_t password_use_shmem_size(void);
void password_use_shmem_init(void *mem);

/* Records that this credential is used now, if it is a password. */
void password_use_record(const Credential *credential);
/* Returns NOT_FOUND if there is no such user. REQUIRES that no read is open. */
KV_CHECK Status password_use_of(Slice user, PasswordUse *out);

#endif
