/*
 * route.c - decides whether a request runs on this node, at the leader, or in another shard. A backend.
 *
 * A client may connect to any node. The request's key decides the shard, and the setting follower_requests decides
 * whether the request is forwarded there, or the client is redirected. By default it is forwarded only if its protocol
 * cannot tell the client where to go (`tells`). etcd's API does not come here, and has its own forwarding
 * (src/backend/calls).
 *
 * Nodes may have outdated views, which must not cause a loop. So a request that another node has forwarded is not
 * forwarded to the leader again. It goes on to another shard only if this shard has itself given the key to that one.
 */
#include "backend/outcome_log.h"
#include "backend/ops.h"
#include "backend/shards.h"
#include "common/coding.h"
#include "common/config.h"
#include "route_internal.h"

/* The values of the setting follower_requests. */
enum { REQUESTS_REDIRECT, REQUESTS_FORWARD, REQUESTS_AUTO };

static bool
setting_allows(bool tells)
{
	return config.follower_requests == REQUESTS_FORWARD ||
		   (config.follower_requests == REQUESTS_AUTO && !tells);
}

bool
route_forwards(const Router *r, bool tells)
{
	return !r->from_node && setting_allows(tells);
}

bool
route_crosses_shards(const Router *r)
{
	return !r->knows_shards && (!r->from_node || r->kind->sends_on) &&
		   (setting_allows(false) || r->kind->always_crosses_shards);
}

static bool
decides_shard(Slice key, int database)
{
	return key.data != NULL || (shards_grew_from_plain() && shards_database_is_whole(database));
}

RouteDestination
route_destination_of_key(const Router *r, Slice key, int database)
{
	uint16_t shard;

	if (shards_self() == 0 || !route_crosses_shards(r) || !decides_shard(key, database))
		return ROUTE_HERE;
	if (r->from_node)
		return shards_gave(key, database, &shard) ? shard : ROUTE_HERE;
	shard = shards_owner(key, database)->id;
	return shard != shards_self() ? shard : ROUTE_HERE;
}

bool
route_hands_back(const Router *r, RouteDestination destination)
{
	if (destination <= ROUTE_LEADER || r->following)
		return false;
	return r->client->link.hands_back || (route_came_on_link(r) && outcome_log_is_on());
}

Status
route_hand_back(Router *r, RouteDestination shard)
{
	r->client->link.refused_for = (uint16_t) shard;
	return status_fail(ST_WRONG_SHARD, "the keys are in another shard");
}

static bool
has_hint(const Router *r)
{
	return r->hint.until != 0 && r->client->in_at <= r->hint.until && r->tries.n <= r->hint.tries &&
		   shard_map_shard(shards_map(), r->hint.shard) != NULL;
}

static RouteDestination
shard_of(const Router *r, const RouteRequest *q)
{
	if (q->shard != 0)
		return !r->from_node && q->shard != shards_self() && op_shard_addresses(q->shard).len > 0
				   ? q->shard
				   : ROUTE_HERE;
	if (q->needs_leader && has_hint(r))
		return r->hint.shard != shards_self() ? r->hint.shard : ROUTE_HERE;
	if (!decides_shard(q->key, q->database))
		return ROUTE_HERE;
	return route_destination_of_key(r, q->key, q->database);
}

Status
route_await_switch(const Router *r, const RouteRequest *q)
{
	if (shard_number() == 0 || !q->write || q->shard != 0 || (q->needs_leader && has_hint(r)) ||
		!decides_shard(q->key, q->database) || !route_crosses_shards(r))
		return ST_OK;
	return op_await_switch(q->key, q->database);
}

RouteDestination
route_destination(const Router *r, const RouteRequest *q)
{
	RouteDestination destination = shard_number() != 0 ? shard_of(r, q) : ROUTE_HERE;

	if (destination == ROUTE_HERE && q->needs_leader && route_to_leader(r, q->tells))
		return ROUTE_LEADER;
	return destination == ROUTE_HERE && r->borrows ? ROUTE_BORROWED : destination;
}

Status
route_record_write(Router *r, RouteDestination destination)
{
	uint8_t shard[2];

	if (destination <= ROUTE_LEADER || destination == shards_self())
		return ST_OK;
	for (size_t at = 0; at < r->written_shards.len; at += sizeof shard)
		if (get_u16(r->written_shards.data + at) == destination)
			return ST_OK;
	put_u16(shard, (uint16_t) destination);
	return buf_append(&r->written_shards, shard, sizeof shard);
}

bool
route_may_follow(const Router *r, Slice key, int database, bool write)
{
	KeyMove move;

	if (!shards_move() || !route_crosses_shards(r) || (r->client->pooled && r->kind->rereads_ms != 0))
		return false;
	/* A write waits for others in its run, and the next move may begin meanwhile. */
	if (write && r->kind->rereads_ms == 0)
		return true;
	move = shards_move_of(key, database);
	/* A borrowed backend reads a refused pipeline again, as the pool does. Run alone, each write would need a sync. */
	if (move == KEY_LEAVES)
		return !r->client->linked || r->kind->rereads_ms == 0;
	return move == KEY_COMES && !r->from_node;
}
