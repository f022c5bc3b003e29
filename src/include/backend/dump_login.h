/*
 * dump_login.h - recognizes the connections with which kvd-redis-server reads the data for its dump.rdb.
 *
 * The dump is made through client connections, whose requests would fill SLOWLOG, MONITOR and the audit log. They
 * should be left out there, but no other client may be able to hide so. A client name would not do, since anybody can
 * claim one. Nor would the built-in administrator (USER_OF_ADMIN_KEY), since operators log in as it with the file
 * admin.key. So these connections log in as that user with a second password, which is random and is stored in no file.
 */
#ifndef BACKEND_DUMP_LOGIN_H
#define BACKEND_DUMP_LOGIN_H

#include "backend/identity.h"

/* Of USER_OF_ADMIN_KEY, who has logged in with these keys. */
Credential dump_login_credential(const ScramKeys *keys);
/*
 * command: its name in the binary protocol, or "". Nobody is known before the login, so while a dump runs, the steps
 * of any such login count, too.
 */
bool dump_login_is(const Identity *who, const char *command);
/* The same for the client that runs, if nobody has asked for that dump. */
bool dump_login_is_automatic(const char *command);

#endif
