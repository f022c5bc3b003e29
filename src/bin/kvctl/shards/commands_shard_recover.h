/*
 * commands_shard_recover.h - shard rejoin and shard dismiss.
 *
 * Both follow the loss of a shard's data (doc/recovery.md). *Rejoin* makes a server take the lost shard's place. kvctl
 * doctor then reports the emptied ranges until they are *dismissed*: by an operator who accepts the loss, or by a
 * restore of their keys.
 */
#ifndef COMMANDS_SHARD_RECOVER_H
#define COMMANDS_SHARD_RECOVER_H

#include "kvctl.h"

int run_shard_rejoin(Ctl *ctl, const Args *a);
/*
 * Tells the server that `prefix` was restored, so that kvctl doctor no longer reports the emptied ranges within it.
 * `database` is -1 if all databases were restored.
 */
void shard_dismiss_restored(Ctl *ctl, kv_client *client, int database, kv_bytes prefix);

#endif
