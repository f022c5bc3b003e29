/*
 * databases.c - checks whether Redis' databases 1 to 15 may be divided among shards.
 *
 * During a rolling upgrade, shards may differ in their *feature level*, the version of the formats that all their nodes
 * know. A shard below level 6 cannot read a shard map in which a range begins inside those databases. So the
 * coordinator shard asks every shard before it makes the first such range, and each new one later.
 */
#include "mapper_internal.h"

/*
 * Returns BAD_REQUEST unless the shard at these addresses is at feature level 6 or higher. Only such a shard answers
 * the action RULES.
 */
static Status
check_level(Slice name, Slice addresses)
{
	ShardClient remote = SHARD_CLIENT_CLOSED;
	Slice rules;
	Status st = map_call(&remote, addresses, PROTO_MAP_RULES, slice_of(NULL, 0), &rules);

	shard_client_close(&remote);
	if (st == ST_BAD_REQUEST)
		st = status_fail(st, "dividing the databases 1 to 15 needs feature level 6: upgrade it first");
	return st == ST_OK
			   ? ST_OK
			   : status_prefix(ST_BAD_REQUEST, "shard %.*s", (int) name.len, (const char *) name.data);
}

Status
databases_check_division(const Coordinator *h)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	if (h->map.placement == PLACEMENT_HASHED || !h->grew)
		return status_fail(ST_BAD_REQUEST, "only ordered shards that have grown out of one server or cluster "
										   "can divide the databases 1 to 15");
	for (size_t i = 0; i < n && !shard_map_cuts_databases(&h->map); i++)
		KV_TRY(check_level(s[i].name, s[i].addresses));
	return ST_OK;
}

static bool
names_database(Slice bound)
{
	Cut cut;

	return cut_from_bytes(bound, &cut) && cut_database(&cut) != 0;
}

Status
databases_check_move(const Coordinator *h, const MapRequest *q)
{
	return names_database(q->what) || names_database(q->more) ? databases_check_division(h) : ST_OK;
}

Status
databases_check_new_shard(const Coordinator *h, Slice name, Slice addresses)
{
	bool are_cut = shard_map_cuts_databases(&h->map);
	size_t n;
	const CoordinatorMove *m = coordinator_moves(h, &n);

	for (size_t i = 0; i < n; i++)
		are_cut |= cut_database(&m[i].start) + cut_database(&m[i].end) > 0;
	return are_cut ? check_level(name, addresses) : ST_OK;
}
