/*
 * resp_parse.c - parses a request of the Redis protocol into its arguments.
 *
 * A request may arrive in any pieces, so the parser keeps its position between calls. Bulk strings point into the
 * input, and are copied only if the caller needs room before each. A request that is too large is discarded as it
 * arrives, so it takes no memory and the connection can continue (resp_parse.h).
 *
 * The texts of errors are those of Redis, since programs look for them.
 */
#include "resp_parse.h"

#include "common/escape.h"

static void
begin_request(RespParser *p)
{
	p->at = 0;
	p->missing = 0;
	p->bulk = 0;
	p->refused = ST_OK;
	buf_clear(&p->args.buf);
}

/* Marks the request as refused. The rest of it is discarded as it arrives. */
static void
refuse_request(RespParser *p, Status why)
{
	p->refused = why;
	buf_clear(&p->args.buf);
}

/* Adjusts the arguments found so far, after the input has moved to `start`. */
static void
rebase_arguments(RespParser *p, const uint8_t *start)
{
	Slice *arg = p->args.items;

	for (size_t i = 0; i < ARRAY_COUNT(p->args); i++)
		arg[i].data = start + ((uintptr_t) arg[i].data - p->start);
}

/* Adds an argument. If memory is short, refuses the request and returns false. */
static bool
add_argument(RespParser *p, const uint8_t *data, size_t len)
{
	Slice s = slice_of(data, len);

	if (buf_append(&p->args.buf, &s, sizeof s) == ST_OK)
		return true;
	refuse_request(p, ST_OUT_OF_MEMORY);
	return false;
}

/* ---- a line of words ------------------------------------------------------ */

/* Returns true for a byte that is skipped between words. Only some of these bytes end a word. */
static bool
is_blank(uint8_t c)
{
	return c == ' ' || (c >= '\t' && c <= '\r');
}

static bool
ends_word(uint8_t c)
{
	return c == ' ' || c == '\t' || c == '\r' || c == '\0';
}

/* Decodes one character or escape sequence of a text in double quotes, at *at, and advances *at. */
static uint8_t
take_character(const uint8_t *line, size_t end, size_t *at)
{
	static const char letters[] = "nrtba", bytes[] = "\n\r\t\b\a";
	const uint8_t *p = line + *at;
	size_t left = end - *at;
	const char *known;

	if (p[0] != '\\' || left < 2) {
		*at += 1;
		return p[0];
	}
	if (p[1] == 'x' && left >= 4 && hex_digit((char) p[2]) >= 0 && hex_digit((char) p[3]) >= 0) {
		*at += 4;
		return (uint8_t) (hex_digit((char) p[2]) << 4 | hex_digit((char) p[3]));
	}
	*at += 2;
	known = p[1] == '\0' ? NULL : strchr(letters, p[1]);
	return known != NULL ? (uint8_t) bytes[known - letters] : p[1];
}

/*
 * Appends the word at *at to `out`, which has room. Returns false if a quote is not closed, or is not followed by a
 * blank.
 */
static bool
take_word(const uint8_t *line, size_t end, size_t *at, Buf *out)
{
	uint8_t quote = 0;

	while (*at < end) {
		uint8_t c = line[*at];

		if (quote == 0 && ends_word(c))
			break;
		if (quote == 0 && (c == '"' || c == '\'')) {
			quote = c;
			++*at;
		} else if (quote != 0 && c == quote) {
			++*at;
			return *at == end || is_blank(line[*at]);
		} else if (quote == '"') {
			out->data[out->len++] = take_character(line, end, at);
		} else {
			*at += quote != 0 && c == '\\' && *at + 1 < end && line[*at + 1] == '\'' ? 2 : 1;
			out->data[out->len++] = line[*at - 1];
		}
	}
	return quote == 0;
}

/* Parses an inline request. The words are copied, so the line stays as it came and can be parsed again. */
static RespFound
parse_words(RespParser *p, Slice in, size_t *used)
{
	const uint8_t *end = memchr(in.data + p->at, '\n', in.len - p->at);
	size_t len, from, room = p->room > 1 ? p->room : 1;

	p->at = in.len;
	if (end == NULL && in.len <= RESP_LINE_MAX)
		return RESP_MORE;
	if (end == NULL) {
		(void) status_fail(ST_PROTOCOL, "too big inline request");
		return RESP_BROKEN;
	}
	len = (size_t) (end - in.data);
	*used = len + 1;
	buf_clear(&p->copies);
	if (buf_reserve(&p->copies, len + (len / 2 + 1) * room) != ST_OK) {
		refuse_request(p, ST_OUT_OF_MEMORY);
		return RESP_REFUSED;
	}
	for (size_t at = 0;;) {
		while (at < len && is_blank(in.data[at]))
			at++;
		if (at == len || in.data[at] == '\0')
			break;
		from = p->copies.len += room;
		if (!take_word(in.data, len, &at, &p->copies)) {
			(void) status_fail(ST_PROTOCOL, "unbalanced quotes in request");
			return RESP_BROKEN;
		}
		if (!add_argument(p, p->copies.data + from, p->copies.len - from))
			return RESP_REFUSED;
	}
	return p->args.buf.len > 0 ? RESP_REQUEST : RESP_NOTHING;
}

/* ---- an array of bulk strings --------------------------------------------- */

typedef enum Line { LINE_MORE, LINE_GOOD, LINE_BAD, LINE_ENDLESS } Line;

/* Parses the number after the first byte of the line at p->at. With LINE_GOOD, p->at is moved after the line. */
static Line
take_number(RespParser *p, Slice in, int64_t *number)
{
	const uint8_t *from = in.data + p->at + 1, *end = in.data + in.len, *digit;
	bool negative = from < end && *from == '-';
	uint64_t n = 0;

	digit = from += negative;
	while (digit < end && *digit >= '0' && *digit <= '9' && digit - from < 18)
		n = n * 10 + (uint64_t) (*digit++ - '0');
	if (digit < end && *digit != '\r') {
		digit = memchr(digit, '\r', (size_t) (end - digit));
		/* The line is not a number, so treat it as having no digits. */
		from = digit;
	}
	if (digit == NULL || digit == end)
		return in.len - p->at > RESP_LINE_MAX ? LINE_ENDLESS : LINE_MORE;
	if (end - digit < 2)
		return LINE_MORE;
	if (digit == from || (*from == '0' && (digit - from > 1 || negative)))
		return LINE_BAD;
	p->at = (size_t) (digit + 2 - in.data);
	*number = negative ? -(int64_t) n : (int64_t) n;
	return LINE_GOOD;
}

/* Returns the parser's result for a length that is incomplete or invalid, with the message `endless` or `bad`. */
static RespFound
no_number(Line line, const char *endless, const char *bad)
{
	if (line == LINE_MORE)
		return RESP_MORE;
	(void) status_fail(ST_PROTOCOL, "%s", line == LINE_ENDLESS ? endless : bad);
	return RESP_BROKEN;
}

static RespFound
begin_array(RespParser *p, Slice in)
{
	int64_t n;
	Line line = take_number(p, in, &n);

	if (line == LINE_GOOD && n > RESP_ARGS_MAX)
		line = LINE_BAD;
	if (line != LINE_GOOD)
		return no_number(line, "too big mbulk count string", "invalid multibulk length");
	p->missing = n;
	return n > 0 ? RESP_REQUEST : RESP_NOTHING;
}

/* Refuses the request if its next argument, of `len` bytes, exceeds a limit. */
static void
check_request_size(RespParser *p, int64_t len)
{
	if (resp_refusing(p))
		return;
	if ((uint64_t) len > p->max_value)
		refuse_request(p, ST_VALUE_TOO_LARGE);
	else if (p->at + (size_t) len > p->max_request)
		refuse_request(p, ST_BATCH_TOO_LARGE);
}

static RespFound
begin_string(RespParser *p, Slice in)
{
	int64_t n;
	size_t at = p->at;
	Line line;

	if (at == in.len)
		return RESP_MORE;
	line = take_number(p, in, &n);
	if (in.data[at] != '$' && (line == LINE_GOOD || line == LINE_BAD)) {
		(void) status_fail(ST_PROTOCOL, "expected '$', got '%c'", in.data[at] != 0 ? in.data[at] : '?');
		return RESP_BROKEN;
	}
	if (line == LINE_GOOD && (n < 0 || n > RESP_BULK_MAX))
		line = LINE_BAD;
	if (line != LINE_GOOD)
		return no_number(line, "too big bulk count string", "invalid bulk length");
	check_request_size(p, n);
	p->bulk = n + 2;
	return RESP_REQUEST;
}

/* Takes the bytes of the present argument. Returns false if they have not all arrived. */
static bool
take_string(RespParser *p, Slice in)
{
	size_t have = in.len - p->at;

	if (have < (uint64_t) p->bulk) {
		if (resp_refusing(p)) {
			p->at += have;
			p->bulk -= (int64_t) have;
		}
		return false;
	}
	if (!resp_refusing(p))
		(void) add_argument(p, in.data + p->at, (size_t) p->bulk - 2);
	p->at += (size_t) p->bulk;
	p->bulk = 0;
	p->missing--;
	return true;
}

static RespFound
parse_array(RespParser *p, Slice in)
{
	if (p->missing == 0) {
		RespFound f = begin_array(p, in);

		if (f != RESP_REQUEST)
			return f;
	}
	while (p->missing > 0) {
		if (p->bulk == 0) {
			RespFound f = begin_string(p, in);

			if (f != RESP_REQUEST)
				return f;
		}
		if (!take_string(p, in))
			return RESP_MORE;
	}
	return RESP_REQUEST;
}

/* ---- both ----------------------------------------------------------------- */

static RespFound
say_refused(const RespParser *p)
{
	if (p->refused == ST_VALUE_TOO_LARGE)
		(void) status_fail(p->refused, RESP_TOO_LONG);
	else if (p->refused == ST_BATCH_TOO_LARGE)
		(void) status_fail(p->refused, "request exceeds maximum allowed size of %zu bytes", p->max_request);
	return RESP_REFUSED;
}

/* Copy the arguments, so that there is room before each. */
static RespFound
set_apart(RespParser *p)
{
	Slice *arg = p->args.items;
	size_t n = ARRAY_COUNT(p->args), bytes = 0;

	for (size_t i = 0; i < n; i++)
		bytes += p->room + arg[i].len;
	buf_clear(&p->copies);
	if (buf_reserve(&p->copies, bytes) != ST_OK) {
		refuse_request(p, ST_OUT_OF_MEMORY);
		return RESP_REFUSED;
	}
	for (size_t i = 0; i < n; i++) {
		uint8_t *to = p->copies.data + p->copies.len + p->room;

		if (arg[i].len > 0)
			memcpy(to, arg[i].data, arg[i].len);
		p->copies.len += p->room + arg[i].len;
		arg[i].data = to;
	}
	return RESP_REQUEST;
}

RespFound
resp_parse(RespParser *p, Slice in, size_t *used)
{
	bool fresh = !resp_coming(p), words;
	RespFound found;

	*used = 0;
	if (fresh)
		begin_request(p);
	else if (p->start != (uintptr_t) in.data)
		rebase_arguments(p, in.data);
	p->start = (uintptr_t) in.data;
	if (in.len == 0)
		return RESP_MORE;
	/* The first byte of a request that is being discarded is gone, but only arrays are discarded. */
	words = p->missing == 0 && in.data[0] != '*';
	if (words) {
		p->has_had_inline = true;
		found = parse_words(p, in, used);
	} else {
		found = parse_array(p, in);
		if (found != RESP_MORE || resp_refusing(p))
			*used = p->at;
	}
	if (found == RESP_REQUEST && resp_refusing(p))
		found = say_refused(p);
	if (found == RESP_REQUEST && p->room > 1 && !words)
		found = set_apart(p);
	if (found != RESP_MORE)
		p->missing = 0;
	if (found != RESP_MORE || *used > 0)
		p->at = 0;
	return found;
}
