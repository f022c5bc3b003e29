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

/* Returns the Credential of USER_OF_ADMIN_KEY after a login with these keys. It tells which password was used. */
Credential dump_login_credential(const ScramKeys *keys);
/*
 * Returns true if a request of the client `who` belongs to a running dump. `command` is its name in the binary
 * protocol, or "". A client is unknown before its login, so during a dump the HELLO and AUTH of any client without a
 * login count, too.
 */
bool dump_login_is(const Identity *who, const char *command);
/* Like dump_login_is() for my_client, but true only for an automatic dump, which no client has asked for. */
bool dump_login_is_automatic(const char *command);

#endif
