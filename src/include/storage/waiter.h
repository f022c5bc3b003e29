/*
 * waiter.h - the state that storage/wait.h keeps for each client. Only storage/notify uses its fields.
 *
 * A *waiter* is a client that sleeps until one of some keys or ranges, its *interests*, changes. It sends them in
 * *notes* to the notifier process, which reads the log for all waiters. It also keeps them here, so that it can tell a
 * notifier that was restarted. It remembers which log had no match, so that a watch need not read that log.
 */
#ifndef STORAGE_WAITER_H
#define STORAGE_WAITER_H

#include "storage/wal.h"

/* All zero: empty. */
typedef struct InterestIndex {
	struct Topic *root;
	size_t members;
	uint64_t topics_made;
	uint64_t steps; /* overlapping topics that searches have looked at; the caller may reset it */
} InterestIndex;

/* The interests of one waiter in an index. */
typedef struct Holder {
	struct TopicMember *members;
} Holder;

/* Log in which no record matches an interest. */
typedef struct Unmatched {
	Lsn from, to;
} Unmatched;

/* All zero: it has no interest. It must not move while it has one. */
typedef struct Waiter {
	InterestIndex index;
	Holder holder;
	uint64_t time;
	/* The client reads the log below now.from itself, except for `before`. The notifier moves now.to. */
	Unmatched before, now;
	uint64_t last_note;        /* the serial number of its newest note that adds an interest */
	struct Waiter *next_alike; /* has the same mark */
	uint32_t number;           /* unique in its process while it is entered */
	uint32_t changes;          /* wait_changes() */
	int lines;
	uint16_t account;
	bool entered;     /* it is in the table of its process */
	bool everything;  /* an interest could not be kept */
	bool late;        /* its notes wait for room, so it may miss changes */
	bool woken;       /* it has a change that has not been reported */
	bool reads_log;   /* it has called wait_skip() */
	bool before_used; /* ... since `before` was set */
} Waiter;

#endif
