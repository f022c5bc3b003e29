/*
 * import_source.c - the connection to the Redis that kvctl import reads, or that export writes.
 *
 * libkv speaks only kvd's own protocol, so this is a small Redis client: URLs, TLS, the login, commands and answers.
 * Its input buffer is open to callers, because a snapshot follows PSYNC as raw bytes. The password in a URL is
 * overwritten once it is parsed.
 */
#include <stdarg.h>
#include <stdlib.h>

#include "import.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/net_unix.h"
#include "port/tls.h"

#define REDIS_PORT 6379
#define CONNECT_MS 10000
/* How long Redis may be silent before the connection counts as lost. This is the default of Redis' repl-timeout. */
#define SILENCE_MS 60000
#define RECEIVE_BYTES ((size_t) 256 << 10)
#define SAID_WORDS 8

/* ---- redis://USER:PASSWORD@HOST:PORT/DATABASE, and unix://USER:PASSWORD@/PATH?db=DATABASE */

static bool
begins_with(const char *text, const char *start)
{
	return slice_has_prefix(slice_str(text), slice_str(start));
}

bool
source_is_url(const char *text)
{
	return begins_with(text, "redis://") || begins_with(text, "rediss://") || begins_with(text, "unix://") ||
		   net_unix_is_socket(text);
}

static Status
decode(const char *p, const char *end, Buf *out)
{
	for (; p < end; p++) {
		uint8_t c = (uint8_t) *p;

		if (c == '%') {
			if (end - p < 3 || hex_digit(p[1]) < 0 || hex_digit(p[2]) < 0)
				return status_fail(ST_USAGE, "write %%25 for a %% in the user or the password");
			c = (uint8_t) (hex_digit(p[1]) * 16 + hex_digit(p[2]));
			p += 2;
		}
		KV_TRY(buf_append(out, &c, 1));
	}
	return ST_OK;
}

/* Parses USER:PASSWORD of a URL, and overwrites the password. As for redis-cli, one word alone is a password. */
static Status
parse_login(const char *p, const char *at, SourceAddress *out)
{
	const char *colon = memchr(p, ':', (size_t) (at - p)), *password = colon != NULL ? colon + 1 : p;
	Status st = decode(p, colon != NULL ? colon : p, &out->user);

	if (st == ST_OK)
		st = decode(password, at, &out->password);
	memset((char *) (uintptr_t) password, 'x', (size_t) (at - password));
	return st;
}

void
source_address_move(SourceAddress *a, const SourcePlace *to)
{
	memcpy(a->host, to->host, sizeof a->host);
	a->port = to->port;
	(void) snprintf(a->shown, sizeof a->shown, a->port != 0 ? "%s:%u" : "%s", to->host, to->port);
}

/* Parses the end of a URL, which is empty, or "?master=NAME" for a sentinel that watches several masters. */
static bool
parse_master(const char *query, Sentinels *out)
{
	const size_t len = strlen("?master=");

	if (*query == '\0')
		return true;
	if (!begins_with(query, "?master=") || query[len] == '\0' || strlen(query + len) >= sizeof out->master)
		return false;
	(void) snprintf(out->master, sizeof out->master, "%s", query + len);
	return true;
}

static Status
parse_host_and_port(const char *p, SourceAddress *out)
{
	size_t bracket = *p == '[', len = strcspn(p + bracket, bracket ? "]" : ":/?"), digits;
	uint64_t port = REDIS_PORT, database = 0;
	bool valid = len > 0 && len < sizeof out->host && (!bracket || p[len + 1] == ']');
	SourcePlace place = { 0 };

	if (valid) {
		memcpy(place.host, p + bracket, len);
		p += len + 2 * bracket;
	}
	if (valid && *p == ':') {
		digits = strcspn(++p, "/?");
		valid = integer_parse_u64(slice_of(p, digits), &port) && port > 0 && port <= UINT16_MAX;
		p += digits;
	}
	if (valid && *p == '/') {
		digits = strcspn(++p, "?");
		valid = digits == 0 || (integer_parse_u64(slice_of(p, digits), &database) && database <= INT32_MAX);
		out->database = digits > 0 ? (int) (database & INT32_MAX) : -1;
		p += digits;
	}
	if (!valid || !parse_master(p, &out->sentinels))
		return status_fail(ST_USAGE, "write the server as redis://USER:PASSWORD@HOST:PORT/DATABASE");
	place.port = (uint16_t) port;
	source_address_move(out, &place);
	return ST_OK;
}

/* Parses the address of a Unix socket. The first `len` bytes of `path` are the path, and "?db=N" may follow. */
static Status
parse_socket(const char *path, size_t len, SourceAddress *out)
{
	const char *query = path + len;
	uint64_t database = 0;
	bool valid = len > 0 && len < sizeof out->host;

	if (valid && *query != '\0') {
		valid = begins_with(query, "?db=") &&
				integer_parse_u64(slice_str(query + strlen("?db=")), &database) && database <= INT32_MAX;
		out->database = (int) (database & INT32_MAX);
	}
	if (!valid)
		return status_fail(ST_USAGE, "write the socket as unix://USER:PASSWORD@/PATH?db=DATABASE");
	memcpy(out->host, path, len);
	memcpy(out->shown, path, len);
	return ST_OK;
}

static Status
parse_url(const char *url, SourceAddress *out)
{
	const char *p = strchr(url, '/') + 2, *at = begins_with(url, "unix:///") ? NULL : strrchr(p, '@');

	out->tls = begins_with(url, "rediss://");
	if (at != NULL) {
		KV_TRY(parse_login(p, at, out));
		p = at + 1;
	}
	return begins_with(url, "unix://") ? parse_socket(p, strcspn(p, "?"), out) : parse_host_and_port(p, out);
}

Status
source_address_parse(const char *url, SourceAddress *out)
{
	const char *password = getenv("REDISCLI_AUTH");

	out->database = -1;
	KV_TRY(strstr(url, "://") != NULL ? parse_url(url, out) : parse_socket(url, strlen(url), out));
	return out->password.len == 0 && password != NULL ? buf_set(&out->password, slice_str(password)) : ST_OK;
}

Status
source_address_set_tls(SourceAddress *a, const char *side, const kv_bytes *const option[3])
{
	static const char *const names[] = { "ca", "cert", "key" };

	for (int i = 0; i < 3; i++)
		if (option[i] != NULL && !a->tls)
			return status_fail(ST_USAGE, "--%s-%s is for TLS: write rediss://HOST", side, names[i]);
	a->side = side;
	a->ca = option[0] != NULL ? option[0]->data : TLS_SYSTEM_CA;
	a->cert = option[1] != NULL ? option[1]->data : "";
	a->key = option[2] != NULL ? option[2]->data : "";
	if (a->key[0] != '\0' && a->cert[0] == '\0')
		return status_fail(ST_USAGE, "--%s-key needs --%s-cert", side, side);
	return ST_OK;
}

/* ---- bytes */

/*
 * Adds likely TLS causes to the message of a lost connection, and returns CLOSED. Redis tells a client nothing when TLS
 * fails, and with TLS 1.3 the client has even finished its handshake.
 */
static Status
add_causes_of_tls(const SourceAddress *a)
{
	char why[STATUS_DETAIL_MAX];

	(void) snprintf(why, sizeof why, "%s", status_detail());
	if (!a->tls)
		return status_fail(ST_CLOSED, "%s. If this is its TLS port, write rediss://", why);
	if (a->cert[0] == '\0')
		return status_fail(ST_CLOSED, "%s. If it demands a client certificate, add --%s-cert and --%s-key",
						   why, a->side, a->side);
	return status_fail(ST_CLOSED, "%s. Check that its CA has signed the certificate of --%s-cert", why,
					   a->side);
}

static int
silence_ms(const Source *s)
{
	return s->silence_ms != 0 ? s->silence_ms : SILENCE_MS;
}

static Status
lost(const Source *s, ssize_t code)
{
	const SourceAddress *a = s->address;
	Status st;

	if (code == CONN_AGAIN)
		return status_fail(ST_CLOSED, "Redis at %s has been silent for %d seconds", a->shown,
						   silence_ms(s) / 1000);
	st = code == CONN_BROKEN
			 ? conn_failed(&s->conn, ST_CLOSED, "the connection to Redis at %s broke", a->shown)
			 : status_fail(ST_CLOSED, "Redis at %s has closed the connection", a->shown);
	return s->has_answered || a->port == 0 || a->side == NULL ? st : add_causes_of_tls(a);
}

Status
source_send(Source *s)
{
	uint64_t until_ns = clock_mono_ns() + (uint64_t) silence_ms(s) * MS_NS;

	for (size_t at = 0; at < s->out.len;) {
		ssize_t n = conn_send(&s->conn, s->out.data + at, s->out.len - at);

		if (n > 0)
			at += (size_t) n;
		else if (n == CONN_BROKEN || clock_mono_ns() >= until_ns)
			return lost(s, n);
		else
			(void) conn_wait(&s->conn, CONN_WRITE, until_ns);
	}
	buf_clear(&s->out);
	return ST_OK;
}

Status
source_receive(Source *s, int wait_ms)
{
	uint64_t until_ns = clock_mono_ns() + (uint64_t) wait_ms * MS_NS;
	ssize_t n;

	if (s->at > 0) {
		memmove(s->in.data, s->in.data + s->at, s->in.len - s->at);
		s->in.len -= s->at;
		s->at = 0;
	}
	KV_TRY(buf_reserve(&s->in, RECEIVE_BYTES));
	while ((n = conn_recv(&s->conn, s->in.data + s->in.len, RECEIVE_BYTES)) <= 0) {
		if (n == CONN_END || n == CONN_BROKEN)
			return lost(s, n);
		if (conn_wait(&s->conn, CONN_READ, until_ns) <= 0)
			return ST_TIMEOUT;
	}
	s->in.len += (size_t) n;
	s->has_answered = true;
	return ST_OK;
}

Status
source_await(Source *s)
{
	uint64_t until_ns = clock_mono_ns() + (uint64_t) silence_ms(s) * MS_NS;
	Status st = ST_TIMEOUT;

	while (st == ST_TIMEOUT && !ctl_interrupted && clock_mono_ns() < until_ns)
		st = source_receive(s, silence_ms(s));
	if (st != ST_TIMEOUT)
		return st;
	return ctl_interrupted ? status_fail(ST_CLOSED, "interrupted") : lost(s, CONN_AGAIN);
}

/* ---- commands and answers */

Status
source_say(Source *s, const char *fmt, ...)
{
	char text[256];
	Slice word[SAID_WORDS];
	size_t n = 0;
	va_list args;

	va_start(args, fmt);
	(void) vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	for (const char *p = text; *p != '\0' && n < SAID_WORDS; n++) {
		word[n] = slice_of(p, strcspn(p, " "));
		p += word[n].len + (p[word[n].len] == ' ');
	}
	return redis_put_command(&s->out, word, n);
}

Status
source_answer(Source *s, RedisValue *v, Slice *elements)
{
	Slice unread, whole = { 0 };
	Status st;

	*v = (RedisValue){ .kind = REDIS_NULL };
	KV_TRY(source_send(s));
	for (;;) {
		/* Redis sends newlines to show that it is alive. */
		while (s->at < s->in.len && s->in.data[s->at] == '\n')
			s->at++;
		unread = source_unread(s);
		st = redis_take_whole(&unread, &whole);
		if (st != ST_NOT_FOUND)
			break;
		KV_TRY(source_await(s));
	}
	if (st != ST_OK)
		return status_fail(st, "%s does not answer in the Redis protocol", s->address->shown);
	s->at += whole.len;
	KV_TRY(redis_take(&whole, v));
	if (elements != NULL)
		*elements = whole;
	return ST_OK;
}

Status
source_check_answer(const Source *s, const RedisValue *v)
{
	if (v->kind != REDIS_ERROR)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "Redis at %s answers: %.*s", s->address->shown,
					   (int) (v->text.len < STATUS_DETAIL_MAX ? v->text.len : STATUS_DETAIL_MAX),
					   (const char *) v->text.data);
}

Status
source_expect(Source *s, RedisValue *v, Slice *elements)
{
	KV_TRY(source_answer(s, v, elements));
	return source_check_answer(s, v);
}

Slice
source_field(Slice pairs, const char *wanted)
{
	RedisValue name, value;

	if (redis_take(&pairs, &name) == ST_OK)
		while (redis_take(&pairs, &name) == ST_OK && redis_take(&pairs, &value) == ST_OK)
			if (slice_eq(name.text, slice_str(wanted)))
				return value.text;
	return slice_str("");
}

Slice
info_text(Slice info, const char *name)
{
	Slice wanted = slice_str(name);

	for (size_t i = 0; i < info.len; i++) {
		Slice line = slice_of(info.data + i + 1, info.len - i - 1);
		size_t end = wanted.len;

		if (info.data[i] != '\n' || !slice_has_prefix(line, wanted))
			continue;
		while (end < line.len && line.data[end] != '\r')
			end++;
		return slice_of(line.data + wanted.len, end - wanted.len);
	}
	return slice_of(NULL, 0);
}

uint64_t
info_number(Slice info, const char *name)
{
	uint64_t n;

	return integer_parse_u64(info_text(info, name), &n) ? n : 0;
}

/* ---- connecting */

Status
source_log_in(Source *s, Slice user, Slice password)
{
	const Slice login[] = { slice_str("AUTH"), user.len > 0 ? user : password, password };
	RedisValue v;

	KV_TRY(redis_put_command(&s->out, login, user.len > 0 ? 3 : 2));
	return source_expect(s, &v, NULL);
}

static Status
encrypt(Source *s)
{
	const TlsOptions options = {
		.cert = s->address->cert, .key = s->address->key, .ca = s->address->ca, .tls12 = true
	};
	TlsContext *context;
	Status st;

	KV_TRY(tls_client_context(&options, TLS_CHECK_NAME, &context));
	st = tls_connect(&s->conn, context, s->address->host);
	tls_context_free(context);
	KV_TRY(st);
	st = tls_handshake(&s->conn, clock_mono_ns() + CONNECT_MS * MS_NS);
	return st == ST_TIMEOUT
			   ? status_fail(st, "the TLS handshake took too long. If this port has no TLS, write redis://")
			   : st;
}

Status
source_connect(Source *s)
{
	const SourceAddress *a = s->address;
	int fd;

	source_close(s);
	if ((a->port == 0 ? net_unix_connect(a->host, &fd)
					  : net_connect_from(a->host, a->port, 0, CONNECT_MS, &fd)) != ST_OK)
		return status_prefix(ST_CANNOT_CONNECT, "Redis");
	conn_open(&s->conn, fd);
	if (a->tls && encrypt(s) != ST_OK)
		return status_prefix(ST_PROTOCOL, "Redis at %s", a->shown);
	return a->password.len > 0 ? source_log_in(s, slice_buf(&a->user), slice_buf(&a->password)) : ST_OK;
}

void
source_close(Source *s)
{
	conn_close(&s->conn);
	buf_free(&s->in);
	buf_free(&s->out);
	s->at = 0;
	s->has_answered = false;
}
