/*
 * resp_channels.h - how many subscribers each channel and each pattern has. Shared memory.
 *
 * PUBLISH and PUBSUB answer with numbers of subscribers, but those are served by many processes, which read the
 * messages from the log by themselves. So this table exists to count them, and delivers nothing. It has the subscribers
 * of this node. On a leader it has those of the followers, too (resp_announce.h). A backend's entries go within 100 ms
 * after its death.
 */
#ifndef BACKEND_RESP_CHANNELS_H
#define BACKEND_RESP_CHANNELS_H

#include "common/coding.h"
#include "syntax/resp_match.h"

/*
 * The most subscriptions in the table. Of this and the next limit, a user may have half of what the other users leave
 * (rule P7).
 */
#define RESP_SUBSCRIPTIONS_MAX 131072
/* The room for all different names of channels and patterns. Each name takes 8 bytes more than its length. */
#define RESP_CHANNEL_BYTES ((size_t) 4 << 20)

/* What a subscription names. Nodes send these numbers to each other, so they must never change. */
typedef enum SubscriptionKind {
	TO_CHANNEL,
	TO_PATTERN,
	TO_SHARD_CHANNEL,
	SUBSCRIPTION_KINDS
} SubscriptionKind;

size_t resp_channels_shmem_size(int slots);
void resp_channels_shmem_init(void *mem, int slots);

/*
 * Counts one subscriber of this name for my_client's user, and sets *member to a handle for resp_channels_leave().
 * Returns BATCH_TOO_LARGE, with *member 0, if the user's share of the table is used up.
 */
KV_CHECK Status resp_channels_join(SubscriptionKind kind, Slice name, uint32_t *member);
/* Like resp_channels_join(), for a subscriber that the tally with this id has reported (resp_tally.h). 0 is no id. */
KV_CHECK Status resp_channels_join_for(uint32_t tally, SubscriptionKind kind, Slice name, uint32_t *member);
/*
 * Stops counting the subscribers that this tally of my_client's user has reported so far, to whichever process. Their
 * handles stay valid.
 */
void resp_channels_supersede(uint32_t tally);
bool resp_channels_is_superseded(uint32_t member);
/* Returns BATCH_TOO_LARGE for a full table of subscriptions, with a detail that begins with RESP_CHANNELS_FULL. */
Status resp_channels_full(void);
#define RESP_CHANNELS_FULL "all clients together"
/* Takes a subscriber out of the counts. Only the process that has added it may call this. A member of 0 is ignored. */
void resp_channels_leave(uint32_t member);

uint32_t resp_channels_subscribers(SubscriptionKind kind, Slice name);
/*
 * Counts the subscribers of a channel, and of all patterns that match it. Fails with OUT_OF_MEMORY, or as
 * resp_match_next() does.
 */
KV_CHECK Status resp_channels_receivers(Slice channel, RespMatchBudget *budget, uint32_t *n);
/* Returns how many different names of this kind have subscribers. */
uint32_t resp_channels_names(SubscriptionKind kind);
/*
 * Replaces *list by the names of this kind that have subscribers, for resp_channels_next(). Fails only with
 * OUT_OF_MEMORY.
 */
KV_CHECK Status resp_channels_list(SubscriptionKind kind, Buf *list);
/* Takes the next name and its count from a list of resp_channels_list(). Returns false at the end. */
bool resp_channels_next(Reader *list, Slice *name, uint32_t *subscribers);

#endif
