/*
 * waiters.h - lets all waiting clients of one process share its queue to the notifier process.
 *
 * A *waiter* is a client that sleeps until some keys change (storage/wait.h). The *notifier* reads the log for all
 * waiters of the node, so that they need not poll. Messages in the queue, *notes*, tell it which keys those are. A
 * *hit* comes back with the log position of a matching record. A process has one queue but may serve many waiters, so
 * it keeps a table of them, and passes each hit to its waiter.
 */
#ifndef STORAGE_WAITERS_H
#define STORAGE_WAITERS_H

#include "wait_shared.h"

/* Tell the notifier of a new interest or time. The first one enters the waiter into the table. */
void waiters_tell_more(Waiter *w, InterestMessage note, bool urgent);
/* REQUIRES that the waiter is entered. urgent: the notifier has to act even if no record comes. */
void waiters_tell_less(Waiter *w, InterestMessage note, bool urgent);
/* Withdraw all that it has told, and take it out of the table. */
void waiters_leave(Waiter *w);

/* Send the notes that had to wait, and pass the notifier's hits to their waiters. */
void waiters_collect(void);
/* Extend Waiter.now as far as the last waiters_collect() allows. */
void waiters_advance(Waiter *w);
/* It has to look again, and to read the log from Waiter.now.to on. */
void waiters_wake(Waiter *w);
/* Memory was too short for a note, so waiters_collect() has to be called again soon. */
bool waiters_lack_memory(void);

#endif
