/*
 * wires.c - constant answers in the three protocols that kvd speaks. The first byte of a request tells which.
 */
#include "wires.h"

#include <string.h>

#include "common/proto.h"

#define VALUE                                                                                                \
	"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"

static const char redis_value[] = "$100\r\n" VALUE "\r\n";
static const char redis_ok[] = "+OK\r\n";
/* redis-benchmark asks for two before it begins. */
static const char redis_setting[] = "*2\r\n$1\r\nx\r\n$0\r\n\r\n";
static const char http_value[] = "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n" VALUE;
static const char http_ok[] = "HTTP/1.1 204 No Content\r\n\r\n";

/* Protocol version 1, keys to 64 KiB, values, frames and batches to 16 MiB. */
static const uint8_t hello[] = { 1, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 1 };

static bool
say(Answers *out, const void *bytes, size_t len)
{
	if (len > sizeof out->bytes - out->len)
		return false;
	memcpy(out->bytes + out->len, bytes, len);
	out->len += len;
	return true;
}

#define SAY(out, text) say(out, text, sizeof(text) - 1)

static const uint8_t *
find(const uint8_t *in, size_t len, const char *text)
{
	size_t n = strlen(text);

	for (size_t i = 0; i + n <= len; i++)
		if (in[i] == (uint8_t) text[0] && memcmp(in + i, text, n) == 0)
			return in + i;
	return NULL;
}

/* A decimal number that ends with "\r\n", and what stands behind it; NULL: not there yet. */
static const uint8_t *
number(const uint8_t *at, const uint8_t *end, size_t *n)
{
	for (*n = 0; at < end && *at >= '0' && *at <= '9' && *n < ANSWERS_BYTES; at++)
		*n = *n * 10 + (size_t) (*at - '0');
	return end - at < 2 ? NULL : at + 2;
}

/* *3\r\n$3\r\nSET\r\n$16\r\n...: 0 if it is not whole. */
static size_t
redis_request(const uint8_t *in, size_t len, Answers *out, bool *fits)
{
	const uint8_t *end = in + len, *command = NULL;
	size_t parts, bytes;
	const uint8_t *at = number(in + 1, end, &parts);

	for (size_t i = 0; at != NULL && i < parts; i++) {
		if (at == end || (at = number(at + 1, end, &bytes)) == NULL || (size_t) (end - at) < bytes + 2)
			return 0;
		if (i == 0)
			command = at;
		at += bytes + 2;
	}
	if (at == NULL || command == NULL)
		return 0;
	if (*command == 'S')
		out->after_sync = true;
	*fits = *command == 'S'   ? SAY(out, redis_ok)
			: *command == 'C' ? SAY(out, redis_setting)
							  : SAY(out, redis_value);
	return (size_t) (at - in);
}

static size_t
http_request(const uint8_t *in, size_t len, Answers *out, bool *fits)
{
	static const char length[] = "\r\nContent-Length: ";
	const uint8_t *end = find(in, len, "\r\n\r\n");
	const uint8_t *body;
	size_t bytes = 0;

	if (end == NULL)
		return 0;
	body = find(in, (size_t) (end - in), length);
	if (body != NULL)
		(void) number(body + sizeof length - 1, end + 2, &bytes);
	if ((size_t) (in + len - end) - 4 < bytes)
		return 0;
	if (*in == 'P')
		out->after_sync = true;
	*fits = *in == 'P' ? SAY(out, http_ok) : SAY(out, http_value);
	return (size_t) (end - in) + 4 + bytes;
}

static size_t
kvd_request(const uint8_t *in, size_t len, Answers *out, bool *fits)
{
	uint8_t answer[PROTO_HEADER_SIZE + 64] = { 0 };
	size_t payload = 8; /* a version */
	Status st = ST_OK;
	ProtoHeader h;

	if (len < PROTO_HEADER_SIZE)
		return 0;
	proto_get_header(in, &h);
	if (len - PROTO_HEADER_SIZE < h.length)
		return 0;
	if (h.type == PROTO_HELLO) {
		payload = 58;
		memcpy(answer + PROTO_HEADER_SIZE, hello, sizeof hello);
	} else if (h.type == PROTO_PUT)
		out->after_sync = true;
	else
		st = ST_NOT_FOUND;
	proto_put_header(answer, (uint32_t) payload, h.id, h.type | PROTO_ANSWER, (uint16_t) st);
	*fits = say(out, answer, PROTO_HEADER_SIZE + payload);
	return PROTO_HEADER_SIZE + h.length;
}

size_t
wires_answer(const uint8_t *in, size_t len, Answers *out)
{
	size_t at = 0, n = 1;
	bool fits = true;

	out->len = 0;
	out->after_sync = false;
	for (; at < len && n > 0 && fits; at += n) {
		if (in[at] == '*')
			n = redis_request(in + at, len - at, out, &fits);
		else if (len - at >= 4 && (memcmp(in + at, "GET ", 4) == 0 || memcmp(in + at, "PUT ", 4) == 0))
			n = http_request(in + at, len - at, out, &fits);
		else
			n = kvd_request(in + at, len - at, out, &fits);
	}
	return fits ? at : SIZE_MAX;
}
