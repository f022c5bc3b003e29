/*
 * access.h - tells a process when its cached users and permissions are stale.
 *
 * Users and the *mode*, which says which clients have to log in, are system keys (common/user.h), written like any
 * other key. Reading them for each request would be slow. So a process keeps access_number() with what it has read, and
 * reads again when the number differs.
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

/*
 * Returns the version of the newest change of users or of the login mode. It is 0 if there is no mode and there never
 * were users, so that all clients may do everything.
 */
uint64_t access_number(void);

/*
 * The access epoch, in shared memory: one number that covers everything against which requests are checked. It changes
 * after each change of access_number() or of this shard's ranges (storage/shard.h), and before `applied` passes that
 * change. Load it before those two. The processes that publish them write it.
 */
extern const _Atomic uint64_t *access_epoch_word;

static inline uint64_t
access_epoch(void)
{
	return atomic_load_explicit(access_epoch_word, memory_order_acquire);
}

/* Returns true if this internal key stores a user, a token or the login mode. */
bool access_is_about(Slice key);

#endif
