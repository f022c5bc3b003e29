/*
 * gather.c - group commit on a single node: briefly delays the next sync of the log, so that more writes share it.
 *
 * Many clients write again as soon as they have their answer, and would just miss a sync that began at once. So the
 * WAL writer, the process that syncs the log, sends the answers that are due and then waits for those clients. It
 * waits no longer than a usual sync takes, and at most 2 ms. If they do not come back in time, it backs off
 * exponentially. gather.h says when the wait pays.
 */
#include "gather.h"

#include "ipc/delegate.h"
#include "ipc/procslot.h"
#include "ipc/stop_point.h"
#include "kvstore_internal.h"
#include "port/clock.h"

/* However slow the disk is, the wait holds other writes up no longer than this. */
#define WAIT_MAX_NS UINT64_C(2000000)
/*
 * If at least this many answers are sent together, their clients are expected to write again together. A process that
 * flushed for the first of them alone would make the others wait for a sync of their own.
 */
#define MANY_ANSWERS 8

bool
gather_due(Gather *g)
{
	if (g->left == 0)
		return true;
	g->left--;
	return false;
}

/* One useless wait weighs as much as two or three successful ones. So a single late client costs a single round. */
void
gather_learn(Gather *g, bool came)
{
	if (came) {
		g->pause -= (g->pause + 3) / 4;
		return;
	}
	g->pause = g->pause < GATHER_PAUSE_MAX / 2 ? 2 * g->pause + 1 : GATHER_PAUSE_MAX;
	g->left = g->pause;
}

/*
 * The wait is a sleep and not a yield, because beside a program that never sleeps, a yield would last for milliseconds.
 */
bool
gather_wait(uint64_t most_ns)
{
	uint64_t until_ns = clock_mono_ns() + most_ns;
	bool came, over;

	do {
		uint32_t token =
			procslot_prepare_sleep(); /* Each reply that is left from here on wakes this process. */
		bool slow;
		uint64_t oldest = delegate_oldest(&slow), now = clock_mono_ns();

		/* The process that applies the oldest reply's record wakes this one, too (rule A2). */
		atomic_store(&kvs->want[my_slot_no], oldest != 0 ? oldest | WANT_WATCH : 0);
		atomic_thread_fence(memory_order_seq_cst);
		came = now < until_ns && delegate_all_back();
		over = came || now >= until_ns || (oldest != 0 && oldest <= kvstore_applied());
		if (over)
			procslot_cancel_sleep();
		else
			procslot_sleep_until(token, until_ns);
	} while (!over);
	atomic_store(&kvs->want[my_slot_no], 0);
	return came;
}

/*
 * Returns how long to wait for more writes: as long as a usual sync, up to WAIT_MAX_NS. A longer wait would lose more
 * than it saves.
 */
static uint64_t
wait_ns(void)
{
	uint64_t ns = wal_usual_flush_ns();

	return ns < WAIT_MAX_NS ? ns : WAIT_MAX_NS;
}

static void
say_flush_comes(bool comes)
{
	atomic_store_explicit(&kvs->answering_many, comes, memory_order_relaxed);
}

/*
 * Returns the position below which all records will commit. A single node closes its log to add a second one, and then
 * commits all that it has inserted (rule G7).
 */
static Lsn
sure_to_commit(void)
{
	return wal_alone() && !wal_out_of_space() ? UINT64_MAX : wal_commit();
}

void
gather_answer(void)
{
	static Gather g;
	bool slow, due, waits;
	uint64_t oldest = delegate_oldest(&slow);
	int sent;

	due = oldest != 0 && oldest <= kvstore_applied();
	/* A client that is alone does better to flush for itself. */
	waits = due && delegate_count() > 1 && gather_due(&g);
	if (waits)
		/* The first client may be back before the last one has its answer. */
		say_flush_comes(true);
	if (due)
		stop_point("delegated-answer");
	sent = delegate_send(kvstore_applied(), sure_to_commit(), wal_generation(),
						 (uint64_t) config.client_timeout);
	if (sent == 0)
		return;
	say_flush_comes(waits || sent >= MANY_ANSWERS);
	if (waits)
		gather_learn(&g, gather_wait(wait_ns()));
}
