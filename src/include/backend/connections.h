/*
 * connections.h - lists and closes the client connections of this node, for CLIENT LIST, CLIENT KILL and the like.
 *
 * Several protocols offer this, and all have to show the same fields and enforce the same rule. So they share these
 * functions, and only filter and encode through callbacks. Every user sees and closes its own connections. Seeing all
 * needs the permission monitor, and closing any needs an administrator. The data comes from shared memory, because
 * other processes serve most of the connections (backend/activity.h).
 */
#ifndef BACKEND_CONNECTIONS_H
#define BACKEND_CONNECTIONS_H

#include "backend/reported.h"

/* What the leader has answered about the connections behind gateways. It is all zero if it was not asked. */
typedef struct BehindGateways {
	/* The client may see or close all connections. A gateway has no other way to know that. */
	bool reaches_all;
	/* A gateway has not confirmed that it has closed its connections. */
	bool is_unconfirmed;
	/* The number of connections that were closed. */
	uint64_t ended;
	/* Those that the client may see, in the format of reported_encode(). */
	Slice listed;
} BehindGateways;

/* The next operations REQUIRE that no read is open. `command` names the request in the text of a refusal. */

/*
 * op_connections() visits the connections that the client may see, oldest first. It returns DENIED or LOGIN_NEEDED if
 * the client has neither the permission monitor nor a user name. If the seat of `v` is -1, it begins a
 * ListedConnection.
 */
typedef Status (*ConnectionVisit)(void *arg, const ConnectionView *v);
KV_CHECK Status op_connections(const char *command, const BehindGateways *more, ConnectionVisit visit,
							   void *arg);

typedef bool (*ConnectionMatch)(const void *arg, const ConnectionView *v);
/*
 * Closes the connections that match, with a line in the audit log for each, and counts them in *ended. The connection
 * of `c` closes after its answer. Returns DENIED or LOGIN_NEEDED if the client is no administrator, and none of its own
 * connections matches.
 */
KV_CHECK Status op_end_connections(Client *c, const char *command, ConnectionMatch matches, const void *arg,
								   const BehindGateways *more, uint64_t *ended);
/* At the leader, these two make BehindGateways. The first appends its list to `listed`. */
KV_CHECK Status op_reported_connections(BehindGateways *out, Buf *listed);
KV_CHECK Status op_end_reported(ConnectionMatch matches, const void *arg, BehindGateways *out,
								KillMarks *marks);

/*
 * Returns true if the connection belongs to the user of identity(), as users_is_mine() decides. A connection that has
 * carried several users (Activity.is_shared) belongs to none of them.
 */
bool connection_is_mine(const ConnectionView *v);
/* Returns the connection's user, or "default" without a login, as in Redis. */
const char *connection_user(const ConnectionView *v);

/* The number of fields that a list of connections shows. Each field is a text or a number. */
#define CONNECTION_FIELDS 15
typedef struct ConnectionField {
	const char *name;
	/* The field's value as text, which is "" if the value is not known. NULL means that `number` has the value. */
	const char *text;
	uint64_t number;
} ConnectionField;
typedef struct ConnectionFields {
	ConnectionField field[CONNECTION_FIELDS];
	char library[2 * ACTIVITY_TEXT_BYTES + 2];
} ConnectionFields;
/* Fills in the fields that a list shows of a connection. Their texts are valid as long as *v and *out. */
void connection_fields(const ConnectionView *v, ConnectionFields *out);

#endif
