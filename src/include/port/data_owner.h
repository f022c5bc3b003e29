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

/* kvctl start sets this variable for its kvd --init-only: the new files are for a server of the same user. */
#define DATA_OWNER_STAYS "KVD_INIT_FOR_START"

/* FOREIGN: this process is root, and a server would leave files in `dir` that the usual user cannot open. */
KV_CHECK Status data_owner_check(const char *dir);
/* Root becomes this user for good, and keeps no other group. Any other process has to be that user already. */
KV_CHECK Status data_owner_become(uid_t user, gid_t group);

#endif
