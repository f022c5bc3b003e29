/*
 * commands_shard_give_up.h - shard remove --force.
 */
#ifndef COMMANDS_SHARD_GIVE_UP_H
#define COMMANDS_SHARD_GIVE_UP_H

#include "kvctl.h"

int run_shard_give_up(Ctl *ctl, const Args *a);

#endif
