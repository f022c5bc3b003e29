/*
 * spin.c - spins briefly for a client's next request instead of going to sleep. Runs in backends.
 *
 * A fast client sends its next request sooner than a process can sleep and be woken. With a slower client, spinning
 * only wastes CPU time. So each connection learns whether spinning pays; backend/spin.h has the policy.
 */
#include <sched.h>
#include <stdbool.h>

#include "backend/spin.h"
#include "port/clock.h"
#include "port/net.h"

/* Longer than a client takes to wake up and ask again, also in a virtual machine. */
#define SPIN_NS UINT64_C(100000)
/* The approximate time that is saved when a request arrives during the spinning. */
#define SAVED_NS 25000
/*
 * The most credit: enough for several late requests in a row, but less than the time slice of a program that never
 * sleeps.
 */
#define CREDIT_MAX_NS 2000000
/*
 * The number of requests without spinning once the credit is spent. It doubles with each further failed spin, and is
 * halved with each successful one.
 */
#define FIRST_PAUSE 64
#define LONGEST_PAUSE 4096

/*
 * Spins until `has_come` is true, and returns 0, or else the time that was lost. The process yields the CPU in between.
 * If other processes keep it for longer than SPIN_NS, the spin has failed: there is more work than CPUs, and then
 * sleeping is cheaper.
 */
static uint64_t
try_spinning(SpinProbe has_come, int fd)
{
	uint64_t began = clock_mono_ns(), took;

	do {
		if (has_come(fd))
			return 0;
		sched_yield();
		took = clock_mono_ns() - began;
	} while (took < SPIN_NS);
	return took;
}

void
spin_learn(Spin *a, uint64_t lost_ns)
{
	if (lost_ns == 0) {
		a->credit_ns = a->credit_ns < CREDIT_MAX_NS - SAVED_NS ? a->credit_ns + SAVED_NS : CREDIT_MAX_NS;
		a->pause /= 2;
		return;
	}
	if (lost_ns <= a->credit_ns) {
		a->credit_ns -= (uint32_t) lost_ns;
		return;
	}
	a->credit_ns = 0;
	if (a->pause < FIRST_PAUSE)
		a->pause = FIRST_PAUSE;
	else if (a->pause < LONGEST_PAUSE)
		a->pause *= 2;
	a->left = a->pause;
}

bool
spin_wait_for(Spin *a, SpinProbe has_come, int fd)
{
	uint64_t lost_ns;

	if (a->left > 0) {
		a->left--;
		return false;
	}
	lost_ns = try_spinning(has_come, fd);
	spin_learn(a, lost_ns);
	return lost_ns == 0;
}

static bool
is_readable(int fd)
{
	uint8_t first;

	return net_peek(fd, &first, sizeof first) >= 0;
}

void
spin_wait(Spin *a, int fd)
{
	(void) spin_wait_for(a, is_readable, fd);
}
