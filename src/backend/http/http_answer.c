/*
 * http_answer.c - writes HTTP answers: the status line, the common header fields, and the body.
 *
 * The handlers of all paths describe their answer, and this file frames it. So lengths, caching and errors look the
 * same everywhere. An answer whose length is not known, such as a watch, is sent in chunks.
 */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/escape.h"
#include "common/integer.h"
#include "http_client.h"
#include "port/clock.h"

static const char *
reason_of(int code)
{
	static const struct {
		int code;
		const char *reason;
	} reasons[] = {
		{ 200, "OK" },
		{ 201, "Created" },
		{ 204, "No Content" },
		{ 304, "Not Modified" },
		{ 307, "Temporary Redirect" },
		{ 400, "Bad Request" },
		{ 401, "Unauthorized" },
		{ 403, "Forbidden" },
		{ 404, "Not Found" },
		{ 405, "Method Not Allowed" },
		{ 409, "Conflict" },
		{ 410, "Gone" },
		{ 412, "Precondition Failed" },
		{ 413, "Content Too Large" },
		{ 415, "Unsupported Media Type" },
		{ 421, "Misdirected Request" },
		{ 429, "Too Many Requests" },
		{ 500, "Internal Server Error" },
		{ 501, "Not Implemented" },
		{ 503, "Service Unavailable" },
		{ 504, "Gateway Timeout" },
		{ 507, "Insufficient Storage" },
	};

	for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++)
		if (reasons[i].code == code)
			return reasons[i].reason;
	return "Unknown";
}

/*
 * Returns the text for the Date header (RFC 9110 5.6.7), with English names in any locale. It is cached for a second.
 */
static const char *
date_now(void)
{
	static const char days[] = "SunMonTueWedThuFriSat", months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
	static time_t made;
	static char text[40];
	time_t now = (time_t) (clock_wall_ms() / 1000);
	struct tm t;

	if (now == made)
		return text;
	if (gmtime_r(&now, &t) == NULL)
		t = (struct tm){ .tm_mday = 1, .tm_year = 70, .tm_wday = 4 };
	snprintf(text, sizeof text, "%.3s, %02d %.3s %04d %02d:%02d:%02d GMT", days + 3 * (size_t) t.tm_wday,
			 t.tm_mday % 100, months + 3 * (size_t) t.tm_mon, (t.tm_year + 1900) % 10000, t.tm_hour % 100,
			 t.tm_min % 100, t.tm_sec % 100);
	made = now;
	return text;
}

/* Write n in decimal, and return the end of the digits. printf would take a tenth of the time for a small answer. */
static char *
put_number(char *p, uint64_t n)
{
	return p + integer_format_u64(n, p);
}

void
http_etag_field(uint64_t version, char out[HTTP_ETAG_FIELD_MAX])
{
	(void) stpcpy(put_number(stpcpy(out, "ETag: \""), version), "\"\r\n");
}

/* Enough bytes for the status line and headers of an answer, apart from HttpAnswer's type, cache and fields. */
#define HEAD_ROOM 256

Status
http_answer(Buf *out, const HttpHead *h, bool closing, const HttpAnswer *a)
{
	const char *connection = closing || h == NULL || !h->keep_alive ? "Connection: close\r\n"
							 : h->old                               ? "Connection: keep-alive\r\n"
																	: "";
	const char *type = a->type != NULL ? a->type : "", *cache = a->cache != NULL ? a->cache : "no-store";
	size_t room = HEAD_ROOM + strlen(type) + strlen(cache) + strlen(a->fields);
	char *p;

	KV_TRY(buf_reserve(out, room + a->body.len));
	p = (char *) out->data + out->len;
	p = put_number(stpcpy(p, "HTTP/1.1 "), (uint64_t) a->code);
	p = stpcpy(stpcpy(p, " "), reason_of(a->code));
	p = stpcpy(stpcpy(p, "\r\nDate: "), date_now());
	p = stpcpy(stpcpy(stpcpy(p, "\r\n"), connection), a->fields);
	if (a->type != NULL) {
		p = stpcpy(stpcpy(p, "Content-Type: "), type);
		p = put_number(stpcpy(p, "\r\nContent-Length: "), a->body.len);
		p = stpcpy(stpcpy(p, "\r\nCache-Control: "), cache);
		p = stpcpy(p, "\r\nX-Content-Type-Options: nosniff\r\n");
	} else if (a->code == 304 && !a->streamed) {
		/* A 304 has the same Cache-Control as a 200 (RFC 9110 15.4.5). */
		p = stpcpy(stpcpy(stpcpy(p, "Cache-Control: "), cache), "\r\n");
	} else if (!a->streamed && a->code != 204) {
		/* Without a Content-Length, a client waits for a body (RFC 9112 6.3). */
		p = stpcpy(p, "Content-Length: 0\r\n");
	}
	out->len = (size_t) (stpcpy(p, "\r\n") - (char *) out->data);
	return h != NULL && h->method == HTTP_HEAD ? ST_OK : buf_append_slice(out, a->body);
}

Status
http_begin_stream(Client *c, const HttpHead *h, const char *type)
{
	char fields[256];
	const HttpAnswer a = { .code = 200, .fields = fields, .streamed = true };

	/* Without X-Accel-Buffering, nginx would hold messages back until its buffer is full. */
	snprintf(fields, sizeof fields,
			 "Content-Type: %s\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n"
			 "X-Accel-Buffering: no\r\n%s",
			 type, h->old ? "" : "Transfer-Encoding: chunked\r\n");
	/* HTTP/1.0 has no chunks, so closing the connection ends the body. */
	c->closing |= h->old;
	return http_answer(&c->out, h, c->closing, &a);
}

Status
http_put_chunk(Buf *out, const HttpHead *h, Slice bytes)
{
	if (h->old)
		return buf_append_slice(out, bytes);
	KV_TRY(buf_printf(out, "%zx\r\n", bytes.len));
	KV_TRY(buf_append_slice(out, bytes));
	return buf_append(out, "\r\n", 2);
}

/* Bytes that are not valid UTF-8 appear as \\xHH. */
Status
http_put_text(Buf *out, const char *text)
{
	Buf readable = { 0 };
	Status st = utf8_valid(slice_str(text)) ? buf_append_slice(&readable, slice_str(text))
											: escape_text(&readable, slice_str(text));

	if (st == ST_OK)
		st = escape_json(out, slice_buf(&readable));
	buf_free(&readable);
	return st;
}

Status
http_put_failure(Buf *out, bool event_stream, Status st, const char *text)
{
	KV_TRY(buf_printf(out, "%s{\"error\":\"%s\",\"message\":",
					  event_stream ? "retry: 1000\nevent: failure\ndata: " : "", status_name(st)));
	KV_TRY(http_put_text(out, text));
	return buf_append_slice(out, slice_str(event_stream ? "}\n\n" : "}\n"));
}

Status
http_error(Buf *out, const HttpHead *h, bool closing, int code, const char *fields, Status st,
		   const char *text)
{
	/* A browser's EventSource gives up for good at any code but 200. */
	bool retries = code == 503 && h != NULL && http_wants_event_stream(h);
	HttpAnswer a = { .code = retries ? 200 : code,
					 .type = retries ? HTTP_EVENT_STREAM : "application/json",
					 .fields = retries ? "" : fields };
	Buf body = { 0 };
	Status made = http_put_failure(&body, retries, st, text);

	a.body = slice_buf(&body);
	if (made == ST_OK)
		made = http_answer(out, h, closing, &a);
	buf_free(&body);
	return made;
}
