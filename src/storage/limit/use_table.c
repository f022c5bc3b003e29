/*
 * use_table.c - when and how often keys were used (storage/use_table.h). Backends count, and the reaper ranks.
 *
 * A full cache evicts its least used keys, so reads have to be counted without a write to the store. This is a
 * set-associative table in shared memory, which forgets the least used keys when it is full. A cache's clock *ticks* as
 * new data comes in. The *reaper* is the background process that evicts.
 *
 * A key has one word in the set that its hash chooses. A set is one cache line. The word outlives an eviction, so a key
 * that comes back has its count. Counts fade by the clock of their own cache, so no cache ages another.
 */
#include "storage/use_table.h"

#include "common/config_memory.h"
#include "common/hash.h"
#include "limit_internal.h"
#include "port/clock.h"
#include "port/proc.h"

#define WAYS 7
#define FIRST_BITS 15
#define FIRST_SETS ((size_t) 1 << FIRST_BITS)
#define WORDS_PER_KEY 2
#define TOUCH_AHEAD 16

#define TAG_MASK 0x3FFFFU
#define TICK_MASK 0xFFFU
#define SECOND_MASK 0xFFFFFFU
#define COUNT_MAX 15U
/* Another process may have read the clock up to this many seconds later than this one. */
#define SECONDS_AHEAD 3600U

/* A key's count of uses is halved after this many ticks of its cache's clock. */
#define FADE_TICKS (4 * TURNOVER_TICKS)
/*
 * Keys that were used within this many ticks are evicted last. Otherwise a new key would not live until its first read.
 */
#define RECENT_TICKS (TURNOVER_TICKS / 5 + 1)
/* In the table, a key outside of caches is worth as much as one that a cache has long evicted. */
#define UNCOUNTED_WORTH (TICK_MASK - 3 * TURNOVER_TICKS)

typedef struct Use {
	/* The bits of the key's hash above FIRST_BITS, or 0 if the word is free. */
	uint32_t tag;
	uint32_t second; /* The second of the key's last touch. */
	/* The number of uses. If it is 0, the key is in no cache, and the next two fields mean nothing. */
	uint32_t count;
	uint32_t slot; /* The slot of the key's cache. */
	uint32_t tick; /* The clock of that cache at the last use. */
} Use;

typedef struct UseSet {
	_Alignas(64) _Atomic uint64_t word[WAYS];
	/* No key that lacks a word in this set was touched after this second. */
	_Atomic uint32_t forgotten;
} UseSet;

typedef struct UseTable {
	/* The number of sets, which is a power of two, and the second in which it last grew. The reaper writes both. */
	_Atomic size_t sets;
	_Atomic uint32_t grown;
	UseSet first[FIRST_SETS];
} UseTable;

static UseTable *table;
static UseSet *further;
static size_t sets_max;

size_t
use_table_shmem_size(void)
{
	return sizeof *table;
}

Status
use_table_shmem_init(void *mem)
{
	void *mapping = NULL;
	size_t sets = FIRST_SETS;

	table = memset(mem, 0, sizeof *table);
	atomic_store(&table->sets, FIRST_SETS);
	if (sets_max != 0) /* A restart after a crash uses the mapping again. */
		return ST_OK;
	while (2 * sets * sizeof(UseSet) <= config_eviction_memory() / 2)
		sets *= 2;
	if (sets > FIRST_SETS)
		KV_TRY(proc_shm_map((sets - FIRST_SETS) * sizeof(UseSet), &mapping));
	further = mapping;
	sets_max = sets;
	return ST_OK;
}

/* ---- words and sets */

static uint64_t
pack(Use u)
{
	return (uint64_t) u.tag << 46 | (uint64_t) u.slot << 40 | (uint64_t) u.count << 36 |
		   (uint64_t) (u.tick & TICK_MASK) << 24 | (u.second & SECOND_MASK);
}

static Use
unpack(uint64_t word)
{
	return (Use){ .tag = (uint32_t) (word >> 46),
				  .slot = (uint32_t) (word >> 40) % SIZE_LIMITS_MAX,
				  .count = (uint32_t) (word >> 36) & COUNT_MAX,
				  .tick = (uint32_t) (word >> 24) & TICK_MASK,
				  .second = (uint32_t) word & SECOND_MASK };
}

static uint32_t
tag_of(uint64_t hash)
{
	return (uint32_t) (hash >> FIRST_BITS) & TAG_MASK;
}

uint64_t
use_hash(Slice key)
{
	uint64_t hash = hash64(key.data, key.len, 0);

	return tag_of(hash) != 0 ? hash : ~hash;
}

static UseSet *
set_at(size_t i)
{
	return i < FIRST_SETS ? &table->first[i] : &further[i - FIRST_SETS];
}

static UseSet *
set_of(uint64_t hash)
{
	return set_at((size_t) hash & (atomic_load(&table->sets) - 1));
}

void
use_prefetch(uint64_t hash)
{
	__builtin_prefetch(set_of(hash));
}

/* Returns the index of the key's word in the set, or WAYS if the key has none. */
static int
find(const UseSet *set, uint64_t hash, uint64_t *word)
{
	int way = 0;

	while (way < WAYS && unpack(*word = atomic_load(&set->word[way])).tag != tag_of(hash))
		way++;
	return way;
}

static uint32_t
present_second(void)
{
	return (uint32_t) (clock_mono_ns() / SECOND_NS);
}

static uint32_t
seconds_since(uint32_t second, uint32_t now)
{
	uint32_t passed = (now - second) & SECOND_MASK;

	return passed < SECOND_MASK - SECONDS_AHEAD ? passed : 0;
}

/* ---- the worth of a key */

static uint32_t
ticks_since(Use u)
{
	return (atomic_load(&limit_shared->clock[u.slot]) - u.tick) & TICK_MASK;
}

/*
 * Returns how much a key's word is worth keeping. Each doubling of the count makes up for half a turnover of the cache
 * without a use.
 */
static uint32_t
worth_of(Use u)
{
	static const uint8_t bonus[COUNT_MAX + 1] = { 0,  0,   32,  51,  64,  74,  83,  90,
												  96, 101, 106, 111, 115, 118, 122, 125 };

	if (u.count == 0 || (atomic_load(&limit_shared->caches) >> u.slot & 1) == 0)
		return UNCOUNTED_WORTH;
	return TICK_MASK - ticks_since(u) + bonus[u.count];
}

uint32_t
use_rank(uint64_t hash, uint8_t slot)
{
	uint64_t word;
	Use u = find(set_of(hash), hash, &word) < WAYS ? unpack(word) : (Use){ 0 };

	if (u.count == 0 || u.slot != slot)
		return 0;
	return (ticks_since(u) <= RECENT_TICKS ? 2 * TICK_MASK - ticks_since(u) : worth_of(u)) << 4 | u.count;
}

/* ---- noting uses */

static void
forget(UseSet *set, uint32_t second, uint32_t now)
{
	uint32_t old = atomic_load(&set->forgotten);

	while (seconds_since(second, now) < seconds_since(old, now) &&
		   !atomic_compare_exchange_weak(&set->forgotten, &old, second))
		continue;
}

/*
 * Returns the index of a free word, or else of the word of least worth. Among equal ones it takes the one that was
 * touched first.
 */
static int
find_least(const UseSet *set, uint64_t *word)
{
	uint64_t least = UINT64_MAX;
	int found = 0;

	for (int way = 0; way < WAYS && least != 0; way++) {
		uint64_t w = atomic_load(&set->word[way]);
		uint64_t worth = w != 0 ? (uint64_t) worth_of(unpack(w)) << 32 | unpack(w).second : 0;

		if (worth < least) {
			least = worth;
			found = way;
			*word = w;
		}
	}
	return found;
}

bool
use_touch(uint64_t hash, uint32_t now)
{
	uint64_t word = 0;
	UseSet *set = set_of(hash);
	int way;
	Use u;

	do {
		way = find(set, hash, &word);
		u = way < WAYS ? unpack(word) : (Use){ .tag = tag_of(hash) };
		if (way < WAYS && seconds_since(u.second, now) == 0)
			return false;
		if (way == WAYS) {
			way = find_least(set, &word);
			if (worth_of(unpack(word)) > UNCOUNTED_WORTH) {
				forget(set, now, now);
				return true;
			}
			forget(set, unpack(word).second, now);
		}
		u.second = now;
	} while (!atomic_compare_exchange_weak(&set->word[way], &word, pack(u)));
	return true;
}

/* The keys are handled in batches, so that their misses in the CPU cache overlap. */
void
use_table_touch(const Slice *keys, int n, uint32_t now, bool reports)
{
	uint64_t hash[TOUCH_AHEAD];

	for (int first = 0; first < n; first += TOUCH_AHEAD) {
		int count = n - first < TOUCH_AHEAD ? n - first : TOUCH_AHEAD;

		for (int i = 0; i < count; i++) {
			hash[i] = use_hash(keys[first + i]);
			use_prefetch(hash[i]);
		}
		for (int i = 0; i < count; i++)
			if (use_touch(hash[i], now) && reports)
				use_report_add(USE_TOUCH, 0, hash[i]);
	}
}

/* All words of the set are checked, because two processes that add a key at once may give it two words. */
uint32_t
use_table_idle(Slice key, uint32_t now)
{
	uint64_t hash = use_hash(key);
	const UseSet *set = set_of(hash);
	uint32_t idle = UINT32_MAX, most = seconds_since(atomic_load(&table->grown), now);

	for (int way = 0; way < WAYS; way++) {
		Use u = unpack(atomic_load(&set->word[way]));

		if (u.tag == tag_of(hash) && seconds_since(u.second, now) < idle)
			idle = seconds_since(u.second, now);
	}
	if (idle == UINT32_MAX)
		idle = seconds_since(atomic_load(&set->forgotten), now);
	return idle < most ? idle : most;
}

/* A race loses one count, which does no harm. */
void
use_count(uint64_t hash, uint8_t slot)
{
	UseSet *set = set_of(hash);
	uint64_t word;
	int way = find(set, hash, &word);
	Use u = unpack(word);

	if (way == WAYS) {
		way = find_least(set, &word);
		u = (Use){ .tag = tag_of(hash), .second = atomic_load(&set->forgotten) & SECOND_MASK };
		if (word != 0 && unpack(word).second != u.second)
			forget(set, unpack(word).second, present_second());
	}
	u.count = u.slot == slot ? u.count >> (u.tick % FADE_TICKS + ticks_since(u)) / FADE_TICKS : 0;
	u.count += u.count < COUNT_MAX;
	u.slot = slot;
	u.tick = atomic_load(&limit_shared->clock[slot]);
	if (pack(u) != word)
		(void) atomic_compare_exchange_strong(&set->word[way], &word, pack(u));
}

/* ---- growth */

/* Returns true if a word moves to the new half when the table doubles. The next bit of its key's hash decides. */
static bool
moves_up(uint64_t word, size_t sets)
{
	return (unpack(word).tag & (sets >> FIRST_BITS)) != 0;
}

/* Doubles the table. Uses that come during the copy may be lost, so all idle times begin again. */
static void
double_sets(size_t sets)
{
	for (size_t i = 0; i < sets; i++) {
		UseSet *from = set_at(i), *to = set_at(sets + i);

		for (int way = 0; way < WAYS; way++) {
			uint64_t word = atomic_load(&from->word[way]);

			atomic_store_explicit(&to->word[way], moves_up(word, sets) ? word : 0, memory_order_relaxed);
		}
		atomic_store_explicit(&to->forgotten, atomic_load(&from->forgotten), memory_order_relaxed);
	}
	atomic_store(&table->grown, present_second() + 1);
	atomic_store(&table->sets, 2 * sets);
	for (size_t i = 0; i < sets; i++)
		for (int way = 0; way < WAYS; way++)
			if (moves_up(atomic_load(&set_at(i)->word[way]), sets))
				atomic_store_explicit(&set_at(i)->word[way], 0, memory_order_relaxed);
}

size_t
use_make_room(uint64_t keys)
{
	size_t sets = atomic_load(&table->sets);

	for (; sets < sets_max && sets * WAYS < keys * WORDS_PER_KEY; sets *= 2)
		double_sets(sets);
	return sets * sizeof(UseSet);
}
