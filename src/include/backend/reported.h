/*
 * reported.h - the connections behind gateways, as the leader knows them. Shared memory.
 *
 * A gateway's clients have no connection to any node, but operators and dashboards have to see and close them. So each
 * gateway *reports* the connections of each login about once a second, under that login. A gateway is not trusted: the
 * user of a row is the one that has made the report, and its address is that of the gateway's link.
 * Connections without a valid login are reported without one, and have no user.
 *
 * A request to close a connection is only a mark in its row, which a new leader lacks. So its asker waits until the
 * gateway has been told, and has then reported without that connection.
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

/* A row whose connection has to be closed. */
typedef struct KillMark {
	uint64_t id;
	uint32_t row;
} KillMark;

typedef ARRAY_OF(KillMark) KillMarks;

/* KILL_LOST means that a row has gone without its gateway's word, for example with a broken link. */
typedef enum KillProgress { KILL_WAITS, KILL_DONE, KILL_LOST } KillProgress;

size_t reported_shmem_size(void);
KV_CHECK Status reported_shmem_init(void *mem);
/* Describes the rows, which take no memory at a node without gateways. */
Growing reported_memory(void);

/* These two functions encode a connection without its credential (doc/dev/gateway.md). */
KV_CHECK Status reported_encode(Buf *out, const ListedConnection *c);
/* Returns false if the bytes are malformed. */
bool reported_decode(Reader *in, ListedConnection *out);

/*
 * Stores or renews a connection of my_client's login. A connection is left out if the table is full, or if its user has
 * three quarters of it. All reporters that lack a required login share an eighth.
 */
KV_CHECK Status reported_put(Reporter *r, const ListedConnection *c);
/* Ends a report, and drops the rows that it has not named. Appends the u64 ids that the gateway has to close. */
KV_CHECK Status reported_end_round(Reporter *r, Buf *killed);
void reported_leave(Reporter *r);

/* Appends all reported connections, each once. */
KV_CHECK Status reported_list(ListedConnections *out);
/* Asks the gateways to close these connections, which are in the order of reported_list(). Appends to *marks. */
KV_CHECK Status reported_kill(const ListedConnections *victims, KillMarks *marks);
KillProgress reported_kill_progress(const KillMarks *marks);
/* Returns true if gateways may not have reported to this leader yet. REQUIRES that this node leads. */
bool reported_is_incomplete(void);

/* Records that a gateway has asked this node for its status. */
void reported_hear_gateway(void);
/* Returns true if a gateway has done so lately. Without one, nobody needs to ask for reported connections. */
bool reported_may_exist(void);

#endif
