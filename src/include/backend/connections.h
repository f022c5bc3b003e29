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

#include "backend/activity.h"

/* All of these REQUIRE no read. `command` names the request in a refusal. */

/* Visit them in the order in which they came. DENIED, LOGIN_NEEDED: the client has neither monitor nor a name. */
typedef Status (*ConnectionVisit)(void *arg, const ConnectionView *v);
KV_CHECK Status op_connections(const char *command, ConnectionVisit visit, void *arg);

typedef bool (*ConnectionMatch)(const void *arg, const ConnectionView *v);
/*
 * End those that match, with a line in the audit log for each. The connection of `c` ends after its answer. DENIED: the
 * client is no administrator, and none of its own matches.
 */
KV_CHECK Status op_end_connections(Client *c, const char *command, ConnectionMatch matches, const void *arg,
								   uint64_t *ended);

/* Has it logged in as the user of identity()? */
bool connection_is_mine(const ConnectionView *v);
/* "default" if nobody has logged in, as in Redis. */
const char *connection_user(const ConnectionView *v);

/* What a list shows of a connection, in this order. A field is a text, or else a number. */
#define CONNECTION_FIELDS 15
typedef struct ConnectionField {
	const char *name;
	const char *text; /* "": not known */
	uint64_t number;
} ConnectionField;
typedef struct ConnectionFields {
	ConnectionField field[CONNECTION_FIELDS];
	char library[2 * ACTIVITY_TEXT_BYTES + 2];
} ConnectionFields;
/* The texts live as long as *v and *out. */
void connection_fields(const ConnectionView *v, ConnectionFields *out);

#endif
