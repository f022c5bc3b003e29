/*
 * serve_changes.h - a pool backend wakes the clients that wait for a change (storage/wait.h).
 */
#ifndef BACKEND_SERVE_CHANGES_H
#define BACKEND_SERVE_CHANGES_H

/* Call it once in each iteration, after the sleep token is taken, and for the first time before any client runs. */
void serve_changes_look(void);

#endif
