/*
 * resp_cursor.c - positions of SCANs in shared memory.
 *
 * Any backend writes any slot, without a lock. Each has a checksum over the number, the owner and the position. The
 * checksum is wrong, and the cursor unknown, for another owner and for a slot that is just being written.
 */
#include "resp_cursor.h"

#include <stdatomic.h>

#include "backend/resp.h"
#include "common/hash.h"
#include "common/kv_assert.h"
#include "port/proc.h"

#define WORDS (RESP_CURSOR_KEY_MAX / 8)

/* Of the position whose number is the slot's place, modulo RESP_CURSORS. Written by the backend that ends a page. */
typedef struct CursorSlot {
	_Atomic uint64_t checksum;
	_Atomic uint64_t len;
	_Atomic uint64_t key[WORDS];
} CursorSlot;

typedef struct SharedCursors {
	_Alignas(
		64) _Atomic uint64_t next; /* number of the next position; each backend that ends a page adds 1 */
	_Alignas(64) CursorSlot slot[RESP_CURSORS];
} SharedCursors;

static SharedCursors *shared;

size_t
resp_shmem_size(void)
{
	return sizeof *shared;
}

Status
resp_shmem_init(void *mem)
{
	uint64_t first; /* random, so that no number of before is taken for a new one */

	KV_TRY(proc_random(&first, sizeof first));
	shared = mem;
	memset(mem, 0, sizeof *shared);
	atomic_store(&shared->next, first);
	return ST_OK;
}

/* words: the length, then the key with zeros behind it. */
static uint64_t
checksum(uint64_t number, const char *owner, const uint64_t words[1 + WORDS])
{
	return hash64(words, (1 + WORDS) * sizeof *words, hash64(owner, strlen(owner), hash_mix(number)));
}

uint64_t
resp_cursor_put(const char *owner, Slice key)
{
	uint64_t words[1 + WORDS] = { key.len }, number;
	CursorSlot *slot;

	KV_ASSERT(key.len <= RESP_CURSOR_KEY_MAX);
	if (key.len > 0)
		memcpy(words + 1, key.data, key.len);
	do
		number = atomic_fetch_add(&shared->next, 1) & ((UINT64_C(1) << RESP_CURSOR_BITS) - 1);
	while (number == 0);
	slot = &shared->slot[number % RESP_CURSORS];
	atomic_store_explicit(&slot->len, words[0], memory_order_relaxed);
	for (size_t i = 0; i < WORDS; i++)
		atomic_store_explicit(&slot->key[i], words[1 + i], memory_order_relaxed);
	atomic_store_explicit(&slot->checksum, checksum(number, owner, words), memory_order_relaxed);
	return number;
}

Status
resp_cursor_get(const char *owner, uint64_t number, Buf *key, bool *known)
{
	CursorSlot *slot = &shared->slot[number % RESP_CURSORS];
	uint64_t words[1 + WORDS];

	words[0] = atomic_load_explicit(&slot->len, memory_order_relaxed);
	for (size_t i = 0; i < WORDS; i++)
		words[1 + i] = atomic_load_explicit(&slot->key[i], memory_order_relaxed);
	*known = words[0] <= RESP_CURSOR_KEY_MAX &&
			 atomic_load_explicit(&slot->checksum, memory_order_relaxed) == checksum(number, owner, words);
	return *known ? buf_set(key, slice_of(words + 1, words[0])) : ST_OK;
}
