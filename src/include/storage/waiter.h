/*
 * waiter.h - the state that storage/wait.h keeps for each client. Only storage/notify uses its fields.
 *
 * A *waiter* is a client that sleeps until one of some keys or ranges, its *interests*, changes. It sends them in
 * messages to the notifier process, which reads the log for all waiters. It also keeps them here, so that it can tell a
 * notifier that was restarted. It remembers which log had no match, so that a watch need not read that log.
 */
#ifndef STORAGE_WAITER_H
#define STORAGE_WAITER_H

#include "storage/wal.h"

/* An interval tree of the keys and ranges that clients wait for. A zeroed index is empty. */
typedef struct InterestIndex {
	struct Topic *root;
	size_t members;
	uint64_t topics_made;
	/* The number of overlapping nodes that searches have visited. The caller may reset it. */
	uint64_t steps;
} InterestIndex;

/* The interests of one waiter in an index. */
typedef struct Holder {
	struct TopicMember *members;
} Holder;

/* A range [from, to) of the log in which no record matches an interest of the client. */
typedef struct Unmatched {
	Lsn from, to;
} Unmatched;

/*
 * The state of a client that waits for changes. A zeroed Waiter has no interest. It must not move in memory while it
 * has one.
 */
typedef struct Waiter {
	InterestIndex index;
	Holder holder;
	uint64_t time;
	/*
	 * The two ranges of log that the client may skip. It reads the log below now.from itself, except for `before`.
	 * now.to advances as the notifier matches the log.
	 */
	Unmatched before, now;
	/* The serial number of this waiter's newest message to the notifier that adds an interest. */
	uint64_t last_message;
	/* The next waiter of this process whose number is equal modulo WAKE_BITS. */
	struct Waiter *next_alike;
	/* A number that is unique in the process while `entered` is true. */
	uint32_t number;
	/* The counter that wait_changes() returns. */
	uint32_t changes;
	int lines;
	uint16_t account;
	/* True if the waiter is in its process's table of waiters. */
	bool entered;
	/* True if an interest could not be kept, so that every change wakes the client. */
	bool everything;
	/* True while the waiter's messages wait for room in the notifier's queue, so that it may miss changes. */
	bool late;
	/* True if the waiter has a change that has not been reported to the client. */
	bool woken;
	/* True if the client has called wait_skip(). */
	bool reads_log;
	/* True if the client has called wait_skip() since `before` was set. */
	bool before_used;
} Waiter;

#endif
