/*
 * http_head.c - a strict parser for the head of a request (RFC 9112, RFC 9110 5).
 *
 * The *head* is the request line and the header fields of HTTP/1.1. If a proxy and this server read the same bytes
 * differently, a request could be smuggled past the proxy. So what is ambiguous is refused (http_head.h).
 */
#include <string.h>

#include "backend/proxy_fields.h"
#include "common/kv_assert.h"
#include "common/slice_take.h"
#include "http_head.h"
#include "http_reply.h"

/* The most digits of a Content-Length, so that it fits into 64 bits. */
#define LENGTH_DIGITS 18

static Status
bad_request(const char *why)
{
	return status_fail(ST_BAD_REQUEST, "%s", why);
}

/* ---- words ---------------------------------------------------------------- */

static uint8_t
lower(uint8_t c)
{
	return c >= 'A' && c <= 'Z' ? (uint8_t) (c | 0x20) : c;
}

bool
http_same_text(Slice a, Slice b)
{
	if (a.len != b.len)
		return false;
	for (size_t i = 0; i < a.len; i++)
		if (lower(a.data[i]) != lower(b.data[i]))
			return false;
	return true;
}

bool
http_same_word(Slice a, const char *b)
{
	return http_same_text(a, slice_str(b));
}

static bool
is_blank(uint8_t c)
{
	return c == ' ' || c == '\t';
}

static Slice
trim(Slice s)
{
	while (s.len > 0 && is_blank(s.data[0]))
		s = slice_of(s.data + 1, s.len - 1);
	while (s.len > 0 && is_blank(s.data[s.len - 1]))
		s.len--;
	return s;
}

bool
http_next_element(Slice *list, char separator, Slice *element)
{
	if (list->len == 0)
		return false;
	*element = trim(slice_take_until(list, (uint8_t) separator));
	return true;
}

/* Is this a token (RFC 9110 5.6.2), as the name of a method or a header field has to be? */
static bool
is_token(Slice s)
{
	for (size_t i = 0; i < s.len; i++) {
		uint8_t c = lower(s.data[i]);

		if (!(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9') &&
			(c == '\0' || strchr("!#$%&'*+-.^_`|~", c) == NULL))
			return false;
	}
	return s.len > 0;
}

bool
http_is_field(Slice line)
{
	const uint8_t *colon = line.len > 0 ? memchr(line.data, ':', line.len) : NULL;

	return colon != NULL && is_token(slice_of(line.data, (size_t) (colon - line.data)));
}

/* ---- the end of the header fields ----------------------------------------- */

/* Returns the first offset from `at` on whose byte is not printable ASCII. It stops at `last` and at HTTP_HEAD_MAX. */
static size_t
skip_text(const uint8_t *p, size_t at, size_t last)
{
	if (last > HTTP_HEAD_MAX)
		last = HTTP_HEAD_MAX;
	while (at < last && p[at] >= ' ' && p[at] < 0x7f)
		at++;
	return at;
}

Status
http_head_end(Slice in, size_t *searched, size_t *end)
{
	const uint8_t *p = in.data;

	*end = 0;
	for (size_t i = *searched; i < in.len; i++) {
		bool after_return = i > 0 && p[i - 1] == '\r';

		if (!after_return)
			i = skip_text(p, i, in.len - 1);
		if (i >= HTTP_HEAD_MAX)
			return bad_request("the head of a request may have at most 16384 bytes");
		if (p[i] == '\n' && !after_return)
			return bad_request("a line ends in LF alone instead of CR LF");
		if (p[i] != '\n' && after_return)
			return bad_request("a line contains a CR");
		if ((p[i] < ' ' && p[i] != '\r' && p[i] != '\n' && p[i] != '\t') || p[i] == 0x7f)
			return bad_request("the head of the request contains a control character");
		if (p[i] == '\n' && (i < 2 || p[i - 2] == '\n')) {
			*end = i + 1;
			return ST_OK;
		}
		*searched = i + 1;
	}
	return ST_OK;
}

/*
 * Take the next line off *rest, and return it without its CR LF. REQUIRES that http_head_end() has accepted the text.
 */
static Slice
next_line(Slice *rest)
{
	const uint8_t *end = memchr(rest->data, '\r', rest->len);
	Slice line = slice_of(rest->data, end != NULL ? (size_t) (end - rest->data) : rest->len);
	size_t used = line.len + 2 < rest->len ? line.len + 2 : rest->len;

	KV_DEBUG_ASSERT(end != NULL);
	*rest = slice_of(rest->data + used, rest->len - used);
	return line;
}

/* ---- the request line ----------------------------------------------------- */

const char *
http_method_name(HttpMethod method)
{
	static const char *const names[] = { [HTTP_GET] = "GET",       [HTTP_HEAD] = "HEAD",
										 [HTTP_POST] = "POST",     [HTTP_PUT] = "PUT",
										 [HTTP_DELETE] = "DELETE", [HTTP_OTHER] = "another" };

	return names[method];
}

static HttpMethod
method_of(Slice word)
{
	for (int i = 0; i < HTTP_OTHER; i++)
		if (slice_eq(word, slice_str(http_method_name((HttpMethod) i))))
			return (HttpMethod) i;
	return HTTP_OTHER;
}

/*
 * Returns the target without scheme and host, and sets *authority to the host. "http://host/path" means what "/path"
 * does, and its host counts instead of the Host field (RFC 9112 3.2.2).
 */
static Slice
cut_authority(Slice target, Slice *authority)
{
	const Slice scheme = slice_str(target.len > 4 && lower(target.data[4]) == 's' ? "https://" : "http://");
	const uint8_t *slash;

	*authority = slice_of(NULL, 0);
	if (target.len <= scheme.len || !http_same_text(slice_of(target.data, scheme.len), scheme))
		return target;
	target = slice_of(target.data + scheme.len, target.len - scheme.len);
	slash = memchr(target.data, '/', target.len);
	*authority = slice_of(target.data, slash != NULL ? (size_t) (slash - target.data) : target.len);
	return slice_of(target.data + authority->len, target.len - authority->len);
}

static Status
parse_target(Slice target, HttpHead *out, Slice *authority)
{
	const uint8_t *found;

	for (size_t i = 0; i < target.len; i++)
		if (target.data[i] <= ' ' || target.data[i] >= 0x7f || target.data[i] == '#')
			return bad_request(
				"the request line is not METHOD /PATH HTTP/1.1; other characters of a path are written %XX");
	target = cut_authority(target, authority);
	if (target.len == 0 && authority->len > 0)
		target = slice_str("/");
	if (target.len == 0 ||
		(target.data[0] != '/' && !(out->method == HTTP_OTHER && slice_eq(target, slice_str("*")))))
		return bad_request("the path of a request must begin with /");
	found = memchr(target.data, '?', target.len);
	out->path = slice_of(target.data, found != NULL ? (size_t) (found - target.data) : target.len);
	out->query = found != NULL ? slice_of(found + 1, target.len - out->path.len - 1) : slice_of(NULL, 0);
	return ST_OK;
}

static Status
parse_request_line(Slice line, HttpHead *out, Slice *authority)
{
	const Slice new = slice_str(" HTTP/1.1"), old = slice_str(" HTTP/1.0");
	const uint8_t *blank = line.len > 0 ? memchr(line.data, ' ', line.len) : NULL;
	Slice method, version;

	if (blank == NULL)
		return bad_request("the request line is not METHOD /PATH HTTP/1.1");
	method = slice_of(line.data, (size_t) (blank - line.data));
	if (line.len < method.len + 1 + new.len || !is_token(method))
		return bad_request("the request line is not METHOD /PATH HTTP/1.1");
	version = slice_of(line.data + line.len - new.len, new.len);
	out->old = slice_eq(version, old);
	if (!out->old && !slice_eq(version, new))
		return bad_request("the request line does not end in HTTP/1.1 or HTTP/1.0");
	out->method = method_of(method);
	out->keep_alive = !out->old;
	return parse_target(slice_of(blank + 1, line.len - method.len - 1 - new.len), out, authority);
}

/* ---- fields --------------------------------------------------------------- */

/* Whether Content-Length and Transfer-Encoding have appeared, so that a second one can be refused. */
typedef struct Seen {
	bool length, coding;
} Seen;

static Status
take_host(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	if (out->host.data != NULL)
		return bad_request("there is more than one Host");
	for (size_t i = 0; i < value.len; i++)
		if (value.data[i] <= ' ' || value.data[i] >= 0x7f || strchr("/?#@,", value.data[i]) != NULL)
			return bad_request("Host is not a name or an address, with or without a port");
	out->host = value;
	return ST_OK;
}

static Status
take_length(HttpHead *out, Seen *seen, Slice value)
{
	if (seen->length)
		return bad_request("there is more than one Content-Length");
	seen->length = true;
	if (value.len == 0 || value.len > LENGTH_DIGITS)
		return bad_request("Content-Length is not a number of bytes");
	for (size_t i = 0; i < value.len; i++) {
		if (value.data[i] < '0' || value.data[i] > '9')
			return bad_request("Content-Length is not a number of bytes");
		out->body = out->body * 10 + (uint64_t) (value.data[i] - '0');
	}
	return ST_OK;
}

static Status
take_coding(HttpHead *out, Seen *seen, Slice value)
{
	if (seen->coding || !http_same_word(value, "chunked"))
		return bad_request("the only Transfer-Encoding known here is chunked, once");
	seen->coding = out->chunked = true;
	return ST_OK;
}

static Status
take_connection(HttpHead *out, Seen *seen, Slice value)
{
	Slice word;

	(void) seen;
	while (http_next_element(&value, ',', &word)) {
		if (http_same_word(word, "close"))
			out->keep_alive = false;
		else if (http_same_word(word, "keep-alive") && out->old)
			out->keep_alive = true;
		else if (http_same_word(word, HTTP_NODE_OPTION))
			out->from_node = true;
	}
	return ST_OK;
}

static Status
take_expect(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	if (out->old)
		/* An HTTP/1.0 client would take "100 Continue" for the answer (RFC 9110 10.1.1). */
		return ST_OK;
	out->expects_continue = http_same_word(value, "100-continue");
	return out->expects_continue ? ST_OK : bad_request("the only supported Expect value is 100-continue");
}

static Status
take_origin(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	if (out->origin.data != NULL)
		return bad_request("there is more than one Origin");
	out->origin = value;
	return ST_OK;
}

/* Store the value of If-Match or If-None-Match unchanged. Returns BAD_REQUEST if the header is repeated. */
static Status
take_once(Slice *field, Slice value)
{
	if (field->data != NULL)
		return bad_request("there is more than one If-Match or If-None-Match");
	*field = value;
	return ST_OK;
}

static Status
take_match(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	return take_once(&out->if_match, value);
}

static Status
take_none_match(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	return take_once(&out->if_none_match, value);
}

/*
 * Takes the trace id from a W3C Trace Context header: VERSION-TRACE-PARENT-FLAGS, with 2, 32, 16 and 2 digits. A
 * malformed header is ignored.
 */
static Status
take_trace(HttpHead *out, Seen *seen, Slice value)
{
	static const char digits[] = "0123456789abcdef";
	uint64_t id = 0;

	(void) seen;
	if (value.len < 55 || value.data[2] != '-' || value.data[35] != '-')
		return ST_OK;
	for (size_t i = 3; i < 35; i++) {
		const char *digit = memchr(digits, value.data[i], sizeof digits - 1);

		if (digit == NULL)
			return ST_OK;
		id = id << 4 | (uint64_t) (digit - digits);
	}
	out->trace = id;
	return ST_OK;
}

static Status
take_event_id(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	if (out->last_event_id.data != NULL)
		return bad_request("there is more than one Last-Event-ID");
	out->last_event_id = value;
	return ST_OK;
}

static Status
take_authorization(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	if (out->authorization.data != NULL)
		return bad_request("there is more than one Authorization");
	out->authorization = value;
	return ST_OK;
}

static Status
take_type(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	if (out->content_type.data != NULL)
		return bad_request("there is more than one Content-Type");
	out->content_type = value;
	return ST_OK;
}

static Status
take_accept(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	if (out->accept.data == NULL)
		out->accept = value;
	return ST_OK;
}

static Status
take_range(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	(void) value;
	out->partial = true;
	return ST_OK;
}

static Status
take_browser(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	(void) value;
	out->from_browser = true;
	return ST_OK;
}

/* Browsers send Sec-Fetch-Dest only with TLS or to localhost, so the console names itself. */
static Status
take_requester(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	out->from_browser |= http_same_word(value, "kvd-console");
	return ST_OK;
}

/* Record whether Content-Encoding names a real encoding. Some clients put "utf-8" there, which changes nothing. */
static Status
take_encoding(HttpHead *out, Seen *seen, Slice value)
{
	(void) seen;
	out->encoded |= value.len > 0 && !http_same_word(value, "identity") && !http_same_word(value, "utf-8");
	return ST_OK;
}

static Status
parse_field(Slice line, HttpHead *out, Seen *seen)
{
	static const struct {
		const char *name;
		Status (*take)(HttpHead *out, Seen *seen, Slice value);
	} known[] = {
		{ "Host", take_host },
		{ "Content-Length", take_length },
		{ "Transfer-Encoding", take_coding },
		{ "Connection", take_connection },
		{ "Expect", take_expect },
		{ "Origin", take_origin },
		{ "Authorization", take_authorization },
		{ "Accept", take_accept },
		{ "Content-Type", take_type },
		{ "Content-Range", take_range },
		{ "Content-Encoding", take_encoding },
		{ "If-Match", take_match },
		{ "If-None-Match", take_none_match },
		{ "Last-Event-ID", take_event_id },
		{ "traceparent", take_trace },
		{ "Sec-Fetch-Dest", take_browser },
		{ "X-Requested-With", take_requester },
	};
	const uint8_t *colon = memchr(line.data, ':', line.len);
	Slice name;

	if (is_blank(line.data[0]))
		return bad_request("a header line begins with a space: folded lines are not supported");
	if (colon == NULL)
		return bad_request("a header line has no colon");
	name = slice_of(line.data, (size_t) (colon - line.data));
	if (!is_token(name))
		return bad_request("the name of a header contains a space or another invalid character");
	for (size_t i = 0; i < sizeof known / sizeof *known; i++)
		if (http_same_word(name, known[i].name))
			return known[i].take(out, seen, trim(slice_of(colon + 1, line.len - name.len - 1)));
	out->proxied |= is_proxy_field(name);
	return ST_OK;
}

/* Make the checks that need all header fields. */
static Status
check_together(const HttpHead *h, const Seen *seen)
{
	if (seen->length && seen->coding)
		return bad_request("a request may have Content-Length or Transfer-Encoding, not both");
	if (seen->coding && h->old)
		return bad_request("HTTP/1.0 has no Transfer-Encoding");
	if (!h->old && h->host.data == NULL)
		return bad_request("HTTP/1.1 needs a Host");
	return ST_OK;
}

Status
http_head_parse(Slice head, HttpHead *out)
{
	Slice line = next_line(&head), authority = { 0 };
	Seen seen = { 0 };
	int fields = 0;

	*out = (HttpHead){ 0 };
	KV_TRY(parse_request_line(line, out, &authority));
	for (line = next_line(&head); line.len > 0; line = next_line(&head)) {
		if (++fields > HTTP_FIELDS_MAX)
			return bad_request("a request may have at most 100 headers");
		KV_TRY(parse_field(line, out, &seen));
	}
	KV_TRY(check_together(out, &seen));
	if (authority.len > 0) {
		out->host = slice_of(NULL, 0);
		return take_host(out, &seen, authority);
	}
	return ST_OK;
}
