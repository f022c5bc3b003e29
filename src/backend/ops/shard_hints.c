/*
 * shard_hints.c - what other shards have said about the ranges that they gave away. Runs in a backend.
 *
 * A node's map may stay old after a move, for example while the coordinator is down. A shard that keeps refusing keys
 * is then asked for its table of ranges (route_doubt_map()). This process uses those tables until its map changes.
 * They only choose where a request is sent, and the shard there checks the keys as always.
 */
#include "shard_hints.h"

#include <stdlib.h>

#include "backend/shards.h"
#include "replication/mapper.h"

typedef struct Hint {
	struct Hint *next;
	Ownership table;
} Hint;

static Hint *hints;

/* Where the list has the table of this shard, or else its end. */
static Hint **
hint_of(uint16_t shard)
{
	Hint **at = &hints;

	while (*at != NULL && (*at)->table.self != shard)
		at = &(*at)->next;
	return at;
}

static void
drop(Hint **at)
{
	Hint *h = *at;

	*at = h->next;
	free(h);
}

void
shard_hints_forget(void)
{
	while (hints != NULL)
		drop(&hints);
}

/* The table is that of `asked`, or without one, the encoded one. */
static Status
add_hint(const ShardInfo *asked, Slice encoded)
{
	Hint *h = malloc(sizeof *h), **older;
	Status st;

	if (h == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the ranges of another shard");
	st = asked != NULL ? map_ask_ranges(asked, &h->table) : ownership_decode(&h->table, encoded);
	if (st != ST_OK) {
		free(h);
		return st;
	}
	older = hint_of(h->table.self);
	if (*older != NULL)
		drop(older);
	h->next = hints;
	hints = h;
	return ST_OK;
}

Status
shards_take_hints(Slice table)
{
	return add_hint(NULL, table);
}

Status
shards_fetch_hints(uint16_t shard)
{
	const ShardInfo *asked = shard_map_shard(shards_map(), shard);

	return asked != NULL ? add_hint(asked, slice_of(NULL, 0)) : ST_OK;
}

/* Each step is a later move, so there is no circle. Only this shard's own table can say that it has a range. */
uint16_t
shard_hints_follow(const Cut *place, uint16_t shard, uint64_t move)
{
	for (const Hint *h; shard != shards_self() && (h = *hint_of(shard)) != NULL;) {
		const OwnedRange *r = &h->table.range[ownership_at(&h->table, place)];

		if (r->state != RANGE_GONE || r->move <= move || r->other == shards_self() ||
			shard_map_shard(shards_map(), r->other) == NULL)
			break;
		shard = r->other;
		move = r->move;
	}
	return shard;
}
