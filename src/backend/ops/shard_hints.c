/*
 * shard_hints.c - finds the shard of a key when this node's shard map is out of date. Runs in a backend.
 *
 * The map says which shard has which keys, and comes from the coordinator shard. It may stay old after a range has
 * moved, for example while the coordinator is down, and requests then keep going to the former owner. But that shard's
 * own *table* of ranges records where each one went. So a shard that keeps refusing keys is asked for its table
 * (route_doubt_map()), and this process uses it as a *hint* until its map changes. A wrong hint is harmless, because
 * the shard that gets a request checks that it owns the keys.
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

/* Returns the link to this shard's hint in the list, or the link at the end of the list if there is none. */
static Hint **
hint_of(uint16_t shard)
{
	Hint **at = &hints;

	while (*at != NULL && (*at)->table.self != shard)
		at = &(*at)->next;
	return at;
}

static void
drop_hint(Hint **at)
{
	Hint *h = *at;

	*at = h->next;
	free(h);
}

void
shard_hints_forget(void)
{
	while (hints != NULL)
		drop_hint(&hints);
}

/* Stores a shard's ownership table as a hint. The table is fetched from `asked` or, if that is NULL, decoded. */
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
		drop_hint(older);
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

/*
 * Each hint that is followed names a later move, so the search cannot go in circles. Only this shard's own table can
 * say that this shard has a range.
 */
uint16_t
shard_hints_follow(const Cut *sort_key, uint16_t shard, uint64_t move)
{
	for (const Hint *h; shard != shards_self() && (h = *hint_of(shard)) != NULL;) {
		const OwnedRange *r = &h->table.range[ownership_at(&h->table, sort_key)];

		if (r->state != RANGE_GONE || r->move <= move || r->other == shards_self() ||
			shard_map_shard(shards_map(), r->other) == NULL)
			break;
		shard = r->other;
		move = r->move;
	}
	return shard;
}
