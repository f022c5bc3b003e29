/*
 * records.c - the records of a file, whatever its form.
 *
 * kvctl load reads keys with their values, the *records*, through this file, whether the *form* is TSV, CSV or JSON
 * (files.h). A spreadsheet's TSV differs from a dump in byte-order marks, headings and quoted line breaks. Where the
 * bytes could mean either, the user has to decide, since a wrong guess would store wrong keys.
 */
#include <strings.h>

#include "kvctl.h"

bool
form_of_name(const char *path, Form *out)
{
	static const struct {
		const char *end;
		Form form;
	} ends[] = {
		{ ".json", FORM_JSON }, { ".jsonl", FORM_JSON }, { ".ndjson", FORM_JSON },
		{ ".csv", FORM_CSV },   { ".tsv", FORM_TSV },
	};
	size_t len = path != NULL ? strlen(path) : 0;

	for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
		size_t n = strlen(ends[i].end);

		if (len > n && strcasecmp(path + len - n, ends[i].end) == 0) {
			*out = ends[i].form;
			return true;
		}
	}
	return false;
}

static size_t
count_tabs(Slice s)
{
	size_t n = 0;

	for (size_t i = 0; i < s.len; i++)
		n += s.data[i] == '\t';
	return n;
}

/* Examines the start of a TSV file. A single "line" with a CR and several tabs means that lines end with CR alone. */
static Status
begin_tsv(Lines *l)
{
	size_t want = 1;
	const uint8_t *newline;
	Slice s;

	do {
		KV_TRY(lines_ahead(l, want, &s));
		newline = s.len > 0 ? memchr(s.data, '\n', s.len) : NULL;
		want = s.len + 1;
	} while (!l->eof && newline == NULL && s.len < (64u << 10));
	l->old_ends = newline == NULL && s.len > 0 && memchr(s.data, '\r', s.len) != NULL && count_tabs(s) > 1;
	return ST_OK;
}

/* Returns USAGE if a cell seems to continue on the next line: it opens a quote, and that line has no tab. */
static Status
doubt_break(Lines *l, const char *line, size_t len)
{
	const char *tab = memchr(line, '\t', len);
	const uint8_t *end;
	Slice next;

	if (tab == NULL || tab + 1 == line + len || tab[1] != '"' ||
		(tab + 2 < line + len && line[len - 1] == '"'))
		return ST_OK;
	next = slice_of(l->buf.data + l->at,
					/* Use only what is buffered, because reading more would move `line`. */
					l->buf.len - l->at);
	end = next.len > 0 ? memchr(next.data, '\n', next.len) : NULL;
	if (end == NULL || end == next.data || memchr(next.data, '\t', (size_t) (end - next.data)) != NULL)
		return ST_OK;
	return status_fail(
		ST_USAGE, "a quote opens here, and the next line has no TAB: use --csv if this is a cell with a line "
				  "break");
}

/* Returns true for a line of spaces, or a spreadsheet's empty row. Spaces before a tab are a key, as dump writes it. */
static bool
is_blank_line(const char *line, size_t len)
{
	size_t i = 0;

	while (i < len && (line[i] == ' ' || (line[i] == '\t' && line[0] == '\t')))
		i++;
	return i == len;
}

/* Returns true for a line without a value that an empty row follows. dump writes no empty rows. */
static bool
is_title(const Lines *l, const char *line, size_t len)
{
	const char *next = (const char *) l->buf.data + l->at;
	const char *end = l->at < l->buf.len ? memchr(next, '\n', l->buf.len - l->at) : NULL;

	return line[len - 1] == '\t' && end != NULL &&
		   is_blank_line(next, (size_t) (end - next) - (end > next && end[-1] == '\r'));
}

static Status
tsv_next(Records *r, bool first, bool skip, Record *out, bool *found)
{
	Lines *l = &r->lines;
	const char *line;
	size_t len;
	bool cr;

	do {
		KV_TRY(lines_next(l, &line, &len));
		*found = line != NULL;
		if (line == NULL)
			return ST_OK;
		cr = len > 0 && line[len - 1] == '\r';
		len -= cr;
	} while (is_blank_line(line, len));
	*out = (Record){ 0 };
	/* dump writes no byte-order mark, so such a file comes from a spreadsheet, and may have any heading. */
	if (first && !r->form_is_sure && (l->decoder.marked || tsv_is_heading(slice_of(line, len))))
		return status_fail(ST_USAGE,
						   "is this line a heading? Use --header if it names the columns, --tsv if it is a "
						   "record");
	if (first && !r->form_is_sure && is_title(l, line, len))
		return status_fail(
			ST_USAGE, "is this line a title? Remove it, or use --tsv if it is a key with an empty value");
	if (skip)
		return ST_OK;
	if (!r->form_is_sure) {
		KV_TRY(tsv_doubt(line, len, cr || l->decoder.marked));
		KV_TRY(doubt_break(l, line, len));
	}
	return tsv_parse(line, len, &r->memory, out);
}

static Status
next_of_form(Records *r, bool skip, Record *out, bool *found)
{
	bool begun = r->begun;

	r->begun = true;
	if (r->form == FORM_JSON)
		return json_next(&r->json, &r->lines, skip, &r->memory, out, found);
	if (r->form == FORM_CSV)
		return csv_next(&r->table, &r->lines, &r->csv, skip, &r->memory, out, found);
	if (!begun)
		KV_TRY(begin_tsv(&r->lines));
	return tsv_next(r, !begun, skip, out, found);
}

Status
records_next(Records *r, bool skip, Record *out, bool *found)
{
	KV_TRY(next_of_form(r, skip, out, found));
	/* A further mark begins a file that was appended. A dump in CSV has a mark, too, and may have any key. */
	if (*found && !skip && r->form != FORM_JSON && r->lines.decoder.marked &&
		(r->form == FORM_CSV ? slice_eq(slice_kv(out->key), slice_str("\uFEFFkey"))
							 : slice_has_prefix(slice_kv(out->key), slice_str("\uFEFF"))))
		return status_fail(ST_USAGE, "another file begins here: load each file by itself");
	return ST_OK;
}

void
record_buf_free(RecordBuf *b)
{
	buf_free(&b->key);
	buf_free(&b->value);
	buf_free(&b->name);
	item_memory_free(&b->item);
}

void
records_free(Records *r)
{
	lines_free(&r->lines);
	csv_table_free(&r->table);
	record_buf_free(&r->memory);
}
