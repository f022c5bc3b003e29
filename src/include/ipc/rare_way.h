/*
 * rare_way.h - lets tests force the rare code paths of a process that serves many clients, a pool backend.
 *
 * Only load or timing leads a request into these paths, so ordinary tests would miss them. A word in KVD_TEST_PATHS
 * forces its path now and then (doc/dev/testing.md), and a counter shows that it was taken. No such path may change
 * an answer.
 */
#ifndef IPC_RARE_WAY_H
#define IPC_RARE_WAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/status.h"

/* The rare code paths that a test can force. Each has a row in rare_way.c. */
typedef enum RareWay {
	/* A lookup acts as if it would wait for the disk. */
	RARE_COLD,
	/* A request acts as if it had used up its time in the pool. */
	RARE_BUDGET,
	/* A client's time slice ends after one request. */
	RARE_YIELD,
	/* A parked client runs before the event that it waits for. */
	RARE_WAKE,
	/* A frame of forwarded requests gets NOT_LEADER before it runs. */
	RARE_REFUSE,
	RARE_WAYS
} RareWay;

/* Says which rare paths KVD_TEST_PATHS has switched on. The postmaster sets this before it forks. */
extern bool rare_way_is_on[RARE_WAYS];

bool rare_way_draw(RareWay way);

/* Returns true if a test forces the request into this rare path now, and counts that. */
static inline bool
rare_way_is_forced(RareWay way)
{
	return __builtin_expect(rare_way_is_on[way], 0) && rare_way_draw(way);
}

/* ---- for shortcut.c, which reads KVD_TEST_PATHS */

/* Returns the size of the shared counters, which is a multiple of 64 bytes. */
size_t rare_way_shmem_size(void);
void rare_way_shmem_init(void *mem);
/* Obeys one word of KVD_TEST_PATHS. Returns false if the word is neither the name of a rare path nor seed=NUMBER. */
bool rare_way_take_word(const char *word);
/* Passes the counter of each rare path that is switched on to `emit`, for STATS. */
KV_CHECK Status rare_way_emit(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg);

#endif
