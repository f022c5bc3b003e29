/*
 * conflict_queue.c - makes pool backends run conflicting transactions in sequence (backend/conflict_queue.h).
 *
 * A *pool backend* is one of a few processes that each serve many clients. Transactions are optimistic, so on a hot key
 * all these processes but one work in vain. After a conflict, a pool backend therefore joins a queue, and runs its next
 * transactions only while it is the head. The queue only saves work: each transaction is still checked for conflicts.
 * So a head that is slow or dead can simply be replaced.
 */
#include "backend/conflict_queue.h"

#include "backend/pool_shared.h"
#include "common/integer.h"
#include "ipc/shortcut.h"
#include "ipc/stop_point.h"
#include "port/clock.h"

/* After this time, any process may replace the head of the conflict queue. */
#define HEAD_MS 20
/*
 * After a conflict, a pool backend sends its next attempts through the queue; their number is the span. Each conflict
 * doubles the span, and CALM_ATTEMPTS outside of the queue halve it. So transactions that seldom conflict still use all
 * CPUs.
 */
#define SPAN_MIN 8
#define SPAN_MAX 256
#define CALM_ATTEMPTS 32

#define NO_HEAD (-1)
#define HEAD_BITS 5
_Static_assert(POOL_BACKENDS_MAX < 1 << HEAD_BITS, "the head's number fits");

typedef struct ConflictQueue {
	/* Has a bit for each pool backend that waits to become the head. */
	uint32_t waiting;
	int head;
	uint64_t expires_ms;
} ConflictQueue;

/* The packed ConflictQueue. Each pool backend changes it by compare-and-swap. */
static _Atomic uint64_t *shared;

static struct {
	uint64_t span, left, calm;
} attempts;

size_t
conflict_queue_shmem_size(void)
{
	return sizeof *shared;
}

Status
conflict_queue_shmem_init(void *mem)
{
	shared = mem;
	atomic_init(shared, 0);
	return ST_OK;
}

static uint64_t
pack_queue(ConflictQueue q)
{
	return (q.expires_ms << HEAD_BITS | (uint64_t) (q.head + 1)) << POOL_BACKENDS_MAX | q.waiting;
}

static ConflictQueue
unpack_queue(uint64_t word)
{
	return (ConflictQueue){ .waiting = (uint32_t) (word % (1U << POOL_BACKENDS_MAX)),
							.head = (int) ((word >> POOL_BACKENDS_MAX) % (1U << HEAD_BITS)) - 1,
							.expires_ms = word >> (POOL_BACKENDS_MAX + HEAD_BITS) };
}

static ConflictQueue
with_head(ConflictQueue q, int number)
{
	return (ConflictQueue){ q.waiting & ~(1U << number), number, clock_mono_ms() + HEAD_MS };
}

static ConflictQueue
with_next_head(ConflictQueue q)
{
	for (int i = 1; i < POOL_BACKENDS_MAX; i++) {
		int next = (q.head + i) % POOL_BACKENDS_MAX;

		if ((q.waiting & 1U << next) != 0)
			return with_head(q, next);
	}
	return (ConflictQueue){ .head = NO_HEAD };
}

bool
conflict_queue_enter(void)
{
	uint64_t word = atomic_load(shared);
	int me = pool_my_number();
	ConflictQueue q;

	do {
		q = unpack_queue(word);
		if (q.head == me)
			return true;
		q.waiting |= 1U << me;
		if (q.head == NO_HEAD || clock_mono_ms() >= q.expires_ms)
			q = with_head(q, me);
	} while (pack_queue(q) != word && !atomic_compare_exchange_weak(shared, &word, pack_queue(q)));
	return q.head == me;
}

uint64_t
conflict_queue_due_ns(void)
{
	ConflictQueue q = unpack_queue(atomic_load(shared));

	return (q.waiting & 1U << pool_my_number()) != 0 ? q.expires_ms * MS_NS : 0;
}

void
conflict_queue_leave(void)
{
	uint64_t word = atomic_load(shared);
	ConflictQueue q;

	do {
		if (unpack_queue(word).head != pool_my_number())
			return;
		stop_point("conflict-queue");
		q = with_next_head(unpack_queue(word));
	} while (!atomic_compare_exchange_weak(shared, &word, pack_queue(q)));
	if (q.head != NO_HEAD)
		pool_wake(q.head);
}

void
conflict_queue_record_conflict(void)
{
	if (my_pool == NULL || pool_backends_most() < 2 || !shortcut_is_on(SHORTCUT_CONFLICT_QUEUE))
		return;
	attempts.span = attempts.span < SPAN_MIN ? SPAN_MIN : min_u64(2 * attempts.span, SPAN_MAX);
	attempts.left = attempts.span;
}

bool
conflict_queue_allows_attempt(void)
{
	if (attempts.left == 0) {
		if (++attempts.calm % CALM_ATTEMPTS == 0)
			attempts.span /= 2;
		return true;
	}
	if (!conflict_queue_enter())
		return false;
	attempts.left--;
	shortcut_count(SHORTCUT_CONFLICT_QUEUE);
	return true;
}
