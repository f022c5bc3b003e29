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

/* The turn for ranges names so many of them, and so many bytes of each bound. More are joined, longer ones widened. */
#define SPANS 16
#define BOUND_BYTES 63

enum { OWNER = 0x3fffffff, INSISTS = 0x40000000 };
#define AWAITED 0x80000000U /* somebody may sleep */

typedef struct Turn {
	_Alignas(64) _Atomic uint32_t word;
	_Atomic uint64_t void_ns; /* from then on anybody may take it; stored by whoever is about to */
} Turn;

/* The owner of TURN_RANGES writes it. A reader may see a mixture of two, and then waits or goes on by mistake. */
typedef struct Bound {
	_Atomic uint8_t len, bytes[BOUND_BYTES];
} Bound;

/* Writers: backends. */
typedef struct Turns {
	_Alignas(64) _Atomic uint64_t insisted_ns; /* somebody may insist until then; 0 nobody */
	Turn turn[TURNS + 1];
	_Atomic uint32_t spans; /* of TURN_RANGES, by its owner; 0: all keys */
	Bound first[SPANS], last[SPANS];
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

/* Returns when the turn ends; 0: it was not taken. */
static uint64_t
take(Turn *t, uint64_t lasts_ns, uint64_t deadline_ns)
{
	uint32_t mine = my_owner();

	while (!child_stop) {
		uint32_t word = atomic_load(&t->word);
		uint64_t now = clock_mono_ns(), until = atomic_load(&t->void_ns);

		if (now >= deadline_ns)
			return 0;
		if (word == 0 || now >= until) {
			atomic_store(&t->void_ns, now + lasts_ns);
			if (atomic_compare_exchange_strong(&t->word, &word, mine | (word & AWAITED)))
				return now + lasts_ns;
			continue;
		}
		mine |= AWAITED;
		await(t, word, now, until < deadline_ns ? until : deadline_ns);
	}
	return 0;
}

bool
turn_take(uint32_t turn, uint64_t deadline_ns)
{
	return take(&sh->turn[turn], TURN_MS * UINT64_C(1000000), deadline_ns) != 0;
}

uint64_t
turn_take_ranges(uint64_t lasts_ns, uint64_t deadline_ns)
{
	return take(&sh->turn[TURN_RANGES], lasts_ns, deadline_ns);
}

void
turn_insist(uint32_t turn)
{
	Turn *t = &sh->turn[turn];
	uint32_t word = atomic_load(&t->word);
	uint64_t until = atomic_load(&t->void_ns), insisted = atomic_load(&sh->insisted_ns);

	while ((word & OWNER) == my_owner() && (word & INSISTS) == 0 &&
		   !atomic_compare_exchange_weak(&t->word, &word, word | INSISTS))
		;
	while (insisted < until && !atomic_compare_exchange_weak(&sh->insisted_ns, &insisted, until))
		;
}

void
turn_renew(uint32_t turn)
{
	uint32_t word = turn < TURNS ? atomic_load(&sh->turn[turn].word) : 0;

	if ((word & OWNER) != my_owner())
		return;
	atomic_store(&sh->turn[turn].void_ns, clock_mono_ns() + TURN_MS * UINT64_C(1000000));
	if ((word & INSISTS) != 0)
		turn_insist(turn);
}

static Slice
cut(Slice key)
{
	return slice_of(key.data, key.len < BOUND_BYTES ? key.len : BOUND_BYTES);
}

static void
store_bound(Bound *b, Slice key)
{
	key = cut(key);
	for (size_t i = 0; i < key.len; i++)
		atomic_store_explicit(&b->bytes[i], key.data[i], memory_order_relaxed);
	atomic_store_explicit(&b->len, (uint8_t) key.len, memory_order_relaxed);
}

/* As slice_cmp() of the bound and the beginning of the key. */
static int
compare_bound(Bound *b, Slice key)
{
	uint8_t bytes[BOUND_BYTES], len = atomic_load_explicit(&b->len, memory_order_relaxed);

	for (size_t i = 0; i < len; i++)
		bytes[i] = atomic_load_explicit(&b->bytes[i], memory_order_relaxed);
	return slice_cmp(slice_of(bytes, len), cut(key));
}

void
turn_insist_on_ranges(const CheckedRange *ranges, size_t n)
{
	size_t spans = n < SPANS ? n : SPANS;

	if ((atomic_load(&sh->turn[TURN_RANGES].word) & OWNER) != my_owner())
		return;
	for (size_t i = 0; i < spans; i++) {
		store_bound(&sh->first[i], ranges[i * n / spans].first);
		store_bound(&sh->last[i], ranges[(i + 1) * n / spans - 1].last);
	}
	atomic_store(&sh->spans, (uint32_t) spans);
	turn_insist(TURN_RANGES);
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

/* Spare the writes after the last insisting turn their look at the turns. */
static void
forget_insisting(void)
{
	uint64_t insisted = atomic_load(&sh->insisted_ns);

	if (insisted != 0 && clock_mono_ns() >= insisted) /* unless somebody has begun to insist meanwhile */
		atomic_compare_exchange_strong(&sh->insisted_ns, &insisted, 0);
}

void
turn_heed(Slice key)
{
	Turn *t = &sh->turn[turn_of(key)];
	uint32_t word;

	while (((word = atomic_load(&t->word)) & INSISTS) != 0 && !child_stop) {
		uint64_t now = clock_mono_ns(), until = atomic_load(&t->void_ns);

		if (now >= until)
			break;
		await(t, word, now, until);
	}
	forget_insisting();
}

static bool
spans_have(Slice first, Slice last)
{
	uint32_t spans = atomic_load(&sh->spans);

	for (uint32_t i = 0; i < spans; i++)
		if (compare_bound(&sh->first[i], last) <= 0 && compare_bound(&sh->last[i], first) >= 0)
			return true;
	return spans == 0;
}

bool
turn_heed_ranges(Slice first, Slice last)
{
	Turn *t = &sh->turn[TURN_RANGES];
	uint32_t word = atomic_load(&t->word), owner = word & ~AWAITED;
	uint64_t until = atomic_load(&t->void_ns), now;

	forget_insisting();
	if ((word & INSISTS) == 0 || (word & OWNER) == my_owner() || !spans_have(first, last))
		return false;
	while ((word & ~AWAITED) == owner && !child_stop && (now = clock_mono_ns()) < until) {
		await(t, word, now, until);
		word = atomic_load(&t->word);
	}
	return true;
}

static bool
another_insists(Turn *t)
{
	uint32_t word = atomic_load(&t->word);

	return (word & INSISTS) != 0 && (word & OWNER) != my_owner() &&
		   clock_mono_ns() < atomic_load(&t->void_ns);
}

bool
turn_is_against(Slice first, Slice last)
{
	forget_insisting();
	return another_insists(&sh->turn[turn_of(first)]) ||
		   (another_insists(&sh->turn[TURN_RANGES]) && spans_have(first, last));
}
