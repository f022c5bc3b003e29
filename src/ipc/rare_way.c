/*
 * rare_way.c - for tests: decides at random when a request is forced into a rare code path (ipc/rare_way.h).
 *
 * A process that serves many clients has paths, the *rare ways*, that only load or unlucky timing reaches: for
 * example, a lookup that would wait for the disk. Ordinary tests would miss them. A word in the variable
 * KVD_TEST_PATHS forces its way at a fixed rate, and a counter shows the test that it was taken.
 *
 * The draws are numbered in shared memory, and each is a hash of its number and a seed. So a seed gives the same
 * sequence, whichever process draws.
 */
#include "ipc/rare_way.h"

#include <stdatomic.h>
#include <string.h>

#include "common/hash.h"
#include "common/integer.h"

#define SEED_WORD "seed="

/* The counts of random draws for each rare path, and of those that forced it. Any backend writes any field. */
typedef struct Draws {
	_Alignas(64) _Atomic uint64_t made[RARE_WAYS];
	_Atomic uint64_t forced[RARE_WAYS];
} Draws;

static const struct {
	const char *word, *counter;
	uint64_t one_in;
} ways[RARE_WAYS] = {
	[RARE_COLD] = { "cold", "forced.cold", 8 },        [RARE_BUDGET] = { "budget", "forced.budget", 8 },
	[RARE_YIELD] = { "yield", "forced.yield", 2 },     [RARE_WAKE] = { "wake", "forced.wake", 2 },
	[RARE_REFUSE] = { "refuse", "forced.refuse", 20 },
};

bool rare_way_is_on[RARE_WAYS];
static int64_t seed;
static Draws *draws;

size_t
rare_way_shmem_size(void)
{
	return sizeof(Draws);
}

void
rare_way_shmem_init(void *mem)
{
	draws = memset(mem, 0, sizeof(Draws));
}

bool
rare_way_take_word(const char *word)
{
	for (int way = 0; way < RARE_WAYS; way++)
		if (strcmp(word, ways[way].word) == 0)
			return rare_way_is_on[way] = true;
	return slice_has_prefix(slice_str(word), slice_str(SEED_WORD)) &&
		   integer_parse(slice_str(word + strlen(SEED_WORD)), &seed);
}

bool
rare_way_draw(RareWay way)
{
	uint64_t number = atomic_fetch_add(&draws->made[way], 1) * RARE_WAYS + way;

	if (hash64(&number, sizeof number, (uint64_t) seed) % ways[way].one_in != 0)
		return false;
	atomic_fetch_add(&draws->forced[way], 1);
	return true;
}

Status
rare_way_emit(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg)
{
	for (int way = 0; way < RARE_WAYS; way++)
		if (rare_way_is_on[way])
			KV_TRY(emit(arg, ways[way].counter, atomic_load(&draws->forced[way])));
	return ST_OK;
}
