/*
 * resp_block_gateway.c - queues the clients that block at a gateway, so that only one of them waits at the leader.
 *
 * A gateway has no log that could wake its waiters, so they wait with KVD AWAIT. If all did, each new element would
 * wake them all, in no order. So clients that wait for the same thing form a queue, and only its first member asks.
 *
 * The first member usually stays until its pop is answered. If elements pile up, that would cost a sync for each. So
 * when the leader says that more are left (AWAIT_LEAVES_MORE), the next member goes on at once.
 */
#include <stdlib.h>

#include "backend/agent.h"
#include "backend/events.h"
#include "common/hash.h"
#include "common/key_table.h"
#include "resp_block_state.h"

typedef struct Queue {
	/* What its members wait for, from describe_wait(). It must come first, as the key of common/key_table.h. */
	Slice wait;
	/* The list of members, in the order in which they began to wait. The table moves entries, but not this list. */
	ListNode *members;
} Queue;

static KeyTable queues = { .entry_size = sizeof(Queue) };

/*
 * Members of a queue can stand in for each other: they have the same login, command, database, keys and consumer group.
 * The order of the keys does not matter, because some job queues shuffle it.
 */
static void
describe_wait(const RespClient *k, GatewayWait *out)
{
	const RespBlock *b = k->block;
	const Identity *who = identity();
	RespKeys keys = resp_keys(&b->inner);
	Slice group = { 0 };
	Sha256 h;

	(void) resp_reads_for_group(&b->inner, &group);
	memset(out, 0, sizeof *out);
	for (size_t i = 0; i < (size_t) b->wait.keys; i++) {
		Slice key = keys.first[i * keys.step];

		out->keys[0] += hash64(key.data, key.len, 0);
		out->keys[1] += hash64(key.data, key.len, 1);
	}
	sha256_begin(&h);
	sha256_add(&h, b->inner.command->name, strlen(b->inner.command->name) + 1);
	sha256_add(&h, who->user, strlen(who->user) + 1);
	sha256_add(&h, who->credential.id, sizeof who->credential.id);
	sha256_add(&h, (const uint8_t[]){ (uint8_t) k->database, who->loopback }, 2);
	if (group.len > 0)
		sha256_add(&h, group.data, group.len);
	sha256_end(&h, out->others);
}

static RespBlock *
member_at(const ListNode *at)
{
	return OWNER_OF(at, RespBlock, queued.link);
}

static Queue *
queue_of(const RespBlock *b)
{
	return key_table_find(&queues, slice_of(&b->queued.wait, sizeof b->queued.wait));
}

/* Without memory, the client stays outside, and waits at the leader by itself. */
static void
join_group(RespClient *k)
{
	RespBlock *b = k->block;
	Queue *q;
	ListNode *next;

	describe_wait(k, &b->queued.wait);
	q = key_table_entry(&queues, slice_of(&b->queued.wait, sizeof b->queued.wait));
	if (q != NULL && q->members == NULL && (q->members = malloc(sizeof *q->members)) != NULL)
		list_node_init(q->members);
	if (q != NULL && q->members == NULL)
		key_table_remove(&queues, q);
	else if (q != NULL) {
		for (next = q->members;
			 next->previous != q->members && member_at(next->previous)->began_ns > b->began_ns;)
			next = next->previous;
		list_node_append(next, &b->queued.link);
		b->queued.client = &k->client;
	}
}

bool
block_is_first_at_gateway(RespClient *k)
{
	RespBlock *b = k->block;
	Slice unused;

	if (b->wait.keys == 0 || !(b->wait.in_line || resp_reads_for_group(&b->inner, &unused)))
		return true;
	if (b->queued.client == NULL)
		join_group(k);
	return b->queued.client == NULL || queue_of(b)->members->next == &b->queued.link;
}

void
block_leave_gateway_queue(RespBlock *b)
{
	Queue *q = b->queued.client != NULL ? queue_of(b) : NULL;
	bool was_first = q != NULL && q->members->next == &b->queued.link;

	if (q == NULL)
		return;
	list_node_remove(&b->queued.link);
	b->queued.client = NULL;
	if (list_node_is_alone(q->members)) {
		free(q->members);
		key_table_remove(&queues, q);
	} else if (was_first) {
		agent_wake(member_at(q->members->next)->queued.client);
	}
}
