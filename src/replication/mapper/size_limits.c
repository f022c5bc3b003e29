/*
 * size_limits.c - all shards have the size limits of the home. Each shard's mapper copies their table.
 */
#include "mapper_internal.h"
#include "storage/level.h"
#include "storage/op.h"
#include "storage/size_limit.h"

Status
map_limits(Buf *out)
{
	KV_TRY(kvstore_wait_gate(wal_generation(), MAPPER_TIMEOUT_MS));
	return size_limits_encode(size_limits(), out);
}

static Status
store(uint32_t generation, Slice table)
{
	Buf body = { 0 };
	SizeLimits unused;
	uint64_t version;
	Status st = size_limits_decode(table, &unused);

	if (st != ST_OK)
		return status_prefix(ST_CLOSED, "the coordinator shard's answer");
	st = op_encode(&body, &(Op){ .kind = OP_PUT, .key = size_limits_key(), .value = table });
	if (st == ST_OK)
		st = kvstore_write_urgent(generation, &body, 1, MAPPER_TIMEOUT_MS, &version);
	buf_free(&body);
	return st;
}

Status
limits_copy(ShardLink *l, Slice home, uint32_t generation)
{
	Buf own = { 0 };
	Slice table = { NULL, 0 };
	Status st;

	if (!kvstore_level_allows(LEVEL_CACHE))
		return ST_OK;
	st = map_call(l, home, PROTO_MAP_LIMITS, slice_of(NULL, 0), &table);
	if (st != ST_OK)
		return st == ST_BAD_REQUEST ? ST_OK : st; /* an older release has no limits */
	st = size_limits_encode(size_limits(), &own);
	if (st == ST_OK && !slice_eq(table, slice_buf(&own)))
		st = store(generation, table);
	buf_free(&own);
	return st;
}
