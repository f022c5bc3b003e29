/*
 * fuzz_http.c - heads and chunks of HTTP requests. What comes in pieces is understood as what comes at once; what is
 * found lies inside of the head; and one head is never two for somebody who looks for lines only.
 */
#include "../../backend/http/http_kv.h"
#include "../../backend/http/http_reply.h"
#include "../../backend/http/http_scan.h"
#include "../../backend/http/http_txn.h"
#include "../../backend/http/http_watch.h"
#include "common/config.h"
#include "fuzz.h"

/* A slice of the head, or nothing, or the "/" that an empty path stands for. */
static void
check_inside(Slice s, Slice head)
{
	fuzz_touch(s);
	if (s.len > 0 && !slice_eq(s, slice_str("/")))
		FUZZ_CHECK(s.data >= head.data && s.data + s.len <= head.data + head.len);
	FUZZ_CHECK(s.len == 0 || (memchr(s.data, '\n', s.len) == NULL && memchr(s.data, '\r', s.len) == NULL));
}

/* What a range that is taken has left to do is taken again, as a cursor. */
static void
look_at_range(const HttpHead *h)
{
	HttpHead next = { .method = HTTP_GET, .path = h->path };
	HttpScan q, again = { 0 };
	Buf query = { 0 };

	if (http_scan_parse(h, &q) == ST_OK && http_scan_cursor_fits(&q, http_scan_key(&q.start))) {
		FUZZ_CHECK(q.start.len > 0 && q.end.len > 0);
		FUZZ_MUST(buf_printf(&query, "cursor="));
		FUZZ_MUST(http_scan_cursor(&q, 1, &query));
		next.query = slice_buf(&query);
		FUZZ_MUST(http_scan_parse(&next, &again));
		FUZZ_CHECK(slice_eq(slice_buf(&q.start), slice_buf(&again.start)));
		FUZZ_CHECK(slice_eq(slice_buf(&q.end), slice_buf(&again.end)));
		FUZZ_CHECK(q.reverse == again.reverse && q.unbounded == again.unbounded && q.limit == again.limit &&
				   q.preview == again.preview);
	}
	http_scan_free(&q);
	http_scan_free(&again);
	buf_free(&query);
}

static void
look_at_watch(const HttpHead *h)
{
	Buf query = { 0 };
	HttpHead rest = *h;
	HttpWatch q;

	if (http_watch_parse(h, &q) == ST_OK)
		FUZZ_CHECK(q.range.unbounded ||
				   slice_cmp(http_scan_key(&q.range.start), http_scan_key(&q.range.end)) < 0);
	http_scan_free(&q.range);
	FUZZ_MUST(http_query_without(h, "wait", &query));
	rest.query = slice_buf(&query);
	FUZZ_CHECK(!http_has_option(&rest, "wait"));
	buf_free(&query);
}

/* A head comes out of a link's frame as it went in, and no beginning of the frame is taken for a whole one. */
static void
look_at_frame(const HttpHead *h, size_t cut)
{
	static HttpClient k;
	Buf frame = { 0 };
	HttpHead taken;

	FUZZ_MUST(http_frame_put(&frame, &k, h));
	FUZZ_MUST(http_frame_take(&k, slice_buf(&frame), &taken));
	FUZZ_CHECK(taken.method == h->method && taken.body == h->body && slice_eq(taken.path, h->path) &&
			   slice_eq(taken.query, h->query) && slice_eq(taken.if_match, h->if_match) &&
			   (taken.if_match.data == NULL) == (h->if_match.data == NULL) &&
			   taken.authorization.data == NULL);
	FUZZ_CHECK(http_frame_take(&k, slice_of(frame.data, cut % frame.len), &taken) != ST_OK);
	buf_free(&frame);
}

static void
look(Slice head)
{
	HttpHead h;

	for (size_t i = 0; i + 2 < head.len; i++)
		FUZZ_CHECK(head.data[i] != '\n' || (i > 0 && head.data[i - 1] == '\r' && head.data[i + 1] != '\n'));
	if (http_head_parse(head, &h) != ST_OK)
		return;
	check_inside(h.path, head);
	check_inside(h.query, head);
	check_inside(h.host, head);
	check_inside(h.origin, head);
	check_inside(h.accept, head);
	FUZZ_CHECK(h.path.len > 0 && !(h.chunked && h.body > 0) && (h.old || h.host.data != NULL));
	(void) !http_guard(&h, true);
	if (slice_has_prefix(h.path, slice_str("/v1/kv"))) {
		Buf key = { 0 };
		HttpKv q;

		if (http_kv_parse(&h, &key, &q) == ST_OK)
			FUZZ_CHECK(q.key.len > 0 && q.key.data == key.data + OP_KEY_ROOM &&
					   q.key.len == key.len - OP_KEY_ROOM);
		buf_free(&key);
	}
	if (slice_has_prefix(h.path, slice_str("/v1/scan")))
		look_at_range(&h);
	look_at_watch(&h);
	if (h.method != HTTP_OTHER)
		look_at_frame(&h, head.len);
}

#define BODY_MAX 64

/* In pieces of `step` bytes. s->at counts the framing that was removed meanwhile, too. */
static Status
chunks_in(const uint8_t *data, size_t size, size_t step, HttpChunks *s, uint8_t *copy)
{
	size_t n = 0, held = 0;
	bool whole = false;
	Status st = ST_OK;

	*s = (HttpChunks){ 0 };
	while (st == ST_OK && !whole && n < size) {
		size_t more = step < size - n ? step : size - n;

		memcpy(copy + held, data + n, more);
		n += more;
		held += more;
		st = http_chunks(s, copy, held, BODY_MAX, &whole);
		FUZZ_CHECK(s->at <= held && s->len <= s->at && s->len <= BODY_MAX);
		if (st == ST_OK && !whole)
			held = http_chunks_compact(s, copy, held);
	}
	s->at += n - held;
	return st;
}

static void
look_at_chunks(const uint8_t *data, size_t size, size_t step)
{
	HttpChunks once, slow;
	uint8_t *a = malloc(size + 1), *b = malloc(size + 1);

	FUZZ_CHECK(a != NULL && b != NULL);
	FUZZ_CHECK(chunks_in(data, size, size, &once, a) == chunks_in(data, size, step, &slow, b));
	FUZZ_CHECK(once.at == slow.at && once.len == slow.len && memcmp(a, b, once.len) == 0);
	free(a);
	free(b);
}

/* What is understood can be written to the log. */
static void
look_at_txn(Slice json)
{
	HttpTxn t;

	if (http_txn_parse(json, &t) == ST_OK)
		for (int list = 0; list < STEPS_LISTS; list++) {
			const HttpStep *step = t.list[list].items;

			for (size_t n = ARRAY_COUNT(t.list[list]); n > 0; n--, step++) {
				FUZZ_CHECK(step->reads || op_is_sound(&step->op));
				fuzz_touch(step->op.key);
				fuzz_touch(step->op.value);
				if (step->range != NULL) {
					fuzz_touch(step->range->start);
					fuzz_touch(step->range->end);
				}
			}
		}
	http_txn_free(&t);
}

/* The head of another node's answer lies inside of what has come. */
static void
look_at_reply(Slice in)
{
	HttpReply reply;
	Buf fields = { 0 };

	if (!http_reply_parse(in, &reply) || reply.head == 0)
		return;
	FUZZ_CHECK(reply.head <= in.len && reply.fields.data + reply.fields.len == in.data + reply.head);
	FUZZ_MUST(http_reply_fields(&reply, true, &fields));
	FUZZ_CHECK(strstr((const char *) fields.data, "\r\n\r\n") == NULL);
	buf_free(&fields);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	size_t searched = 0, end = 0, looked_once = 0, end_at_once, step = size % 7 + 1;
	Status st = ST_OK, once = http_head_end(slice_of(data, size), &looked_once, &end_at_once);

	for (size_t n = step; st == ST_OK && end == 0; n += step) {
		st = http_head_end(slice_of(data, n < size ? n : size), &searched, &end);
		if (n >= size)
			break;
	}
	FUZZ_CHECK(st == once && end == end_at_once && end <= size);
	if (end > 0)
		look(slice_of(data, end));
	look_at_chunks(data, size, step);
	look_at_txn(slice_of(data, size));
	look_at_reply(slice_of(data, size));
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	static const char *const seeds[] = {
		"GET /metrics HTTP/1.1\r\nHost: localhost:7400\r\nAccept: text/plain;q=0.5\r\n\r\n",
		"PUT http://h/v1/kv/k%20?ttl=1s HTTP/1.1\r\nHost: h\r\nContent-Length: 12\r\nExpect: "
		"100-continue\r\n\r\nhello, world",
		"POST /a%00?b HTTP/1.1\r\nHost: [::1]\r\nTransfer-Encoding: chunked\r\nOrigin: "
		"http://[::1]\r\n\r\n0\r\n\r\n",
		"DELETE / HTTP/1.0\r\nConnection: keep-alive, close\r\n\r\n",
		"GET /v1/scan?prefix=a%ff&limit=2&reverse HTTP/1.1\r\nHost: h\r\n\r\n",
		"GET /v1/scan?cursor=AQECAAAACAIQAAAAAAABAAAAa2szAA== HTTP/1.1\r\nHost: h\r\n\r\n",
		"DELETE /v1/scan?start=a&end=b HTTP/1.1\r\nHost: h\r\n\r\n",
		"OPTIONS * HTTP/1.1\r\nHost:\r\n\r\n",
		"{\"if\":[{\"key\":\"a\",\"version\":\"12\"},{\"key64\":\"AA==\",\"absent\":true},{\"key\":\"b\","
		"\"value\":\"\\u0041\"}],\"then\":[{\"put\":\"a\",\"value64\":\"AP8=\",\"ttl_ms\":5},{\"del\":\"b\"}]"
		"}",
		"{\"then\":[{\"incr\":\"n\",\"by\":-5},{\"get\":\"n\"},{\"put\":\"n\",\"value\":\"\",\"keep_ttl\":"
		"true}],"
		"\"else\":[{\"incr\":\"n\"}]}",
		"5\r\nhello\r\n1;a=b\r\n,\r\n0\r\n\r\n",
		"HTTP/1.1 421 No\r\nKvd-Shard: 2\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}",
		"1\r\na\r\n0\r\nDigest: x\r\n\r\n",
		"PUT /v1/kv?key=a+b HTTP/1.1\r\nHost: h\r\nIf-Match: \"1\", W/\"2\"\r\n\r\n",
		"{\"if\":[{\"empty\":{\"prefix\":\"a\"}}],\"then\":[{\"count\":{\"start64\":\"AA==\",\"end\":\"b\"}},"
		"{\"scan\":{\"limit\":2,\"reverse\":true,\"keys\":false}}]}",
		"{\"then\":[{\"incr\":\"n\",\"by\":-1.5e1,\"ttl_ms\":\"5\"}]}",
	};

	config_init();
	for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++)
		add(seeds[i], strlen(seeds[i]));
}
