/*
 * notifier.h - the work of the notifier process, and what the consensus worker has to do with it.
 *
 * A client that watches or blocks registers keys and ranges, its *interests*, and sleeps. One process matches the log
 * against all of them, so neither writers nor idle clients have to.
 *
 * The notifier follows the applied log, and wakes the backends whose interests it matches (storage/wait.h). It keeps
 * the interests in private memory. It may be killed at any moment: the backends tell its successor again.
 */
#ifndef STORAGE_NOTIFIER_H
#define STORAGE_NOTIFIER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/status.h"

/* ---- the notifier */
/* OUT_OF_MEMORY. */
KV_CHECK Status notifier_start(void);
/*
 * Read the queues, match new records, and wake backends. Returns the monotonic time until which it may sleep; 0: not.
 */
uint64_t notifier_round(void);
/* A round, and the sleep after it. True: it has slept for long, and nobody has woken it. */
bool notifier_tick(void);
/* Free its memory. */
void notifier_end(void);

/* ---- the consensus worker */
/* This node has another role or another leader: end all sleeps with WOKEN_ROLE. */
void notifier_role_changed(void);
/* The earliest log time that a process of this node waits for; 0: none. The consensus worker is woken for a new one. */
uint64_t notifier_wanted_time(void);

/* ---- any process */
typedef struct NotifierStats {
	uint64_t waiters;   /* clients that have interests */
	uint64_t interests; /* as far as the notifier knows them */
	uint64_t wakeups;   /* hits that it has given since the node started */
	uint64_t lag_bytes; /* applied log that it has yet to match */
	uint64_t pause_us;  /* see wait_pause() */
} NotifierStats;
void notifier_stats(NotifierStats *out);

#endif
