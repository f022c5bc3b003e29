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

Status
op_connections(const char *command, ConnectionVisit visit, void *arg)
{
	Status st = ST_OK;
	ARRAY_OF(ConnectionView) found = { 0 };
	ConnectionView v;
	size_t n;
	bool of_all;

	KV_TRY(check_reach(ACCESS_MONITOR, command, &of_all));
	for (int seat = 0; seat < seats_high_water() && st == ST_OK; seat++)
		if (activity_read(seat, &v) && (of_all || connection_is_mine(&v)))
			st = buf_append(&found.buf, &v, sizeof v);
	n = found.buf.len / sizeof v;
	if (n > 0)
		qsort(found.buf.data, n, sizeof v, oldest_first);
	for (size_t i = 0; i < n && st == ST_OK; i++)
		st = visit(arg, found.items + i);
	buf_free(&found.buf);
	return st;
}

Status
op_end_connections(Client *c, const char *command, ConnectionMatch matches, const void *arg, uint64_t *ended)
{
	ConnectionView v;
	bool of_all;

	*ended = 0;
	KV_TRY(check_reach(ACCESS_ADMIN, command, &of_all));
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
	/* The refusal does not reveal whether a connection of another user matches. */
	return of_all || *ended > 0 ? ST_OK : permissions_command(ACCESS_ADMIN, command);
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
		  v->pid == 0 ? ""
		  : v->pooled ? "pool"
					  : "backend",
		  0 },
	};

	snprintf(out->library, sizeof out->library, "%s%s%s", a->text[ACTIVITY_LIBRARY],
			 version[0] != '\0' ? "/" : "", version);
	memcpy(out->field, fields, sizeof fields);
}
