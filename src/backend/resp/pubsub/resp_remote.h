/*
 * resp_remote.h - brings subscribers and tracking clients the events of the other shards.
 *
 * A node sees only the log of its own shard, but a client that takes all shards for one server expects the events of
 * all keys. So a background task (an *agent*, backend/agent.h) polls the other shards.
 *
 * So that not each client has to poll, the subscribers of one process that have the same login form an *audience*. So
 * do its clients with CLIENT TRACKING, which cache keys. For each other shard an audience has a *stream*: an agent that
 * repeats KVD CHANGES with a cursor, for all its members' ranges. Each event is in the log of exactly one shard, so
 * moving keys between shards neither loses nor doubles one. A client that has a process to itself has no agent, and
 * polls by itself.
 */
#ifndef BACKEND_RESP_REMOTE_H
#define BACKEND_RESP_REMOTE_H

#include "common/link.h"
#include "resp_client.h"
#include "resp_scope.h"

#define REMOTE_POLL_NS (20 * MS_NS)

/* A client's part in an audience. The owner sets the first two members, and the rest begins as zero. */
typedef struct Remote {
	RespClient *client;
	/* Tracking takes each event at once, with any my_client. True: wake the client. NULL: events wait in the inbox. */
	bool (*invalidate)(RespClient *k, const Event *e);

	Scope scope;
	struct Audience *audience;
	Link members;
	Buf inbox;
	bool has_gap;
	uint16_t gap_shard;         /* 0: no shard is to blame */
	uint64_t barrier, until_ns; /* of remote_await() */
} Remote;

/* The client also needs this range. */
void remote_add(Remote *m, const FeedRange *range);
/*
 * Inside a command: wait until all events up to now have come. It may park. TIMEOUT: a shard does not answer; a
 * subscriber has a gap then.
 */
KV_CHECK Status remote_await(Remote *m);
/* The same with a shorter wait. */
KV_CHECK Status remote_await_within(Remote *m, uint64_t patience_ns);
/* Between requests: keep up with the map and the login. TIMEOUT: events are missing since the last call. */
KV_CHECK Status remote_look(Remote *m);
/* Empty the inbox. */
KV_CHECK Status remote_deliver(Remote *m, EventVisit visit, void *arg);
/* Does it get the events of all shards at present? */
bool remote_covers(const Remote *m);
/* Does it get them only by a call of remote_look() every REMOTE_POLL_NS? */
bool remote_polls(const Remote *m);
void remote_leave(Remote *m);

/* resp_cmd_changes.c: the other end. */
void resp_changes_end(RespClient *k);

#endif
