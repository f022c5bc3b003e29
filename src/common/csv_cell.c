/*
 * csv_cell.c - writes and reads one cell of a CSV table, for dumps and for the results of all tools. Pure.
 *
 * Keys and values may be any bytes, and a dump has to load unchanged. But CSV is text, and a spreadsheet runs a cell
 * such as =A1 as a formula. So two kinds of cells are escaped, and reading undoes exactly that:
 *
 * - Bytes that are not UTF-8, or have control characters other than tabs and line breaks, become {"base64":"..."}.
 * - Text gets a leading ' if it begins with = + - @, a tab, a line break or {"base64":", also after apostrophes of
 *   its own. A plain negative number gets none.
 *
 * Reading also takes ="007" as 007, because other programs write that to make a spreadsheet keep the zeros.
 */
#include "common/csv_cell.h"

#include <string.h>

#include "common/escape.h"

#define BASE64_HEAD "{\"base64\":\""

/*
 * Returns whether a spreadsheet would compute this text, or csv_read_cell() would decode it. Full-width signs count
 * too, because Japanese spreadsheets accept them.
 */
static bool
begins_special(Slice s)
{
	static const char *const signs[] = { "\xef\xbc\x9d", "\xef\xbc\x8b", "\xef\xbc\x8d", "\xef\xbc\xa0",
										 BASE64_HEAD };

	if (s.len > 0 && s.data[0] != 0 && strchr("=+-@\t\r\n", s.data[0]) != NULL)
		return true;
	for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++)
		if (slice_has_prefix(s, slice_str(signs[i])))
			return true;
	return false;
}

static Slice
behind_apostrophes(Slice s)
{
	while (s.len > 0 && s.data[0] == '\'')
		s = slice_of(s.data + 1, s.len - 1);
	return s;
}

/* Returns whether `s` is a plain negative number such as -5 or -0.5, which a spreadsheet shows unchanged. */
static bool
is_negative_number(Slice s)
{
	size_t digits = 0, points = 0;

	for (size_t i = 1; i < s.len; i++) {
		if (s.data[i] == '.' && digits > 0 && i + 1 < s.len)
			points++;
		else if (s.data[i] < '0' || s.data[i] > '9')
			return false;
		else
			digits++;
	}
	return s.len > 1 && s.data[0] == '-' && points <= 1;
}

static bool
is_text(Slice s)
{
	for (size_t i = 0; i < s.len; i++)
		if (s.data[i] < 0x20 && s.data[i] != '\t' && s.data[i] != '\n' && s.data[i] != '\r')
			return false;
	return utf8_valid(s);
}

Status
csv_write_base64(Buf *out, Slice bytes)
{
	KV_TRY(buf_append(out, "\"{\"\"base64\"\":\"\"", 15));
	KV_TRY(base64_encode(out, bytes));
	return buf_append(out, "\"\"}\"", 4);
}

Status
csv_write_cell(Buf *out, Slice bytes)
{
	const uint8_t *p = bytes.data;
	const uint8_t *end = p + bytes.len;
	bool quote = bytes.len == 0 || p[0] == ' ' || end[-1] == ' ';

	if (!is_text(bytes))
		return csv_write_base64(out, bytes);
	for (size_t i = 0; i < bytes.len && !quote; i++)
		/* Quote any common delimiter, because other programs may assume another one. */
		quote = p[i] < 0x20 || strchr(",;|\"", p[i]) != NULL;
	if (quote)
		KV_TRY(buf_append(out, "\"", 1));
	if (begins_special(behind_apostrophes(bytes)) && !is_negative_number(bytes))
		KV_TRY(buf_append(out, "'", 1));
	while (p < end) {
		const uint8_t *inner = memchr(p, '"', (size_t) (end - p));
		const uint8_t *stop = inner != NULL ? inner + 1 : end;

		KV_TRY(buf_append(out, p, (size_t) (stop - p)));
		if (inner != NULL)
			KV_TRY(buf_append(out, "\"", 1));
		p = stop;
	}
	return quote ? buf_append(out, "\"", 1) : ST_OK;
}

Status
csv_read_cell(Slice cell, Buf *memory, Slice *out)
{
	Slice s = cell;
	size_t head = strlen(BASE64_HEAD);

	*out = cell;
	if (s.len >= 3 && s.data[0] == '=' && s.data[1] == '"' &&
		memchr(s.data + 2, '"', s.len - 2) == s.data + s.len - 1) {
		s = slice_of(s.data + 2, s.len - 3);
		*out = s;
	}
	if (s.len > 0 && s.data[0] == '\'' && begins_special(behind_apostrophes(s))) {
		*out = slice_of(s.data + 1, s.len - 1);
		return ST_OK;
	}
	if (slice_has_prefix(s, slice_str(BASE64_HEAD)) && s.len >= head + 2 &&
		memcmp(s.data + s.len - 2, "\"}", 2) == 0) {
		buf_clear(memory);
		KV_TRY(base64_decode(memory, (const char *) s.data + head, s.len - head - 2));
		*out = slice_buf(memory);
	}
	return ST_OK;
}
