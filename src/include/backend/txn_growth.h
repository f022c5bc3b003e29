/*
 * txn_growth.h - what spares a large script from doing much of its work twice.
 *
 * A transaction locks nothing, and runs again if a key that it has read was written meanwhile. That is costly for a
 * long script: a queue's clean-up has to end before the lock of its job expires. So it should learn early if it must
 * start again. The *body* is the transaction's code, and its *turn* makes other writers wait (ops/txn_turn.h).
 */
#ifndef BACKEND_TXN_GROWTH_H
#define BACKEND_TXN_GROWTH_H

#include "backend/txn.h"

/* The body reads a long list, and may use a key for each element. If it has written, it takes its turn now. */
KV_CHECK Status txn_expect_growth(Txn *t);
/* Now and then in long work after the body: let the pinned memory go, and keep the turn. Entries are gone. */
void txn_stay_alive(Txn *t);

#endif
