/*
 * txn_growth.h - what spares a large script from doing much of its work twice.
 *
 * Transactions are optimistic: their code, the *body*, runs again if a key that it has read was written meanwhile. A
 * long script on busy keys, such as a job queue's clean-up, would lose seconds that way, and its job's lock might
 * expire. So a transaction that is about to become large checks for conflicts early, while a restart is cheap. It also
 * takes a *turn*, an expiring lock that makes other writers of its keys wait (ops/contention_lock.h).
 */
#ifndef BACKEND_TXN_GROWTH_H
#define BACKEND_TXN_GROWTH_H

#include "backend/txn.h"

/* The body reads a long list, and may use a key for each element. If it has written, it takes its turn now. */
KV_CHECK Status txn_expect_growth(Txn *t);
/* Does the transaction have so many keys that its tables no longer fit into the processor's cache? */
bool txn_has_grown(const Txn *t);
/* The body is about to use this key among others. Their cache misses in those tables then overlap. */
void txn_prefetch_key(const Txn *t, Slice key);
/* Between two commands of the body: has it got anywhere since the last call? Entries are gone. */
KV_CHECK Status txn_audit_progress(Txn *t, bool *is_real);
/* Now and then in long work after the body: let the pinned memory go, and keep the turn. Entries are gone. */
void txn_stay_alive(Txn *t);

#endif
