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

#include "common/list_node.h"
#include "resp_client.h"
#include "resp_inbox.h"

#define REMOTE_POLL_NS (20 * MS_NS)

/*
 * The state of a client that gets events from other shards, through streams that it shares with other clients. The
 * owner sets the first five members, and the rest begins as zero.
 */
typedef struct Remote {
	RespClient *client;
	/*
	 * For a tracking client: takes each event at once, whatever my_client is, and returns true if the client has to be
	 * woken. If this is NULL, events wait in the inbox.
	 */
	bool (*invalidate)(RespClient *k, const Event *e);
	/* True if a tracking client's events wait in the inbox, too. The owner may change this at any time. */
	bool defers;
	/*
	 * For a subscriber: returns false if an event of its scope cannot concern it, whatever my_client is. A scope is
	 * only a common prefix, so each subscriber would otherwise get a copy of the messages for all the others.
	 */
	bool (*may_want)(const RespClient *k, const Event *e);
	/*
	 * True if a tracking client times the expiry of its keys itself (resp_deadlines.h). The owner sets this first, and
	 * `due` with remote_set_due().
	 */
	bool times_expiry;

	/* The log time at which the client's next key expires, or 0, and the latest log time of any shard. */
	uint64_t due, time;
	Scope scope;
	/* The part of `scope` that other shards have to send. It lacks the channels of PUBLISH at a gateway. */
	Scope of_other_shards;
	/* At a gateway, the channels that the client has subscribed to. It is NULL until there is one. */
	ScopeChannels *channels;
	struct Audience *audience;
	ListNode members;
	Inbox inbox;
	/* How the inbox counts for user_memory. */
	struct WorkQueued *memory;
	/* While remote_deliver_some() visits an event: the bytes in which it lies, if the output may refer to them. */
	SharedBytes *delivering;
	bool has_gap;
	/* At a gateway: true if the leader has refused the login that the client has in its audience. */
	bool has_lost_login;
	/* The shard whose events were missed, or 0 if no particular shard is the cause. */
	uint16_t gap_shard;
	/* While remote_await() waits: the number of its barrier, and its deadline. */
	uint64_t barrier, until_ns;
} Remote;

/* Adds a range to those whose events the client gets from other shards. */
void remote_add(Remote *m, const FeedRange *range);
/* Makes the shards send the deadline of a key, as an EVENT_EXPIRE. The name begins with the key's keyspace byte. */
void remote_ask_deadline(Remote *m, Slice name);
/* Wakes the client when a shard's log time reaches `due`. The value 0 stands for never. */
void remote_set_due(Remote *m, uint64_t due);
/*
 * Waits, inside a command, until all events of other shards up to now have come. The client may park. Returns TIMEOUT
 * if a shard does not answer, in which case a subscriber has missed events.
 */
KV_CHECK Status remote_await(Remote *m);
/* Like remote_await(), but waits for at most patience_ns. */
KV_CHECK Status remote_await_within(Remote *m, uint64_t patience_ns);
/*
 * Call this between requests, to follow changes of the map of shards and of the login. Returns TIMEOUT if events were
 * missed since the last call.
 */
KV_CHECK Status remote_look(Remote *m);
/*
 * A gateway calls this right after a login. It cannot check an event's permission, so no further event of the former
 * login may arrive, and remote_look() does not run while the client reads no answers.
 */
void remote_follow_login(Remote *m);
/* Returns DENIED if a gateway gets no events for the client, because its login has ended. */
KV_CHECK Status remote_check_login(const Remote *m);
/* Calls `visit` for each event in the client's inbox, and empties it. */
KV_CHECK Status remote_deliver(Remote *m, EventVisit visit, void *arg);
/*
 * Like remote_deliver(), but between requests. It stops when a pooled client has enough output for now, so that the
 * rest stays shared, and makes the client due again.
 */
KV_CHECK Status remote_deliver_some(Remote *m, EventVisit visit, void *arg);
/* Returns true if the client gets the events of all other shards at present. */
bool remote_covers(const Remote *m);
/* Returns true if the client gets the events of other shards only by calling remote_look() every REMOTE_POLL_NS. */
bool remote_polls(const Remote *m);
/* Takes the client out of its audience, and frees its state. */
void remote_end(Remote *m);

/* Frees the state of KVD CHANGES at the shard that answers it (resp_cmd_changes.c). */
void resp_changes_end(RespClient *k);

#endif
