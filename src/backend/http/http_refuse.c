/*
 * http_refuse.c - turns the failure of a request for keys into an HTTP error or a redirect.
 *
 * Clients and proxies decide by the status code whether to repeat a request. So all handlers share this mapping, in
 * which 503 means that nothing was done. Handlers know nothing of other nodes: they report NOT_LEADER or WRONG_SHARD
 * here, and the request is then redirected or forwarded.
 */
#include <stdio.h>

#include "common/elog.h"
#include "common/no_leader.h"
#include "http_client.h"
#include "replication/leaderless.h"

#define FIELDS_MAX 64

/* Returns the HTTP status code for an error. It is chosen by how clients and proxies react, not only by its meaning. */
static int
code_of(Status st)
{
	switch (st) {
	case ST_LOGIN_NEEDED:
	case ST_LOGIN_FAILED:
		return 401;
	case ST_DENIED:
		return 403;
	case ST_NOT_FOUND:
		return 404;
	case ST_CONDITION_FAILED:
		return 412;
	case ST_BAD_REQUEST:
	case ST_KEY_TOO_LARGE:
		return 400;
	case ST_NOT_INTEGER:
	case ST_OUT_OF_RANGE:
	case ST_CROSS_SHARD:
	case ST_WRONG_TYPE:
		return 409;
	case ST_WRONG_SHARD:
		return 421;
	case ST_SNAPSHOT_GONE:
	case ST_LEASE_GONE:
		return 410;
	case ST_VALUE_TOO_LARGE:
	case ST_BATCH_TOO_LARGE:
		return 413;
	case ST_NO_SPACE:
		return 507;
	case ST_NOT_LEADER:
	case ST_BUSY:
	case ST_TIMEOUT:
	case ST_OUT_OF_MEMORY:
	case ST_STARTING:
	case ST_SHUTTING_DOWN:
	case ST_TOO_MANY_CONNECTIONS:
		/* The request was certainly not done, so it may be sent again. */
		return 503;
	default:
		return 500;
	}
}

/* Redirect the client to another node. The code 307 keeps method and body, and is not cached, since leaders change. */
static Status
redirect_client(HttpClient *k, const HttpHead *h, Slice node, Status why, const char *text)
{
	Client *c = &k->client;
	Buf fields = { 0 };
	bool query = h->query.data != NULL;
	Status st =
		buf_printf(&fields, "Location: http%s://%.*s%.*s%s%.*s\r\n", identity()->tls ? "s" : "",
				   (int) node.len, (const char *) node.data, (int) h->path.len, (const char *) h->path.data,
				   query ? "?" : "", (int) h->query.len, query ? (const char *) h->query.data : "");

	if (st == ST_OK)
		st = buf_append(&fields, "", 1);
	if (st == ST_OK)
		st = http_error(&c->out, h, c->closing, 307, (const char *) fields.data, why, text);
	buf_free(&fields);
	return st;
}

/* Log a failure that is a fault of this node, and not of the request. */
static void
log_failure(Status st)
{
	if (st == ST_CORRUPT || st == ST_IO_ERROR)
		elog(LOG_LEVEL_ERROR, "HTTP request failed: %s", status_detail());
}

Status
http_refuse(HttpClient *k, const HttpHead *h, Status st, uint64_t version)
{
	Client *c = &k->client;
	char fields[FIELDS_MAX] = "", leader[MEMBERSHIP_ADDRESS_MAX + 1];
	int code;

	if (status_is_interruption(st))
		return st;
	KV_TRY(client_check_uninterrupted(c));
	st = status_for_client(st);
	code = code_of(st);
	if (!k->router.from_node && route_takes(&k->router, st))
		return ST_OK;
	audit_error(st);
	if (k->router.from_node && (st == ST_NOT_LEADER || st == ST_WRONG_SHARD))
		return http_node_redirect(k, h, st);
	if (st == ST_NOT_LEADER) {
		op_leader_address(c, leader);
		if (leader[0] != '\0')
			return redirect_client(k, h, slice_str(leader), st, "ask the leader");
		replstate_leader_address(leader);
		if (leader[0] != '\0')
			(void) status_fail(st, "the leader has no port that speaks HTTP");
		else
			(void) status_fail(st, "%s. kvctl cluster shows which nodes are up",
							   leaderless_is_removed() ? NO_MEMBER_TEXT : NO_LEADER_TEXT);
	}
	if (st == ST_WRONG_SHARD) {
		Slice node = op_shard_addresses(op_wrong_shard()->shard), first;

		if (http_next_element(&node, ',', &first))
			return redirect_client(k, h, first, st, status_detail());
	}
	log_failure(st);
	if (code == 503)
		snprintf(fields, sizeof fields, "Retry-After: 1\r\n");
	/*
	 * At Basic a browser would prompt for a password, keep it beyond the console's logout, and add it to the requests
	 * of other sites.
	 */
	if (code == 401)
		snprintf(fields, sizeof fields, "WWW-Authenticate: %s realm=\"kvd\"\r\n",
				 h != NULL && h->from_browser ? "Bearer" : "Basic");
	if (code == 412 && version != 0)
		http_etag_field(version, fields);
	return http_error(&c->out, h, c->closing, code, fields, st, status_detail());
}

Status
http_in_member(Slice name, Status st)
{
	if (st == ST_OK)
		return st;
	return status_prefix(st, "member \"%.*s\"", (int) (name.len < 64 ? name.len : 64),
						 (const char *) name.data);
}

void
http_report_failure(Status st)
{
	audit_error(st);
	log_failure(st);
}

Status
http_break_off(Status st)
{
	http_report_failure(st);
	/* Setting `closing` makes a link still deliver what was sent. */
	my_client->closing = true;
	return status_prefix(ST_CLOSED, "an answer is incomplete");
}
