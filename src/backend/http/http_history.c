/*
 * http_history.c - GET /v1/history/KEY: one line of JSON for each event of a key; and the option `at` of reads.
 *
 * kvd keeps old versions for a while. So a client can list the changes (*events*) of a key, newest first, or read as of
 * a version or a time. backend/history.h does that for HTTP and the binary protocol, and this file parses the options
 * and writes the JSON. An answer is one bounded page, and the option `below` continues it.
 */
#include <inttypes.h>

#include "backend/history.h"
#include "common/integer.h"
#include "common/json.h"
#include "common/proto.h"
#include "common/timepoint.h"
#include "http_scan.h"
#include "ipc/logclock.h"

#define PATH_BEFORE_KEY "/v1/history/"
/* The number of events in a page, unless the option `limit` is given. */
#define PAGE_EVENTS 100

Status
http_take_at(void *q, Slice value)
{
	ReadOptions *o = &((HttpTerms *) q)->read;
	Buf text = { 0 };
	Status st = http_decode(value, false, &text);

	if (st == ST_OK)
		st = buf_append(&text, "", 1);
	if (st == ST_OK && strlen((const char *) text.data) + 1 != text.len)
		st = status_fail(ST_USAGE, "it has a byte 0");
	if (st == ST_OK)
		st = timepoint_or_version((const char *) text.data, logclock_cluster_ms(), &o->at, &o->at_time);
	buf_free(&text);
	return st == ST_USAGE ? status_prefix(ST_BAD_REQUEST, "at") : st;
}

typedef struct HttpHistory {
	HttpTerms terms;
	/* The option key=, not decoded. */
	Slice given;
	uint64_t below, limit, preview;
} HttpHistory;

static Status
take_key(void *q, Slice value)
{
	((HttpHistory *) q)->given = value;
	return ST_OK;
}

static Status
take_number(uint64_t *to, Slice value, const char *name, uint64_t most)
{
	if (integer_parse_u64(value, to) && *to > 0 && *to <= most)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "%s must be a number from 1 to %" PRIu64, name, most);
}

static Status
take_below(void *q, Slice value)
{
	return take_number(&((HttpHistory *) q)->below, value, "below", UINT64_MAX);
}

static Status
take_limit(void *q, Slice value)
{
	return take_number(&((HttpHistory *) q)->limit, value, "limit", HISTORY_PAGE_EVENTS);
}

static Status
take_preview(void *q, Slice value)
{
	return take_number(&((HttpHistory *) q)->preview, value, "preview", UINT32_MAX);
}

static const HttpOption options[] = {
	{ "key", HTTP_READS, take_key },         { "db", HTTP_READS, http_take_db },
	{ "below", HTTP_READS, take_below },     { "limit", HTTP_READS, take_limit },
	{ "preview", HTTP_READS, take_preview },
};

static Status
parse_query(const HttpHead *h, HttpHistory *q, Buf *key)
{
	KV_TRY(http_options(h, options, sizeof options / sizeof *options, q));
	return http_named_key(h, PATH_BEFORE_KEY, q->given, key);
}

static Status
put_value(Buf *out, const Entry *e, const HttpHistory *q)
{
	if (e->typed) {
		KV_TRY(http_put_summary(out, e));
	} else if (q->preview != 0) {
		KV_TRY(http_put_preview(out, e->value, (size_t) q->preview));
	} else {
		KV_TRY(buf_append(out, ",", 1));
		KV_TRY(json_put_bytes(out, "value", e->value));
	}
	return e->expire_ms != 0 ? buf_printf(out, ",\"expires_ms\":%" PRIu64, logclock_to_wall(e->expire_ms))
							 : ST_OK;
}

static Status
put_event(Buf *out, const KeyEvent *event, void *arg)
{
	static const char *const names[] = { [KEY_PUT] = "put",
										 [KEY_DELETED] = "delete",
										 [KEY_EXPIRED] = "expire" };

	KV_TRY(buf_printf(out, "{\"event\":\"%s\",\"version\":\"%" PRIu64 "\"", names[event->kind],
					  event->entry.version));
	KV_TRY(buf_printf(out, ",\"revision\":\"%" PRIu64 "\"", event->entry.version - event->distance));
	if (event->time != 0)
		KV_TRY(buf_printf(out, ",\"time_ms\":%" PRIu64, logclock_to_wall(event->time)));
	if (event->kind == KEY_PUT)
		KV_TRY(put_value(out, &event->entry, arg));
	return buf_append(out, "}\n", 2);
}

/* Build the body of the answer in k->body. The caller has to end the read that this opens. */
static Status
list_versions(HttpClient *k, HttpHistory *q)
{
	HistoryPage page = { .key = slice_buf(&k->key),
						 .space = q->terms.space,
						 .below = q->below,
						 .limit = (uint32_t) q->limit,
						 .values = q->preview == 0,
						 .heads = true,
						 .out = &k->body,
						 .put = put_event,
						 .arg = q };

	buf_clear(&k->body);
	KV_TRY(op_history(&k->client, &q->terms.read, &page));
	if (page.next == 0)
		return buf_printf(&k->body, "{\"end\":true,\"floor\":\"%" PRIu64 "\"}\n", page.floor);
	return buf_printf(&k->body, "{\"next\":\"%" PRIu64 "\",\"floor\":\"%" PRIu64 "\"}\n", page.next,
					  page.floor);
}

Status
http_history(HttpClient *k, const HttpHead *h)
{
	HttpAnswer a = { .code = 200, .type = "application/x-ndjson", .fields = "" };
	HttpHistory q = { .limit = PAGE_EVENTS };
	Client *c = &k->client;
	Status again, st = parse_query(h, &q, &k->key);

	http_count(k, PROTO_HISTORY);
	if (st == ST_OK)
		st = list_versions(k, &q);
	if (op_read_again(c, c->out.len, &again))
		st = again == ST_OK ? list_versions(k, &q) : again;
	op_end_read(c);
	if (st != ST_OK)
		return http_refuse(k, h, st, 0);
	a.body = slice_buf(&k->body);
	return http_answer(&c->out, h, c->closing, &a);
}
