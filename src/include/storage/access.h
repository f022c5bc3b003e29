/*
 * access.h - tells a process when its cached users and permissions are stale.
 *
 * Users and the *mode*, which says who has to log in, are system keys (common/user.h), written like any other key.
 * Reading them for each request would be slow. So a process keeps access_number() with what it has read, and reads
 * again when the number differs.
 *
 * The number is the log position of the last change, and is published before readers can see that change. So wait until
 * kvstore_applied() is above it, and then read. A permission may also be revoked between a check and its write. So the
 * log refuses a write that was checked under an older access_epoch() (WalFence).
 */
#ifndef STORAGE_ACCESS_H
#define STORAGE_ACCESS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/bytes.h"

/* The version of the newest change; 0: there is no mode and were no users, so everybody may do all. */
uint64_t access_number(void);

/*
 * One word for all that requests are judged by: it is another one after each change of access_number() and of the
 * table of this shard's ranges (storage/shard.h), and before `applied` passes the change. Load it before the two. In
 * shared memory; writers as theirs.
 */
extern const _Atomic uint64_t *access_epoch_word;

static inline uint64_t
access_epoch(void)
{
	return atomic_load_explicit(access_epoch_word, memory_order_acquire);
}

/* Is this internal key a user, a token or the mode? */
bool access_is_about(Slice key);

#endif
