/*
 * resp_block_state.h - a blocking command that is under way: what the files of this folder share.
 *
 * A client in BLPOP or its like waits on its own node. After each change, the leader runs the command once without
 * blocking, which is a *try* (resp_block.h). The process serves other clients meanwhile, so the request returns at
 * each wait (it *parks*), and this state machine says where it continues. A *receipt* records what a try has taken, in
 * case its answer is lost. A command *spans* if its keys are in several shards or slots.
 */
#ifndef BACKEND_RESP_BLOCK_STATE_H
#define BACKEND_RESP_BLOCK_STATE_H

#include "resp_block.h"
#include "resp_receipt.h"
#include "resp_roster.h"

/* The interval at which a blocked client tries its command if it cannot rely on being woken. */
#define BLOCK_POLL_NS (250 * MS_NS)

/* A gateway gets this answer to a KVD AWAIT that has waited, if there are elements for further waiters, too. */
#define AWAIT_LEAVES_MORE (-1)

/* The states of a blocking command. A try is one run of the command without blocking. A step that parks runs again. */
typedef enum BlockStep {
	/* No try is under way, and the client waits for a change of its keys. */
	BLOCK_WAITS,
	/* A try is due, and has done nothing yet. */
	BLOCK_TRIES,
	/* The try has run on this node, and its answer is held until the commit. */
	BLOCK_COMMITS,
	/* The next try of the blocking command is forwarded to RespBlock.destination. */
	BLOCK_FORWARDS,
	/* The try's answer was lost, and the destination is asked for its receipt. */
	BLOCK_RECALLS,
	/* The leader of another shard, or the leader of a gateway's cluster, waits for the keys on this client's behalf. */
	BLOCK_AWAITS,
	/* The keys are in several shards, which are asked which key to try. */
	BLOCK_SPANS,
	BLOCK_ANSWERED
} BlockStep;

/* The state of a blocking pop whose keys are in several shards or slots (resp_block_span.c). */
typedef struct BlockSpan {
	/*
	 * The client's command, while RespBlock.inner has only some of its keys. whole.n is 0 if the command does not span
	 * shards.
	 */
	RespRequest whole;
	/* The arguments of `whole`. */
	ARRAY_OF(Slice) words;
	/* For each key, the shard that was asked about it. */
	ARRAY_OF(uint16_t) shards;
	/* The number of keys in RespBlock.inner as text, for commands that have this argument. */
	char count[24];
	/* True while the shards' answers of a round are awaited. */
	bool asks;
	/* True if no key had an element, so that the shards are asked to wait for one. */
	bool waits;
	/* True if the last round has failed to reach a shard. */
	bool met_outage;
	/* The number of tries since the last round in which no key had an element. */
	int tries;
	/* True if the client has registered the interest by which CLIENT UNBLOCK wakes it. */
	bool can_wake;
	/* True if the command stands for LMPOP or ZMPOP, and so answers as soon as all keys are found empty. */
	bool at_once;
} BlockSpan;

/* What a blocked client of a gateway waits for: two sums over its keys, and a digest of everything else. */
typedef struct GatewayWait {
	uint64_t keys[2];
	uint8_t others[SHA256_SIZE];
} GatewayWait;

/* A blocked client's position in a queue of a gateway (resp_block_gateway.c). */
typedef struct GatewayQueued {
	/* The client, or NULL while it is in no queue. */
	Client *client;
	ListNode link;
	GatewayWait wait;
} GatewayQueued;

typedef struct RespBlock {
	/* The client's command. */
	RespRequest inner;
	BlockStep step;
	/* True for KVD AWAIT, which only waits for an element, and pops nothing. */
	bool only_looks;
	/* True once a try has found nothing, and has said what to wait for. */
	bool again;
	/* True if a try is worthwhile even without another change of the keys. */
	bool due;
	/* True if the client has parked since the command began, or since it last waited at another shard. */
	bool has_parked;
	/* True if the command has made its one last try after its deadline. */
	bool tried_last;
	/* The value of wait_changes() before the keys were last checked. */
	uint32_t changes;
	RespWait wait;
	/* A copy of RespWait.last_words from the first try. Some arguments of `inner` point into it. */
	Buf last_words;
	uint64_t began_ns, deadline_ns;
	/* The earliest time for the next try. */
	uint64_t not_before_ns;
	/* The number of consecutive tries that no leader has run. */
	int failures;

	/* The next fields belong to resp_block_line.c. `interests` is the number of keys whose changes wake the client. */
	int interests;
	/* True if the client stands in the keys' queues, in which a change wakes only the first waiter. */
	bool in_line;
	/* True if the client has woken the next waiter since it last parked. */
	bool has_woken_next;
	/* When the client began to wait, which decides its position in the queues. */
	uint64_t since_ns;

	/* The next fields belong to resp_block_try.c. `destination` is where the present try runs. */
	RouteDestination destination;
	/* The answer of the present try. */
	Buf answer;
	/* True if the try has run on this node, and has found nothing. */
	bool found_nothing;
	int await_ms;
	RetryId retry_id;
	uint64_t sent_ns;

	BlockSpan span;
	GatewayQueued queued;

	/*
	 * The words of the internal request: KVD, two more words, and the arguments of `inner`. Their bytes follow the
	 * array.
	 */
	Slice arg[];
} RespBlock;

/* ---- resp_block.c */

/* Moves to the step BLOCK_TRIES. Returns CLOSED instead if the client has closed its connection. */
KV_CHECK Status block_begin_try(RespClient *k);
/* Answers a blocking command whose wait has ended without an element, by its timeout or by CLIENT UNBLOCK. */
KV_CHECK Status block_give_up(RespClient *k, RespBlocked state);

/* ---- resp_block_span.c */

bool block_has_to_span(const RespClient *k);
/* Moves to the step BLOCK_SPANS, which from then on replaces BLOCK_WAITS. */
KV_CHECK Status block_begin_span(RespClient *k);
KV_CHECK Status block_span(RespClient *k);
void block_end_span(RespClient *k);

/* ---- resp_block_line.c */

/*
 * Registers the client as a waiter for the keys that RespBlock.wait names. Returns true if the registration is new, in
 * which case the keys have to be checked again.
 */
bool block_renew_interests(RespClient *k);
void block_remove_interests(RespClient *k);
/*
 * Checks a follower's own copy of the keys. Returns false if a try at the leader would find nothing. If there are
 * enough elements for further waiters, the next one is woken now.
 */
bool block_look_at_copy(RespClient *k);
/*
 * Claims an element of the key with the index `first`, or of a later key. Returns false if other waiters have claimed
 * them all.
 */
bool block_claim_element(RespClient *k, int first);
/* Claims an element of the key with this index. Returns true if it has many, and some are left for other waiters. */
bool block_leaves_more(RespClient *k, int key);

/* ---- resp_block_gateway.c */
/* Puts the client into its queue. Returns true if it has to wait at the leader, and false if it will be woken. */
bool block_is_first_at_gateway(RespClient *k);
/* Takes the client out of its queue, if it is in one, and wakes its successor. */
void block_leave_gateway_queue(RespBlock *b);

/* ---- resp_block_try.c. Each function does the step of its name, and chooses the next one. */

KV_CHECK Status block_try(RespClient *k);
KV_CHECK Status block_commit(RespClient *k);
KV_CHECK Status block_forward(RespClient *k);
KV_CHECK Status block_recall(RespClient *k);
KV_CHECK Status block_await(RespClient *k);
void block_set_deadline(RespBlock *b, int64_t timeout_ms);
/* Returns for how many ms the other node may wait for the keys before it answers KVD AWAIT. */
int block_await_ms(const RespClient *k);
/* Moves to the step BLOCK_AWAITS, in which `shard` waits for the keys. A gateway may pass ROUTE_LEADER. */
void block_begin_await(RespClient *k, RouteDestination shard);
/*
 * Moves to the step BLOCK_COMMITS after a try has run on this node. The try's answer is in the output from the offset
 * `out_start` on, or is held until the commit.
 */
KV_CHECK Status block_tried_here(RespClient *k, size_t out_start, bool found_nothing);
/*
 * Call this if no leader can run a try now. Moves to BLOCK_WAITS, and schedules another try. Returns false if the
 * command cannot wait.
 */
bool block_postpone(RespClient *k);

#endif
