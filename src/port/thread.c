/*
 * thread.c - a helper thread of the client library, and its sleep.
 *
 * libkv renews leases in the background, inside the user's program. Its thread must not receive that program's
 * signals, so it starts with all of them blocked. It sleeps by the monotonic clock, so that setting the time does not
 * delay a renewal.
 */
#include "port/thread.h"

#include <signal.h>
#include <time.h>

#define NS_PER_S 1000000000

bool
thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg)
{
	sigset_t all, before;
	bool started;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	started = pthread_create(thread, NULL, run, arg) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return started;
}

bool
thread_condition_make(pthread_cond_t *condition)
{
	pthread_condattr_t attributes;
	bool made;

	if (pthread_condattr_init(&attributes) != 0)
		return false;
	made = pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC) == 0 &&
		   pthread_cond_init(condition, &attributes) == 0;
	pthread_condattr_destroy(&attributes);
	return made;
}

void
thread_sleep(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t ns)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	ns += (uint64_t) t.tv_nsec;
	t.tv_sec += (time_t) (ns / NS_PER_S);
	t.tv_nsec = (long) (ns % NS_PER_S);
	(void) pthread_cond_timedwait(condition, mutex, &t);
}
