/*
 * data_owner.h - keeps root from starting a server on the data of another user, such as that of the service.
 *
 * Such a server would create files that belong to root, and the next ordinary start would fail on them. A program
 * either refuses beforehand, or becomes the data's owner.
 */
#ifndef PORT_DATA_OWNER_H
#define PORT_DATA_OWNER_H

#include <sys/types.h>

#include "common/status.h"

/*
 * kvctl start sets this environment variable for its kvd --init-only. It says that a server of the same user will use
 * the new files.
 */
#define DATA_OWNER_STAYS "KVD_INIT_FOR_START"

/*
 * Returns FOREIGN if this process is root and the data in `dir` belongs to another user, who could not open the files
 * that it would create.
 */
KV_CHECK Status data_owner_check(const char *dir);
/*
 * Switches a process of root permanently to this user, with only this group. It does nothing if the process is that
 * user already, and returns USAGE if the switch fails.
 */
KV_CHECK Status data_owner_become(uid_t user, gid_t group);

#endif
