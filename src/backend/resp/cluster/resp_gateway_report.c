/*
 * resp_gateway_report.c - a gateway reports its connections to the leader, and closes those that the answer names
 * (backend/reported.h).
 *
 * The leader believes only a login, so each login has a background task of its own (backend/agent.h). That task ends
 * after it has reported that no connection is left. One further task has no login, and stays. It reports the *rest*:
 * the connections that have not logged in, and those whose login the leader refuses.
 */
#include <stdlib.h>

#include "backend/agent.h"
#include "backend/events.h"
#include "backend/gateway.h"
#include "backend/login.h"
#include "backend/reported.h"
#include "backend/users.h"
#include "common/redis_wire.h"
#include "ipc/childsig.h"
#include "resp_gateway.h"
#include "resp_roster.h"

#define PAUSE_NS (1000 * MS_NS)
/* The first report waits this long, so that it has the name which a client sets after its login. */
#define FIRST_PAUSE_NS (100 * MS_NS)
#define PATIENCE_MS 3000
/* A larger request would delay the small ones on its link. */
#define PART_BYTES 24000
/* Where a login is required, a request without one must be small. */
#define ANONYMOUS_PART_BYTES (LOGIN_REQUEST_MAX - 64)
/* A younger connection without a user is probably about to log in, or to ask for a page. */
#define ANONYMOUS_AGE_MS 1000

typedef struct LoginReport {
	ListNode all;
	Client *agent;
	/* The seat at which the next part of the report begins, and the number of connections in the earlier parts. */
	int seat;
	size_t connections;
	/* The part that is under way, which is empty if there is none. */
	Buf request;
	bool is_last;
	uint64_t due_ns;
	/* The leader has refused the login, and each further try would be a failed login, until the users change. */
	bool is_refused;
	uint64_t users_version;
	/* True from such a refusal until a report succeeds. */
	bool has_ended;
	/* True if the leader may have rows of this task, and if it has just asked for a close. */
	bool has_rows, has_closed;
} LoginReport;

static ListNode reports = { &reports, &reports };
/* The task that reports the rest, or NULL before the first request. It is not among `reports`. */
static LoginReport *rest;

static bool
has_login_of(const Activity *a, const LoginReport *p)
{
	const Identity *who = &p->agent->identity;

	return strcmp(a->user, who->user) == 0 &&
		   memcmp(a->credential.id, who->credential.id, sizeof a->credential.id) == 0;
}

static bool
has_task(const Activity *a, bool has_ended)
{
	for (ListNode *at = reports.next; at != &reports; at = at->next) {
		const LoginReport *p = OWNER_OF(at, LoginReport, all);

		if (p->has_ended == has_ended && has_login_of(a, p))
			return true;
	}
	return false;
}

/* A connection that has sent nothing has no protocol yet. */
static bool
is_reported_by(const LoginReport *p, const Activity *a)
{
	if (a->protocol != protocol_word(PROTOCOLS_REDIS))
		return p == rest && a->protocol == NULL;
	if (p != rest)
		return has_login_of(a, p);
	return has_task(a, true) || (a->user[0] == '\0' && !has_task(a, false));
}

/* Reads a connection if this task reports it. One that is being closed counts as gone. */
static bool
read_own(const LoginReport *p, int seat, ListedConnection *out)
{
	if (!is_reported_by(p, &seat_row(seat)->activity) || seat_is_asked(seat) ||
		!activity_read(seat, &out->view) || (p == rest && out->view.age_ms < ANONYMOUS_AGE_MS))
		return false;
	if (!resp_roster_read(seat, &out->entry) || out->entry.id != out->view.is.id)
		out->entry = (RespClientEntry){ .queued = -1, .version = 2 };
	if (out->entry.blocked) /* The first waiter for a key waits at the leader, but not for it. */
		out->view.is.waits_for = WAITS_FOR_CHANGE;
	return true;
}

static Status
put_rows(LoginReport *p, Buf *rows, size_t *n)
{
	size_t most = users_ask_login(identity()) ? ANONYMOUS_PART_BYTES : PART_BYTES;
	Buf row = { 0 };
	ListedConnection c;
	Status st = ST_OK;

	for (; p->seat < seats_high_water() && st == ST_OK; p->seat++) {
		if (!read_own(p, p->seat, &c))
			continue;
		buf_clear(&row);
		st = reported_encode(&row, &c);
		if (*n > 0 && rows->len + row.len > most)
			break;
		if (st == ST_OK)
			st = redis_put_word(rows, slice_buf(&row));
		++*n;
	}
	buf_free(&row);
	return st;
}

static Status
make_part(LoginReport *p)
{
	Buf rows = { 0 };
	size_t n = 0;
	Status st = put_rows(p, &rows, &n);

	p->connections += n;
	p->is_last = p->seat >= seats_high_water();
	if (st == ST_OK && p == rest)
		st = buf_printf(&p->request, "*%zu\r\n$3\r\nKVD\r\n$9\r\nANONYMOUS\r\n", 3 + n);
	else if (st == ST_OK)
		st = buf_printf(&p->request, "*%zu\r\n$3\r\nKVD\r\n$8\r\nPROGRAMS\r\n$6\r\nREPORT\r\n", 4 + n);
	if (st == ST_OK)
		st = redis_put_word(&p->request, slice_str(p->is_last ? "LAST" : "MORE"));
	if (st == ST_OK)
		st = buf_append_slice(&p->request, slice_buf(&rows));
	buf_free(&rows);
	return st;
}

static void
close_connections(Slice ids)
{
	ConnectionView v;

	for (int seat = 0; ids.len > 0 && seat < seats_high_water(); seat++)
		for (size_t at = 0; at + 8 <= ids.len; at += 8)
			if (seat_row(seat)->activity.id == get_u64(ids.data + at) && activity_read(seat, &v))
				activity_end(&v);
}

static Status
send_report(LoginReport *p)
{
	Router *router = &resp_client(p->agent)->router;

	do {
		RouteRequest q = { .tag = 1, .timeout_ms = PATIENCE_MS, .needs_link = true };
		RouteAnswer answer = { 0 };
		RedisValue v;

		if (p->request.len == 0) {
			route_begin_batch(router);
			KV_TRY(make_part(p));
		}
		q.bytes = slice_buf(&p->request);
		KV_TRY(route_ask(router, ROUTE_LEADER, &q, &answer));
		buf_clear(&p->request);
		if (!slice_has_prefix(answer.bytes, slice_str("$")) || redis_take(&answer.bytes, &v) != ST_OK)
			return ST_DENIED;
		close_connections(v.text);
		p->has_closed = v.text.len > 0;
	} while (!p->is_last);
	return ST_OK;
}

static bool
has_connections(const LoginReport *p)
{
	ListedConnection c;

	for (int seat = 0; seat < seats_high_water(); seat++)
		if (read_own(p, seat, &c))
			return true;
	return false;
}

/* Continues or begins a report if it is due. Returns PARKED while it is under way, and NOT_FOUND after the last one. */
static Status
report_if_due(LoginReport *p)
{
	Status st = ST_NOT_LEADER;

	if (p->request.len == 0 && clock_mono_ns() < p->due_ns)
		return ST_OK;
	p->is_refused &= p->users_version == gateway_users_version();
	if (p->request.len > 0 ||
		(!p->is_refused && !gateway_lacks_leader() && (p->has_rows || has_connections(p))))
		st = send_report(p);
	if (st == ST_PARKED)
		return st;
	p->is_refused |= st == ST_CLOSED;
	p->has_ended = p->is_refused || (p->has_ended && st != ST_OK);
	p->users_version = gateway_users_version();
	buf_free(&p->request);
	/* The leader waits for the report that confirms a close. */
	p->due_ns = clock_mono_ns() + (p->has_closed ? MS_NS : PAUSE_NS);
	p->has_rows = st == ST_OK && (p->connections > 0 || p->has_closed);
	p->has_closed = false;
	p->seat = 0;
	p->connections = 0;
	return p == rest || p->has_rows || has_connections(p) ? ST_OK : ST_NOT_FOUND;
}

static void
run_agent(Client *agent, void *report)
{
	LoginReport *p = report;
	Status st = child_stop || child_retire ? ST_NOT_FOUND : report_if_due(p);

	if (st == ST_OK)
		(void) client_park(agent, (Park){ .on = PARK_TIME, .until_ns = p->due_ns });
	if (st != ST_NOT_FOUND)
		return;
	route_cancel(&resp_client(agent)->router);
	if (p == rest)
		rest = NULL;
	else
		list_node_remove(&p->all);
	buf_free(&p->request);
	free(p);
}

/* Starts a task with my_client's login. Returns NULL during a stop, or if memory is short. */
static LoginReport *
start_report(void)
{
	LoginReport *p = child_retire ? NULL : calloc(1, sizeof *p);

	if (p == NULL || (p->agent = agent_new(run_agent, p)) == NULL) {
		free(p);
		return NULL;
	}
	p->due_ns = clock_mono_ns() + FIRST_PAUSE_NS;
	return p;
}

/* Each request comes here, so the login that was used last is kept in front. */
void
resp_report_my_login(void)
{
	LoginReport *p = NULL;

	if (rest == NULL && identity()->login == LOGIN_NONE)
		rest = start_report();
	for (ListNode *at = reports.next; at != &reports && p == NULL; at = at->next)
		if (identity_same(&OWNER_OF(at, LoginReport, all)->agent->identity, identity(), false))
			p = OWNER_OF(at, LoginReport, all);
	if (p != NULL)
		list_node_remove(&p->all);
	else if (my_client->door.needs_login || (p = start_report()) == NULL)
		return;
	list_node_append(reports.next, &p->all);
}
