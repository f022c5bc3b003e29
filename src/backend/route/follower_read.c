/*
 * follower_read.c - decides whether a follower serves a read, and waits until it may (backend/follower_read.h).
 *
 * A follower may lag. So a linearizable read waits until the follower has applied the log up to the leader's position,
 * and is forwarded where that fails. This serves Redis and HTTP clients. The pool backend that has the connection
 * decides. If it hands the read to a borrowed backend, it sends its decision along as a ReadGrant, and the borrowed
 * backend only uses that.
 */
#include "backend/follower_read.h"

#include "backend/ops.h"
#include "backend/shards.h"
#include "common/config.h"
#include "ipc/logclock.h"
#include "ipc/nodestate.h"
#include "link_position.h"
#include "storage/readers.h"
#include "storage/size_limit.h"

/* The values of the setting follower_reads. */
enum { READS_CONFIRM, READS_FORWARD };
/* The values of the setting stale_reads. */
enum { STALE_OFF, STALE_READONLY, STALE_ALL, STALE_STANDBY };

/* The longest time that a read waits for this follower to apply the log up to the leader's position. */
#define APPLY_NS (20 * MS_NS)
/* A wait that exceeds two round trips by this much was slow. Reads are then forwarded for a multiple of the wait. */
#define SLOW_APPLY_NS (3 * MS_NS)
#define PAUSE_FACTOR 10
/*
 * After COLD_STREAK reads in a row were forwarded because their data was not in memory, only one batch in
 * COLD_BATCHES_PER_TRY tries to read here. That suffices to warm the follower's cache.
 */
#define COLD_STREAK 8
#define COLD_BATCHES_PER_TRY 4

/* What the reads of this process have found out about the node. */
static struct {
	Lsn behind_position;
	uint64_t behind_until_ns;
	unsigned cold_streak, cold_batches;
} store;

bool
follower_allows_stale(bool readonly)
{
	return config.stale_reads == STALE_ALL || (config.stale_reads == STALE_READONLY && readonly) ||
		   (config.stale_reads == STALE_STANDBY && atomic_load(&nodestate()->is_standby));
}

static ReadWay
grant_read(Client *c, ReadWay way, uint64_t time_ms)
{
	ReadGrant *g = &c->follower.batch.grant;

	if (g->way != way || (c->read.is_open && c->snapshot.at < c->follower.own_position))
		op_end_read(c);
	*g = (ReadGrant){ way, wal_generation(), time_ms };
	return way;
}

/* ---- confirmed reads. confirm_read() returns WAY_NONE if the client has parked. */

static ReadWay
reason_not_to_ask(const Client *c, const FollowerRequest *q)
{
	if (kvstore_applied() < store.behind_position || clock_mono_ns() < store.behind_until_ns)
		return WAY_BEHIND;
	if (store.cold_streak >= COLD_STREAK && ++store.cold_batches % COLD_BATCHES_PER_TRY != 0)
		return WAY_COLD;
	return q->visits_leader != NULL && q->visits_leader(c) ? WAY_PIPELINE : WAY_NONE;
}

static void
await_apply(Client *c)
{
	FollowerBatch *b = &c->follower.batch;
	uint64_t now = clock_mono_ns(), waited_ns = now - b->answered_ns;

	if (kvstore_applied() >= b->answer.position) {
		b->stage = CONFIRM_DONE;
	} else if (waited_ns < APPLY_NS) {
		(void) client_park(
			c,
			(Park){ .on = PARK_LOG, .position = b->answer.position, .until_ns = b->answered_ns + APPLY_NS });
		return;
	} else {
		store.behind_position = b->answer.position;
		follower_forward_rest(b, WAY_BEHIND);
	}
	if (b->stage != CONFIRM_DONE || waited_ns > SLOW_APPLY_NS + 2 * (b->answered_ns - b->asked_ns))
		store.behind_until_ns = now + PAUSE_FACTOR * (waited_ns < APPLY_NS ? waited_ns : APPLY_NS);
}

/*
 * Could the read miss a SET that the leader has answered before its sync (rule Z4)? If this node's table of size limits
 * differs from the leader's, any key may have had such a SET.
 */
static bool
may_miss_early_set(const LeaderPosition *answer, const FollowerRequest *q)
{
	if (answer->early_digest == 0)
		return false;
	if (q->span == 0 || answer->early_digest != size_limits_no_sync_digest())
		return true;
	for (size_t i = 0; i < q->span; i += q->step) {
		const SizeLimit *l = size_limits_find(size_limits(), q->space, q->keys[i]);

		if (l != NULL && l->no_sync)
			return true;
	}
	return false;
}

static ReadWay
confirm_read(Router *r, const FollowerRequest *q)
{
	Client *c = r->client;
	FollowerBatch *b = &c->follower.batch;
	ReadWay reason;

	if (config.follower_reads == READS_FORWARD)
		return WAY_SETTING;
	if (shard_number() != 0 && shards_move())
		return WAY_MOVE;
	if (route_gathers(r) && (b->stage != CONFIRM_DONE || route_gathers_for(r) != ROUTE_BORROWED))
		follower_forward_rest(b, WAY_PIPELINE);
	if (b->stage == CONFIRM_NEW && (reason = reason_not_to_ask(c, q)) != WAY_NONE)
		follower_forward_rest(b, reason);
	if (b->stage == CONFIRM_NEW) {
		op_end_read(c);
		/* Announce a reader now, so that apply catches up while the question to the leader is under way. */
		readers_announce();
		position_ask(c);
	}
	if (b->stage == CONFIRM_ASKS)
		(void) client_park(c, (Park){ .on = PARK_LINK });
	else if (b->stage == CONFIRM_APPLIES)
		await_apply(c);
	if (b->stage != CONFIRM_DONE)
		return b->stage == CONFIRM_FORWARDS ? b->reason : WAY_NONE;
	/* An answer from another term is useless, because this node may have led meanwhile. */
	if (b->answer.term != atomic_load(&nodestate()->term))
		return WAY_UNCONFIRMED;
	if (may_miss_early_set(&b->answer, q))
		return WAY_NO_SYNC;
	if (b->answer.early_digest == 0)
		c->follower.own_position = 0;
	return grant_read(c, WAY_CONFIRMED, b->answer.time_ms);
}

/* ---- stale reads */

static bool
is_fresh_enough(void)
{
	return atomic_load(&nodestate()->has_joined) && !atomic_load(&nodestate()->was_removed) &&
		   (config.stale_reads_max_lag == 0 || replstate_lag_ms() <= config.stale_reads_max_lag);
}

bool
leader_allows_stale(const Router *r, bool readonly)
{
	const Client *c = r->client;

	if (!follower_allows_stale(readonly) || !is_fresh_enough())
		return false;
	/* A gateway may come from a later leader, which has its client's writes (rule R8). One round rules that out. */
	if (c->link.of_gateway)
		return c->read.confirmed_in == wal_generation();
	/* Another node has applied its own setting before it forwarded the read. */
	return !c->linked && !r->from_node;
}

static ReadWay
grant_stale(Client *c)
{
	return grant_read(c, WAY_STALE, logclock_from_wall(logclock_cluster_ms()));
}

/*
 * Parks the client until its own last write is applied here, and returns true if it did. The leader announces the
 * commit just after its answer, so this short wait is cheaper than asking for the leader's position.
 */
static bool
parks_for_own_write(Client *c)
{
	FollowerBatch *b = &c->follower.batch;
	uint64_t now = clock_mono_ns();

	if (b->own_write_until_ns == 0)
		b->own_write_until_ns = now + APPLY_NS;
	if (c->follower.own_position == OWN_POSITION_UNKNOWN || now >= b->own_write_until_ns ||
		kvstore_applied() < store.behind_position)
		return false;
	(void) client_park(
		c, (Park){ .on = PARK_LOG, .position = c->follower.own_position, .until_ns = b->own_write_until_ns });
	return true;
}

static ReadWay
choose_read_way(Router *r, const FollowerRequest *q)
{
	Client *c = r->client;

	if (q->needs_leader)
		return WAY_COMMAND;
	if (c->linked)
		return c->follower.batch.grant.way;
	if (!c->pooled)
		return WAY_SETTING;
	if (c->follower.batch.has_failed)
		return c->follower.batch.reason;
	if (nodestate_check_refilled() != ST_OK)
		return WAY_REPAIR;
	if (op_writes_wait(c) || route_gathers_for(r) == ROUTE_LEADER)
		return c->follower.batch.stage == CONFIRM_FORWARDS ? c->follower.batch.reason : WAY_PIPELINE;
	if (!q->may_be_stale || !is_fresh_enough())
		return confirm_read(r, q);
	if (kvstore_applied() >= c->follower.own_position)
		return grant_stale(c);
	return !route_gathers(r) && parks_for_own_write(c) ? WAY_NONE : confirm_read(r, q);
}

Status
follower_read_begin(Router *r, const FollowerRequest *q)
{
	Client *c = r->client;

	c->follower.way = choose_read_way(r, q);
	if (c->follower.way > WAY_STALE)
		follower_forward_rest(&c->follower.batch, c->follower.way);
	return client_is_parked(c) ? ST_PARKED : ST_OK;
}

bool
follower_read_continue(Router *r, bool may_be_stale)
{
	FollowerReads *f = &r->client->follower;
	const FollowerBatch *b = &f->batch;
	bool applies = b->grant.way == WAY_STALE
					   ? may_be_stale && kvstore_applied() >= f->own_position && is_fresh_enough()
					   : b->stage == CONFIRM_DONE && b->answer.early_digest == 0;

	f->way = r->client->linked || (applies && !b->has_failed) ? b->grant.way : WAY_NONE;
	if (f->way == WAY_STALE && !r->client->linked)
		(void) grant_stale(r->client);
	return follower_serves(f);
}

void
follower_read_end(Client *c, uint32_t done)
{
	FollowerReads *f = &c->follower;

	if (done > 0 && f->way != WAY_NONE && c->pooled) {
		pool_count(&my_pool->reads[f->way], done);
		if (follower_serves(f)) {
			store.cold_streak = 0;
			position_record_read();
		} else if (f->way == WAY_COLD && store.cold_streak < COLD_STREAK) {
			store.cold_streak++;
		}
	}
	f->way = WAY_NONE;
}
