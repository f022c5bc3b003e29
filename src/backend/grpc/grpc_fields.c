/*
 * grpc_fields.c - reads and writes the header fields of gRPC (grpc_fields.h).
 *
 * gRPC, which etcd's clients speak, puts a call's method, timeout, token and final status into HTTP/2 headers. A
 * decoded field lives only during its callback, so those that matter are copied into a GrpcRequest. The headers of a
 * successful answer never differ, so they are constants that are already encoded.
 */
#include "grpc_fields.h"

#include <stddef.h>

#include "backend/activity.h"
#include "backend/hpack.h"
#include "backend/proxy_fields.h"
#include "common/integer.h"

#define LITERAL(s) slice_of(s, sizeof(s) - 1)
#define TIMEOUT_DIGITS_MAX 8
#define TIMEOUT_MAX_NS (UINT64_C(1) << 60)
/* A status text is truncated to this many bytes before it is encoded. */
#define TEXT_MAX 1024

/* ---- requests */

void
grpc_request_clear(GrpcRequest *q)
{
	memset(q, 0, offsetof(GrpcRequest, path));
	q->host.given = q->origin.given = q->accept.given = false;
	q->host.len = q->origin.len = q->accept.len = 0;
}

static void
set_text(GrpcText *t, Slice value)
{
	t->given = true;
	t->len = value.len < sizeof t->bytes ? value.len : sizeof t->bytes;
	if (t->len > 0)
		memcpy(t->bytes, value.data, t->len);
}

/* Parse the header grpc-timeout, which has up to 8 digits and a unit. Returns false if it is malformed. */
static bool
parse_timeout(Slice value, uint64_t *ns)
{
	static const char units[] = "numSMH";
	static const uint64_t unit_ns[] = { 1, 1000, 1000000, 1000000000, 60000000000, 3600000000000 };
	const char *unit = value.len > 1 ? memchr(units, value.data[value.len - 1], sizeof units - 1) : NULL;
	uint64_t n, scale;

	if (unit == NULL || value.len > TIMEOUT_DIGITS_MAX + 1 ||
		!integer_parse_u64(slice_of(value.data, value.len - 1), &n))
		return false;
	scale = unit_ns[unit - units];
	*ns = n < TIMEOUT_MAX_NS / scale ? n * scale + (n == 0) : TIMEOUT_MAX_NS;
	return true;
}

static bool
is_grpc_type(Slice type)
{
	const Slice grpc = LITERAL("application/grpc");

	return slice_has_prefix(type, grpc) &&
		   (type.len == grpc.len || type.data[grpc.len] == '+' || type.data[grpc.len] == ';');
}

static void
set_token(GrpcRequest *q, Slice token)
{
	const Slice bearer = LITERAL("Bearer ");

	if (slice_has_prefix(token, bearer))
		token = slice_of(token.data + bearer.len, token.len - bearer.len);
	q->malformed |= token.len > sizeof q->token;
	q->token_len = token.len <= sizeof q->token ? token.len : 0;
	memcpy(q->token, token.data, q->token_len);
}

void
grpc_request_add(GrpcRequest *q, Slice name, Slice value)
{
	if (slice_eq(name, LITERAL(":path"))) {
		q->path_len = value.len < sizeof q->path ? value.len : sizeof q->path;
		memcpy(q->path, value.data, q->path_len);
	} else if (slice_eq(name, LITERAL(":method"))) {
		q->post = slice_eq(value, LITERAL("POST"));
		q->get = slice_eq(value, LITERAL("GET"));
		q->head = slice_eq(value, LITERAL("HEAD"));
	} else if (slice_eq(name, LITERAL(":authority")) || (slice_eq(name, LITERAL("host")) && !q->host.given)) {
		set_text(&q->host, value);
	} else if (slice_eq(name, LITERAL("origin"))) {
		set_text(&q->origin, value);
	} else if (slice_eq(name, LITERAL("accept"))) {
		set_text(&q->accept, value);
	} else if (slice_eq(name, LITERAL("content-type"))) {
		q->grpc = is_grpc_type(value);
	} else if (slice_eq(name, LITERAL("grpc-timeout"))) {
		q->malformed |= !parse_timeout(value, &q->timeout_ns);
	} else if (slice_eq(name, LITERAL("user-agent"))) {
		if (my_client->activity->requests == 0)
			activity_set_text(ACTIVITY_LIBRARY, value);
	} else if (slice_eq(name, LITERAL("hasleader"))) {
		q->needs_leader = slice_eq(value, LITERAL("true"));
	} else if (slice_eq(name, LITERAL("token")) ||
			   (slice_eq(name, LITERAL("authorization")) && q->token_len == 0)) {
		set_token(q, value);
	} else {
		q->proxied |= is_proxy_field(name);
	}
}

/* ---- answers. The numbers are entries of HPACK's static table, and lengths. */

Slice
grpc_answer_block(void)
{
	return LITERAL("\x88"         /* :status 200 */
				   "\x0f\x10\x10" /* content-type */
				   "application/grpc");
}

Slice
grpc_success_block(void)
{
	return LITERAL("\x00\x0b"
				   "grpc-status\x01"
				   "0");
}

Slice
grpc_unsupported_block(void)
{
	return LITERAL("\x08\x03" /* :status */
				   "415");
}

/* Append a field with a percent-encoded text, as gRPC requires. A space at either end is encoded, too. */
static Status
put_text(Buf *block, const char *name, const char *text)
{
	static const char hex[] = "0123456789ABCDEF";
	char encoded[3 * TEXT_MAX];
	size_t len = strnlen(text, TEXT_MAX), n = 0;

	for (size_t i = 0; i < len; i++) {
		uint8_t c = (uint8_t) text[i];

		if (c >= ' ' && c <= '~' && c != '%' && (c != ' ' || (i > 0 && i + 1 < len))) {
			encoded[n++] = (char) c;
			continue;
		}
		encoded[n++] = '%';
		encoded[n++] = hex[c >> 4];
		encoded[n++] = hex[c & 15];
	}
	return n > 0 ? hpack_put(block, name, slice_of(encoded, n)) : ST_OK;
}

Status
grpc_put_status(Buf *block, int code, const char *text, const char *detail)
{
	char digits[INTEGER_TEXT_MAX + 1];

	KV_TRY(hpack_put(block, "grpc-status", slice_of(digits, integer_format_u64((uint64_t) code, digits))));
	KV_TRY(put_text(block, "grpc-message", text));
	return put_text(block, "kvd-detail", detail);
}
