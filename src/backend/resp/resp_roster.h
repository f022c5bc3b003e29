/*
 * resp_roster.h - the state of Redis connections that other processes can see. Shared memory.
 *
 * Commands such as CLIENT LIST report on connections that other processes serve. What all protocols have is in an
 * Activity (backend/activity.h). What only Redis has, such as the database and the subscriptions, is in a *card*.
 * Both are parts of the connection's row in the shared table of connections (backend/seat_row.h).
 */
#ifndef BACKEND_RESP_ROSTER_H
#define BACKEND_RESP_ROSTER_H

#include "backend/connections.h"
#include "backend/seat_row.h"
#include "pubsub/resp_channels.h"
#include "resp_client.h"

/* The user of the client that is served, as Redis calls it: "default" if nobody has logged in. */
const char *resp_user(void);
/* Write or change the card of the client that is served. */
void resp_roster_enter(const RespClient *k);
void resp_roster_set_multi(int queued, int watched);
/* False: no Redis client has this seat. */
bool resp_roster_read(int seat, RespClientEntry *out);
/* Has another client ended the connection that is served? */
bool resp_roster_asked(void);
/* The client that is served begins to wait in this blocking command, unless it does already. */
void resp_roster_begin_blocking(const RespClient *k, const RespRequest *r);
void resp_roster_end_blocking(void);
/* For INFO: for how many different keys this node's clients wait. OUT_OF_MEMORY. */
KV_CHECK Status resp_roster_blocking_keys(uint64_t *n);
typedef enum RespBlocked { NOT_BLOCKED, BLOCKED, UNBLOCKED_TIMEOUT, UNBLOCKED_ERROR } RespBlocked;
RespBlocked resp_roster_blocked(void);
/* CLIENT UNBLOCK. False: this connection is not blocked. */
bool resp_roster_unblock(const ConnectionView *v, RespBlocked how);
/* For INFO: how many clients are in each state. */
typedef struct RespCensus {
	int blocked, tracking, subscribed, watching;
} RespCensus;
RespCensus resp_roster_census(void);
/* The client that is served has run a script or a function for a while, or does not any more. */
typedef enum RespRunning { RUNS_NOTHING, RUNS_SCRIPT, RUNS_FUNCTION, RUN_IS_KILLED } RespRunning;
void resp_roster_set_running(RespRunning what);
bool resp_roster_run_is_killed(void);
/* A request of FCALL that has run for a while. */
typedef struct RunningFunction {
	uint64_t client, began_ns;
	int seat;
	/* Its first words, as many as fit. The last one may be cut. */
	int words;
	uint16_t len[32];
	uint8_t bytes[512];
} RunningFunction;
/* The request that this process runs, for as long as it is RUNS_FUNCTION. n 0: there is none any more. */
void resp_roster_show_function(const Slice *word, int n, uint64_t began_ns);
/* The one that has run longest, of those that the client may see. False: there is none. */
bool resp_roster_find_function(RunningFunction *out);
/* SCRIPT KILL, FUNCTION KILL. False: this connection does not run such a thing. */
bool resp_roster_kill_run(const ConnectionView *v, RespRunning what);
/* Is it the card of a subscriber? */
bool resp_entry_subscribes(const RespClientEntry *entry);
/* A command has looked up a key. The sums over all clients are keyspace_hits and keyspace_misses of INFO. */
void resp_roster_count_lookup(bool hit);
uint64_t resp_roster_lookups(bool hits);

#endif
