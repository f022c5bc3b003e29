/* awake.c - waiting a moment for the next request without going to sleep; see awake.h. Runs in backends. */
#include <sched.h>
#include <stdbool.h>

#include "backend/awake.h"
#include "port/clock.h"
#include "port/net.h"

/* Longer than a client takes to wake up and ask again, also in a virtual machine. */
#define AWAKE_NS UINT64_C(100000)
/*
 * Requests until the next try after one that was in vain: twice as many after each further one, half as many after one
 * that was not.
 */
#define FIRST_PAUSE 64
#define LONGEST_PAUSE 4096

/*
 * Others who want the processor get it in between. What comes after they had it for longer came too late: there are
 * more to do than processors, and then sleeping is cheaper.
 */
static bool
came_soon(int fd)
{
	uint64_t began = clock_mono_ns();
	uint8_t first;

	do {
		if (net_peek(fd, &first, sizeof first) >= 0)
			return true;
		sched_yield();
	} while (clock_mono_ns() - began < AWAKE_NS);
	return false;
}

void
awake_wait(Awake *a, int fd)
{
	if (a->left > 0) {
		a->left--;
		return;
	}
	if (came_soon(fd)) {
		a->pause /= 2;
		return;
	}
	if (a->pause < FIRST_PAUSE)
		a->pause = FIRST_PAUSE;
	else if (a->pause < LONGEST_PAUSE)
		a->pause *= 2;
	a->left = a->pause;
}
