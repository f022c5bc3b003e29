/*
 * user_source.h - where a process learns about users: from its own copy of them, or from the leader.
 *
 * A node has the users in its log (users.c). A gateway has none, and leaves each check to the leader (users_remote.c).
 */
#ifndef BACKEND_AUTH_USER_SOURCE_H
#define BACKEND_AUTH_USER_SOURCE_H

#include "backend/users.h"

typedef struct UserSource {
	UserMode (*mode)(void);
	/* Returns true if this process can tell that the login is valid. REQUIRES that no read is open. */
	bool (*knows_login)(const Identity *who);
	/* Gives my_client the permissions of `who`, who needs no further login. */
	Status (*grant)(const Identity *who);
	bool is_remote;
} UserSource;

extern const UserSource *user_source;

/* permissions.c has the implementations of grant(). */
KV_CHECK Status permissions_grant_stored(const Identity *who);
/* `is_admin` says that the client may act on other clients without the leader's word. */
KV_CHECK Status permissions_grant_unchecked(bool is_admin);

#endif
