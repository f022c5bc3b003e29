/*
 * route.h - requests go to the shard that has the key.
 *
 * A program has one handle, even if the keys are divided among shards. That handle then has a Router: a copy of the
 * *map* of which shard has which keys (common/shard_map.h), and a *member* for each shard in use. A member is an inner
 * handle with its own connection and session, made when it is first needed.
 *
 * The copy may be stale. A shard refuses a key that has moved with WRONG_SHARD, and names the new shard and the number
 * of that move. If the number is higher than the one known here, the request goes there. The map is then read again
 * after a random delay, so that not all clients ask at once. It is also read again while a shard accepts no
 * connection, because that shard may have been removed.
 *
 * REQUIRES everywhere: the handle's lock. Only route_learn() may also get a handle that no other thread knows.
 */
#ifndef LIBKV_ROUTE_H
#define LIBKV_ROUTE_H

#include "common/shard_map.h"
#include "libkv_internal.h"

typedef struct RouteMember {
	uint16_t shard;
	kv_client *client;
	/* A second handle, for calls while a pipeline occupies `client`. It is NULL until it is needed. */
	kv_client *aside;
} RouteMember;

typedef struct Router {
	/* The encoded shard map, into which `map` points. */
	Buf bytes;
	/* The shard map of database 0. */
	ShardMap map;
	/* The other databases have shard maps of their own. */
	bool by_database;
	/* The database whose map the next two fields have, or 0 if they have none. */
	uint8_t database;
	Buf database_bytes;
	ShardMap database_map;
	ARRAY_OF(RouteMember) members;
	/* The monotonic time at which the map is to be read again, or 0 if it need not be. */
	uint64_t refresh_ns;
	/* The last WRONG_SHARD answer has changed the map, so the request can be repeated at once. */
	bool learnt;
} Router;

/* ---- route_target.c: pure */
/* Where a request goes by the map. */
typedef struct RouteTarget {
	uint16_t shard;
	/* The number of the move that brought the request's keys to that shard. */
	uint64_t move;
} RouteTarget;

/* Does this command name keys, which all have to be on one shard? */
bool route_has_key(int command);
/* Does this command concern the data of shards? Other commands are about the connected node. */
bool route_has_data(int command);
/*
 * Find the shard for an encoded request for which route_has_key() is true. Returns CROSS_SHARD if its keys do not
 * belong together, and *failed is then the index of the first operation that does not fit.
 */
KV_CHECK Status route_destination(const Router *router, int command, Slice payload, RouteTarget *out,
								  uint64_t *failed);
/* Returns the shard map of a database. If none is known it returns NULL, and requests go to route_last_owner(). */
const ShardMap *route_scanned_map(const Router *r, int database);
RouteTarget route_owner_in(const Router *r, int database, Slice key);
RouteTarget route_last_owner(const ShardMap *m);
/* Returns the first hash slot of a range of the shard map. REQUIRES that keys are hashed. */
uint32_t route_first_slot(const ShardRange *r);

/* ---- route.c */
/*
 * Send c->out to the shard that has its keys, and follow redirects. If call->shard is set, only that shard is asked,
 * and the caller has to handle WRONG_SHARD, for example with route_learn().
 */
KV_CHECK Status route_call(kv_client *c, Call *call, uint64_t deadline_ns);
/* Read the shard map from a node. After ST_OK the handle has a map, though it may be no newer than before. */
KV_CHECK Status route_learn(kv_client *c, uint64_t deadline_ns);
/* Read the shard map from the coordinator shard, which knows a new shard before that gets any keys. REQUIRES a map. */
KV_CHECK Status route_learn_from_coordinator(kv_client *c, uint64_t deadline_ns);
/* Make sure that the handle has a shard map if the server has one. A map whose refresh is due is read again. */
KV_CHECK Status route_ready(kv_client *c, uint64_t deadline_ns);
/*
 * Set *shard to the id of the coordinator shard, which changes the shard map and has the users. It is 0 without shards.
 */
KV_CHECK Status route_coordinator(kv_client *c, uint64_t deadline_ns, uint16_t *shard);
/*
 * Open a handle for the nodes at these addresses, with the encryption of `c` but no login. *out is NULL after a
 * failure.
 */
KV_CHECK Status route_open(const kv_client *c, Slice addresses, kv_client **out);
/*
 * Get the inner handle for a shard, with the options of `c`. `addresses` is used if the map does not know the shard.
 * With `pipeline`, the result is always the same handle. *out is NULL after a failure.
 */
KV_CHECK Status route_member(kv_client *c, uint16_t shard, Slice addresses, bool pipeline, kv_client **out);
/* Returns the shard that has this key according to the map. */
RouteTarget route_owner(const ShardMap *m, Slice key);
/*
 * Returns CROSS_SHARD if two keys cannot be in one transaction, because they differ in their shard, or in their slot if
 * keys are hashed. It takes the handle's lock itself.
 */
KV_CHECK Status route_together(kv_client *c, Slice a, Slice b);
RouteMember *route_members(const Router *r, size_t *n);
void route_free(kv_client *c);

/* ---- route_pipeline.c */
/*
 * Send a pipelined request that got WRONG_SHARD to the right shard, and put the new reply into *r. This is for a
 * pipeline that began before the handle knew of shards. The request is still in c->out.
 */
void route_refused(kv_client *c, const Pending *p, kv_reply *r);
/*
 * May one more request be appended? After a shard has refused one, this returns BUSY until all replies have been taken.
 */
KV_CHECK Status route_extend(const kv_client *c);
/*
 * Append the frame in c->out to its shard's pipeline. This and the following functions REQUIRE that the pipeline began
 * with a shard map.
 */
KV_CHECK Status route_append(kv_client *c, ProtoCommand command, bool write, bool stamped);
/* Take the next reply from a shard's inner handle. If that shard refused the request, it is sent to the right one. */
void route_reply(kv_client *c, kv_client *member, kv_reply *r);
KV_CHECK Status route_flush(kv_client *c);

/* ---- route_walk.c: a range, one part after the other; each part belongs to one shard */
/*
 * The progress of a request for a range, which is divided into parts that each belong to one shard. With ordered keys,
 * the parts follow the order of the keys. With hashed keys, each part is a run of hash slots.
 */
typedef struct RouteWalk {
	/* The range that is left. With hashed keys, it always stays the whole range. */
	Range range;
	bool reverse;
	/* The walk continues after the key range.start (with hashed keys, after `from`), because a page ended with it. */
	bool after;
	/* Nothing is left to read. */
	bool over;
	/* The snapshot at which the current part is read, or 0 for the present. */
	uint64_t snapshot;
	/* The caller has given `snapshot`, which belongs to fixed_shard. No other snapshot or shard may be used. */
	bool fixed;
	uint16_t fixed_shard;
	/* One shard has to have all of the range. With hashed keys, one slot has to. */
	bool whole;
	/* The shard of the current part. It is 0 if none was chosen, or if there is no shard map. */
	uint16_t shard;
	bool chosen;
	/* With ordered keys, the shard's range ends at `bound`. In a reverse walk, it begins there. */
	bool cut;
	Buf bound;
	bool hashed;
	/* All keys of the range have the same hash slot. */
	bool one_slot;
	/* The first and the last hash slot that are left. */
	uint32_t low, high;
	/* The first and the last hash slot of the current part. */
	uint32_t first, last;
	/* With hashed keys, the key at which the walk continues in the current part. */
	Buf from;
	/* After WRONG_SHARD, the monotonic time until which the walk looks for the right shard. */
	uint64_t lost_ns;
	int pause_ms;
} RouteWalk;

/* Begin a walk through a range. Call walk_free() afterwards, also after a failure. */
KV_CHECK Status walk_open(RouteWalk *w, const kv_range *r, bool reverse);
void walk_free(RouteWalk *w);
/*
 * Before its first request, bind the walk to the snapshot and the shard of `at`. With snapshot 0, it reads the present.
 */
void walk_at(RouteWalk *w, const Moment *at);
/*
 * Choose the next part and its shard, unless one is chosen already. Returns SNAPSHOT_GONE if the walk is bound to a
 * snapshot from before there were shards, and CROSS_SHARD if `whole` is set and the range spans shards.
 */
KV_CHECK Status walk_part(kv_client *c, RouteWalk *w);
/*
 * Get the bounds of the current part. Returns true if it has no upper bound. With hashed keys, these are the bounds of
 * the whole range, and the part's slots limit it further.
 */
bool walk_bounds(const RouteWalk *w, Slice *start, Slice *end);
/* Append the flags and bounds of the current part to a request. With hashed keys, its slots and `from` follow. */
KV_CHECK Status walk_encode(Buf *b, const RouteWalk *w, uint32_t flags);
/*
 * Continue the walk at this key, or after it if `after` is set. A reverse walk always continues before the key. Returns
 * PROTOCOL if the key would move the walk backwards.
 */
KV_CHECK Status walk_on(RouteWalk *w, Slice key, bool after);
/* Finish the current part. Sets w->over if nothing is left. */
KV_CHECK Status walk_next(RouteWalk *w);
/*
 * Handle the status of a walk's request. After WRONG_SHARD, it updates the shard map and returns ST_OK with *again set.
 * The caller then asks again for what is left, at a new snapshot. Other statuses are returned unchanged.
 */
KV_CHECK Status walk_answered(kv_client *c, RouteWalk *w, Status st, bool *again);
/*
 * Returns the read options for a range. With shards, at_least becomes a linearizable read, because a version of one
 * shard means nothing to the others.
 */
ReadOptions walk_read(const kv_client *c, const ReadOptions *o);

/* ---- history.c */
/* Returns CROSS_SHARD if the read is at a revision and the range continues on another shard. */
KV_CHECK Status past_check_part(const RouteWalk *w, const ReadOptions *o);
/* Returns CROSS_SHARD, with the message that a read at a revision cannot span shards. */
KV_CHECK Status past_needs_one_shard(void);

#endif
