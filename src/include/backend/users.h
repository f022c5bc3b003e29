/*
 * users.h - what a process knows of the users and of the mode of its cluster.
 *
 * Users are stored as hidden keys, and reach each node through the log. The *mode* says who has to log in. A node's
 * copy may be in the middle of a change, or still missing after it has joined, so callers can ask for that and wait. A
 * *pooled* client shares its process, and is suspended (*parks*) instead of sleeping.
 *
 * What a login asks of users is in backend/identity.h, what somebody may do in backend/rights.h.
 */
#ifndef BACKEND_USERS_H
#define BACKEND_USERS_H

#include "backend/client.h"
#include "backend/identity.h"
#include "common/proto.h"
#include "common/user.h"

Credential credential_of_password(const ScramKeys *keys);
bool credential_is_password_of(const Credential *c, const User *u);

/* Who has to log in. Not within a read. */
UserMode users_mode(void);
/* Is a change of users being applied? */
bool users_are_changing(void);
/* Park until it is. Returns PARKED. */
Status users_park(Client *c);
/*
 * Wait until the change with this access_number() is applied. A pooled client does not wait. If *is_applied is false,
 * it reads what was true a moment ago, and must not keep that.
 */
KV_CHECK Status users_await_change(uint64_t number, bool *is_applied);
/* LOGIN_NEEDED, with the ways out. */
KV_CHECK Status users_refuse(void);
/* Is there a user of this name? False also if that cannot be read. Not within a read. */
bool users_exist(const char *name);
/* STARTING: this node has just joined and copies the cluster's log, so it may not know yet who has to log in. */
KV_CHECK Status users_known(void);

#endif
