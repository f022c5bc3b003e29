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

/* Each has a row in rare_way.c. */
typedef enum RareWay {
	RARE_COLD,   /* a lookup would wait for the disk */
	RARE_BUDGET, /* a request has used up its time in the pool */
	RARE_YIELD,  /* a client's slice ends after one request */
	RARE_WAKE,   /* a parked client runs before its event */
	RARE_REFUSE, /* a frame gets NOT_LEADER before it runs */
	RARE_WAYS
} RareWay;

/* The postmaster sets them before it forks. */
extern bool rare_way_is_on[RARE_WAYS];

bool rare_way_draw(RareWay way);

/* Does the request have to take this way now? That is counted. */
static inline bool
rare_way_is_forced(RareWay way)
{
	return __builtin_expect(rare_way_is_on[way], 0) && rare_way_draw(way);
}

/* ---- for shortcut.c, which reads KVD_TEST_PATHS */

/* A multiple of 64 bytes. */
size_t rare_way_shmem_size(void);
void rare_way_shmem_init(void *mem);
/* False: the word is neither that of a way, nor seed=NUMBER. */
bool rare_way_take_word(const char *word);
/* Tell STATS the counters of the ways that are on. */
KV_CHECK Status rare_way_emit(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg);

#endif
