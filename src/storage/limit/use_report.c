/*
 * use_report.c - the ring of uses that wait for their way to the leader (storage/use_report.h). Backends.
 *
 * A *cache* is a key prefix that loses its least used keys at a size limit. The leader chooses them, but does not see
 * the reads that followers serve. So a follower queues each such *use* of a key in a lock-free ring buffer, and reports
 * them later.
 *
 * A use is one word: 2 bits of its kind, 6 of its limit's slot, and the lowest 40 of use_hash(). It is
 * never 0. No process waits for another. A writer fills the free cell at the tail, and any writer may then advance the
 * tail. If a process is delayed between its two steps, a use is reported late.
 */
#include "storage/use_report.h"

#include "common/coding.h"
#include "common/integer.h"
#include "limit_internal.h"

#define CELLS 65536
#define HASH_BITS 40
#define HASH_MASK ((UINT64_C(1) << HASH_BITS) - 1)

_Static_assert(SIZE_LIMITS_MAX == 64, "a place has six bits");

typedef struct UseRing {
	_Alignas(64) _Atomic uint64_t tail; /* Processes that add uses advance the tail. */
	_Alignas(64) _Atomic uint64_t head; /* Processes that take uses advance the head. */
	_Atomic bool has_lost;              /* Adding to a full ring sets this, and taking clears it. */
	_Atomic uint64_t cell[CELLS];       /* A cell is 0 while it is free. */
} UseRing;

static UseRing *ring;

size_t
use_report_shmem_size(void)
{
	return sizeof *ring;
}

void
use_report_shmem_init(void *mem)
{
	ring = memset(mem, 0, sizeof *ring);
}

size_t
use_report_waiting(void)
{
	uint64_t head = atomic_load(&ring->head);

	return (size_t) (atomic_load(&ring->tail) - head);
}

void
use_report_add(UseKind kind, uint8_t slot, uint64_t hash)
{
	uint64_t use = (uint64_t) (kind * SIZE_LIMITS_MAX + slot) << HASH_BITS | (hash & HASH_MASK);

	while (use_report_waiting() < CELLS) {
		uint64_t tail = atomic_load(&ring->tail), free = 0;
		bool stored = atomic_compare_exchange_strong(&ring->cell[tail % CELLS], &free, use);

		(void) atomic_compare_exchange_strong(&ring->tail, &tail, tail + 1);
		if (stored)
			return;
	}
	atomic_store(&ring->has_lost, true);
}

static size_t
put_use(uint8_t *out, uint64_t use)
{
	put_u32(out, (uint32_t) use);
	put_u16(out + 4, (uint16_t) (use >> 32));
	return USE_REPORT_BYTES;
}

size_t
use_report_take(uint8_t *out, size_t room)
{
	uint64_t head = atomic_load(&ring->head), n;
	size_t len = 0;

	if (atomic_load(&ring->has_lost) && atomic_exchange(&ring->has_lost, false))
		len = put_use(out, 0);
	do
		n = min_u64(atomic_load(&ring->tail) - head, (room - len) / USE_REPORT_BYTES);
	while (n > 0 && !atomic_compare_exchange_weak(&ring->head, &head, head + n));
	for (uint64_t i = 0; i < n; i++) {
		uint64_t use = atomic_exchange(&ring->cell[(head + i) % CELLS], 0);

		if (use != 0)
			len += put_use(out + len, use);
	}
	return len;
}

bool
use_report_apply(Slice uses, uint32_t now)
{
	bool is_complete = true;

	for (; uses.len >= USE_REPORT_BYTES; uses = slice_after(uses, USE_REPORT_BYTES)) {
		uint64_t hash = get_u32(uses.data) | (uint64_t) uses.data[4] << 32;
		UseKind kind = (UseKind) (uses.data[5] / SIZE_LIMITS_MAX);

		if (kind != USE_TOUCH)
			limit_count_reported(uses.data[5] % SIZE_LIMITS_MAX, kind == USE_HIT, hash);
		else if (hash != 0)
			(void) use_touch(hash, now);
		else
			is_complete = false;
	}
	return is_complete;
}
