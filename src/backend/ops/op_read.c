/*
 * op_read.c - the read that consecutive requests share: how new it is, when it begins and ends. And reads of keys.
 *
 * A *read* is an open snapshot of the store. A node may lag, or have lost its leadership unawares. So before it takes
 * the snapshot, it waits for what the client has asked: a confirmation that it still leads (the *barrier*), or a
 * certain version. Requests of a pipeline share the read, and so pay for that once (backend/ops.h).
 */
#include "common/kv_assert.h"
#include "ipc/nodestate.h"
#include "op_wait.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "contention_lock.h"
#include "storage/kvstore.h"
#include "storage/read_time.h"

/*
 * With shards, a follower waits this long for a version. Then it leaves the read to its leader, since the version may
 * be another shard's.
 */
#define FOLLOWER_WAIT_MS 200
/* The wait is cut into steps of this length, because the shard's base of versions may change meanwhile. */
#define FOLLOWER_LOOK_MS 20

/*
 * Waits for a version on a server with shards, where it may be another shard's that this one never reaches. The leader
 * need not wait for it: after its barrier it has applied all that this shard has ever reported.
 */
static Status
reach_version(Client *c, uint64_t version, const ReadOptions *o)
{
	int left = o->timeout_ms < FOLLOWER_WAIT_MS ? o->timeout_ms : FOLLOWER_WAIT_MS;

	if (o->freshness == READ_LINEARIZABLE || kvstore_applied() > shard_position(version))
		return ST_OK;
	if (wal_generation_open(wal_generation()))
		return op_await_barrier(c, o->timeout_ms);
	if (c->pooled) {
		Status st = op_pause(c, left);

		return st != ST_TIMEOUT ? st : replstate_not_leader();
	}
	for (; left > 0; left -= FOLLOWER_LOOK_MS)
		if (kvstore_wait_applied(shard_position(version), FOLLOWER_LOOK_MS) == ST_OK)
			return ST_OK;
	return replstate_not_leader();
}

/*
 * Returns the log position for a snapshot that a client names. A position inside a write would show half of it, so it
 * is rounded up. Usually it is that of the client's last read, which needs no rounding.
 */
static Lsn
snapshot_position(const Client *c, uint64_t snapshot)
{
	Lsn at = shard_position(snapshot - 1) + 1;

	return at == c->snapshot.at ? at : past_round_snapshot(at);
}

/*
 * Waits until this node has applied `at_least`, the client's own writes, and any snapshot that the request names.
 * Another node, which was ahead, may have given out that snapshot. A leader has all that exists, so it does not wait
 * for a snapshot beyond its log.
 */
static __attribute__((noinline)) Status
await_position(Client *c, const ReadOptions *o)
{
	uint64_t at = o->at == 0 ? o->snapshot : o->at_time ? 0 : o->at + 1;
	uint64_t at_least = o->at_least > c->own.told_version ? o->at_least : c->own.told_version;
	bool shards = shard_number() != 0;

	if (at > at_least + 1 && (shards || at <= wal_inserted() || !wal_generation_open(wal_generation())))
		at_least = at - 1;
	if (shards && at_least != 0) {
		KV_TRY(reach_version(c, at_least, o));
		at_least = 0;
	}
	if (at_least < own_version_in_log(c))
		at_least = c->own.version;
	if (at_least == 0 || kvstore_applied() > at_least)
		return ST_OK;
	return op_await_applied(c, at_least, o->timeout_ms);
}

/* Confirms leadership for a linearizable read, and waits for the versions that the read has to see, if any. */
static inline Status
check_freshness(Client *c, const ReadOptions *o)
{
	if (o->freshness != READ_LINEARIZABLE)
		KV_TRY(nodestate_check_refilled());
	else if (o->skips_round)
		KV_TRY(op_await_without_round(c, o->timeout_ms, &c->read.is_unconfirmed));
	else
		KV_TRY(op_await_barrier(c, o->timeout_ms));
	return (o->snapshot | o->at | o->at_least | c->own.told_version | c->own.version) == 0
			   ? ST_OK
			   : await_position(c, o);
}

static Status
give_up(Client *c, ReadWay reason)
{
	op_end_read(c);
	follower_give_up(&c->follower, reason);
	return replstate_not_leader();
}

/*
 * Opens a read that a follower serves in place of the leader. Log time may stand still here, so a stale read uses the
 * clock (rule R8).
 */
static Status
start_granted_read(Client *c, const ReadOptions *o)
{
	const ReadGrant *g = &c->follower.batch.grant;

	if ((o->snapshot | o->at) != 0 ||
		(o->at_least != 0 && shard_position(o->at_least) >= kvstore_applied()) ||
		(c->own.told_version != 0 && shard_position(c->own.told_version) >= kvstore_applied()))
		return give_up(c, WAY_COMMAND);
	/* Refresh after the wait, so that each revocation before this read is known. */
	permissions_refresh();
	kvstore_begin_read(&c->snapshot, g->time_ms);
	if (g->way == WAY_STALE)
		c->snapshot.log_time = kvstore_read_time(&c->snapshot);
	op_open_read(c);
	if (wal_generation() != g->generation)
		return give_up(c, WAY_UNCONFIRMED);
	c->read.is_shared = true;
	c->read.freshness = o->freshness;
	op_avoid_disk(c, o->avoids_disk);
	return ST_OK;
}

static Status
start_read(Client *c, const ReadOptions *o)
{
	uint32_t generation = wal_generation();
	uint64_t now = o->freshness == READ_LINEARIZABLE ? KVSTORE_ASK_CLOCK : 0;

	op_end_read(c);
	KV_TRY(client_check_uninterrupted(c));
	c->read.is_granted = follower_serves(&c->follower);
	c->read.is_unconfirmed = false;
	if (c->read.is_granted && o->freshness == READ_LINEARIZABLE)
		return start_granted_read(c, o);
	if (c->pooled && o->at != 0)
		return client_require_backend(c);
	/* A request that has parked for a TIME record keeps its time. Otherwise it might meet the next expiry for ever. */
	if (now != 0 && c->op_wait.request.time_ms != 0 && c->op_wait.request.in_at == c->in_at)
		now = c->op_wait.request.time_ms;
	KV_TRY(check_freshness(c, o));
	/* Refresh after the barrier, so that each revocation before this read is known. */
	permissions_refresh();
	if (key_accesses_are_tracked && o->freshness == READ_LINEARIZABLE)
		KV_TRY(op_await_early(c, o->skips_early ? size_limits_early_before_gate() : size_limits_early_end(),
							  o->timeout_ms));
	/* The lag is taken before the snapshot, so the data is at least that fresh. For an older snapshot it is unknown. */
	if (o->freshness == READ_LOCAL_TOLD)
		c->read.lag_ms = (o->snapshot | o->at) == 0 ? replstate_lag_ms() : UINT32_MAX;
	if (o->at != 0)
		KV_TRY(past_begin_read(c, o));
	else if (o->snapshot == 0)
		kvstore_begin_read(&c->snapshot, now);
	else
		KV_TRY(read_begin_page(&c->snapshot, now, snapshot_position(c, o->snapshot)));
	op_open_read(c);
	/*
	 * If this node was deposed between the barrier and the snapshot, it may have applied what the new leader has not
	 * yet: a later read there could return older data than this one.
	 */
	if (o->freshness == READ_LINEARIZABLE && wal_generation() != generation) {
		op_end_read(c);
		return replstate_not_leader();
	}
	if (o->freshness == READ_LINEARIZABLE && !c->read.is_unconfirmed)
		c->read.confirmed_in = generation;
	/* Only a read of the present may serve later requests, and only those that ask for the same freshness. */
	c->read.is_shared = (o->snapshot | o->at) == 0;
	c->read.freshness = o->freshness;
	op_avoid_disk(c, o->avoids_disk);
	return ST_OK;
}

bool
op_begin_read_at_once(Client *c)
{
	uint32_t generation = wal_generation();

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if ((c->own.told_version | c->own.version) != 0 || !replstate_reads_at_once(generation))
		return false;
	kvstore_begin_read(&c->snapshot, KVSTORE_ASK_CLOCK);
	op_open_read(c);
	c->read.is_shared = false;
	c->read.freshness = READ_LINEARIZABLE;
	/* Leadership and permissions are checked after the snapshot, so it contains no change that these checks miss. */
	if (wal_generation() == generation && permissions_are_fresh())
		return true;
	op_end_read(c);
	return false;
}

/*
 * All requests of a batch were received before the first of them was looked at, so before the barrier that the open
 * read went through (rule R4). Its snapshot was taken after that and before any of them is answered: it is a
 * linearizable answer to each of them, even if this node has been deposed since. A read that has left the round out
 * serves only requests that may do so, too, and the body of its transaction.
 */
Status
op_begin_read(Client *c, const ReadOptions *o)
{
	if ((o->snapshot | o->at) == 0 && c->read.is_open && c->read.is_shared &&
		c->read.freshness == o->freshness && o->at_least < c->snapshot.at &&
		c->own.version < c->snapshot.at && c->read.is_granted == follower_serves(&c->follower) &&
		(!c->read.is_unconfirmed || o->skips_round || c->txn != NULL))
		return ST_OK;
	return start_read(c, o);
}

Status
op_advance_time(Client *c)
{
	Status st;

	/* Only the leader can advance the log time. */
	if (follower_serves(&c->follower)) {
		KV_TRY(client_check_uninterrupted(c));
		return give_up(c, WAY_EXPIRY);
	}
	KV_TRY(op_await_range(c));
	KV_TRY(client_check_uninterrupted(c));
	/* The read has not looked at the clock, so it has only waited for a moving range. */
	if (c->snapshot.now == KVSTORE_ASK_CLOCK)
		return ST_OK;
	/* Wait only for a range lock that blocks all keys, because its owner needs log time to stand still (rule X8). */
	if (contention_locks_block_writes() && c->pooled &&
		contention_lock_would_block(slice_of("", 0), slice_of("", 0), UINT64_MAX) &&
		(st = op_pause(c, CONTENTION_LOCK_MS)) != ST_TIMEOUT)
		return st;
	if (contention_locks_block_writes() && !c->pooled)
		(void) range_lock_await(slice_of(NULL, 0), slice_of(NULL, 0),
								&(ContentionWait){ .since_ns = clock_mono_ns(), .deadline_ns = UINT64_MAX });
	st = op_await_time(c, c->snapshot.now);
	if (st == ST_OK || status_is_control(st))
		return st;
	return st == ST_NOT_LEADER ? replstate_not_leader() : ST_BUSY;
}

Status
op_read_with(Client *c, const ReadOptions *o, OpRead body, void *arg)
{
	size_t out_start = c->out.len;
	Status st, again;

	KV_TRY(start_read(c, o));
	st = body(c, arg);
	if (op_read_again(c, out_start, &again)) {
		st = again == ST_OK ? start_read(c, o) : again;
		if (st == ST_OK)
			st = body(c, arg);
	}
	op_end_read(c);
	return st;
}

Status
op_get(Client *c, Slice key, Entry *e)
{
	return op_get_in(c, key, KEYSPACE_USER, e);
}

Status
op_get_in(Client *c, Slice key, uint8_t space, Entry *e)
{
	Status st;

	KV_TRY(op_key_copy_in(key, space, &c->key, &key));
	st = op_get_internal(c, key, e);
	return st == ST_NOT_FOUND ? status_fail(st, "no such key") : st;
}

Status
op_found(Client *c, Slice key, Status found, Entry *e)
{
	if (found == ST_NOT_FOUND)
		return status_fail(found, "no such key");
	return found == ST_OK ? ST_OK : op_get_internal(c, key, e);
}
