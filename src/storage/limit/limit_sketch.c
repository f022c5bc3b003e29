/*
 * limit_sketch.c - how often the keys of caches were read at this node: a count-min sketch in shared memory.
 *
 * Backends count, and the reaper reads and halves the counters. All counters of a key are in one cache line.
 */
#include "common/hash.h"
#include "limit_internal.h"

#define LINE 64
#define ROWS 4

uint64_t
sketch_hash(Slice key)
{
	return hash64(key.data, key.len, 0);
}

static _Atomic uint8_t *
line_of(uint64_t hash)
{
	return limit_shared->sketch + (hash >> 32) % (SKETCH_BYTES / LINE) * LINE;
}

void
sketch_prefetch(uint64_t hash)
{
	__builtin_prefetch((const void *) (uintptr_t) line_of(hash));
}

static void
find_counters(uint64_t hash, _Atomic uint8_t *counter[ROWS])
{
	_Atomic uint8_t *line = line_of(hash);

	for (size_t row = 0; row < ROWS; row++, hash /= LINE / ROWS)
		counter[row] = line + row * (LINE / ROWS) + hash % (LINE / ROWS);
}

static uint8_t
least_of(_Atomic uint8_t *const counter[ROWS])
{
	uint8_t least = UINT8_MAX;

	for (int row = 0; row < ROWS; row++) {
		uint8_t n = atomic_load_explicit(counter[row], memory_order_relaxed);

		least = n < least ? n : least;
	}
	return least;
}

uint8_t
sketch_count(uint64_t hash)
{
	_Atomic uint8_t *counter[ROWS];

	find_counters(hash, counter);
	return least_of(counter);
}

/* Only the lowest counters rise, because the others already include this read. */
static void
count_read(Slice key)
{
	_Atomic uint8_t *counter[ROWS];
	uint8_t least;

	find_counters(sketch_hash(key), counter);
	least = least_of(counter);
	for (int row = 0; row < ROWS && least < UINT8_MAX; row++)
		if (atomic_load_explicit(counter[row], memory_order_relaxed) == least)
			atomic_store_explicit(counter[row], (uint8_t) (least + 1), memory_order_relaxed);
}

/* A miss counts, too: the key is about to be written, and has been asked for. */
void
size_limits_note_read(Slice key, LimitRead how)
{
	size_t before = limit_key_before();
	const SizeLimit *l = NULL;

	if (key.len > before)
		l = size_limits_find(size_limits(), key.data[0], slice_of(key.data + before, key.len - before));
	if (l == NULL)
		return;
	if (how != LIMIT_IN_TRANSACTION)
		atomic_fetch_add_explicit(how == LIMIT_HIT ? &limit_figures(l)->hits : &limit_figures(l)->misses, 1,
								  memory_order_relaxed);
	if (l->kind != LIMIT_CACHE)
		return;
	count_read(key);
	atomic_fetch_add_explicit(&limit_shared->reads, 1, memory_order_relaxed);
}

void
sketch_halve(void)
{
	for (_Atomic uint8_t *c = limit_shared->sketch; c < limit_shared->sketch + SKETCH_BYTES; c++)
		atomic_store_explicit(c, (uint8_t) (atomic_load_explicit(c, memory_order_relaxed) / 2),
							  memory_order_relaxed);
}
