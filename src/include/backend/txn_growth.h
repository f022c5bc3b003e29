/*
 * txn_growth.h - what spares a large script from doing much of its work twice.
 *
 * A queue's clean-up has to end before the lock of its job expires. So it should learn early if it must start again.
 */
#ifndef BACKEND_TXN_GROWTH_H
#define BACKEND_TXN_GROWTH_H

#include "backend/txn.h"
#include "port/clock.h"

/*
 * The first try of a forwarded write has an early cutoff (ipc/cutoff.h). The leader refuses a large script after this
 * time, and its sender concludes from the time that the next try needs a later cutoff.
 */
#define GROWTH_ASKS_NS (1000 * MS_NS)

/* The body reads a long list, and may use a key for each element. If it has written, it takes its turn now. */
KV_CHECK Status txn_expect_growth(Txn *t);
/* When did the request's first attempt begin? 0: none of its attempts has grown. */
uint64_t txn_grown_since(const Txn *t);
/* Now and then in long work after the body: let the pinned memory go, and keep the turn. Entries are gone. */
void txn_stay_alive(Txn *t);

#endif
