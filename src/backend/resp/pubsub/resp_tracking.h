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
	/* The id of the client that gets the invalidations, or 0 if this client gets them itself. */
	uint64_t redirect;
	int redirect_seat;
} TrackingOptions;

struct RespTracking {
	TrackingOptions o;
	/* True if CLIENT CACHING has reversed the default for the next command. */
	bool caching;
	/* True if the client to which invalidations are redirected has left. */
	bool broken;

	/*
	 * The prefixes of BCAST. The entries of this table and the next two begin with a Slice. In `keys` and `changed`,
	 * the keyspace stands before each key.
	 */
	KeyTable prefixes;
	/* The keys that are watched. */
	KeyTable keys;
	/* The keys whose invalidations are still to be sent. */
	KeyTable changed;
	bool all_changed;
	/* A bit for each database in which a key has been watched. */
	uint32_t databases;
	Barrier barrier;
	UnawaitedWrites unawaited;
	Buf scratch;
	Remote remote;

	/*
	 * The ranges of the shard, the permissions and the user under which the client has cached its keys. A change of
	 * them may invalidate everything.
	 */
	uint64_t shard_table, permissions_number;
	char user[USER_NAME_MAX + 1];

	/* The client's own writes, which NOLOOP does not report. */
	OwnWrites own;
	/* True if the client has forwarded a write to the leader since `own` was filled. */
	bool wrote_at_leader;
};

/*
 * Turns tracking on, or changes its options. Fails as resp_feed_open() does. If a first call fails, call
 * resp_tracking_end().
 */
KV_CHECK Status resp_tracking_begin(RespClient *k, const TrackingOptions *o);
/* Adds a prefix for BCAST. As in Redis, only the empty prefix of a BCAST without PREFIX may overlap another one. */
KV_CHECK Status resp_tracking_add_prefix(RespClient *k, Slice prefix);
/* Turns tracking off. The caller has to call resp_feed_settle() afterwards. */
void resp_tracking_end(RespClient *k);
/* Call this once for each request of a client that tracks. An earlier CLIENT CACHING then applies to this request. */
void resp_tracking_admit(RespClient *k, const RespRequest *r);
/*
 * Call this before each attempt of a request of a client that tracks. It watches the keys that the request will read,
 * and may commit earlier writes.
 */
KV_CHECK Status resp_tracking_request(RespClient *k, const RespRequest *r);
/*
 * For NOLOOP at a follower, asks the leader for the versions of the client's forwarded writes. The client may park.
 * REQUIRES resp_commit().
 */
KV_CHECK Status resp_tracking_learn_writes(RespClient *k);
/*
 * Call this before a command blocks. Invalidations are sent while it waits, so NOLOOP has to know the client's earlier
 * writes first. The client may park.
 */
KV_CHECK Status resp_tracking_before_block(RespClient *k, const RespRequest *r);

/* ---- for resp_barrier.c */
/* Returns true if the client may have cached anything, and gets the invalidations that its own writes cause. */
bool resp_tracking_tells_own_writes(const RespClient *k);
/* May the client have cached a key of this name, in any database? */
bool resp_tracking_has_name(RespClient *k, Slice key);
bool resp_runs_script(const struct RespCommand *c);

/* ---- for resp_feed.c. All but resp_tracking_event() may be called while tracking is off. */
/* Add all keys and prefixes to a new watch. */
KV_CHECK Status resp_tracking_watch(RespClient *k);
/*
 * Call this before the watch is read. It marks everything as changed if the shard's ranges or the client's permissions
 * require that.
 */
void resp_tracking_prepare(RespClient *k);
void resp_tracking_event(RespClient *k, const Event *e);
/* Marks the client's whole cache as invalid, because changes may have been missed. */
void resp_tracking_lose(RespClient *k);
/* Send the invalidations that have gathered. REQUIRES that all requests so far have their answers. */
KV_CHECK Status resp_tracking_flush(RespClient *k);
/* Append the invalidations that other clients have redirected to this one. */
KV_CHECK Status resp_tracking_put_mail(RespClient *k);

/*
 * Asks the leader's backend that has made this client's writes for their versions. Unless `newest` is NULL, it is
 * raised so that no write exceeds it. Fails as resp_ask_leader_within() does, and with PROTOCOL if the leader has
 * answered with anything else.
 */
KV_CHECK Status resp_ask_own_writes(RespClient *k, OwnWrites *own, uint64_t *newest);
/* Like resp_ask_own_writes(), but waits for at most timeout_ms. */
KV_CHECK Status resp_ask_own_writes_within(RespClient *k, int timeout_ms, OwnWrites *own, uint64_t *newest);

#endif
