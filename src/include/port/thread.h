/*
 * thread.h - a helper thread of the client library, and its sleep. The server has no threads.
 *
 * libkv renews leases in the background, inside the user's program. With the defaults of pthreads, its thread
 * could receive that program's signals, and would oversleep when the clock is set back.
 */
#ifndef PORT_THREAD_H
#define PORT_THREAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/*
 * Starts a thread with all signals blocked, so that they go to the program's own threads. Returns false if that fails.
 */
bool thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg);
/* Initializes a condition variable that uses the monotonic clock, for thread_sleep(). Returns false if that fails. */
bool thread_condition_make(pthread_cond_t *condition);
/*
 * Works like pthread_cond_wait(), but waits at most `ns` nanoseconds. Setting the clock does not affect that time, but
 * suspending the machine may.
 */
void thread_sleep(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t ns);

#endif
