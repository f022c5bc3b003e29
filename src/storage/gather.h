/*
 * gather.h - before the next sync, the WAL writer waits for the clients that it has just answered.
 *
 * Many clients write again as soon as they have their answer. If the next sync began at once, they would miss it. They
 * would then form two groups that alternate, and each write would wait for two syncs. So waiting pays if all of them
 * are back in less time than a sync takes. Where they are not, the wait is lost, and it is tried ever less often.
 *
 * Only the WAL writer of a single node calls these functions. It holds no lock.
 */
#ifndef STORAGE_GATHER_H
#define STORAGE_GATHER_H

#include <stdbool.h>
#include <stdint.h>

/* The most rounds without a wait between two waits for clients. A round is one sync and its answers. */
#define GATHER_PAUSE_MAX 1024

/* The WAL writer's backoff for waiting for clients before a sync. It begins zeroed. */
typedef struct Gather {
	/* The number of rounds without a wait that are still to come. */
	uint32_t left;
	/* The number of rounds without a wait that follow a useless wait. Successful waits make it smaller. */
	uint32_t pause;
} Gather;

/* Returns true if the WAL writer should wait for clients in this round. Call this once for each round. */
bool gather_due(Gather *g);
/* Adjusts the backoff after a wait. `came` says whether the clients wrote again in time. */
void gather_learn(Gather *g, bool came);

/*
 * Sleeps until all clients that the last delegate_send() answered have left another reply, and then returns true.
 * Returns false if that takes more than most_ns, or if another process has flushed and a reply is due.
 */
bool gather_wait(uint64_t most_ns);

/* Sends the replies that are due. Then waits up to 2 ms for their clients to write again, if that has paid so far. */
void gather_answer(void);

#endif
