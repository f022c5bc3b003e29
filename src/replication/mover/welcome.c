/*
 * welcome.c - starts spare server processes before a moving range is handed over to this shard.
 *
 * At the handover, the clients of the old shard all connect at once. Starting a process takes milliseconds, and
 * writers would wait for all those starts. So the processes are started beforehand, a few at a time. A failure to do
 * so does not stop the move.
 */
#include "common/config.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "mover_internal.h"

/* The most spare backends that are started in advance. Further clients get theirs when they connect. */
#define CLIENTS_MAX 128
#define STEP 2
#define STEP_US 20000
/* The most calls that ask for more backends, because a limit on processes may prevent any more. */
#define ITERATIONS_MAX 100

bool
welcome_ready(Welcome *w, uint64_t *nap_us)
{
	int wanted = source_clients() < CLIENTS_MAX ? (int) source_clients() : CLIENTS_MAX,
		waiting = procslot_count_duty(DUTY_WAITING);

	if (config.spare_backends == 0)
		return true;
	if (waiting >= wanted || w->iterations == ITERATIONS_MAX) {
		/* This keeps the waiting backends from exiting now. */
		procslot_expect_clients(waiting < wanted ? waiting : wanted);
		return true;
	}
	w->iterations++;
	procslot_expect_clients(waiting + STEP < wanted ? waiting + STEP : wanted);
	child_report(REPORT_FEW_WAIT);
	*nap_us = STEP_US;
	return false;
}
