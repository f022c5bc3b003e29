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
 * REQUIRES everywhere: the handle's lock.
 */
#ifndef LIBKV_ROUTE_H
#define LIBKV_ROUTE_H

#include "common/shard_map.h"
#include "libkv_internal.h"

typedef struct RouteMember {
	uint16_t shard;
	kv_client *client;
	kv_client *aside; /* for calls while a pipeline uses the other; NULL: not needed yet */
} RouteMember;

typedef struct Router {
	Buf bytes;        /* the map points into it */
	ShardMap map;     /* of database 0 */
	bool by_database; /* the other databases have maps of their own */
	uint8_t database; /* whose map the next two fields have; 0: none */
	Buf database_bytes;
	ShardMap database_map;
	ARRAY_OF(RouteMember) members;
	uint64_t refresh_ns; /* when the map is to be read again; 0: it need not be */
	bool learnt;         /* the last refusal told what the map did not know */
} Router;

/* ---- route_place.c: pure */
/* Where a request goes by the map. */
typedef struct RouteTarget {
	uint16_t shard;
	uint64_t move; /* that brought it there */
} RouteTarget;

/* Does the request name keys that one shard has to have? */
bool route_has_key(int command);
/* Are these the data of shards? Other requests are about the node that is connected. */
bool route_has_data(int command);
/* The keys of such a request. CROSS_SHARD: *failed is the operation that does not belong to the first one. */
KV_CHECK Status route_destination(const Router *router, int command, Slice payload, RouteTarget *out,
								  uint64_t *failed);
/* The map that scans follow. NULL: their database is with route_last_owner(). */
const ShardMap *route_scanned_map(const Router *r, int database);
RouteTarget route_owner_in(const Router *r, int database, Slice key);
RouteTarget route_last_owner(const ShardMap *m);
/* Places of keys have to be hashed: the first slot of a range of the map. */
uint32_t route_first_slot(const ShardRange *r);

/* ---- route.c */
/*
 * Send c->out to the shard that has its keys, or to call->shard. Only with call->shard WRONG_SHARD is an answer: then
 * call route_learn().
 */
KV_CHECK Status route_call(kv_client *c, Call *call, uint64_t deadline_ns);
/* Read the map; there is one afterwards. ST_OK also if it is no newer. */
KV_CHECK Status route_learn(kv_client *c, uint64_t deadline_ns);
/* REQUIRES a map. Read it from the home, which learns of a new shard before that gets any keys. */
KV_CHECK Status route_learn_from_coordinator(kv_client *c, uint64_t deadline_ns);
/* There is a map afterwards if this server has one; one that is due is read again. */
KV_CHECK Status route_ready(kv_client *c, uint64_t deadline_ns);
/* For Call.shard: the home, which changes the map of shards and has the users. 0: there is one shard. */
KV_CHECK Status route_coordinator(kv_client *c, uint64_t deadline_ns, uint16_t *shard);
/* A new handle for these nodes, which encrypts as this one does. It has no login yet. *out is NULL after failures. */
KV_CHECK Status route_open(const kv_client *c, Slice addresses, kv_client **out);
/*
 * The handle for a shard, with the options of this one. addresses: used if the map does not know the shard. For a
 * pipeline it is always the same one. *out is NULL after failures.
 */
KV_CHECK Status route_member(kv_client *c, uint16_t shard, Slice addresses, bool pipeline, kv_client **out);
/* REQUIRES a map. */
RouteTarget route_owner(const ShardMap *m, Slice key);
/* CROSS_SHARD: what concerns both can't be one moment. Takes the lock. */
KV_CHECK Status route_together(kv_client *c, Slice a, Slice b);
RouteMember *route_members(const Router *r, size_t *n);
void route_free(kv_client *c);

/* ---- route_pipeline.c */
/*
 * A reply says that another shard has it: send the request, which is still in c->out, there. For a pipeline that began
 * when there was one shard only.
 */
void route_refused(kv_client *c, const Pending *p, kv_reply *r);
/* May one more request be appended? BUSY: only when all replies have been taken. */
KV_CHECK Status route_extend(const kv_client *c);
/* Give the frame in c->out to its shard's pipeline. REQUIRES, as what follows, that the pipeline began with a map. */
KV_CHECK Status route_append(kv_client *c, ProtoCommand command, bool write, bool stamped);
/* The next reply of that shard; a request that was refused there is sent to the right one. */
void route_reply(kv_client *c, kv_client *member, kv_reply *r);
KV_CHECK Status route_flush(kv_client *c);

/* ---- route_walk.c: a range, one part after the other; each part belongs to one shard */
/*
 * With ordered keys the parts are in the order of keys. With hashed ones they are runs of slots, and the range itself
 * stays as it is.
 */
typedef struct RouteWalk {
	Range range; /* what is left; with hashed keys all of it */
	bool reverse;
	bool after;        /* `range.start`, or `from`, was the last key of a page */
	bool over;         /* nothing is left */
	uint64_t snapshot; /* of the part at hand; 0: now */
	bool fixed;        /* it was given, by `fixed_shard`, and no other one will do */
	uint16_t fixed_shard;
	bool whole;     /* one shard has to have all of the range, and with hashed keys one slot */
	uint16_t shard; /* that has it; 0: none was chosen, or there is no map */
	bool chosen;
	bool cut; /* ordered: the part ends at `bound`, in reverse it begins there */
	Buf bound;
	bool hashed;
	bool one_slot;        /* all keys of the range share it */
	uint32_t low, high;   /* slots that are left, both included */
	uint32_t first, last; /* of the part */
	Buf from;             /* where to go on in it */
	uint64_t lost_ns;     /* until then the shard is looked for */
	int pause_ms;
} RouteWalk;

/* Free with walk_free(), after failures too. */
KV_CHECK Status walk_open(RouteWalk *w, const kv_range *r, bool reverse);
void walk_free(RouteWalk *w);
/* Before its first request: it reads at this moment, or now if there is none. */
void walk_at(RouteWalk *w, const Moment *at);
/* Choose the part that comes next, unless there is one at hand. SNAPSHOT_GONE: a fixed one is another shard's. */
KV_CHECK Status walk_part(kv_client *c, RouteWalk *w);
/* The part's keys; true: it has no upper end. Of hashed ones, those in its slots. */
bool walk_bounds(const RouteWalk *w, Slice *start, Slice *end);
/* Flags, range, and what belongs to it, at the end of a request. */
KV_CHECK Status walk_encode(Buf *b, const RouteWalk *w, uint32_t flags);
/* Go on at this key; `after`: behind it, in reverse before it. PROTOCOL: that would be a step back. */
KV_CHECK Status walk_on(RouteWalk *w, Slice key, bool after);
/* The part is done. */
KV_CHECK Status walk_next(RouteWalk *w);
/*
 * What became of a request: WRONG_SHARD becomes ST_OK when a newer map was read; *again tells to ask again for what
 * is left, with another snapshot.
 */
KV_CHECK Status walk_answered(kv_client *c, RouteWalk *w, Status st, bool *again);
/* Options for a range: a position of one shard says nothing to others, so what is newest is read. */
ReadOptions walk_read(const kv_client *c, const ReadOptions *o);

/* ---- history.c */
/* CROSS_SHARD: the read is at a revision, and another part follows the one at hand. */
KV_CHECK Status past_check_part(const RouteWalk *w, const ReadOptions *o);
/* That refusal. */
KV_CHECK Status past_needs_one_shard(void);

#endif
