/*
 * csv.c - rows and cells of comma-separated text: RFC 4180, with any delimiter and any line ends.
 *
 * Other than in the RFC, spaces around a cell are dropped unless they are inside its quotes.
 *
 * kvctl load reads a file in pieces, and a quoted cell may contain line breaks. So a state machine, csv_cut(), first
 * finds the end of a row across pieces. Only a whole row is split into cells.
 *
 * common/csv_cell.c says what a cell holds.
 *
 * Pure.
 */
#include <stdlib.h>

#include "files.h"

bool
csv_cut(void *state, const char *p, size_t n, size_t *used)
{
	CsvCut *c = state;

	for (size_t i = 0; i < n; i++) {
		bool ends_row = p[i] == '\n' || p[i] == '\r';

		if (c->at == CSV_QUOTED) {
			const char *quote = memchr(p + i, '"', n - i);

			if (quote == NULL)
				return false;
			i = (size_t) (quote - p);
			c->at = CSV_QUOTE;
		} else if (c->at == CSV_BREAK) {
			/* An LF that follows a CR belongs to the same line end. */
			*used = i + (p[i] == '\n');
			c->at = CSV_START;
			return true;
		} else if (p[i] == '"' && c->at != CSV_PLAIN)
			/* This is an opening quote, or the second of a doubled one. */
			c->at = CSV_QUOTED;
		else if (p[i] == '\n') {
			*used = i + 1;
			c->at = CSV_START;
			return true;
		} else if (p[i] != ' ' || c->at != CSV_START || c->delimiter == ' ')
			c->at = ends_row ? CSV_BREAK : p[i] == c->delimiter ? CSV_START : CSV_PLAIN;
	}
	return false;
}

static Status
add_cell(CsvRow *row, size_t from)
{
	if (row->n == CSV_COLUMNS_MAX)
		return status_fail(ST_USAGE, "more than %d columns", CSV_COLUMNS_MAX);
	if (row->n == row->cap) {
		size_t cap = row->cap * 2 + 16;
		kv_bytes *cell = realloc(row->cell, cap * sizeof *cell);

		if (cell == NULL)
			return status_fail(ST_OUT_OF_MEMORY, "out of memory for %zu cells", cap);
		row->cell = cell;
		row->cap = cap;
	}
	row->cell[row->n++] = (kv_bytes){ row->text.data + from, row->text.len - from };
	return ST_OK;
}

/* Appends the cell that begins with a quote at *p to row->text, and moves *p past the closing quote. */
static Status
quoted_cell(CsvRow *row, const char **p, const char *end)
{
	const char *at = *p + 1;

	for (;;) {
		const char *quote = memchr(at, '"', (size_t) (end - at));

		if (quote == NULL)
			return status_fail(ST_USAGE, "the quote that opens a cell is never closed");
		KV_TRY(buf_append(&row->text, at, (size_t) (quote - at)));
		at = quote + 1;
		if (at == end || *at != '"')
			break;
		KV_TRY(buf_append(&row->text, "\"", 1));
		at++;
	}
	*p = at;
	return ST_OK;
}

/* Skips spaces. Those around a cell are not part of it, unless they are inside its quotes. */
static const char *
skip_blanks(const char *p, const char *end, char delimiter)
{
	while (p < end && *p == ' ' && delimiter != ' ')
		p++;
	return p;
}

/* Appends the cell that begins at *p to row->text, and moves *p past it. */
static Status
one_cell(CsvRow *row, const char **p, const char *end, char delimiter)
{
	const char *start = skip_blanks(*p, end, delimiter);
	const char *stop;

	if (start < end && *start == '"') {
		KV_TRY(quoted_cell(row, &start, end));
		*p = skip_blanks(start, end, delimiter);
		if (*p == end || **p == delimiter)
			return ST_OK;
		return status_fail(
			ST_USAGE,
			"there is text after the closing quote of cell %zu; write a quote within a cell twice, "
			"and the whole cell in quotes",
			row->n + 1);
	}
	stop = memchr(start, delimiter, (size_t) (end - start));
	stop = stop != NULL ? stop : end;
	*p = stop;
	while (stop > start && stop[-1] == ' ')
		stop--;
	return buf_append(&row->text, start, (size_t) (stop - start));
}

Status
csv_split(CsvRow *row, const char *text, size_t len, char delimiter)
{
	const char *p = text;
	const char *end;

	len -= len > 0 && text[len - 1] == '\n';
	len -= len > 0 && text[len - 1] == '\r';
	end = text + len;
	row->n = 0;
	buf_clear(&row->text);
	/* Reserve all room now: cells point into this buffer, so it must not move. */
	KV_TRY(buf_reserve(&row->text, len + 1));
	for (;;) {
		size_t from = row->text.len;

		KV_TRY(one_cell(row, &p, end, delimiter));
		KV_TRY(add_cell(row, from));
		if (p == end)
			return ST_OK;
		p++;
	}
}

size_t
csv_width(const CsvRow *row)
{
	size_t n = row->n;

	while (n > 0 && row->cell[n - 1].len == 0)
		n--;
	return n;
}

bool
csv_find_delimiters(Slice text, char found[sizeof CSV_DELIMITERS])
{
	bool quoted = false, may_open = true, has_cell = false;

	memset(found, 0, sizeof CSV_DELIMITERS);
	for (size_t i = 0; i < text.len; i++) {
		char c = (char) text.data[i];
		bool was_quoted = quoted;
		bool ends_row = !quoted && (c == '\n' || c == '\r');
		bool separates = !quoted && c != '\0' && strchr(CSV_DELIMITERS, c) != NULL;

		if (ends_row && has_cell)
			return true;
		if (c == '"' && (quoted || may_open))
			quoted = !quoted;
		else if (separates && strchr(found, c) == NULL)
			found[strlen(found)] = c;
		else if (!separates && !ends_row && c != ' ')
			has_cell = true;
		/* A quote right after a closing quote opens again, because the two are one doubled quote. */
		may_open = separates || ends_row || (may_open && c == ' ') || (was_quoted && !quoted);
	}
	return false;
}

void
csv_row_free(CsvRow *row)
{
	free(row->cell);
	buf_free(&row->text);
	*row = (CsvRow){ 0 };
}
