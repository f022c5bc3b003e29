/*
 * commands_disk.h - the command disk.
 */
#ifndef KVCTL_COMMANDS_DISK_H
#define KVCTL_COMMANDS_DISK_H

#include "kvctl.h"

int run_disk(Ctl *ctl, const Args *a);

#endif
