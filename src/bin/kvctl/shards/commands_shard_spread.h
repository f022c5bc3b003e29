/*
 * commands_shard_spread.h - the actions of shard that are about prefixes: advise, spread, gather, move --prefix.
 *
 * No transaction spans shards, so only keys that are not used together should be divided among them. To *spread* a
 * prefix allows that, and to *gather* it brings its keys together again. advise says what can be spread, from how
 * programs have used their keys (doc/shards.md).
 */
#ifndef KVCTL_COMMANDS_SHARD_SPREAD_H
#define KVCTL_COMMANDS_SHARD_SPREAD_H

#include "kvctl.h"

/* The options of shard, in the order of its row in commands.c. */
typedef enum ShardOption {
	SHARD_DRY_RUN,
	SHARD_WEIGHT,
	SHARD_INDEPENDENT,
	SHARD_FORCE,
	SHARD_DATABASE,
	SHARD_BY,
	SHARD_REST,
	SHARD_PREFIX,
	SHARD_NO_WAIT,
	SHARD_OPTIONS
} ShardOption;

/*
 * Runs kvctl shard advise, spread, gather, refusals or move --prefix, and returns the exit code. `action` is
 * KV_SHARD_SPREAD or a later one.
 */
int run_shard_spread(Ctl *ctl, int action, const Args *a);

/* ---- commands_shard_change.c */
typedef struct MovesLeft {
	uint64_t moves, bytes;
	bool paused;
	/* True if nothing moves, and each shard that answers has the newest map. */
	bool is_known;
	char trouble[128];
} MovesLeft;
/* Asks how many moves and bytes are still to be done, and returns a code of libkv. */
int shard_moves_left(kv_client *client, MovesLeft *out);
/* Prints a server's table of moves that have not begun. */
void shard_show_planned(Ctl *ctl, char *text);

#endif
