/*
 * shared_version.h - which of two shards has the newer shared state: users, login mode, size limits and spread rules.
 *
 * Each shard has its own log, but logins and limits must work alike everywhere, so shards copy this state from each
 * other. A shard that was restored from a backup must not bring back a deleted user, even if it is the *coordinator*,
 * the shard that keeps the map of all shards.
 *
 * So the coordinator *stamps* each new content with a higher number, which is copied with it. An outdated state then
 * has a lower number, in whichever order the shards start. These functions do no I/O.
 */
#ifndef SHARD_SHARED_VERSION_H
#define SHARD_SHARED_VERSION_H

#include <stdbool.h>
#include <stdint.h>

typedef struct SharedVersion {
	uint64_t number; /* of the stamp; 0: there is none */
	/*
	 * The content has changed since the stamp, if only back. Clients change users at each shard in turn, so a shard
	 * may have a change before it has the last stamp. Then the time of that change stands in for the number.
	 */
	bool is_changed;
	uint64_t changed_ms;
	bool has_numbers; /* the shard is at feature level 7. Below that level, a missing stamp tells nothing */
	bool is_coordinator;
	bool is_restored; /* the shard went back in time, and the others have not confirmed it yet */
} SharedVersion;

/* Should the shard with `own` replace its shared state by that of the shard with `theirs`? */
bool shared_supersedes(const SharedVersion *theirs, const SharedVersion *own);
/* The number of the next stamp. It follows the clock, so that a coordinator which lost its stamps is still ahead. */
uint64_t shared_next_number(uint64_t number, uint64_t wall_ms);

#endif
