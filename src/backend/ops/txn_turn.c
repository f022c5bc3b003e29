/*
 * txn_turn.c - turns of keys, in shared memory.
 *
 * Run by backends. A turn's word: the owner's slot + 1, with flags; 0 free. Whoever slept takes it with TURN_AWAITED,
 * since others may still sleep. An owner that dies leaves it until it is void.
 */
#include "txn_turn.h"

#include <string.h>

#include "common/hash.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/park.h"

#define TURNS 256 /* a power of two */

enum { OWNER = 0x3fffffff, INSISTS = 0x40000000 };
#define AWAITED 0x80000000U /* somebody may sleep */

typedef struct Turn {
	_Alignas(64) _Atomic uint32_t word;
	_Atomic uint64_t void_ns; /* from then on anybody may take it; stored by whoever is about to */
} Turn;

/* Writers: backends. */
typedef struct Turns {
	_Alignas(64) _Atomic uint64_t insisted_ns; /* somebody may insist until then; 0 nobody */
	Turn turn[TURNS];
} Turns;

static Turns *sh;

size_t
turns_shmem_size(void)
{
	return sizeof(Turns);
}

void
turns_shmem_init(void *mem)
{
	sh = mem;
	memset(mem, 0, sizeof(Turns));
}

uint32_t
turn_of(Slice key)
{
	return (uint32_t) hash64(key.data, key.len, 0) & (TURNS - 1);
}

bool
turn_is_taken(uint32_t turn)
{
	return atomic_load_explicit(&sh->turn[turn].word, memory_order_relaxed) != 0;
}

static uint32_t
my_owner(void)
{
	return (uint32_t) my_slot_no + 1;
}

/* Sleep until the word may have changed, at most until `until`. */
static void
await(Turn *t, uint32_t word, uint64_t now, uint64_t until)
{
	if ((word & AWAITED) != 0 || atomic_compare_exchange_strong(&t->word, &word, word | AWAITED))
		park(&t->word, word | AWAITED, (until - now) / 1000 + 1);
}

bool
turn_take(uint32_t turn, uint64_t deadline_ns)
{
	Turn *t = &sh->turn[turn];
	uint32_t mine = my_owner();

	while (!child_stop) {
		uint32_t word = atomic_load(&t->word);
		uint64_t now = clock_mono_ns(), until = atomic_load(&t->void_ns);

		if (now >= deadline_ns)
			return false;
		if (word == 0 || now >= until) {
			atomic_store(&t->void_ns, now + TURN_MS * UINT64_C(1000000));
			if (atomic_compare_exchange_strong(&t->word, &word, mine | (word & AWAITED)))
				return true;
			continue;
		}
		mine |= AWAITED;
		await(t, word, now, until < deadline_ns ? until : deadline_ns);
	}
	return false;
}

void
turn_insist(uint32_t turn)
{
	Turn *t = &sh->turn[turn];
	uint32_t word = atomic_load(&t->word);

	while ((word & OWNER) == my_owner() && (word & INSISTS) == 0 &&
		   !atomic_compare_exchange_weak(&t->word, &word, word | INSISTS))
		;
	atomic_store(&sh->insisted_ns, clock_mono_ns() + TURN_MS * UINT64_C(1000000));
}

void
turn_release(uint32_t turn)
{
	Turn *t = &sh->turn[turn];
	uint32_t word = atomic_load(&t->word);

	while ((word & OWNER) == my_owner())
		if (atomic_compare_exchange_weak(&t->word, &word, 0)) {
			/* All of them: plain writes sleep here, too, and take nothing that would wake the next. */
			if ((word & AWAITED) != 0)
				unpark(&t->word, (word & INSISTS) != 0 ? INT32_MAX : 1);
			return;
		}
}

bool
turns_insisted(void)
{
	return atomic_load_explicit(&sh->insisted_ns, memory_order_relaxed) != 0;
}

void
turn_heed(Slice key)
{
	Turn *t = &sh->turn[turn_of(key)];
	uint64_t insisted = atomic_load(&sh->insisted_ns);
	uint32_t word;

	while (((word = atomic_load(&t->word)) & INSISTS) != 0 && !child_stop) {
		uint64_t now = clock_mono_ns(), until = atomic_load(&t->void_ns);

		if (now >= until)
			break;
		await(t, word, now, until);
	}
	if (insisted != 0 && clock_mono_ns() >= insisted) /* unless somebody has begun to insist meanwhile */
		atomic_compare_exchange_strong(&sh->insisted_ns, &insisted, 0);
}
