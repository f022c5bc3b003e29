/*
 * resp_cmd_part.c - KVD PART, an internal command: runs a command on this shard's keys only. Runs in a backend.
 *
 * Commands such as MGET, KEYS and SCAN need keys of several shards. The client's node sends each shard a subrequest, a
 * *part*, and merges the answers. This file is the receiving end; resp_part.h has the format.
 *
 * A range that moves between shards meanwhile could be missed, or counted twice. So a part of KEYS or DBSIZE also
 * returns its *coverage*, a checksum of the ranges that this shard had, which the sender adds up. A sort key is a
 * position in the order by which keys are divided: a key, with its slot in front if keys are hashed.
 */
#include "resp_part.h"

#include "backend/shards.h"
#include "common/hash.h"
#include "common/kv_assert.h"
#include "launcher/resp_renames.h"
#include "resp_answer.h"
#include "resp_forward.h"
#include "storage/kvstore.h"
#include "syntax/resp_word.h"

/* ---- bounds and coverage */

static Status
set_slot(Buf *sort_key, unsigned slot)
{
	const uint8_t bytes[] = { (uint8_t) (slot >> 8), (uint8_t) slot };

	return buf_set(sort_key, slice_of(bytes, slot % SHARD_SLOTS != 0 ? sizeof bytes : 0));
}

Status
resp_part_bounds(const RespRequest *r, PartBounds *b)
{
	bool unbounded, has_slot;
	uint16_t slot = 0;

	*b = (PartBounds){ 0 };
	if ((r->command->flags & RESP_PATTERN) == 0)
		return ST_OK;
	KV_TRY(resp_pattern_prefix(r, &b->start));
	KV_TRY(slice_prefix_end(slice_buf(&b->start), &b->end, &unbounded));
	if (unbounded)
		buf_clear(&b->end);
	if (!shard_is_hashed())
		return ST_OK;
	has_slot = shard_range_slot(slice_buf(&b->start), slice_buf(&b->end), unbounded, &slot);
	KV_TRY(set_slot(&b->start, has_slot ? slot : 0));
	return set_slot(&b->end, has_slot ? slot + 1U : SHARD_SLOTS);
}

void
resp_part_bounds_free(PartBounds *b)
{
	buf_free(&b->start);
	buf_free(&b->end);
}

bool
resp_part_clip(const PartBounds *b, Slice *start, Slice *end)
{
	if (slice_cmp(*start, slice_buf(&b->start)) < 0)
		*start = slice_buf(&b->start);
	if (b->end.len > 0 && (end->len == 0 || slice_cmp(*end, slice_buf(&b->end)) > 0))
		*end = slice_buf(&b->end);
	return end->len == 0 || slice_cmp(*start, *end) < 0;
}

static uint64_t
coverage_of(int database, Slice start, Slice end)
{
	uint64_t seed = (uint64_t) database + 1;

	return (start.len > 0 ? hash64(start.data, start.len, seed) : hash_mix(seed)) -
		   (end.len > 0 ? hash64(end.data, end.len, seed) : 0);
}

static bool
concerns_database(const RespClient *k, const RespRequest *r, int database)
{
	if ((r->command->flags & RESP_ALL_DATABASES) == 0)
		return database == k->database;
	return database == 0 || shards_grew_from_plain();
}

uint64_t
resp_part_whole_coverage(const RespClient *k, const RespRequest *r, const PartBounds *b)
{
	uint64_t sum = 0;

	for (int i = 0; i < RESP_DATABASES; i++)
		if (concerns_database(k, r, i))
			sum += coverage_of(i, slice_buf(&b->start), slice_buf(&b->end));
	return sum;
}

/* An iterator over the ranges of one database that this shard owns at the snapshot. */
typedef struct OwnRanges {
	uint32_t next;
	/* The sort keys that bound the present range. */
	Slice start, end;
	PartBounds memory;
} OwnRanges;

/* Advances to the next range that this shard owns. Returns NOT_FOUND after the last one. */
static Status
next_own(RespClient *k, int database, OwnRanges *own)
{
	bool found;

	KV_TRY(op_next_own(&k->client, resp_space(database), &own->next, &own->memory.start, &own->memory.end,
					   &found));
	if (!found)
		return ST_NOT_FOUND;
	own->start = op_sort_key(slice_buf(&own->memory.start));
	own->end = op_sort_key(slice_buf(&own->memory.end));
	return ST_OK;
}

static Status
add_database(RespClient *k, int database, const PartBounds *b, uint64_t *sum)
{
	OwnRanges own = { 0 };
	Status st;

	while ((st = next_own(k, database, &own)) == ST_OK)
		if (resp_part_clip(b, &own.start, &own.end))
			*sum += coverage_of(database, own.start, own.end);
	resp_part_bounds_free(&own.memory);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
resp_part_add_coverage(RespClient *k, const RespRequest *r, size_t out_start)
{
	uint64_t sum = 0;
	PartBounds b;
	Status st;

	if (!k->is_part)
		return ST_OK;
	KV_DEBUG_ASSERT(kvstore_is_reading());
	st = resp_part_bounds(r, &b);
	for (int i = 0; i < RESP_DATABASES && st == ST_OK; i++)
		if (concerns_database(k, r, i))
			st = add_database(k, i, &b, &sum);
	resp_part_bounds_free(&b);
	if (st != ST_OK) {
		k->client.out.len = out_start;
		return st;
	}
	KV_TRY(resp_int(k, (int64_t) sum));
	return resp_begin_before(k, out_start, resp_array, 2);
}

Status
resp_part_find_range(RespClient *k, Slice sort_key, bool *has, Buf *end)
{
	OwnRanges own = { 0 };
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	do
		st = next_own(k, k->database, &own);
	while (st == ST_OK && own.end.len > 0 && slice_cmp(own.end, sort_key) <= 0);
	*has = st == ST_OK && slice_cmp(own.start, sort_key) <= 0;
	if (*has)
		st = buf_set(end, own.end);
	resp_part_bounds_free(&own.memory);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* ---- the request */

void
resp_part_unwrap(RespClient *k, RespRequest *r)
{
	const RespCommand *c = resp_find_offered(r->arg[RESP_PART_WORDS]);
	int n = r->n - RESP_PART_WORDS;

	if (!resp_is_forwarded(k))
		return;
	k->is_part = k->multi == NULL && shard_number() != 0;
	if (r->command == resp_batch_commands)
		return;
	k->is_part &= c != NULL && (c->flags & (RESP_SPANS | RESP_BLOCKS)) == RESP_SPANS && resp_has_arity(c, n);
	if (k->is_part)
		*r = (RespRequest){ c, n, r->arg + RESP_PART_WORDS };
}

/* If the other node accepts no link, a borrowed backend of the asking node relays the subrequest. */
Status
resp_part_route(RespClient *k, const RespRequest *r, bool *taken)
{
	int unwrapped = r->command == resp_batch_commands ? 0 : RESP_PART_WORDS;
	const RespRequest whole = { r->command, r->n + unwrapped, r->arg - unwrapped };
	RouteDestination destination = route_destination(&k->router, &(RouteRequest){ .needs_leader = true });

	KV_DEBUG_ASSERT(k->is_part);
	if (k->router.asked_shard != 0 && !k->client.pooled)
		destination = k->router.asked_shard;
	*taken = true;
	KV_TRY(resp_commit(k));
	if (destination < ROUTE_LEADER && !wal_generation_open(wal_generation()))
		return resp_refuse(k, replstate_not_leader());
	if (destination == ROUTE_HERE && k->client.pooled && (r->command->flags & RESP_BORROWS) != 0)
		destination = ROUTE_BORROWED;
	*taken = destination != ROUTE_HERE;
	return *taken ? resp_forward(k, &whole, destination) : ST_OK;
}

static Status
cmd_kvd_part(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_error(k, "ERR only the nodes of shards send KVD PART");
}

const RespCommand resp_part_commands[] = {
	{ "kvd|part", cmd_kvd_part, -4, RESP_ALONE | RESP_NO_MULTI | RESP_OF_NODES, ACCESS_KEYS, RESP_NO_KEYS,
	  PROTO_PING, "cluster", "place command [arg ...]", "Runs a command on the keys of this shard alone." },
	{ 0 },
};
