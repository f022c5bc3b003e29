/*
 * output_table.c - the format for people: columns aligned, or with \x one line a field.
 *
 * The first OUTPUT_TABLE_ROWS rows are held until their widths are known; those behind them are printed as they come.
 *
 * On a terminal whose size is known no line is longer than the window: what is longer than the window goes through a
 * pager, which moves sideways; else the widest columns are cut. Elsewhere, and with \x, every cell is whole.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <wchar.h>

#include "common/escape.h"
#include "fe_utils/output.h"

#define COLUMN_LEAST 4 /* a narrower one says nothing */
#define RULE_MAX 200 /* a line under a column of long values need not be as long as they are */

/* Code points of UTF-8 text: how wide it is taken to be where no terminal shows it. */
static size_t
text_width(const char *s, size_t len)
{
	size_t n = 0;

	for (size_t i = 0; i < len; i++)
		n += (s[i] & 0xc0) != 0x80;
	return n;
}

/* Columns of the character at p, whose length is *n. */
static size_t
char_width(const uint8_t *p, size_t left, size_t *n)
{
	uint32_t code = p[0];
	int width;

	*n = utf8_length(p, left);
	if (*n < 2) {
		*n = 1;
		return 1;
	}
	code &= 0xffu >> (*n + 1);
	for (size_t i = 1; i < *n; i++)
		code = code << 6 | (p[i] & 0x3f);
	width = wcwidth((wchar_t) code);
	return width < 0 ? 1 : (size_t) width;
}

/* Columns that it takes on a terminal: some characters take two, some none. In a locale of UTF-8. */
static size_t
terminal_width(const char *s, size_t len)
{
	size_t width = 0;

	for (size_t i = 0, n; i < len; i += n)
		width += char_width((const uint8_t *) s + i, len - i, &n);
	return width;
}

static size_t
width_of(const Output *o, const char *text)
{
	return o->tty ? terminal_width(text, strlen(text)) : text_width(text, strlen(text));
}

static Status
cell_append(Buf *b, const Cell *c)
{
	switch (c->kind) {
	case CELL_NONE:
		break;
	case CELL_BYTES:
		KV_TRY(escape_text(b, c->bytes));
		break;
	case CELL_UNSIGNED:
		KV_TRY(buf_printf(b, "%" PRIu64, c->u));
		break;
	case CELL_SIGNED:
		KV_TRY(buf_printf(b, "%" PRId64, c->i));
		break;
	}
	return buf_append(b, "", 1);
}

/* Text that has at most `room` columns, and blanks up to `width`. What is cut off is marked. */
static void
print_cell(Output *o, const char *text, size_t width, size_t room)
{
	size_t len = strlen(text), have = width_of(o, text);
	size_t at = 0, n, more;

	if (have <= room)
		fputs(text, o->file);
	else {
		for (have = 0; at < len; at += n, have += more) {
			more = char_width((const uint8_t *) text + at, len - at, &n);
			if (have + more >= room)
				break;
		}
		fwrite(text, 1, at, o->file);
		fputs(MB_CUR_MAX > 1 ? "\xe2\x80\xa6" : ">", o->file);
		have++;
		o->cut = true;
	}
	for (; have < width; have++)
		fputc(' ', o->file);
}

/* Room for the cells of column i: as wide as the column; of the last one, to the edge of the window. */
static size_t
room_of(const Output *o, int i)
{
	size_t used = 0;

	if (o->window == 0 || o->unpaged != NULL)
		return SIZE_MAX;
	if (i < o->column_count - 1)
		return o->width[i];
	for (int k = 0; k < i; k++)
		used += o->width[k] + 3;
	return used < o->window ? o->window - used : 1;
}

/* A row whose texts stand one behind the other at `text`; returns what is behind them. */
static const char *
print_row(Output *o, const char *text)
{
	for (int i = 0; i < o->column_count; i++) {
		if (i > 0)
			fputs(" | ", o->file);
		print_cell(o, text, i < o->column_count - 1 ? o->width[i] : 0, room_of(o, i));
		text += strlen(text) + 1;
	}
	fputc('\n', o->file);
	return text;
}

static const char *
print_expanded(Output *o, const char *text)
{
	size_t width = 0;

	fprintf(o->file, "-[ %" PRIu64 " ]-\n", ++o->shown);
	for (int i = 0; i < o->column_count; i++)
		width = strlen(o->columns[i]) > width ? strlen(o->columns[i]) : width;
	for (int i = 0; i < o->column_count; i++) {
		fprintf(o->file, "%-*s | %s\n", (int) width, o->columns[i], text);
		text += strlen(text) + 1;
	}
	return text;
}

/* Take from the widest columns until a line fits into the window. */
static void
fit_widths(Output *o)
{
	size_t total = 3 * (size_t) (o->column_count - 1);

	for (int i = 0; i < o->column_count; i++) {
		o->width[i] = o->width[i] < o->window ? o->width[i] : o->window;
		total += o->width[i];
	}
	for (; total > o->window; total--) {
		int widest = 0;

		for (int i = 1; i < o->column_count; i++)
			if (o->width[i] >= o->width[widest])
				widest = i;
		if (o->width[widest] <= COLUMN_LEAST)
			return;
		o->width[widest]--;
	}
}

/* Are there more lines than the window has? Two are for the number of rows and the prompt. */
static bool
is_long(const Output *o)
{
	size_t lines = o->expanded ? o->held_rows * ((size_t) o->column_count + 1) : o->held_rows + 2;

	return o->window_lines > 0 && lines + 2 > o->window_lines;
}

static void
print_heads(Output *o)
{
	for (int i = 0; i < o->column_count; i++) {
		if (i > 0)
			fputs(" | ", o->file);
		print_cell(o, o->columns[i], i < o->column_count - 1 ? o->width[i] : 0, room_of(o, i));
	}
	fputc('\n', o->file);
	for (int i = 0; i < o->column_count; i++) {
		if (i > 0)
			fputs("-+-", o->file);
		for (size_t k = 0; k < o->width[i] && k < RULE_MAX; k++)
			fputc('-', o->file);
	}
	fputc('\n', o->file);
}

static void
print_held(Output *o)
{
	const char *text = (const char *) o->held.data;

	if (!(is_long(o) && page_enter(o, false)) && o->window > 0 && !o->expanded)
		fit_widths(o);
	o->widths_fixed = true;
	if (!o->expanded)
		print_heads(o);
	for (size_t r = 0; r < o->held_rows; r++)
		text = o->expanded ? print_expanded(o, text) : print_row(o, text);
	o->held_rows = 0;
	buf_clear(&o->held);
}

void
table_begin(Output *o)
{
	o->widths_fixed = o->streams = o->cut = false;
	o->held_rows = 0;
	o->shown = 0;
}

void
output_stream(Output *o, const size_t *widths)
{
	if (o->now != FORMAT_TABLE)
		return;
	for (int i = 0; i < o->column_count; i++)
		o->width[i] = widths[i] > o->width[i] ? widths[i] : o->width[i];
	o->widths_fixed = o->streams = true;
	if (!o->expanded)
		print_heads(o);
}

/* One long cell must not push the other columns out of the window for all later rows. */
static void
grow_widths(Output *o, const char *text)
{
	size_t most = o->window > 0 ? o->window * 2 / (size_t) (o->column_count + 1) : SIZE_MAX;

	for (int i = 0; i < o->column_count - 1; i++, text += strlen(text) + 1) {
		size_t width = width_of(o, text) < most ? width_of(o, text) : most;

		o->width[i] = width > o->width[i] ? width : o->width[i];
	}
}

void
table_row(Output *o, const Cell *cells)
{
	size_t at = o->held.len;
	const char *text;

	for (int i = 0; i < o->column_count; i++) {
		if (cell_append(&o->held, &cells[i]) != ST_OK) {
			fprintf(stderr, "a row could not be shown: %s\n", status_detail());
			o->held.len = at;
			return;
		}
	}
	text = (const char *) o->held.data + at;
	if (o->streams)
		grow_widths(o, text);
	if (o->widths_fixed) {
		if (o->expanded)
			print_expanded(o, text);
		else
			print_row(o, text);
		buf_clear(&o->held);
		return;
	}
	for (int i = 0; i < o->column_count; i++) {
		size_t width = width_of(o, text);

		o->width[i] = width > o->width[i] ? width : o->width[i];
		text += strlen(text) + 1;
	}
	/* With \x nothing needs to be held, but to see whether it is for the pager. */
	if (++o->held_rows == OUTPUT_TABLE_ROWS || (o->expanded && (o->window_lines == 0 || is_long(o))))
		print_held(o);
}

void
table_end(Output *o)
{
	if (!o->widths_fixed && (!o->expanded || o->held_rows > 0))
		print_held(o);
}
