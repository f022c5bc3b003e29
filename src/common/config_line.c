/*
 * config_line.c - the lines of a settings file.
 *
 *   line    = [ name "=" value ] [ "#" anything ]      blanks (space, tab, CR) between are free
 *   value   = "'" { any byte but "'" | "''" } "'"  |  '"' { any byte but '"' | '""' } '"'
 *           | bytes up to "#" or the line's end
 *
 * A "#" directly behind a plain value is marked in ConfigLine.glued: in a text it may be meant as a part of it.
 * No-break and zero-width spaces, which text copied from a web page has, count as blanks.
 *
 * Pure.
 */
#include <string.h>

#include "config_internal.h"

size_t
config_blank_length(Slice s, bool at_end)
{
	/* U+00A0, U+202F, U+2007 (no-break), U+2009 (thin), U+3000 (ideographic), U+200B and U+FEFF (zero-width) */
	static const char *const blanks[] = { " ", "\t", "\r", "\xc2\xa0", "\xe2\x80\xaf", "\xe2\x80\x87", "\xe2\x80\x89",
		"\xe3\x80\x80", "\xe2\x80\x8b", "\xef\xbb\xbf" };

	for (size_t i = 0; i < sizeof blanks / sizeof blanks[0]; i++) {
		size_t n = strlen(blanks[i]);

		if (s.len >= n && memcmp(s.data + (at_end ? s.len - n : 0), blanks[i], n) == 0)
			return n;
	}
	return 0;
}

static Slice
trim(Slice s)
{
	size_t n;

	while ((n = config_blank_length(s, false)) > 0)
		s = slice_of(s.data + n, s.len - n);
	while ((n = config_blank_length(s, true)) > 0)
		s.len -= n;
	return s;
}

/* Cut s before the first `c`; s unchanged when there is none. */
static Slice
before(Slice s, char c)
{
	const uint8_t *p = s.len > 0 ? memchr(s.data, c, s.len) : NULL;

	return p != NULL ? slice_of(s.data, (size_t) (p - s.data)) : s;
}

/* The value begins with its quote, ' or ". */
static Status
quoted_value(Slice s, ConfigLine *line)
{
	uint8_t quote = s.data[0];
	size_t n = 0, i;

	for (i = 1; i < s.len; i++) {
		if (s.data[i] == quote) {
			if (i + 1 == s.len || s.data[i + 1] != quote)
				break;
			i++;
		}
		if (n + 1 == sizeof line->value)
			return status_fail(ST_BAD_SETTING, "the value of \"%s\" is longer than %zu bytes", line->name,
				sizeof line->value - 1);
		line->value[n++] = (char) s.data[i];
	}
	if (i == s.len)
		return status_fail(ST_BAD_SETTING, "the value of \"%s\" has no closing quote", line->name);
	line->value[n] = '\0';
	s = trim(before(slice_after(s, i + 1), '#'));
	if (s.len > 0)
		return status_fail(ST_BAD_SETTING, "unexpected text after the value of \"%s\"", line->name);
	return ST_OK;
}

static Status
plain_value(Slice s, ConfigLine *line)
{
	Slice value = before(s, '#');

	line->glued = value.len > 0 && value.len < s.len && config_blank_length(value, true) == 0;
	s = trim(value);
	if (s.len >= sizeof line->value)
		return status_fail(ST_BAD_SETTING, "the value of \"%s\" is longer than %zu bytes", line->name,
			sizeof line->value - 1);
	if (s.len == 0)
		return status_fail(ST_BAD_SETTING, "\"%s\" has no value (an empty one is written '')", line->name);
	memcpy(line->value, s.data, s.len);
	line->value[s.len] = '\0';
	return ST_OK;
}

static Status
assignment(Slice s, ConfigLine *line)
{
	Slice left = before(s, '=');
	Slice name = trim(left);

	if (left.len == s.len || name.len == 0 || memchr(name.data, '#', name.len) != NULL)
		return status_fail(ST_BAD_SETTING, "expected name = value%s", config_advice(name));
	if (name.len >= sizeof line->name)
		return status_fail(ST_BAD_SETTING, "unknown setting \"%.*s...\"", (int) sizeof line->name,
			(const char *) name.data);
	memcpy(line->name, name.data, name.len);
	line->name[name.len] = '\0';
	s = trim(slice_after(s, left.len + 1));
	line->glued = false;
	return s.len > 0 && (s.data[0] == '\'' || s.data[0] == '"') ? quoted_value(s, line) : plain_value(s, line);
}

static Status
check_line_ends(const Slice *rest)
{
	const uint8_t *cr = rest->len > 0 ? memchr(rest->data, '\r', rest->len) : NULL;

	if (cr != NULL && cr + 1 < rest->data + rest->len && memchr(rest->data, '\n', rest->len) == NULL)
		return status_fail(ST_BAD_SETTING, "the lines end with CR alone; save the file with LF or CRLF as line ends");
	return ST_OK;
}

Status
config_line_next(Slice *rest, ConfigLine *line, bool *found)
{
	*found = false;
	if (line->number == 0 && check_line_ends(rest) != ST_OK) {
		line->number = 1;
		return ST_BAD_SETTING;
	}
	while (rest->len > 0) {
		Slice s = before(*rest, '\n');

		*rest = slice_after(*rest, s.len < rest->len ? s.len + 1 : s.len);
		line->number++;
		if (memchr(s.data, '\0', s.len) != NULL)
			return status_fail(ST_BAD_SETTING, "the line has a NUL byte in it");
		s = trim(s);
		if (s.len == 0 || s.data[0] == '#')
			continue;
		*found = true;
		return assignment(s, line);
	}
	return ST_OK;
}
