/*
 * seat_row.h - what other processes can learn about a connection. Each seat has one row in shared memory.
 *
 * Commands such as CLIENT LIST report on connections that other processes serve. A *seat* is a connection's entry in
 * the node's table of connections (backend/seat.h).
 *
 * The client that owns the seat writes the row, unless a field says otherwise. Readers take no lock. A row is all zero
 * when its seat is taken.
 */
#ifndef BACKEND_SEAT_ROW_H
#define BACKEND_SEAT_ROW_H

#include "backend/activity.h"
#include "backend/seat.h"

/* A client can subscribe to three kinds of things: channels, patterns and shard channels. */
#define SEAT_SUBSCRIPTION_KINDS 3
#define WATCHER_KEY_MAX 64
#define BLOCKING_HASHES 32

/* What other processes can see of a Redis client (resp/resp_roster.h). */
typedef struct RespClientEntry {
	/* The connection's client_number(), or 0 if the connection is not a Redis client. */
	uint64_t id;
	int database, version;
	/* The number of commands queued after MULTI, or -1 outside of MULTI, and the number of keys under WATCH. */
	int queued, watched;
	uint32_t subscriptions[SEAT_SUBSCRIPTION_KINDS];
	/* The client id that CLIENT TRACKING has named with REDIRECT, or 0 if there is none. */
	uint64_t redirect;
	/* Whether CLIENT TRACKING is on, and whether it has the option BCAST. */
	bool tracks, bcasts;
	bool monitors, no_touch;
	/* True if another node forwards requests on this connection. */
	bool from_node;
	/* True if the client's backend can be woken to send it a message. */
	bool listens;
	/* True if the client waits in a blocking command. */
	bool blocked;
} RespClientEntry;

/* What a client watches, for the list of watchers (backend/watchers.h). */
typedef struct WatchSummary {
	char user[USER_NAME_MAX + 1];
	/* The Protocol.setting of the client's protocol. */
	int64_t protocol;
	/* The number of watched ranges, or 0 if the client watches nothing. */
	uint32_t ranges;
	/* The next fields describe one of the ranges. It begins at `first`, which is cut to WATCHER_KEY_MAX bytes. */
	bool channels, single;
	uint8_t first_len, first[WATCHER_KEY_MAX];
} WatchSummary;

/*
 * What a client watches, and the keys of its blocking command. Few clients have both, so they share a union: the
 * size of a row decides how many connections fit into `memory`.
 */
typedef struct Awaited {
	/* The sum of the hashes of the keys that `hash` has no room for. */
	uint32_t rest_hash;
	/* The number of keys that `hash` has no room for. */
	uint16_t rest;
	/* The number of entries in `hash`. With 0, the union contains `watch` instead. */
	uint8_t hashes;
	union {
		WatchSummary watch;
		uint32_t hash[BLOCKING_HASHES];
	};
} Awaited;

typedef struct SeatRow {
	/* A change counter for readers, which is odd between seat_begin_change() and seat_end_change(). */
	_Alignas(64) _Atomic uint64_t changes;
	Activity activity;
	RespClientEntry entry;
	Awaited awaited;
	_Atomic uint64_t watch_cursor;
	/* Any backend changes these two fields, so they contain the client's number (resp/resp_roster.c). */
	_Atomic uint64_t blocked, running;
} SeatRow;

SeatRow *seat_row(int seat);
/* Readers see all or nothing of what my_client writes between these two. Without a seat of its own, they do nothing. */
void seat_begin_change(void);
void seat_end_change(void);
/*
 * Copies a field of this seat's row consistently. Returns false if the seat has no connection, or its row keeps
 * changing.
 */
bool seat_copy(int seat, const void *member, void *out, size_t size);

#endif
