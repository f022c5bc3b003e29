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

/* A user may have half of what the other users leave of these (rule P7). */
#define RESP_SUBSCRIPTIONS_MAX 131072
#define RESP_CHANNEL_BYTES ((size_t) 4 << 20) /* for all different names, each with 8 bytes more */

/* Nodes send these numbers: never renumber. */
typedef enum SubscriptionKind {
	TO_CHANNEL,
	TO_PATTERN,
	TO_SHARD_CHANNEL,
	SUBSCRIPTION_KINDS
} SubscriptionKind;

size_t resp_channels_shmem_size(int slots);
void resp_channels_shmem_init(void *mem, int slots);

/* Count one subscriber, for my_client's user. BATCH_TOO_LARGE: that user's share is used up, and *member is 0. */
KV_CHECK Status resp_channels_join(SubscriptionKind kind, Slice name, uint32_t *member);
/* That failure, whose text begins with RESP_CHANNELS_FULL. */
Status resp_channels_full(void);
#define RESP_CHANNELS_FULL "all clients together"
/* Only the process that has joined may call this. Nothing happens for 0. */
void resp_channels_leave(uint32_t member);

uint32_t resp_channels_subscribers(SubscriptionKind kind, Slice name);
/* The subscribers of a channel, and of all patterns that match it. OUT_OF_MEMORY, or as resp_match_next(). */
KV_CHECK Status resp_channels_receivers(Slice channel, RespMatchBudget *budget, uint32_t *n);
/* How many different names have subscribers. */
uint32_t resp_channels_names(SubscriptionKind kind);
/* Replace *list by these names, for resp_channels_next(). OUT_OF_MEMORY. */
KV_CHECK Status resp_channels_list(SubscriptionKind kind, Buf *list);
/* False: the list has no more. */
bool resp_channels_next(Reader *list, Slice *name, uint32_t *subscribers);

#endif
