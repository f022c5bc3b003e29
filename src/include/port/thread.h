/*
 * thread.h - a helper thread of the client library, and its sleep. The server has no threads.
 *
 * libkv renews leases in the background, inside somebody else's program. With the defaults of pthreads, its thread
 * could receive that program's signals, and would oversleep when the clock is set back.
 */
#ifndef PORT_THREAD_H
#define PORT_THREAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* The thread blocks all signals, so that they go to the program's own threads. False: it was not started. */
bool thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg);
/* A condition for thread_sleep(). False: it was not made. */
bool thread_condition_make(pthread_cond_t *condition);
/* As pthread_cond_wait(), for at most so long. Setting the clock does not change that; suspending the machine may. */
void thread_sleep(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t ns);

#endif
