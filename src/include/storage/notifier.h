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
/* Initializes the notifier, and makes the backends send their interests again. May return OUT_OF_MEMORY. */
KV_CHECK Status notifier_start(void);
/*
 * Reads the backends' queues, matches new records, and wakes backends. Returns the monotonic time until which the
 * notifier may sleep, or 0 if it must not sleep.
 */
uint64_t notifier_round(void);
/* Runs notifier_round(), and then sleeps. Returns true if the sleep was long and no process woke the notifier. */
bool notifier_tick(void);
/* Frees the notifier's memory. */
void notifier_end(void);

/* ---- the consensus worker */
/* Ends all sleeps in wait_sleep() with WOKEN_ROLE. Call this when the node has another role or another leader. */
void notifier_role_changed(void);
/*
 * Returns the earliest log time that a process of this node waits for, or 0 if there is none. The consensus worker is
 * woken when there is a new such time.
 */
uint64_t notifier_wanted_time(void);

/* ---- any process */
typedef struct NotifierStats {
	/* The number of clients that wait for changes. */
	uint64_t waiters;
	/* The number of keys and ranges that clients wait for, as far as the notifier knows them. */
	uint64_t interests;
	/* The number of times that the notifier has told a client of a match since the node started. */
	uint64_t wakeups;
	/* The bytes of applied log that the notifier has yet to match. */
	uint64_t lag_bytes;
	/* The pause that watchers make between their pages under load. See wait_pause(). */
	uint64_t pause_us;
} NotifierStats;
void notifier_stats(NotifierStats *out);

#endif
