/*
 * resp_slot_guess.c - tells clients of Redis Cluster from others by their keys. Runs in backends.
 *
 * The shard's table keeps the number of the move that took a range away. The oldest such move among the client's keys
 * says how old its map would have to be, and so which share of all slots it would send here.
 */
#include "resp_slot_guess.h"

#include "backend/shards.h"
#include "port/clock.h"
#include "resp_commands.h"

#define CHANCE_MAX 1e-6
/* SCAN and KEYS give any client keys of this shard alone. For so long after them, its keys prove nothing. */
#define LISTED_NS UINT64_C(60000000000)

typedef struct SlotGuess {
	bool settled;         /* k->routes stays as it is */
	uint32_t slots;       /* bits that are set in `used` */
	uint64_t oldest_move; /* of the ranges that it has asked for and that have left; 0: there are none */
	uint64_t listed_ns;   /* monotonic: when it last listed keys; 0: not lately */
	uint64_t owners; /* owners_now() at its first request, or when it was last told of the map; 0: not yet */
	uint8_t used[SHARD_SLOTS / 8];
} SlotGuess;

static SlotGuess guess; /* a process has one client at a time */

static bool
is_here(const OwnedRange *r)
{
	return r->state == RANGE_OWNED || r->state == RANGE_LEAVING;
}

static unsigned
first_slot(const Ownership *o, uint32_t range)
{
	if (range == o->n)
		return SHARD_SLOTS;
	if (o->range[range].start.len < SHARD_PLACE_PREFIX)
		return 0;
	return (unsigned) o->range[range].start.bytes[0] << 8 | o->range[range].start.bytes[1];
}

/* How likely is it that a client without a map has used only such slots? */
static double
chance(const Ownership *o)
{
	unsigned slots = 0;
	double result = 1, share;

	for (uint32_t i = 0; i < o->n; i++)
		if (is_here(&o->range[i]) || o->range[i].move >= guess.oldest_move)
			slots += first_slot(o, i + 1) - first_slot(o, i);
	share = (double) slots / SHARD_SLOTS;
	for (uint32_t n = guess.slots; n > 0; n /= 2) {
		result *= n % 2 != 0 ? share : 1;
		share *= share;
	}
	return result;
}

static void
count_slot(unsigned slot)
{
	uint8_t bit = (uint8_t) (1U << slot % 8);

	if (guess.listed_ns != 0 && clock_mono_ns() - guess.listed_ns < LISTED_NS)
		return;
	guess.listed_ns = 0;
	guess.slots += (guess.used[slot / 8] & bit) == 0;
	guess.used[slot / 8] |= bit;
}

void
resp_slot_guess_key(RespClient *k, Slice key)
{
	uint8_t place[SHARD_PLACE_PREFIX];
	uint64_t number;
	const Ownership *o;
	const OwnedRange *r;

	if (guess.settled || k->passed || !resp_has_slots())
		return;
	o = shard_table(&number);
	r = &o->range[ownership_find(o, slice_of(place, shard_place_prefix(PLACEMENT_HASHED, key, place)), key)];
	if (!is_here(r) && r->move == 0) {
		guess.settled = true;
		k->routes = false;
		return;
	}
	count_slot((unsigned) place[0] << 8 | place[1]);
	if (is_here(r) || r->state == RANGE_COMING)
		return;
	if (guess.oldest_move == 0 || r->move < guess.oldest_move)
		guess.oldest_move = r->move;
	k->routes = chance(o) < CHANCE_MAX;
}

/* The shards that have slots, a bit for each. */
static uint64_t
owners_now(void)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(shards_map(), &n);
	uint64_t owners = 0;

	for (size_t i = 0; i < n; i++)
		owners |= UINT64_C(1) << r[i].shard % 64;
	return owners;
}

bool
resp_slot_guess_is_stale(const RespClient *k, const RespRequest *r)
{
	uint64_t known = guess.owners;

	if ((r->command->flags & RESP_ALL_KEYS) == 0 || k->passed || !resp_has_slots() ||
		(guess.settled && !k->routes))
		return false;
	guess.owners = owners_now();
	return (guess.owners & ~known) != 0;
}

void
resp_slot_guess_request(RespClient *k, const RespRequest *r)
{
	RespKeys keys = resp_keys(r);

	if (guess.owners == 0)
		guess.owners = owners_now();
	if (r->command->counts == PROTO_SCAN)
		guess.listed_ns = clock_mono_ns();
	else if (keys.span > 0)
		resp_slot_guess_key(k, *keys.first);
}

void
resp_slot_guess_settle(RespClient *k)
{
	guess.settled = true;
	guess.owners = owners_now();
	k->routes = true;
}

void
resp_slot_guess_end(void)
{
	if (guess.settled || guess.slots > 0 || guess.listed_ns != 0 || guess.oldest_move != 0 ||
		guess.owners != 0)
		guess = (SlotGuess){ 0 };
}
