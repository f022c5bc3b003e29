/*
 * waiters.h - lets all waiting clients of one process share its queue to the notifier process.
 *
 * A *waiter* is a client that sleeps until some keys change (storage/wait.h). The *notifier* reads the log for all
 * waiters of the node, so that they need not poll. Messages in the queue tell it which keys those are. A
 * *hit* comes back with the log position of a matching record. A process has one queue but may serve many waiters, so
 * it keeps a table of them, and passes each hit to its waiter.
 */
#ifndef STORAGE_WAITERS_H
#define STORAGE_WAITERS_H

#include "wait_shared.h"

/* Tells the notifier of a new interest or time. The first one enters the waiter into the process's table. */
void waiters_tell_more(Waiter *w, InterestMessage message, bool urgent);
/*
 * Tells the notifier that an interest or time has ended. `urgent` says that the notifier has to act even if no record
 * comes. REQUIRES that the waiter is in the process's table.
 */
void waiters_tell_less(Waiter *w, InterestMessage message, bool urgent);
/* Withdraws all of the waiter's interests, and removes it from the process's table. */
void waiters_leave(Waiter *w);

/* Sends the messages that had to wait for room, and passes the notifier's matches to their waiters. */
void waiters_collect(void);
/* Extends Waiter.now, the log that the waiter may skip, as far as the last waiters_collect() allows. */
void waiters_advance(Waiter *w);
/* Marks the waiter as woken. It has to check its keys again, and to read the log that it may not skip. */
void waiters_wake(Waiter *w);
/*
 * Returns true if memory was too short for a message to the notifier, so waiters_collect() has to be called again soon.
 */
bool waiters_lack_memory(void);

#endif
