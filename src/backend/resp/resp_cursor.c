/*
 * resp_cursor.c - maps the cursors of SCAN to positions among the keys (resp_cursor.h).
 *
 * Redis clients expect a cursor to be a number, but a scan of ordered keys continues at a key. So that position is
 * stored under a number, in shared memory, because the next SCAN may come on another connection.
 *
 * The number of a position chooses a set of slots, and the numbers go through the sets in turn. A new position takes
 * the slot of its set that is needed least: slot_to_take().
 *
 * Any backend writes any slot, without a lock. Each has a checksum over the number, the owner and the position. The
 * checksum is wrong, and the cursor unknown, for another owner and for a slot that is just being written.
 */
#include "resp_cursor.h"

#include <stdatomic.h>

#include "backend/resp.h"
#include "common/hash.h"
#include "common/kv_assert.h"
#include "ipc/fresh_memory.h"
#include "port/proc.h"

#define WORDS (RESP_CURSOR_KEY_MAX / 8)
/* The number of slots in one set of the table of cursors. */
#define WAYS 16
#define SETS (RESP_CURSORS / WAYS)
#define SHORT_MASK ((UINT64_C(1) << RESP_CURSOR_SHORT_BITS) - 1)
/* The numbers of notes have this bit, and no cursor has it. */
#define NOTE_BIT (UINT64_C(1) << 63)

/*
 * One stored position in shared memory. The backend that ends a page of a scan writes all fields. A backend that reads
 * the position clears `awaited`.
 */
typedef struct CursorSlot {
	/* The cursor, or 0 if the slot is free. */
	_Atomic uint64_t number;
	/* The hash of the owner's name until the scan has continued from this position, and then 0. */
	_Atomic uint64_t awaited;
	_Atomic uint64_t checksum;
	_Atomic uint64_t len;
	_Atomic uint64_t key[WORDS];
} CursorSlot;

typedef struct SharedCursors {
	/* The counter from which the next cursor is made. Each backend that ends a page adds 1. */
	_Alignas(64) _Atomic uint64_t next;
	_Alignas(64) CursorSlot set[SETS][WAYS];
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
	/* The first number is random, so that a cursor from before a restart is not taken for a new one. */
	uint64_t first;

	KV_TRY(proc_random(&first, sizeof first));
	shared = fresh_memory_clear(mem, sizeof *shared);
	atomic_store(&shared->next, first);
	return ST_OK;
}

static uint64_t
load_word(const _Atomic uint64_t *word)
{
	return atomic_load_explicit(word, memory_order_relaxed);
}

static void
store_word(_Atomic uint64_t *word, uint64_t value)
{
	atomic_store_explicit(word, value, memory_order_relaxed);
}

/* Returns the checksum of a slot. `words` contains the key's length, and then the key, padded with zeros. */
static uint64_t
checksum(uint64_t number, const char *owner, const uint64_t words[1 + WORDS])
{
	return hash64(words, (1 + WORDS) * sizeof *words, hash64(owner, strlen(owner), hash_mix(number)));
}

/*
 * Chooses the slot for a new position. A free slot is best. Next is the oldest position from which a scan has
 * continued, because only a repeated request needs it. Otherwise the owner with the most positions, counting the new
 * one, loses its oldest.
 */
static CursorSlot *
slot_to_take(CursorSlot *set, uint64_t latest, uint64_t owner_hash)
{
	CursorSlot *best = set;
	uint64_t best_rank = 0;

	for (CursorSlot *s = set; s < set + WAYS; s++) {
		uint64_t awaited = load_word(&s->awaited), weight = awaited == 0 ? WAYS + 2 : awaited == owner_hash,
				 rank;

		if (load_word(&s->number) == 0)
			return s;
		for (int i = 0; i < WAYS && awaited != 0; i++)
			weight += load_word(&set[i].awaited) == awaited;
		rank = weight << RESP_CURSOR_SHORT_BITS | ((latest - load_word(&s->number)) & SHORT_MASK);
		if (rank > best_rank) {
			best_rank = rank;
			best = s;
		}
	}
	return best;
}

/* Returns the slot with this cursor, or NULL. */
static CursorSlot *
slot_of(uint64_t number)
{
	CursorSlot *set = shared->set[number % SETS];

	for (CursorSlot *s = set; s < set + WAYS; s++)
		if (load_word(&s->number) == number)
			return s;
	return NULL;
}

/* Returns a cursor that no slot has. The numbers wrap around, and a slow scan may still use one of the last round. */
static uint64_t
unused_number(CursorKind kind)
{
	for (;;) {
		uint64_t next = atomic_fetch_add(&shared->next, 1);
		uint64_t number = kind == CURSOR_OF_SHARD ? next & SHORT_MASK
						  : kind == CURSOR_OF_ELEMENTS
							  ? RESP_CURSOR_ELEMENTS_LEAST + next % RESP_CURSOR_ELEMENTS_SPAN
							  : RESP_CURSOR_LEAST + next % RESP_CURSOR_LEAST;

		if (number != 0 && slot_of(number) == NULL)
			return number;
	}
}

/* `latest` is the newest running number, from which the age of the other slots follows. */
static void
store(const char *owner, uint64_t number, uint64_t latest, Slice key)
{
	uint64_t words[1 + WORDS] = { key.len }, owner_hash = hash64(owner, strlen(owner), 0) | 1;
	CursorSlot *slot = slot_to_take(shared->set[number % SETS], latest, owner_hash);

	KV_ASSERT(key.len <= RESP_CURSOR_KEY_MAX);
	if (key.len > 0)
		memcpy(words + 1, key.data, key.len);
	store_word(&slot->awaited, owner_hash);
	store_word(&slot->number, number);
	store_word(&slot->len, words[0]);
	for (size_t i = 0; i < WORDS; i++)
		store_word(&slot->key[i], words[1 + i]);
	store_word(&slot->checksum, checksum(number, owner, words));
}

uint64_t
resp_cursor_put(const char *owner, Slice key, CursorKind kind)
{
	uint64_t number = unused_number(kind);

	store(owner, number, number, key);
	return number;
}

uint64_t
resp_cursor_note_number(const char *owner, int database, Slice key, uint64_t cursor)
{
	uint64_t seed = hash64(owner, strlen(owner), hash_mix(cursor) + (uint64_t) database);

	return hash64(key.data, key.len, seed) | NOTE_BIT;
}

void
resp_cursor_note(const char *owner, uint64_t number, Slice fact)
{
	KV_ASSERT((number & NOTE_BIT) != 0);
	if (slot_of(number) == NULL)
		store(owner, number, load_word(&shared->next), fact);
}

Status
resp_cursor_get(const char *owner, uint64_t number, Buf *key, bool *known)
{
	CursorSlot *slot = slot_of(number);
	uint64_t words[1 + WORDS];

	*known = false;
	if (slot == NULL)
		return ST_OK;
	words[0] = load_word(&slot->len);
	for (size_t i = 0; i < WORDS; i++)
		words[1 + i] = load_word(&slot->key[i]);
	*known = words[0] <= RESP_CURSOR_KEY_MAX && load_word(&slot->checksum) == checksum(number, owner, words);
	if (!*known)
		return ST_OK;
	store_word(&slot->awaited, 0);
	return buf_set(key, slice_of(words + 1, words[0]));
}
