/*
 * dump_login.h - tells the connections that write a dump for kvd-redis-server from those of users.
 *
 * Their requests would fill SLOWLOG, MONITOR and the audit log. Any client could claim a name, and operators have
 * admin.key. So these connections log in with a second key of the same user, which is random and lies in no file.
 */
#ifndef BACKEND_DUMP_LOGIN_H
#define BACKEND_DUMP_LOGIN_H

#include "backend/identity.h"

/* Of USER_HOUSE, who has logged in with these keys. */
Credential dump_login_credential(const ScramKeys *keys);
/*
 * command: its name in the binary protocol, or "". Nobody is known before the login, so while a dump runs, the steps
 * of any such login count, too.
 */
bool dump_login_is(const Identity *who, const char *command);
/* The same for the client that runs, if nobody has asked for that dump. */
bool dump_login_is_automatic(const char *command);

#endif
