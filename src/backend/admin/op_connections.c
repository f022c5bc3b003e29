/*
 * op_connections.c - who may see and end which connection (backend/connections.h).
 *
 * Several protocols list and close connections, so the rule is here, once. A logged-in user sees and closes its own.
 * Seeing all needs the permission monitor, and closing any needs an administrator. The list comes from the shared table
 * in which each connection has a row, its *seat*.
 */
#include "backend/connections.h"

#include <stdio.h>
#include <stdlib.h>

#include "backend/audit.h"
#include "backend/counters.h"
#include "backend/permissions.h"
#include "backend/seat.h"

const char *
connection_user(const ConnectionView *v)
{
	return v->is.user[0] != '\0' ? v->is.user : "default";
}

bool
connection_is_mine(const ConnectionView *v)
{
	return !v->is.is_shared && users_is_mine(connection_user(v), v->is.credential);
}

/*
 * Checks that the client may use the command. Sets *of_all if it has the permission `access`, and so may act on all
 * connections. Otherwise it needs a name and a valid login, and may act only on its own.
 */
static Status
check_reach(Access access, const char *command, bool *of_all)
{
	Status st = permissions_command(access, command);

	*of_all = st == ST_OK;
	return *of_all || identity()->user[0] == '\0' ? st : permissions_login_valid();
}

static int
oldest_first(const void *a, const void *b)
{
	const Activity *x = &((const ConnectionView *) a)->is, *y = &((const ConnectionView *) b)->is;

	return (x->connected_ns > y->connected_ns) - (x->connected_ns < y->connected_ns);
}

/* Returns true if this process is the gateway of a reported connection, and so knows better. */
static bool
is_served_here(const ConnectionView *v)
{
	return v->is.id / REPORTED_ID_STEP == client_number() / REPORTED_ID_STEP;
}

/* A gateway cannot tell that a connection with another password is of the same user, but the leader can. */
static Status
take_reported(Slice listed, ListedConnections *elsewhere, KeyTable *here)
{
	Reader in = reader_of(listed.data, listed.len);
	ListedConnection c;

	while (reader_left(&in) > 0 && reported_decode(&in, &c))
		if (!is_served_here(&c.view))
			KV_TRY(buf_append(&elsewhere->buf, &c, sizeof c));
		else if (strcmp(c.view.is.user, identity()->user) == 0 &&
				 key_table_entry(here, slice_of(&c.view.is.id, sizeof c.view.is.id)) == NULL)
			return ST_OUT_OF_MEMORY;
	return ST_OK;
}

static bool
is_reported_as_mine(const ConnectionView *v, const KeyTable *here)
{
	return strcmp(v->is.user, identity()->user) == 0 &&
		   key_table_find(here, slice_of(&v->is.id, sizeof v->is.id)) != NULL;
}

Status
op_connections(const char *command, const BehindGateways *more, ConnectionVisit visit, void *arg)
{
	ListedConnections found = { 0 };
	KeyTable here = { .entry_size = sizeof(Slice) };
	ListedConnection c = { 0 };
	size_t n;
	bool of_all;
	Status st;

	KV_TRY(check_reach(ACCESS_MONITOR, command, &of_all));
	st = take_reported(more->listed, &found, &here);
	for (int seat = 0; seat < seats_high_water() && st == ST_OK; seat++)
		if (activity_read(seat, &c.view) && (of_all || more->reaches_all || connection_is_mine(&c.view) ||
											 is_reported_as_mine(&c.view, &here)))
			st = buf_append(&found.buf, &c, sizeof c);
	key_table_free(&here);
	n = ARRAY_COUNT(found);
	if (n > 0)
		qsort(found.buf.data, n, sizeof c, oldest_first);
	for (size_t i = 0; i < n && st == ST_OK; i++)
		st = visit(arg, &found.items[i].view);
	buf_free(&found.buf);
	return st;
}

Status
op_end_connections(Client *c, const char *command, ConnectionMatch matches, const void *arg,
				   const BehindGateways *more, uint64_t *ended)
{
	ConnectionView v;
	bool of_all;

	*ended = more->ended;
	KV_TRY(check_reach(ACCESS_ADMIN, command, &of_all));
	of_all |= more->reaches_all;
	for (int seat = 0; seat < seats_high_water(); seat++) {
		if (!activity_read(seat, &v) || !matches(arg, &v) || !(of_all || connection_is_mine(&v)))
			continue;
		++*ended;
		audit("client kill", slice_str(v.is.address), ST_OK);
		if (seat == my_client->seat)
			c->closing = true;
		else
			activity_end(&v);
	}
	if (more->is_unconfirmed)
		return status_fail(
			ST_TIMEOUT,
			"a gateway has not confirmed the close, so the connection may still be open: try again");
	/* The refusal does not reveal whether a connection of another user matches. */
	return of_all || *ended > 0 ? ST_OK : permissions_command(ACCESS_ADMIN, command);
}

/* Keeps those reported connections that match, and that the client may reach with the permission `access`. */
static Status
find_reported(Access access, ConnectionMatch matches, const void *arg, bool *of_all, ListedConnections *found)
{
	size_t n = 0;

	KV_TRY(check_reach(access, "the connections of gateways", of_all));
	KV_TRY(reported_list(found));
	for (size_t i = 0; i < ARRAY_COUNT(*found); i++) {
		const ListedConnection *c = &found->items[i];

		if ((matches == NULL || matches(arg, &c->view)) && (*of_all || connection_is_mine(&c->view)))
			found->items[n++] = *c;
	}
	found->buf.len = n * sizeof *found->items;
	return ST_OK;
}

Status
op_reported_connections(BehindGateways *out, Buf *listed)
{
	ListedConnections found = { 0 };
	Status st = find_reported(ACCESS_MONITOR, NULL, NULL, &out->reaches_all, &found);

	for (size_t i = 0; i < ARRAY_COUNT(found) && st == ST_OK; i++)
		st = reported_encode(listed, &found.items[i]);
	buf_free(&found.buf);
	return st;
}

Status
op_end_reported(ConnectionMatch matches, const void *arg, BehindGateways *out, KillMarks *marks)
{
	ListedConnections found = { 0 };
	Status st = find_reported(ACCESS_ADMIN, matches, arg, &out->reaches_all, &found);

	if (st == ST_OK) {
		out->ended = ARRAY_COUNT(found);
		for (size_t i = 0; i < out->ended; i++)
			audit("client kill", slice_str(found.items[i].view.is.address), ST_OK);
		st = reported_kill(&found, marks);
	}
	buf_free(&found.buf);
	return st;
}

void
connection_fields(const ConnectionView *v, ConnectionFields *out)
{
	const Activity *a = &v->is;
	const char *version = a->text[ACTIVITY_LIBRARY_VERSION];
	const ConnectionField fields[CONNECTION_FIELDS] = {
		{ "id", NULL, a->id },
		{ "user", a->user, 0 },
		{ "address", a->address, 0 },
		{ "protocol", a->protocol != NULL ? a->protocol : "", 0 },
		{ "library", out->library, 0 },
		{ "name", a->name, 0 },
		{ "command", v->command, 0 },
		{ "waits_for", waits_for_word(a->waits_for), 0 },
		{ "age_ms", NULL, v->age_ms },
		{ "idle_ms", NULL, v->idle_ms },
		{ "requests", NULL, a->requests },
		{ "bytes_in", NULL, a->bytes_in },
		{ "bytes_out", NULL, a->bytes_out },
		{ "pid", NULL, v->pid },
		{ "process",
		  v->seat < 0   ? "gateway"
		  : v->pid == 0 ? ""
		  : v->pooled   ? "pool"
						: "backend",
		  0 },
	};

	snprintf(out->library, sizeof out->library, "%s%s%s", a->text[ACTIVITY_LIBRARY],
			 version[0] != '\0' ? "/" : "", version);
	memcpy(out->field, fields, sizeof fields);
}
