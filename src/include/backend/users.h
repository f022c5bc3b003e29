/*
 * users.h - what a process knows of the users and of the mode of its cluster.
 *
 * Users are stored as hidden keys, and reach each node through the log. The *mode* says who has to log in. A node's
 * copy may be in the middle of a change, or still missing after it has joined, so callers can ask for that and wait. A
 * *pooled* client shares its process, and is suspended (*parks*) instead of sleeping.
 *
 * What a login asks of users is in backend/identity.h, and what a user may do is in backend/permissions.h.
 */
#ifndef BACKEND_USERS_H
#define BACKEND_USERS_H

#include "backend/client.h"
#include "backend/identity.h"
#include "common/proto.h"
#include "common/user.h"

Credential credential_of_password(const ScramKeys *keys);
bool credential_is_password_of(const Credential *c, const User *u);

/*
 * Returns the mode that says which clients have to log in. That is USER_MODE_REQUIRED with tls = certificate, and if
 * the stored mode cannot be read. Call this outside a read.
 */
UserMode users_mode(void);
/* Makes this process a gateway as far as users go: it has none, and the leader checks each login and request. */
void users_leave_to_leader(void);
bool users_are_remote(void);
/* Takes the login mode that the leader has told. */
void users_follow_mode(UserMode mode);
/* Is a change of users being applied? */
bool users_are_changing(void);
/* Parks the client until the pending change of users is applied. Returns PARKED. */
Status users_park(Client *c);
/*
 * Waits until the change with this access_number() is applied. A pooled client does not wait. If *is_applied is false,
 * the caller reads users as they were a moment ago, and must not cache them.
 */
KV_CHECK Status users_await_change(uint64_t number, bool *is_applied);
/* Returns LOGIN_NEEDED, with a text that explains how to log in. */
KV_CHECK Status users_refuse(void);
/* Returns true if a user of this name exists, and false also if that cannot be read. REQUIRES that no read is open. */
bool users_exist(const char *name);
/*
 * Returns STARTING if this node has just joined and is copying the cluster's log, so that it may not know all users
 * yet.
 */
KV_CHECK Status users_known(void);

#endif
