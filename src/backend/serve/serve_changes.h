/*
 * serve_changes.h - a pool backend wakes the clients that wait for a change (storage/wait.h).
 *
 * A *pool backend* serves many clients in one event loop, and some of them wait for keys, as in BLPOP. The notifier
 * process flags those that a write may concern, but it can wake only the whole process. So the loop has to look for the
 * flagged clients, and make them ready to run.
 */
#ifndef BACKEND_SERVE_CHANGES_H
#define BACKEND_SERVE_CHANGES_H

/*
 * Wakes the clients that a change concerns. Call this once in each iteration, after the sleep token is taken, and for
 * the first time before any client runs.
 */
void serve_changes_look(void);

#endif
