/*
 * gather.h - before the next sync, the WAL writer waits for the clients that it has just answered.
 *
 * Many clients write again as soon as they have their answer. If the next sync began at once, they would miss it. They
 * would then form two groups that take turns, and each write would wait for two syncs. So waiting pays if all of them
 * are back in less time than a sync takes. Where they are not, the wait is lost, and it is tried ever less often.
 *
 * Only the WAL writer of a single node calls these functions. It holds no lock.
 */
#ifndef STORAGE_GATHER_H
#define STORAGE_GATHER_H

#include <stdbool.h>
#include <stdint.h>

/* Rounds without a wait between two waits, at most. A round is one sync and its answers. */
#define GATHER_PAUSE_MAX 1024

/* What recent rounds have shown. All 0 at first. */
typedef struct Gather {
	uint32_t left;  /* rounds without a wait that are still to come */
	uint32_t pause; /* how many follow a wait in vain; waits that pay make it smaller */
} Gather;

/* Is this round to have a wait? Ask once for each round. */
bool gather_due(Gather *g);
/* Note how a wait ended. */
void gather_learn(Gather *g, bool came);

/*
 * Sleep until all that the last delegate_send() answered have left another reply: true. False: that took more than
 * most_ns, or another process has flushed and a reply is due.
 */
bool gather_wait(uint64_t most_ns);

/* Send the replies that are due. Then wait for their clients, if that has paid so far: 2 ms at most. */
void gather_answer(void);

#endif
