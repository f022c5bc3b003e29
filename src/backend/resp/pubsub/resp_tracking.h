/*
 * resp_tracking.h - CLIENT TRACKING: a client that caches values is told when they change.
 *
 * Writers do not know who caches their keys. Instead, the client's own process *watches* those keys: it looks for their
 * changes in the log (resp_feed.h). It begins before a key is read, so that no change falls in between, and stops when
 * it has sent the invalidation. With BCAST it watches prefixes.
 *
 * A needless invalidation costs only a read, but a missed one leaves a stale value. So wherever a change might go
 * unseen, the key or the whole cache is invalidated.
 */
#ifndef BACKEND_RESP_TRACKING_H
#define BACKEND_RESP_TRACKING_H

#include "backend/own_writes.h"
#include "common/key_table.h"
#include "resp_barrier.h"
#include "resp_client.h"
#include "storage/changes.h"
#include "resp_remote.h"

typedef struct TrackingOptions {
	bool bcast, optin, optout, noloop;
	uint64_t redirect; /* the id of the client that gets the invalidations; 0: this one */
	int redirect_seat;
} TrackingOptions;

struct RespTracking {
	TrackingOptions o;
	bool caching; /* CLIENT CACHING has turned the default around for the next command */
	bool broken;  /* the client of `redirect` has left */

	/* Each is a table of Slice. In `keys` and `changed`, the keyspace stands before each key. */
	KeyTable prefixes;
	KeyTable keys;    /* that are watched */
	KeyTable changed; /* whose invalidations are still to be sent */
	bool all_changed;
	uint32_t databases; /* a bit for each one in which a key has been watched */
	Barrier barrier;
	Buf scratch;
	Remote remote;

	/* What the client has cached depends on these. */
	uint64_t shard_table, rights_number;
	char user[USER_NAME_MAX + 1];

	OwnWrites own;        /* NOLOOP */
	bool wrote_at_leader; /* since `own` was filled */
};

/* Turn it on, or change its options. Call resp_tracking_end() if a first call fails. As resp_feed_open(). */
KV_CHECK Status resp_tracking_begin(RespClient *k, const TrackingOptions *o);
/* BCAST: watch a prefix, too. REQUIRES that it overlaps no other one. */
KV_CHECK Status resp_tracking_add_prefix(RespClient *k, Slice prefix);
/* resp_feed_settle() has to follow. */
void resp_tracking_end(RespClient *k);
/* Once for each request of a client that tracks: an earlier CLIENT CACHING now belongs to this request. */
void resp_tracking_admit(RespClient *k, const RespRequest *r);
/* Before each attempt of such a request: watch the keys that it will read. It may commit earlier writes. */
KV_CHECK Status resp_tracking_request(RespClient *k, const RespRequest *r);
/* NOLOOP at a follower: ask the leader for the versions of forwarded writes. REQUIRES resp_commit(). It may park. */
KV_CHECK Status resp_tracking_learn_writes(RespClient *k);
/* Invalidations are sent while a command blocks, so NOLOOP has to know the earlier writes first. It may park. */
KV_CHECK Status resp_tracking_before_block(RespClient *k, const RespRequest *r);

/* ---- for resp_barrier.c */
/* May the client have cached anything, and does it get the invalidations of its own writes? */
bool resp_tracking_tells_own_writes(const RespClient *k);
/* May the client have cached a key of this name, in any database? */
bool resp_tracking_has_name(RespClient *k, Slice key);
bool resp_runs_script(const struct RespCommand *c);

/* ---- for resp_feed.c. All but resp_tracking_event() may be called while tracking is off. */
/* Add all keys and prefixes to a new watch. */
KV_CHECK Status resp_tracking_watch(RespClient *k);
/* Before the watch is read. */
void resp_tracking_prepare(RespClient *k);
void resp_tracking_event(RespClient *k, const Event *e);
/* Changes may be missed, so everything is to be invalidated. */
void resp_tracking_lose(RespClient *k);
/* Send the invalidations that have gathered. REQUIRES that all requests so far have their answers. */
KV_CHECK Status resp_tracking_flush(RespClient *k);
/* Append the invalidations that other clients have redirected to this one. */
KV_CHECK Status resp_tracking_put_mail(RespClient *k);

/*
 * The leader's backend that has made this client's writes knows their versions. *newest, unless it is NULL, rises so
 * that no write exceeds it. False: the leader has not told them.
 */
bool resp_ask_own_writes(RespClient *k, OwnWrites *own, uint64_t *newest);
/* The same with a shorter wait for the leader. */
bool resp_ask_own_writes_within(RespClient *k, int timeout_ms, OwnWrites *own, uint64_t *newest);

#endif
