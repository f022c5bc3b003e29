/*
 * txn_growth.h - what spares a large script from doing much of its work twice.
 *
 * Transactions are optimistic: their code, the *body*, runs again if a key that it has read was written meanwhile. A
 * long script on busy keys, such as a job queue's clean-up, would lose seconds that way, and its job's lock might
 * expire. So a transaction that is about to become large checks for conflicts early, while a restart is cheap. It also
 * takes a range lock, which expires, and makes other writers of its keys wait (ops/contention_lock.h).
 */
#ifndef BACKEND_TXN_GROWTH_H
#define BACKEND_TXN_GROWTH_H

#include "backend/txn.h"

/*
 * Says that the body reads a long list, and may use a key for each element. If the body has written already, it checks
 * for conflicts and takes its range lock now.
 */
KV_CHECK Status txn_expect_growth(Txn *t);
/*
 * Sets *is_real if the body has made real progress since the last call. If not, the body continues without its range
 * lock. Call this between two commands of the body. Entries that were read before become invalid.
 */
KV_CHECK Status txn_audit_progress(Txn *t, bool *is_real);
/*
 * Releases the memory that the read pins, and renews the range lock. Call this now and then during long work after the
 * body. Entries that were read before become invalid.
 */
void txn_stay_alive(Txn *t);

#endif
