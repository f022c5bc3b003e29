/*
 * resp_gateway_report.c - a gateway reports its connections to the leader, and closes those that the answer names
 * (backend/reported.h).
 *
 * The leader believes only a login, so each login has a background task of its own (backend/agent.h). That task ends
 * after it has reported that no connection is left.
 */
#include <stdlib.h>

#include "backend/agent.h"
#include "backend/events.h"
#include "backend/gateway.h"
#include "backend/reported.h"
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
} LoginReport;

static ListNode reports = { &reports, &reports };

/* Reads a connection if it is a Redis client with the login of the agent, which is my_client. */
static bool
read_own(int seat, ListedConnection *out)
{
	const Activity *a = &seat_row(seat)->activity;
	const Identity *who = identity();

	if (strcmp(a->user, who->user) != 0 ||
		memcmp(a->credential.id, who->credential.id, sizeof a->credential.id) != 0 ||
		!activity_read(seat, &out->view) || out->view.is.protocol != protocol_word(PROTOCOLS_REDIS))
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
	Buf row = { 0 };
	ListedConnection c;
	Status st = ST_OK;

	for (; p->seat < seats_high_water() && rows->len < PART_BYTES && st == ST_OK; p->seat++) {
		if (!read_own(p->seat, &c))
			continue;
		buf_clear(&row);
		st = reported_encode(&row, &c);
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
	if (st == ST_OK)
		st = buf_printf(&p->request, "*%zu\r\n$3\r\nKVD\r\n$8\r\nPROGRAMS\r\n$6\r\nREPORT\r\n$4\r\n%s\r\n",
						4 + n, p->is_last ? "LAST" : "MORE");
	if (st == ST_OK)
		st = buf_append_slice(&p->request, slice_buf(&rows));
	buf_free(&rows);
	return st;
}

static void
close_connections(Slice ids)
{
	ListedConnection c;

	for (int seat = 0; ids.len > 0 && seat < seats_high_water(); seat++)
		for (size_t at = 0; at + 8 <= ids.len; at += 8)
			if (seat_row(seat)->activity.id == get_u64(ids.data + at) && read_own(seat, &c))
				activity_end(&c.view);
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
	} while (!p->is_last);
	return ST_OK;
}

static bool
has_connections(void)
{
	ListedConnection c;

	for (int seat = 0; seat < seats_high_water(); seat++)
		if (read_own(seat, &c))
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
	if (p->request.len > 0 || (!p->is_refused && !gateway_lacks_leader()))
		st = send_report(p);
	if (st == ST_PARKED)
		return st;
	p->is_refused |= st == ST_CLOSED;
	p->users_version = gateway_users_version();
	buf_free(&p->request);
	p->due_ns = clock_mono_ns() + PAUSE_NS;
	p->seat = 0;
	st = (st != ST_OK || p->connections == 0) && !has_connections() ? ST_NOT_FOUND : ST_OK;
	p->connections = 0;
	return st;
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
	list_node_remove(&p->all);
	buf_free(&p->request);
	free(p);
}

/* Each request comes here, so the login that was used last is kept in front. */
void
resp_report_my_login(void)
{
	LoginReport *p = NULL;

	for (ListNode *at = reports.next; at != &reports && p == NULL; at = at->next)
		if (identity_same(&OWNER_OF(at, LoginReport, all)->agent->identity, identity(), false))
			p = OWNER_OF(at, LoginReport, all);
	if (p != NULL) {
		list_node_remove(&p->all);
	} else if (my_client->door.needs_login || child_retire || (p = calloc(1, sizeof *p)) == NULL) {
		return;
	} else if ((p->agent = agent_new(run_agent, p)) != NULL) {
		p->due_ns = clock_mono_ns() + FIRST_PAUSE_NS;
	} else {
		free(p);
		return;
	}
	list_node_append(reports.next, &p->all);
}
