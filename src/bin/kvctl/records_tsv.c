/*
 * records_tsv.c - KEY TAB VALUE, one line a record, with C escapes (escape.c). Spends its time in memchr.
 *
 * Spreadsheets write tab-separated text, too, with quotes around some cells, and people write paths in it. What is
 * in doubt is refused, unless the user has said that the file is of this form: a line is stored as it was meant, or
 * not at all. tsv_write() escapes the first byte of what would be in doubt.
 */
#include <ctype.h>
#include <strings.h>

#include "common/integer.h"
#include "kvctl.h"

/* A field without escapes is used where it stands. */
static Status
field(const char *text, size_t len, Buf *memory, kv_bytes *out)
{
	*out = (kv_bytes){ text, len };
	if (memchr(text, '\\', len) == NULL)
		return ST_OK;
	buf_clear(memory);
	KV_TRY(unescape(memory, text, len));
	*out = (kv_bytes){ memory->data, memory->len };
	return ST_OK;
}

Status
tsv_parse(const char *line, size_t len, RecordBuf *memory, Record *out)
{
	const char *tab = memchr(line, '\t', len);
	size_t key_len = tab != NULL ? (size_t) (tab - line) : 0;

	*out = (Record){ 0 };
	if (tab == NULL)
		return status_fail(ST_USAGE, "no TAB between key and value%s", line[0] == '{' || line[0] == '['
			? "; if this is JSON, use --json" : memchr(line, ',', len) != NULL || memchr(line, ';', len) != NULL
			? "; if this is CSV, use --csv" : "");
	if (memchr(tab + 1, '\t', len - key_len - 1) != NULL)
		return status_fail(ST_USAGE, "more than one TAB; within a key or value write \\t; if this is a table of "
			"several columns, use --csv; to load what scan --with-version prints, give both --format json");
	if (key_len == 0)
		return status_fail(ST_USAGE, "the key is empty");
	KV_TRY(field(line, key_len, &memory->key, &out->key));
	return field(tab + 1, len - key_len - 1, &memory->value, &out->value);
}

/* --- doubts ---------------------------------------------------------------------------------- */

/* "..." as a spreadsheet writes it: quotes within are doubled, and *doubled says that there are any. */
static bool
is_quoted(Slice s, bool *doubled)
{
	*doubled = false;
	if (s.len < 2 || s.data[0] != '"' || s.data[s.len - 1] != '"')
		return false;
	for (size_t i = 1; i + 1 < s.len; i++) {
		if (s.data[i] != '"')
			continue;
		if (i + 2 >= s.len || s.data[++i] != '"')
			return false;
		*doubled = true;
	}
	return true;
}

/* C:\new\table: single backslashes, each before a name, and nothing that no name of Windows has. */
static bool
is_path(Slice s)
{
	if (s.len < 5 || !isalpha(s.data[0]) || s.data[1] != ':' || s.data[2] != '\\' || !utf8_valid(s))
		return false;
	for (size_t i = 2; i < s.len; i++) {
		const uint8_t *p = s.data + i;

		if (strchr(":*?\"<>|", *p) != NULL)
			return false;
		if (*p != '\\')
			continue;
		if (i + 2 >= s.len || !isalnum(p[1]) || !(isalnum(p[2]) || strchr("_-.\\", p[2]) != NULL))
			return false;
		if (p[1] == 'x' && (p[2] == '0' || p[2] == '1')) /* a control character, as dump writes it */
			return false;
	}
	return true;
}

static bool
is_figure(Slice s)
{
	for (size_t i = 0; i < s.len; i++)
		if (strchr("0123456789.,-+", s.data[i]) == NULL || s.data[i] == '\0')
			return false;
	return true;
}

bool
is_summary(Slice value)
{
	char start[16];

	if (value.len == 0 || value.data[0] != '(' || value.data[value.len - 1] != ')')
		return false;
	for (int type = KV_TYPE_HASH; type <= KV_TYPE_JSON; type++) {
		size_t n = (size_t) snprintf(start, sizeof start, "(%s, ", kv_type_name(type));
		uint64_t count;

		if (slice_has_prefix(value, slice_str(start)))
			return integer_parse_u64(slice_of(value.data + n, value.len - n - 1), &count);
	}
	return false;
}

static Status
doubt_path(Slice s, const char *what)
{
	if (!is_path(s))
		return ST_OK;
	return status_fail(ST_USAGE, "the %s looks like a path, but \\ begins an escape here, such as \\n and \\t: "
		"write each \\ twice, or use --tsv if you mean the escapes", what);
}

Status
tsv_doubt(const char *line, size_t len, bool of_sheet)
{
	const char *tab = memchr(line, '\t', len);
	Slice key = slice_of(line, tab != NULL ? (size_t) (tab - line) : len);
	Slice value = tab != NULL ? slice_of(tab + 1, len - key.len - 1) : slice_of(NULL, 0);
	bool key_doubled, value_doubled;
	bool key_quoted = is_quoted(key, &key_doubled);
	bool value_quoted = is_quoted(value, &value_doubled);

	/* Some programs quote all cells, some all but numbers. */
	key_quoted = key_quoted && (of_sheet || key_doubled || value_quoted || is_figure(value));
	value_quoted = value_quoted && (of_sheet || value_doubled || key_quoted);
	if (key_quoted || value_quoted)
		return status_fail(ST_USAGE, "the %s is in quotes: use --csv if a spreadsheet put them there, --tsv if "
			"they are part of it", key_quoted ? "key" : "value");
	if (is_summary(value))
		return status_fail(ST_USAGE, SUMMARY_DOUBT ": copy collections with dump --json, or use --tsv to store "
			"this text");
	KV_TRY(doubt_path(key, "key"));
	return doubt_path(value, "value");
}

bool
tsv_is_heading(Slice line)
{
	static const char heading[] = "key\tvalue";

	return line.len == strlen(heading) && strncasecmp((const char *) line.data, heading, line.len) == 0;
}

/* --- writing --------------------------------------------------------------------------------- */

/* Write the character at `at` as \xHH for each byte, unless an escape begins there. */
static Status
escape_first(Buf *out, size_t at)
{
	if (at == out->len || out->data[at] == '\\' || out->data[at] == '\t')
		return ST_OK;
	for (size_t n = utf8_length(out->data + at, out->len - at); n > 0; n--, at += 4) {
		char hex[5];

		snprintf(hex, sizeof hex, "\\x%02x", out->data[at]);
		KV_TRY(buf_reserve(out, 3));
		memmove(out->data + at + 4, out->data + at + 1, out->len - at - 1);
		memcpy(out->data + at, hex, 4);
		out->len += 3;
	}
	return ST_OK;
}

/* As escape_tsv(), but bytes that are not UTF-8 are escaped, too, so that the file is text. */
static Status
write_field(Buf *out, Slice field)
{
	while (field.len > 0) {
		size_t valid = 0, n = 1;

		while (valid < field.len && n > 0) {
			n = field.data[valid] < 0x80 ? 1 : utf8_length(field.data + valid, field.len - valid);
			valid += n;
		}
		KV_TRY(escape_tsv(out, slice_of(field.data, valid)));
		if (valid < field.len)
			KV_TRY(escape_hex(out, field.data[valid++]));
		field = slice_after(field, valid);
	}
	return ST_OK;
}

Status
tsv_write(Buf *out, const Record *r)
{
	size_t start = out->len;
	size_t value;

	KV_TRY(write_field(out, slice_kv(r->key)));
	KV_TRY(buf_append(out, "\t", 1));
	value = out->len;
	KV_TRY(write_field(out, slice_kv(r->value)));
	if (tsv_doubt((const char *) out->data + start, out->len - start, false) != ST_OK) {
		KV_TRY(escape_first(out, value));
		KV_TRY(escape_first(out, start));
	} else if (slice_has_prefix(slice_kv(r->key), slice_str(TEXT_MARK)) ||
		(start == 0 && tsv_is_heading(slice_buf(out)))) /* a file begins with no byte-order mark, and no heading */
		KV_TRY(escape_first(out, start));
	return buf_append(out, "\n", 1);
}
