/*
 * resp_slot_guess.c - tells clients of Redis Cluster from others by their keys. Runs in backends.
 *
 * A cluster client needs MOVED to renew its map of slots, but an ordinary client takes MOVED for an error. A cluster
 * client shows what it is when it reads the map, but it sends its commands on other connections. A connection that
 * sends many keys, all of slots that this shard has or had, is very likely of a cluster client (resp_slot_guess.h).
 *
 * The shard's table keeps the number of the move that took a range away. The oldest such move among the client's keys
 * says how old its map would have to be, and so which share of all slots it would send here.
 */
#include "resp_slot_guess.h"

#include <stdlib.h>

#include "backend/shards.h"
#include "common/config.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "resp_commands.h"
#include "resp_kind.h"

#define CHANCE_MAX 1e-6
/* SCAN and KEYS give any client keys of this shard alone. So for this long after them, its keys prove nothing. */
#define LISTED_NS UINT64_C(60000000000)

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
	if (o->range[range].start.len < SHARD_SORT_KEY_PREFIX)
		return 0;
	return (unsigned) o->range[range].start.bytes[0] << 8 | o->range[range].start.bytes[1];
}

/* Returns the probability that a client without a map would have used only slots that this shard has or had. */
static double
chance_without_map(const RespClient *k, const Ownership *o)
{
	unsigned slots = 0;
	double result = 1, share;

	for (uint32_t i = 0; i < o->n; i++)
		if (is_here(&o->range[i]) || o->range[i].move >= k->guess.oldest_move)
			slots += first_slot(o, i + 1) - first_slot(o, i);
	share = (double) slots / SHARD_SLOTS;
	for (uint32_t n = k->guess.slots; n > 0; n /= 2) {
		result *= n % 2 != 0 ? share : 1;
		share *= share;
	}
	return result;
}

static void
count_slot(RespClient *k, unsigned slot)
{
	uint8_t bit = (uint8_t) (1U << slot % 8);

	if (k->guess.listed_ns != 0 && clock_mono_ns() - k->guess.listed_ns < LISTED_NS)
		return;
	k->guess.listed_ns = 0;
	if (k->guess.used == NULL && (k->guess.used = calloc(SHARD_SLOTS / 8, 1)) == NULL)
		return;
	k->guess.slots += (k->guess.used[slot / 8] & bit) == 0;
	k->guess.used[slot / 8] |= bit;
}

static uint64_t
bit_of(uint16_t shard)
{
	return UINT64_C(1) << shard % 64;
}

/* Returns a bit for each shard to which this shard has given hash slots. */
static uint64_t
receiving_shards(void)
{
	uint64_t number, shards = 0;
	const Ownership *o = shard_table(&number);

	for (uint32_t i = 0; o != NULL && i < o->n; i++)
		if (o->range[i].state == RANGE_GONE)
			shards |= bit_of(o->range[i].other);
	return shards;
}

/*
 * Notes which shards the client may know. This is called when it has just connected, has read the map, or uses keys and
 * so would get MOVED.
 */
static void
remember_known_shards(RespClient *k)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(shards_map(), &n);

	k->guess.table = shard_number();
	k->guess.shards = receiving_shards();
	for (size_t i = 0; i < n; i++)
		k->guess.shards |= bit_of(r[i].shard);
}

/*
 * Returns true if clients are presumed plain, so that no guess is made. A plain client may read, in the order of slots,
 * what another connection of its pool has listed.
 */
static bool
expects_plain_clients(void)
{
	return config.redis_clients == CLIENTS_PLAIN || node_is_gateway() ||
		   (config.redis_clients == CLIENTS_AUTO && shards_grew_from_plain());
}

void
resp_slot_guess_key(RespClient *k, Slice key)
{
	uint8_t sort_key[SHARD_SORT_KEY_PREFIX];
	uint64_t number;
	const Ownership *o;
	const OwnedRange *r;

	if (k->guess.table != shard_number())
		remember_known_shards(k);
	if (k->guess.settled || !resp_owns_connection(k) || !resp_has_slots() || expects_plain_clients())
		return;
	o = shard_table(&number);
	r = &o->range[ownership_find(
		o, slice_of(sort_key, shard_sort_key_prefix(PLACEMENT_HASHED, key, sort_key)), key)];
	if (!is_here(r) && r->move == 0) {
		k->guess.settled = true;
		k->router.knows_shards = false;
		return;
	}
	count_slot(k, (unsigned) sort_key[0] << 8 | sort_key[1]);
	if (is_here(r) || r->state == RANGE_COMING)
		return;
	if (k->guess.oldest_move == 0 || r->move < k->guess.oldest_move)
		k->guess.oldest_move = r->move;
	k->router.knows_shards = chance_without_map(k, o) < CHANCE_MAX;
}

bool
resp_slot_guess_is_stale(RespClient *k, const RespRequest *r)
{
	bool stale;

	if ((r->command->flags & RESP_ALL_KEYS) == 0 || !resp_owns_connection(k) || !resp_has_slots() ||
		(k->guess.settled && !k->router.knows_shards) || resp_is_plain(k))
		return false;
	stale = (receiving_shards() & ~k->guess.shards) != 0;
	remember_known_shards(k);
	return stale;
}

void
resp_slot_guess_request(RespClient *k, const RespRequest *r)
{
	RespKeys keys = resp_keys(r);

	if (k->guess.table == 0)
		remember_known_shards(k);
	if (r->command->counts == PROTO_SCAN)
		k->guess.listed_ns = clock_mono_ns();
	else if (keys.span > 0)
		resp_slot_guess_key(k, *keys.first);
}

void
resp_slot_guess_settle(RespClient *k)
{
	k->guess.settled = true;
	remember_known_shards(k);
	k->router.knows_shards = !k->called && !node_is_gateway();
}

void
resp_slot_guess_end(RespClient *k)
{
	free(k->guess.used);
	k->guess = (SlotGuess){ 0 };
}
