/*
 * reported.h - the connections behind gateways, as the leader knows them. Shared memory.
 *
 * A gateway's clients have no connection to any node, but operators and dashboards have to see and close them. So each
 * gateway *reports* the connections of each login about once a second, under that login. A gateway is not trusted: the
 * user of a row is the one that has made the report, and its address is that of the gateway's link.
 */
#ifndef BACKEND_REPORTED_H
#define BACKEND_REPORTED_H

#include "backend/seat_row.h"
#include "common/coding.h"
#include "common/key_table.h"
#include "storage/growing.h"

/*
 * A gateway numbers its connections from a random multiple of REPORTED_ID_STEP on. So they have the same ids
 * everywhere, which differ from those of a node's own connections, and JavaScript can hold them.
 */
#define REPORTED_ID_STEP (UINT64_C(1) << 32)
#define REPORTED_ID_MIN (UINT64_C(1) << 52)

/* A connection in a list. ConnectionView.seat is -1 for one behind a gateway, and only then is `entry` set. */
typedef struct ListedConnection {
	ConnectionView view;
	RespClientEntry entry;
} ListedConnection;

typedef ARRAY_OF(ListedConnection) ListedConnections;

/* The rows that one stand-in of a gateway has reported. It begins as all zero. */
typedef struct Reporter {
	KeyTable rows;
	/* The number of the report whose parts are arriving. */
	uint64_t round;
	/* How far this report has searched the table for free rows, and how many rows its user has. */
	uint32_t searched, of_user;
} Reporter;

size_t reported_shmem_size(void);
KV_CHECK Status reported_shmem_init(void *mem);
/* Describes the rows, which take no memory at a node without gateways. */
Growing reported_memory(void);

/* These two functions encode a connection without its credential (doc/dev/gateway.md). */
KV_CHECK Status reported_encode(Buf *out, const ListedConnection *c);
/* Returns false if the bytes are malformed. */
bool reported_decode(Reader *in, ListedConnection *out);

/*
 * Stores or renews a connection of my_client's login. Sets *is_killed if its gateway has to close it. A connection is
 * left out if the table is full, or if its user has three quarters of it.
 */
KV_CHECK Status reported_put(Reporter *r, const ListedConnection *c, bool *is_killed);
/* Ends a report, and drops the rows that it has not named. */
void reported_end_round(Reporter *r);
void reported_leave(Reporter *r);

/* Appends all reported connections, each once. */
KV_CHECK Status reported_list(ListedConnections *out);
/* Asks the gateways to close these connections, which are in the order of reported_list(). */
void reported_kill(const ListedConnections *victims);

/* Records that a gateway has asked this node for its status. */
void reported_hear_gateway(void);
/* Returns true if a gateway has done so lately. Without one, nobody needs to ask for reported connections. */
bool reported_may_exist(void);

#endif
