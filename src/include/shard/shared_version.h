/*
 * shared_version.h - which of two shards has the newer shared state: users, login mode, size limits and spread rules.
 *
 * Each shard has its own log, but logins and limits must work alike everywhere, so shards copy this state from each
 * other. A shard that was restored from a backup must not bring back a deleted user, even if it is the *coordinator*,
 * the shard that keeps the map of all shards.
 *
 * So the coordinator gives each new content a higher number, which is copied with it. An outdated state then has a
 * lower number, in whichever order the shards start. These functions do no I/O.
 */
#ifndef SHARD_SHARED_VERSION_H
#define SHARD_SHARED_VERSION_H

#include <stdbool.h>
#include <stdint.h>

typedef struct SharedVersion {
	/* The number that the coordinator last gave to the users, limits and rules, or 0 if it has given none. */
	uint64_t number;
	/*
	 * The content has changed since it got `number`, even if the change was undone. Clients change users at one shard
	 * after the other, so a shard may have a change before it has the last number. Then changed_ms, the time of the
	 * change, counts instead of the number.
	 */
	bool is_changed;
	uint64_t changed_ms;
	bool is_coordinator;
	/* The shard went back in time, and the other shards have not confirmed it yet. */
	bool is_restored;
} SharedVersion;

/* Should the shard with the version `own` replace its users, limits and rules by those of the shard with `theirs`? */
bool shared_supersedes(const SharedVersion *theirs, const SharedVersion *own);
/*
 * Returns the next number for a changed state of users, limits and rules. It follows the wall clock, so that a
 * coordinator which has lost its numbers is still ahead.
 */
uint64_t shared_next_number(uint64_t number, uint64_t wall_ms);

#endif
