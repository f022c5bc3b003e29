/*
 * resp_listeners.h - the leader's record of the subscribers that a follower has reported.
 *
 * PUBLISH and PUBSUB answer with numbers of subscribers on all nodes, so followers report theirs. A record belongs to
 * one connection, or to one *tally*: the summed counts of the clients that share one process and one login at the
 * follower (resp_tally.h).
 */
#ifndef BACKEND_RESP_LISTENERS_H
#define BACKEND_RESP_LISTENERS_H

#include "resp_channels.h"
#include "resp_client.h"

/*
 * Have so many subscribers of this name in the table of channels. A name that the client may no longer read has none.
 * As resp_channels_join().
 */
KV_CHECK Status resp_listeners_set(RespClient *k, SubscriptionKind kind, Slice name, uint64_t subscribers);
/* A request of a tally begins. The first one replaces all counts. NOT_FOUND: the request before it has not come. */
KV_CHECK Status resp_listeners_expect(RespClient *k, uint64_t serial);
void resp_listeners_end(RespClient *k);
/* Within work_begin(): just after an election or a broken link, wait for the counts. Fails as work_check_long(). */
KV_CHECK Status resp_listeners_await(Client *c);

#endif
