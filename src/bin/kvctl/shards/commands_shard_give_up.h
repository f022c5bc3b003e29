/*
 * commands_shard_give_up.h - shard remove --force.
 *
 * An ordinary removal moves a shard's keys away, which is impossible if the shard is lost for good. This command gives
 * the keys up, so that their ranges can be served again, empty. It names the ranges and asks first (doc/recovery.md).
 */
#ifndef COMMANDS_SHARD_GIVE_UP_H
#define COMMANDS_SHARD_GIVE_UP_H

#include "kvctl.h"

int run_shard_give_up(Ctl *ctl, const Args *a);

#endif
