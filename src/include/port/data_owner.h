/*
 * data_owner.h - keeps root from starting a server on the data of another user, such as that of the service.
 */
#ifndef PORT_DATA_OWNER_H
#define PORT_DATA_OWNER_H

#include "common/status.h"

/* FOREIGN: this process is root, and a server would leave files in `dir` that the usual user cannot open. */
KV_CHECK Status data_owner_check(const char *dir);

#endif
