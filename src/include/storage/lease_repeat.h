/*
 * lease_repeat.h - a lease does not age while its renewal waits for the disk (rule E6).
 *
 * A client cannot renew its lease again before it has the answer to the last renewal. So one slow sync could expire a
 * lease that was renewed in time. The leader therefore logs a waiting renewal again and again, until it is applied.
 */
#ifndef STORAGE_LEASE_REPEAT_H
#define STORAGE_LEASE_REPEAT_H

#include <stdint.h>

#include "common/status.h"

/*
 * The leader's consensus worker calls this at least four times within LEASE_TTL_MIN_MS. It logs again the renewals that
 * were in the log at its last call, and are not applied yet. It never waits, and fails as wal_insert() does.
 */
KV_CHECK Status lease_repeat_waiting(uint32_t generation);

#endif
