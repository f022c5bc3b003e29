/*
 * commands_shard_pin.h - shard pin, unpin and pins: which keys stay in one shard.
 *
 * No transaction or script spans shards, so keys that are used together have to stay in one. A *pin* tells the server
 * not to separate the keys of some prefixes when it balances the shards (doc/shards.md). Pins apply where shards own
 * ranges of key names, and not hash slots.
 */
#ifndef KVCTL_COMMANDS_SHARD_PIN_H
#define KVCTL_COMMANDS_SHARD_PIN_H

#include "kvctl.h"

/*
 * Runs kvctl shard pin, unpin or pins, and returns the exit code. `action` is KV_SHARD_PIN, KV_SHARD_UNPIN or
 * KV_SHARD_PINS.
 */
int run_shard_pin(Ctl *ctl, int action, const Args *a);

#endif
