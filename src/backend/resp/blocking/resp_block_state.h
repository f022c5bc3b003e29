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

/* So often a waiter tries if it cannot rely on being woken. */
#define BLOCK_POLL_NS (250 * MS_NS)

/* A step that parks runs again. */
typedef enum BlockStep {
	BLOCK_WAITS,    /* no try is under way */
	BLOCK_TRIES,    /* a try is due, and has done nothing yet */
	BLOCK_COMMITS,  /* it has run here, and its answer is held */
	BLOCK_FORWARDS, /* it runs at RespBlock.place */
	BLOCK_RECALLS,  /* its answer was lost, and that place is asked for the receipt */
	BLOCK_AWAITS,   /* another shard waits for the keys */
	BLOCK_SPANS,    /* several shards are asked which key to try */
	BLOCK_ANSWERED
} BlockStep;

/* resp_block_span.c */
typedef struct BlockSpan {
	/* The client's command, while RespBlock.inner has only some keys; n 0: it does not span. */
	RespRequest whole;
	ARRAY_OF(Slice) words;     /* of `whole` */
	ARRAY_OF(uint16_t) shards; /* which one was asked for each key */
	char count[24];            /* of the keys of RespBlock.inner */
	bool asks;                 /* questions are open */
	bool waits;                /* no key had an element, so the shards wait for one */
	bool met_outage;           /* the last round has not reached a shard */
	int tries;                 /* since then */
	bool can_wake;             /* the client has the interest by which CLIENT UNBLOCK wakes it */
	bool at_once; /* it stands for LMPOP or ZMPOP, so it answers as soon as all keys are found empty */
} BlockSpan;

typedef struct RespBlock {
	RespRequest inner; /* the client's command */
	BlockStep step;
	bool only_looks;  /* it is KVD AWAIT */
	bool again;       /* a try has told it what to wait for */
	bool due;         /* a try is worth it, even without another change */
	bool has_parked;  /* in BLOCK_WAITS, since it began or last waited at another shard */
	bool tried_last;  /* it has looked once after its deadline */
	uint32_t changes; /* wait_changes() before the last look */
	RespWait wait;
	Buf last_words; /* of the first try: some arguments point into it */
	uint64_t began_ns, deadline_ns;
	uint64_t not_before_ns; /* of the next try */
	int failures;           /* tries in a row that no leader has run */

	/* resp_block_line.c */
	int interests;       /* in so many keys */
	bool in_line;        /* ... and of which kind */
	bool has_woken_next; /* since it last parked */
	uint64_t since_ns;   /* its place in the lines */

	/* resp_block_try.c */
	RouteDestination destination;
	Buf answer;         /* of the try */
	bool found_nothing; /* so says the try that has run here */
	int await_ms;
	RetryId retry_id;
	uint64_t sent_ns;

	BlockSpan span;

	Slice arg[]; /* KVD, two words, and the arguments of `inner`. Their bytes follow */
} RespBlock;

/* ---- resp_block.c */

/* Choose BLOCK_TRIES, unless the client has closed. */
KV_CHECK Status block_begin_try(RespClient *k);
/* Answer that the wait is over. */
KV_CHECK Status block_give_up(RespClient *k, RespBlocked state);

/* ---- resp_block_span.c */

bool block_has_to_span(const RespClient *k);
/* Choose BLOCK_SPANS, which from then on takes the place of BLOCK_WAITS. */
KV_CHECK Status block_begin_span(RespClient *k);
KV_CHECK Status block_span(RespClient *k);
void block_end_span(RespClient *k);

/* ---- resp_block_line.c */

/* Have the interests that RespBlock.wait names. True: they are new, so the client has to look again. */
bool block_renew_interests(RespClient *k);
void block_remove_interests(RespClient *k);
/*
 * Look at a follower's own copy of the keys. False: a try would find nothing. If there is enough for further waiters,
 * the next one is woken now.
 */
bool block_look_at_copy(RespClient *k);
/* Claim an element of the key with this index, or of a later one. False: other waiters have claimed them all. */
bool block_claim_element(RespClient *k, int first);

/* ---- resp_block_try.c. Each function does the step of its name, and chooses the next one. */

KV_CHECK Status block_try(RespClient *k);
KV_CHECK Status block_commit(RespClient *k);
KV_CHECK Status block_forward(RespClient *k);
KV_CHECK Status block_recall(RespClient *k);
KV_CHECK Status block_await(RespClient *k);
void block_set_deadline(RespBlock *b, int64_t timeout_ms);
/* How long another shard may wait for the keys before it answers. */
int block_await_ms(const RespClient *k);
/* Choose BLOCK_AWAITS. */
void block_begin_await(RespClient *k, RouteDestination shard);
/* A try has run here, and has appended its answer from `mark` on, or holds it. Choose BLOCK_COMMITS. */
KV_CHECK Status block_tried_here(RespClient *k, size_t mark, bool found_nothing);
/* No leader can run a try now. Choose BLOCK_WAITS, and try later. False: the command does not block. */
bool block_postpone(RespClient *k);

#endif
