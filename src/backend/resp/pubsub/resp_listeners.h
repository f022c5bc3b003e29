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
 * Sets how many subscribers of this name a follower has reported on this connection. A name that the client may no
 * longer read gets none. Fails as resp_channels_join() does.
 */
KV_CHECK Status resp_listeners_set(RespClient *k, SubscriptionKind kind, Slice name, uint64_t subscribers);
/*
 * Checks the serial number of a follower's KVD LISTEN COUNTS. Serial 0 replaces all earlier counts, also those that
 * the tally with this id has sent on another link. `tally` is 0 if it has named none. Returns NOT_FOUND if the request
 * before has not come, or if the counts so far were replaced.
 */
KV_CHECK Status resp_listeners_expect(RespClient *k, uint64_t serial, uint32_t tally);
void resp_listeners_end(RespClient *k);
/*
 * Just after an election or a broken link, sleeps until the followers have had time to report their subscribers. Fails
 * as work_check_long() does. REQUIRES work_begin().
 */
KV_CHECK Status resp_listeners_await(Client *c);

#endif
