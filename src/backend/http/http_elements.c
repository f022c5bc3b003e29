/*
 * http_elements.c - GET /v1/elements/KEY: one page of a collection; and the summary that other answers give of one.
 *
 * A *collection* is one of Redis' hashes, lists, sets, sorted sets or streams. It has no single value, and may be too
 * large for one answer. So other answers give only its type and size, and this path lists its elements as JSON. The
 * cursor names a snapshot, so that all pages show the same state (backend/elements.h).
 */
#include <inttypes.h>

#include "backend/elements.h"
#include "common/integer.h"
#include "common/proto.h"
#include "http_options.h"
#include "ipc/logclock.h"

#define PATH_BEFORE_KEY "/v1/elements/"
/* The number of elements in a page, unless the option `limit` is given. */
#define PAGE_ITEMS 1000

Status
http_put_summary(Buf *out, const Entry *e)
{
	Summary s;

	KV_TRY(entry_summary(e, &s));
	return buf_printf(out, ",\"collection\":\"%s\",\"count\":%" PRIu64, type_name(s.type), s.count);
}

typedef struct HttpElements {
	HttpTerms terms;
	/* The option key=, not decoded. */
	Slice given;
	uint64_t from, limit, version;
} HttpElements;

static Status
take_key(void *q, Slice value)
{
	return http_take_word(&((HttpElements *) q)->given, value, "key");
}

static Status
take_limit(void *arg, Slice value)
{
	HttpElements *q = arg;

	return integer_parse_u64(value, &q->limit) && q->limit > 0 && q->limit <= UINT32_MAX
			   ? ST_OK
			   : status_fail(ST_BAD_REQUEST, "limit must be a number from 1 to %" PRIu32, UINT32_MAX);
}

/* Parses a cursor: the position, the snapshot and the key's version, with dots between them. */
static Status
take_cursor(void *arg, Slice value)
{
	HttpElements *q = arg;
	uint64_t *numbers[] = { &q->from, &q->terms.read.snapshot, &q->version };
	bool valid = true;
	Slice digits;

	for (size_t i = 0; i < sizeof numbers / sizeof numbers[0] && valid; i++)
		valid = http_next_element(&value, '.', &digits) && integer_parse_u64(digits, numbers[i]);
	return valid && value.len == 0
			   ? ST_OK
			   : status_fail(ST_BAD_REQUEST, "this is not a cursor: send the value of \"next\" unchanged");
}

static const HttpOption options[] = {
	{ "key", HTTP_READS, take_key },     { "db", HTTP_READS, http_take_db },
	{ "limit", HTTP_READS, take_limit }, { "cursor", HTTP_READS, take_cursor },
	{ "at", HTTP_READS, http_take_at },
};

static Status
put_item(Buf *out, const Item *item)
{
	KV_TRY(buf_append(out, ",", out->data[out->len - 1] != '['));
	return item_put_json(out, item);
}

/* Build the body of the answer in k->body. The caller has to end the read that this opens. */
static Status
list_elements(HttpClient *k, const HttpElements *q)
{
	ElementsPage page = { .key = slice_buf(&k->key),
						  .space = q->terms.space,
						  .from = q->from,
						  .version = q->version,
						  .limit = (uint32_t) q->limit,
						  .bytes = PROTO_PAGE_MAX,
						  .out = &k->body,
						  .put = put_item };

	KV_TRY(buf_set(&k->body, slice_str("{")));
	KV_TRY(json_put_bytes(&k->body, "key", page.key));
	KV_TRY(buf_printf(&k->body, ",\"elements\":["));
	KV_TRY(op_elements(&k->client, &q->terms.read, &page));
	KV_TRY(buf_printf(&k->body, "],\"collection\":\"%s\",\"count\":%" PRIu64 ",\"version\":\"%" PRIu64 "\"",
					  type_name(page.summary.type), page.summary.count, page.version));
	if (page.expire_ms != 0)
		KV_TRY(buf_printf(&k->body, ",\"expires_ms\":%" PRIu64, logclock_to_wall(page.expire_ms)));
	if (page.next != 0)
		KV_TRY(buf_printf(&k->body, ",\"next\":\"%" PRIu64 ".%" PRIu64 ".%" PRIu64 "\"", page.next,
						  op_snapshot(&k->client), page.version));
	return buf_append(&k->body, "}\n", 2);
}

Status
http_elements(HttpClient *k, const HttpHead *h)
{
	HttpAnswer a = { .code = 200, .type = "application/json", .fields = "" };
	HttpElements q = { .limit = PAGE_ITEMS };
	Client *c = &k->client;
	Status again, st = http_options(h, options, sizeof options / sizeof *options, &q);

	http_count(k, PROTO_ELEMENTS);
	if (st == ST_OK)
		st = http_named_key(h, PATH_BEFORE_KEY, q.given, &k->key);
	if (st == ST_OK)
		st = list_elements(k, &q);
	if (op_read_again(c, c->out.len, &again))
		st = again == ST_OK ? list_elements(k, &q) : again;
	op_end_read(c);
	a.body = slice_buf(&k->body);
	return st == ST_OK ? http_answer(&c->out, h, c->closing, &a) : http_refuse(k, h, st, 0);
}
