/*
 * resp_roster.h - the state of Redis connections that other processes can see. Shared memory.
 *
 * Commands such as CLIENT LIST report on connections that other processes serve. What all protocols have is in an
 * Activity (backend/activity.h). What only Redis has, such as the database and the subscriptions, is in a client entry.
 * Both are parts of the connection's row in the shared table of connections (backend/seat_row.h).
 */
#ifndef BACKEND_RESP_ROSTER_H
#define BACKEND_RESP_ROSTER_H

#include "backend/connections.h"
#include "backend/seat_row.h"
#include "pubsub/resp_channels.h"
#include "resp_client.h"

/* Returns the current client's user as Redis names it, which is "default" without a login. */
const char *resp_user(void);
/* These update the client entry of the current client in shared memory, which CLIENT LIST shows. */
void resp_roster_enter(const RespClient *k);
void resp_roster_set_multi(int queued, int watched);
/* Copies the client entry of the connection in this seat. Returns false if no Redis client has the seat. */
bool resp_roster_read(int seat, RespClientEntry *out);
/* Returns true if another client has asked to close the current connection, as CLIENT KILL does. */
bool resp_roster_asked(void);
/* Marks the current client as blocked on the keys of this request, unless it is marked already. */
void resp_roster_begin_blocking(const RespClient *k, const RespRequest *r);
void resp_roster_end_blocking(void);
/* Counts the different keys for which this node's clients are blocked, for INFO. Fails only with OUT_OF_MEMORY. */
KV_CHECK Status resp_roster_blocking_keys(uint64_t *n);
typedef enum RespBlocked { NOT_BLOCKED, BLOCKED, UNBLOCKED_TIMEOUT, UNBLOCKED_ERROR } RespBlocked;
RespBlocked resp_roster_blocked(void);
/* Ends the wait of a blocked connection, for CLIENT UNBLOCK. Returns false if the connection is not blocked. */
bool resp_roster_unblock(const ConnectionView *v, RespBlocked how);
/* For INFO: how many clients are in each state. */
typedef struct RespCensus {
	int blocked, tracking, subscribed, watching;
} RespCensus;
RespCensus resp_roster_census(void);
/* Whether a client has been running a script or a function for a while, and whether that has been killed. */
typedef enum RespRunning { RUNS_NOTHING, RUNS_SCRIPT, RUNS_FUNCTION, RUN_IS_KILLED } RespRunning;
void resp_roster_set_running(RespRunning what);
bool resp_roster_run_is_killed(void);
/* A description of a request of FCALL that has run for a while. */
typedef struct RunningFunction {
	uint64_t client, began_ns;
	int seat;
	/* The request's first words, as many as fit. The last one may be cut. */
	int words;
	uint16_t len[32];
	uint8_t bytes[512];
} RunningFunction;
/*
 * Publishes the FCALL request of n words that this process runs. Others see it while the client's state is
 * RUNS_FUNCTION. With n = 0, the request is withdrawn.
 */
void resp_roster_show_function(const Slice *word, int n, uint64_t began_ns);
/* Finds the FCALL that has run longest, among those that the client may see. Returns false if there is none. */
bool resp_roster_find_function(RunningFunction *out);
/*
 * Kills the connection's script or function, for SCRIPT KILL and FUNCTION KILL. Returns false if it does not run
 * `what`.
 */
bool resp_roster_kill_run(const ConnectionView *v, RespRunning what);
/* Returns true if the client with this entry subscribes to a channel, a pattern or a shard channel. */
bool resp_entry_subscribes(const RespClientEntry *entry);
/* Counts the lookup of a key. INFO shows the sums over all clients as keyspace_hits and keyspace_misses. */
void resp_roster_count_lookup(bool hit);
uint64_t resp_roster_lookups(bool hits);

#endif
