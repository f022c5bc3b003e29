/*
 * coordinator_log.c - reads and changes this shard's stored copy of the shard map, and related system keys.
 *
 * They are written through the log, so all nodes of the shard have them. Backends and the mapper process may change
 * them at the same time, so a change is a compare-and-swap on the key's version. `Coordinator` is the decoded map with
 * its pending moves (shard/coordinator.h).
 */
#include "mapper_internal.h"

#include "common/coding.h"
#include "common/kv_assert.h"
#include "port/fs.h"
#include "storage/kvstore.h"
#include "storage/op.h"
#include "storage/shard.h"

static Slice
map_key(void)
{
	return slice_of(MAP_KEY, sizeof MAP_KEY - 1);
}

Status
system_key_load(Slice key, Buf *value, uint64_t *version)
{
	Snapshot s;
	Entry e;
	Status st;

	buf_clear(value);
	*version = 0;
	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, key, &e);
	if (st == ST_OK) {
		*version = e.version;
		st = buf_set(value, e.value);
	}
	kvstore_end_read();
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
map_load(Coordinator *h, uint64_t *version)
{
	Snapshot s;
	Entry e;
	Status st;

	coordinator_free(h);
	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, map_key(), &e);
	if (st == ST_OK) {
		*version = e.version;
		st = coordinator_decode(h, e.value);
	}
	kvstore_end_read();
	return st;
}

MapWish
map_wish(uint64_t move)
{
	uint64_t version;
	Coordinator h = { 0 };
	size_t n = 0;
	const CoordinatorMove *m;
	MapWish wish = MAP_GO_ON;

	if (map_load(&h, &version) == ST_OK) {
		wish = h.paused ? MAP_REST : MAP_GO_ON;
		m = coordinator_moves(&h, &n);
		for (size_t i = 0; i < n; i++)
			if (m[i].move == move && m[i].state == COORDINATOR_ENDS)
				wish = MAP_END;
	}
	coordinator_free(&h);
	return wish;
}

/* Returns OK if the conditional write of `key` at `version` has taken effect, and CONDITION_FAILED if it has not. */
static Status
look(Slice key, uint64_t version)
{
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_own_read(&s);
	st = kvstore_outcome(key, version, &e);
	kvstore_end_read();
	return st == ST_NOT_FOUND ? status_fail(ST_CONDITION_FAILED, "the map of shards was changed meanwhile")
							  : st;
}

Status
system_key_store(uint32_t generation, Slice key, Slice value, uint64_t version, int timeout_ms)
{
	uint8_t expected[8];
	Buf body = { 0 };
	Op op = {
		.kind = OP_PUT, .key = key, .value = value, .condition = version == 0 ? COND_ABSENT : COND_VERSION
	};
	uint64_t at = 0;
	Status st;

	/* A condition names the version that clients see. */
	put_u64(expected, shard_version(version));
	op.expected = slice_of(expected, version == 0 ? 0 : sizeof expected);
	st = op_encode(&body, &op);
	if (st == ST_OK) {
		kvstore_hold();
		st = kvstore_write(generation, &body, 1, ACK_QUORUM, timeout_ms, false, &at);
		if (st == ST_OK)
			st = look(key, at);
		else
			kvstore_release();
	}
	buf_free(&body);
	return st;
}

/*
 * Asserts in debug builds that the coordinator's own change h forgets no move. A copy of its map may forget one,
 * because a restored coordinator cannot learn of a move whose two shards have gone back as well. For a rejoining shard,
 * rejoin_decide() has the assertion.
 */
static void
assert_keeps_moves(const Coordinator *h, uint64_t version)
{
#ifdef KV_DEBUG
	Coordinator old = { 0 };
	uint64_t stored;

	if (map_load(&old, &stored) == ST_OK && stored == version && map_is_coordinator(&old) &&
		!fs_is_file(CLAIM_RESTORED_FILE))
		KV_DEBUG_ASSERT(coordinator_keeps_moves(&old, h));
	coordinator_free(&old);
#else
	(void) h;
	(void) version;
#endif
}

/*
 * Refuses to store a map that cannot be decoded, such as one whose ranges do not cover each key once. No node could
 * start with such a map. The old map is still good, so the server continues.
 */
static Status
check_before_store(const Coordinator *h, Slice bytes, uint64_t version)
{
	Coordinator read = { 0 };
	Status st = coordinator_decode(&read, bytes);

	coordinator_free(&read);
	KV_DEBUG_ASSERT(st != ST_CORRUPT);
	if (st != ST_OK)
		return status_prefix(st, "the new map of shards was not stored, and the old one stays");
	assert_keeps_moves(h, version);
	return ST_OK;
}

Status
map_store(uint32_t generation, const Coordinator *h, uint64_t version, int timeout_ms)
{
	Buf value = { 0 };
	Status st = coordinator_encode(h, &value);

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (st == ST_OK)
		st = check_before_store(h, slice_buf(&value), version);
	if (st == ST_OK)
		st = system_key_store(generation, map_key(), slice_buf(&value), version, timeout_ms);
	buf_free(&value);
	return st;
}

uint16_t
map_self(void)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	return o != NULL ? o->self : 0;
}

bool
map_is_coordinator(const Coordinator *h)
{
	return map_self() != 0 && map_self() == coordinator_id(&h->map);
}

Status
map_change(Coordinator *h, MapChange change, void *arg, int timeout_ms)
{
	uint64_t until = clock_mono_ns() + UINT64_C(1000000) * (uint64_t) timeout_ms, version = 0;
	bool changed;
	Status st;

	do {
		uint32_t generation = wal_generation();

		if (!replstate_may_lead())
			return replstate_not_leader();
		KV_TRY(kvstore_wait_gate(generation, timeout_ms));
		KV_TRY(map_load(h, &version));
		if (!map_is_coordinator(h))
			return status_fail(ST_BUSY, "another shard keeps the map now: try again in a moment");
		changed = false;
		KV_TRY(change(h, arg, &changed));
		if (!changed)
			return ST_OK;
		h->map.version++;
		st = map_store(generation, h, version, timeout_ms);
	} while (st == ST_CONDITION_FAILED && clock_mono_ns() < until);
	return st;
}
