/*
 * rules_copy.c - all shards have the spread rules of the home. Each shard's mapper copies their table.
 */
#include "mapper_internal.h"

#include "ipc/procslot.h"
#include "storage/level.h"
#include "storage/spread.h"

#define NAP_US 50000

Status
rules_check_level(void)
{
	return kvstore_level_allows(LEVEL_CHUNKS)
			   ? ST_OK
			   : kvstore_level_refuse(ST_BAD_REQUEST, "rules for prefixes need", LEVEL_CHUNKS);
}

Status
map_rules(bool hurry, Buf *out)
{
	KV_TRY(kvstore_wait_gate(wal_generation(), MAPPER_TIMEOUT_MS));
	KV_TRY(rules_check_level());
	if (hurry)
		mapper_hurry();
	return rules_encode(spread_rules(), out);
}

Status
rules_copy(ShardLink *l, Slice home)
{
	SpreadRules own = *spread_rules(), theirs;
	Slice table;
	Status st;

	if (!kvstore_level_allows(LEVEL_CHUNKS))
		return ST_OK;
	st = map_call(l, home, PROTO_MAP_RULES, slice_of(NULL, 0), &table);
	if (st != ST_OK)
		return st == ST_BAD_REQUEST ? ST_OK : st; /* the home is below feature level 6 */
	KV_TRY(rules_decode(table, &theirs));
	return spread_store(&own, &theirs, MAPPER_TIMEOUT_MS);
}

Status
rules_await_at(const ShardInfo *s)
{
	uint64_t until = clock_mono_ns() + MS_NS * 2 * MAPPER_TIMEOUT_MS;
	ShardLink link = SHARD_LINK_CLOSED;
	Buf own = { 0 };
	Slice table;
	Status st;

	do {
		buf_clear(&own);
		st = rules_encode(spread_rules(), &own);
		if (st == ST_OK)
			st = map_call(&link, s->addresses, PROTO_MAP_RULES, slice_str("\1"), &table);
		if (st == ST_OK && !slice_eq(table, slice_buf(&own))) {
			procslot_sleep(procslot_prepare_sleep(), NAP_US);
			st = status_fail(ST_BUSY, "it has not copied the rules for prefixes yet");
		}
	} while (st == ST_BUSY && clock_mono_ns() < until);
	link_close(&link);
	buf_free(&own);
	if (st == ST_BAD_REQUEST)
		st = status_fail(st, "rules for prefixes need feature level 6: upgrade it first");
	return st == ST_OK ? ST_OK
					   : status_prefix(st, "shard %.*s", (int) s->name.len, (const char *) s->name.data);
}

Status
rules_await(const Home *h)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	for (size_t i = 1; i < n; i++)
		if (home_shards(h)[i].founded && (home_shards(h)[i].weight > 0 || home_is_leaving(h, i)))
			KV_TRY(rules_await_at(&s[i]));
	return ST_OK;
}

bool
rules_concern_serving(void)
{
	const SpreadRules *t = spread_rules();

	return spread_has_independent() || (t->n > 0 && cut_database(&t->rule[t->n - 1].prefix) != 0);
}
