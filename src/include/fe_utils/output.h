/*
 * output.h - results of a program as text: for people, for files, for other programs. kvctl and the offline tools.
 */
#ifndef FE_UTILS_OUTPUT_H
#define FE_UTILS_OUTPUT_H

#include <stdio.h>

#include "common/bytes.h"
#include "fe_utils/terminal.h"

#define OUTPUT_FORMATS "table, json, csv, tsv or raw"

typedef enum Format { FORMAT_AUTO, FORMAT_TABLE, FORMAT_JSON, FORMAT_CSV, FORMAT_TSV, FORMAT_RAW } Format;

typedef enum CellKind { CELL_NONE, CELL_BYTES, CELL_UNSIGNED, CELL_SIGNED } CellKind;

typedef struct Cell {
	CellKind kind;
	Slice bytes;
	uint64_t u;
	int64_t i;
} Cell;

/* b: a Slice, or kv_bytes */
#define CELL_OF_BYTES(b) ((Cell){ .kind = CELL_BYTES, .bytes = slice_of((b).data, (b).len) })
#define CELL_OF_STR(s) ((Cell){ .kind = CELL_BYTES, .bytes = slice_str(s) })
#define CELL_OF_U64(n) ((Cell){ .kind = CELL_UNSIGNED, .u = (n) })
#define CELL_OF_I64(n) ((Cell){ .kind = CELL_SIGNED, .i = (n) })

#define OUTPUT_COLUMNS_MAX 20
#define OUTPUT_TABLE_ROWS 1000 /* rows whose widths make the columns of a table; later ones may stick out */

/*
 * Where results go. table: aligned, bytes with C escapes. json: one object a line, see escape_json(). csv: RFC 4180,
 * see csv_write_cell(). tsv: fields with C escapes, no head: unambiguous. raw: bytes as they are, fields between
 * tabs, lines ended by newlines; a single value alone, with a newline only on a terminal and among the results of
 * a script. On a terminal all formats but raw escape control characters.
 */
typedef struct Output {
	FILE *file;
	bool tty;
	size_t window, window_lines; /* of the terminal; 0: not known, nothing is cut or paged */
	/* Where what is longer than the window goes instead, NULL: nowhere; may be NULL. wrap: long lines, too. */
	FILE *(*page)(bool wrap);
	void (*page_end)(FILE *f);
	const char *whole;        /* how to see what was cut, for the person who reads it */
	Format format;            /* as asked */
	bool expanded;            /* table: one line a field */
	bool session;             /* one of many results: a raw value is ended by a newline here too */
	/* of the result under way */
	Format now;
	const char *columns[OUTPUT_COLUMNS_MAX];
	int column_count;
	uint64_t rows;
	bool widths_fixed;
	bool streams;             /* output_stream() */
	size_t width[OUTPUT_COLUMNS_MAX];
	Buf held;                 /* table: text of the cells of held rows, each ended by NUL */
	size_t held_rows;
	uint64_t shown;           /* rows */
	bool cut;                 /* a cell was wider than there is room */
	FILE *unpaged;            /* what file was before the pager; NULL: no pager */
	Buf line;
} Output;

/* Are rows printed as a table, for a person? */
static inline bool
output_is_table(const Output *o)
{
	return o->format == FORMAT_TABLE || (o->format == FORMAT_AUTO && o->tty);
}

/* For results that cannot be asked for again, such as a popped job: from now on nothing is cut or paged. */
static inline void
output_keep_whole(Output *o)
{
	o->window = o->window_lines = 0;
}

/* Rows with these names. Default format: table on a terminal, otherwise tsv. */
void output_begin(Output *o, int n, const char *const *columns);
/*
 * After output_begin(), for rows that come over time: a table prints its heading now, and holds back no row. Its
 * columns have at least these widths, and grow with their cells.
 */
void output_stream(Output *o, const size_t *widths);
void output_row(Output *o, const Cell *cells);
/* footer: table on a terminal says how many rows. */
void output_end(Output *o, bool footer);
/* One fact. table: shown (may be NULL: the cell). Default format: table on a terminal, otherwise tsv. */
void output_fact(Output *o, const char *name, Cell cell, const char *shown);
/* One value; default format: table on a terminal, otherwise raw. */
void output_value(Output *o, Slice key, Slice value);
/* Did the file refuse something? Then there is no use in going on. */
static inline bool
output_lost(const Output *o)
{
	return ferror(o->file) != 0;
}
void output_free(Output *o);
KV_CHECK Status format_parse(const char *name, Format *out);
const char *format_name(Format f);
/* Between output.c and output_table.c: */
void table_row(Output *o, const Cell *cells);
void table_end(Output *o);
void table_begin(Output *o);
/* From here on to the pager, if there is one; false: there is none. Leave it in any case. */
bool page_enter(Output *o, bool wrap);
void page_leave(Output *o);

#endif
