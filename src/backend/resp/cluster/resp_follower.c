/*
 * resp_follower.c - decides which Redis reads a follower may answer from its own store (resp_follower.h).
 *
 * That relieves the leader. backend/follower_read.h makes such a read see all acknowledged writes, for Redis and HTTP
 * clients alike. This file adds the Redis cases that still go to the leader: connections with WATCH or CLIENT TRACKING,
 * which rely on the order of its answers, and most commands that name no key, such as SCAN. It also looks ahead in the
 * pipeline (the *batch*) for a write, with which the reads can share one round trip. Runs in a backend.
 */
#include "resp_follower.h"

#include "replication/leaderless.h"
#include "resp_commands.h"

/* The number of later requests in the input that are searched for one that needs the leader. */
#define LOOK_AHEAD 64

/* Returns true if the client's reads must go to the leader. WATCH and tracking rely on the order of its answers. */
static bool
is_bound_to_leader(const RespClient *k)
{
	return k->multi != NULL || k->tracking != NULL || k->reply != REPLY_ON || k->called;
}

/*
 * Returns true if a later request of the pipeline needs the leader (FollowerRequest.visits_leader()). The reads then go
 * there, too, in the same round trip.
 */
static bool
visits_leader(const Client *c)
{
	const RespClient *k = (const RespClient *) (const void *) c;
	RespParser p = { .max_value = k->parser.max_value, .max_request = k->parser.max_request, .room = 1 };
	Slice rest = slice_after(slice_buf(&c->in), c->in_at);
	bool found = false;

	for (int i = 0; i < LOOK_AHEAD && !found && rest.len > 0 && rest.data[0] == '*'; i++) {
		const RespCommand *later;
		size_t used;
		int n;

		if (resp_parse(&p, rest, &used) != RESP_REQUEST)
			break;
		later = resp_find(resp_args(&p, &n)[0]);
		found = later != NULL && (later->flags & (RESP_WRITE | RESP_ATOMIC | RESP_QUEUES | RESP_LEADER)) != 0;
		rest = slice_after(rest, used);
	}
	buf_free(&p.args.buf);
	buf_free(&p.copies);
	return found;
}

/*
 * Returns true if this follower may run a command without keys, such as SCAN. Normally the leader has the cursors and
 * the counts of keys, but stale data can still be listed in an outage.
 */
static bool
lists_without_leader(const RespClient *k, const RespCommand *c, bool may_be_stale)
{
	if ((c->flags & RESP_SPANS) == 0 || shard_number() != 0)
		return false;
	return k->client.linked || (may_be_stale && leaderless_lacks_majority());
}

Status
resp_follower_destination(RespClient *k, const RespRequest *r, RouteDestination *destination)
{
	const RespCommand *c = r->command;
	FollowerRequest q;
	RespKeys keys;

	if ((c->flags & (RESP_READ | RESP_BLOCKS)) != RESP_READ)
		return ST_OK;
	keys = resp_keys(r);
	q = (FollowerRequest){ .may_be_stale = follower_allows_stale(k->readonly),
						   .keys = keys.first,
						   .span = keys.span,
						   .step = keys.step,
						   .space = resp_space(k->database),
						   .visits_leader = visits_leader };
	/* The next page of a scan may be asked for at another node, so all pages go to the same one. */
	q.needs_leader = (c->flags & RESP_LEADER) != 0 || is_bound_to_leader(k) ||
					 ((c->flags & RESP_KEEPS_POSITION) != 0 && !q.may_be_stale && !k->client.linked) ||
					 (keys.span == 0 && !lists_without_leader(k, c, q.may_be_stale));
	KV_TRY(follower_read_begin(&k->router, &q));
	if (!follower_serves(&k->client.follower))
		return ST_OK;
	*destination = k->client.pooled && (k->router.borrows || (c->flags & RESP_BORROWS) != 0 ||
										route_gathers_for(&k->router) == ROUTE_BORROWED)
					   ? ROUTE_BORROWED
					   : ROUTE_HERE;
	return ST_OK;
}

bool
resp_follower_takes_gets(RespClient *k)
{
	return !is_bound_to_leader(k) && follower_read_continue(&k->router, follower_allows_stale(k->readonly));
}

void
resp_allow_stale(RespClient *k)
{
	k->client.follower.skips_round = leader_allows_stale(&k->router, k->readonly) && !is_bound_to_leader(k);
}

Status
resp_begin_gets(RespClient *k)
{
	resp_allow_stale(k);
	return resp_begin_read(k);
}

bool
resp_follower_counts(RespClient *k, size_t end)
{
	ReadWay way = k->client.follower.way;
	bool is_new = end > k->batch.counted_until || way != k->batch.counted_way;

	if (is_new) {
		k->batch.counted_until = end;
		k->batch.counted_way = way;
	}
	return is_new;
}
