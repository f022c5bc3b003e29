/*
 * http_slow.c - HTTP and the log of slow requests: what a request asks for, and GET /v1/slow. A backend.
 *
 * The slow log and MONITOR show the requests of all protocols in one form, a RequestSummary (backend/slow.h). This file
 * makes it from the method, the path of the handler (*route*) and the key. It does not copy the query, which may
 * contain values. It also lists the slow log as JSON.
 */
#include <stdio.h>

#include "backend/monitor.h"
#include "backend/slow_log.h"
#include "common/json.h"
#include "http_json.h"
#include "http_options.h"

/* ---- requests */

/*
 * Put the request's key into the summary. It is the rest of the path, or the option key, prefix or start. Other options
 * are not copied, since they may contain values.
 */
static void
describe_key(const HttpHead *h, const char *route, RequestSummary *summary)
{
	static const char *const options[] = { "key", "prefix", "start" };
	size_t before = strcmp(route, "/KEY") == 0 ? 1 : strlen(route) + 1;
	Status st = ST_NOT_FOUND;
	Buf key = { 0 };
	Slice given;

	if (h->path.len > before && strcmp(route, "/v1/lease") != 0)
		st = http_decode(slice_of(h->path.data + before, h->path.len - before), false, &key);
	for (size_t i = 0; i < sizeof options / sizeof *options && st == ST_NOT_FOUND; i++)
		if (http_option_value(h, options[i], &given))
			st = http_decode_query(given, &key);
	if (st == ST_OK)
		summary_set_key(summary, slice_buf(&key));
	buf_free(&key);
}

/*
 * Fill in the request's summary. Returns false for an unknown path or method, and for /v3 and /v1/call, whose commands
 * are described where they run.
 */
static bool
describe_request(const HttpClient *k, const HttpHead *h, RequestSummary *summary)
{
	const char *route = http_route_name(k, h);
	char command[SLOW_TEXT];

	if (route == NULL || h->method == HTTP_OTHER || strcmp(route, "/v3") == 0 ||
		strcmp(route, "/v1/call") == 0)
		return false;
	snprintf(command, sizeof command, "%s %s", http_method_name(h->method), route);
	summary_begin(summary, SLOW_HTTP, command);
	summary->waits =
		strcmp(route, "/v1/watch") == 0 || strcmp(route, "/v1/lock") == 0 || http_has_option(h, "wait");
	describe_key(h, route, summary);
	return true;
}

void
http_show(const HttpClient *k, const HttpHead *h)
{
	RequestSummary summary;

	if (k->admitted == ST_OK && describe_request(k, h, &summary))
		monitor_show(&summary, NULL, 0, false);
}

void
http_end_lap(HttpClient *k, const HttpHead *h)
{
	RequestSummary summary;
	static const SlowBatch alone;
	bool is_passed_on = client_is_borrowed(&k->client) && k->router.pending;
	bool described = !k->request.is_timed_elsewhere && !is_passed_on && describe_request(k, h, &summary);

	(void) slow_end_lap(&alone, described ? &summary : NULL, 1);
}

/* ---- the page */

static Status
put_key(Buf *b, const RequestSummary *n)
{
	bool visible = summary_key_is_visible(n);

	if (n->key_len > 0 && visible) {
		KV_TRY(buf_append(b, ",", 1));
		KV_TRY(json_put_bytes(b, "key", summary_shown_key(n)));
	} else {
		KV_TRY(http_json_text(b, "key", NULL));
	}
	KV_TRY(http_json_flag(b, "key_cut", visible && n->key_len > SLOW_KEY_BYTES));
	return http_json_flag(b, "key_hidden", !visible);
}

static Status
put_entry(Buf *b, const SlowEntry *e)
{
	char name[32];

	KV_TRY(http_json_element(b, '{'));
	KV_TRY(http_json_number(b, "id", true, e->id));
	KV_TRY(http_json_number(b, "time_ms", true, e->time_ms));
	KV_TRY(http_json_number(b, "total_us", true, e->total_us));
	for (int i = 0; i < SPENT_ON_PURPOSE; i++) {
		snprintf(name, sizeof name, "%s_us", spent_name((SpentKind) i));
		KV_TRY(http_json_number(b, name, true, e->us[i]));
	}
	KV_TRY(http_json_number(b, "requests", true, e->requests));
	KV_TRY(http_json_text(b, "protocol", slow_protocol_name(e->summary.protocol)));
	KV_TRY(http_json_text(b, "user", e->user));
	KV_TRY(http_json_text(b, "address", e->address));
	KV_TRY(http_json_text(b, "client", e->client));
	KV_TRY(http_json_text(b, "command", e->summary.command));
	KV_TRY(http_json_text(b, "script", e->summary.script));
	KV_TRY(http_json_number(b, "database", true, e->summary.database));
	KV_TRY(put_key(b, &e->summary));
	KV_TRY(http_json_text(b, "trace", trace_text(e->trace, name)));
	KV_TRY(http_json_number(b, "hop", true, e->hop));
	KV_TRY(http_json_text(b, "next_node", e->next_node));
	return http_json_close(b, '}');
}

static Status
put_all(Buf *b, SlowEntryArray *entries)
{
	KV_TRY(slow_log_read(SLOW_LOG_MAX, entries));
	KV_TRY(buf_append(b, "{", 1));
	KV_TRY(http_json_number(b, "slow_request_us", config.slow_request_us >= 0,
							(uint64_t) config.slow_request_us));
	KV_TRY(http_json_open(b, "requests", '['));
	for (size_t i = 0; i < ARRAY_COUNT(*entries); i++)
		KV_TRY(put_entry(b, &entries->items[i]));
	KV_TRY(http_json_close(b, ']'));
	return buf_append(b, "}\n", 2);
}

Status
http_slow(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	SlowEntryArray entries = { 0 };
	Status st;

	(void) h;
	a->type = "application/json";
	permissions_refresh();
	st = put_all(&k->body, &entries);
	buf_free(&entries.buf);
	return st;
}
