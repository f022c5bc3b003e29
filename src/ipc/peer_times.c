/*
 * peer_times.c - a table of the other members. A new member takes the row that was not seen for the longest time.
 *
 * Monitoring shows how quickly each other node of the cluster answers, and how long it was down. Only the consensus
 * worker, which talks to them, can measure that, but other processes serve /metrics. So the numbers are in shared
 * memory, in a table of fixed size (ipc/peer_times.h).
 */
#include "ipc/peer_times.h"

#include <string.h>

#define ROWS 32 /* This is more than a cluster has members. */

static PeerTimes unshared[ROWS], *rows = unshared; /* Tests run without a postmaster. */

size_t
peer_times_shmem_size(void)
{
	return sizeof unshared;
}

void
peer_times_shmem_init(void *mem)
{
	rows = memset(mem, 0, sizeof unshared);
}

static PeerTimes *
find(uint64_t id)
{
	for (PeerTimes *p = rows; p < rows + ROWS; p++)
		if (atomic_load_explicit(&p->id, memory_order_relaxed) == id)
			return p;
	return NULL;
}

static PeerTimes *
add(uint64_t id, uint64_t now_ms)
{
	PeerTimes *oldest = rows;

	for (PeerTimes *p = rows; p < rows + ROWS; p++)
		if (p->seen_ms < oldest->seen_ms)
			oldest = p;
	atomic_store(&oldest->down_ms, 0);
	atomic_store(&oldest->round_trips.sum_ns, 0);
	for (int i = 0; i <= TIME_BOUNDS; i++)
		atomic_store(&oldest->round_trips.bucket[i], 0);
	oldest->seen_ms = now_ms;
	atomic_store(&oldest->id, id);
	return oldest;
}

void
peer_times_see(uint64_t id, bool down, uint64_t now_ms)
{
	PeerTimes *p = find(id);

	if (p == NULL)
		p = add(id, now_ms);
	if (down)
		atomic_fetch_add(&p->down_ms, now_ms - p->seen_ms);
	p->seen_ms = now_ms;
}

void
peer_times_answered(uint64_t id, uint64_t sent_us, uint64_t now_us)
{
	PeerTimes *p = find(id);

	if (p == NULL || sent_us <= p->answered_us || sent_us > now_us)
		return;
	p->answered_us = sent_us;
	time_counts_add(&p->round_trips, (now_us - sent_us) * 1000);
}

const PeerTimes *
peer_times_of(uint64_t id)
{
	return find(id);
}
