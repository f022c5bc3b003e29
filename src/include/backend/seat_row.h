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

#define SEAT_SUBSCRIPTION_KINDS 3 /* channels, patterns and shard channels */
#define WATCHER_KEY_MAX 64
#define BLOCKING_HASHES 32

/* resp/resp_roster.h */
typedef struct RespClientEntry {
	uint64_t id; /* client_number(); 0: it is no Redis client */
	int database, version;
	int queued, watched; /* commands after MULTI, -1 outside of one; keys of WATCH */
	uint32_t subscriptions[SEAT_SUBSCRIPTION_KINDS];
	uint64_t redirect;   /* of CLIENT TRACKING; 0: none */
	bool tracks, bcasts; /* CLIENT TRACKING, and its BCAST */
	bool monitors, no_touch;
	bool from_node; /* another node forwards requests on it */
	bool listens;   /* its backend can be woken to send something */
	bool blocked;   /* it waits in a blocking command */
} RespClientEntry;

/* backend/watchers.h */
typedef struct WatchSummary {
	char user[USER_NAME_MAX + 1];
	int64_t protocol; /* Protocol.setting */
	uint32_t ranges;  /* 0: it watches nothing */
	/* One of them: it begins at `first`, of which a longer one is cut. */
	bool channels, single;
	uint8_t first_len, first[WATCHER_KEY_MAX];
} WatchSummary;

/*
 * What a client watches, and the keys of its blocking command. Few clients have both, so they share their room: the
 * size of a row decides how many connections fit into `memory`.
 */
typedef struct Awaited {
	uint32_t rest_hash; /* the sum of the hashes of the keys that `hash` has no room for */
	uint16_t rest;      /* their number */
	uint8_t hashes;     /* 0: the union has the note */
	union {
		WatchSummary watch;
		uint32_t hash[BLOCKING_HASHES];
	};
} Awaited;

typedef struct SeatRow {
	_Alignas(64) _Atomic uint64_t changes; /* odd between seat_begin_change() and seat_end_change() */
	Activity activity;
	RespClientEntry entry;
	Awaited awaited;
	_Atomic uint64_t watch_cursor;
	/* Any backend changes these two, so they contain the client's number: resp/resp_roster.c. */
	_Atomic uint64_t blocked, running;
} SeatRow;

SeatRow *seat_row(int seat);
/* Readers see all or nothing of what my_client writes between these two. Without a seat of its own, they do nothing. */
void seat_begin_change(void);
void seat_end_change(void);
/* Copy a member of this seat's row. False: the seat has no connection, or its row changes all the time. */
bool seat_copy(int seat, const void *member, void *out, size_t size);

#endif
