/*
 * files.h - files that kvctl reads and writes for its user. doc/kvctl.md describes their forms.
 *
 * kvctl load and dump move keys and values, the *records*, between a server and files in TSV, CSV or JSON, the
 * *forms*. Input often comes from spreadsheets. A wrong guess at its encoding, delimiter or heading would silently
 * store wrong records, so input that does not say them needs an option.
 *
 * lines.c             a file's text, piece by piece: all reading goes through it
 * csv.c               rows, cells and delimiter of a table                           pure
 * records_tsv.c records_json.c records_csv.c    records of one form
 * records.c           records of a file of any form
 * temporary.c         a file without a name, for a pipe that has to be read twice
 * outfile.c           a file being written: the old one, or the whole new one
 * load.c dump.c       the commands
 */
#ifndef FILES_H
#define FILES_H

#include <stdio.h>

#include "common/bytes.h"
#include "common/csv_cell.h"
#include "common/escape.h"
#include "common/item.h"
#include "common/text.h"
#include "kv.h"

/* The size of a buffer for a path, which is as long as Linux allows a path to be. */
#define CTL_PATH_MAX 4096

/* --- lines.c --------------------------------------------------------------------------------- */

/* The longest line of input. The largest key and value fit, even with every byte escaped as \u00HH. */
#define LINE_MAX_BYTES (8u << 24)

/* A buffered reader of a text file. Begin with { .fd = fd }, and perhaps .decoder.encoding. */
typedef struct Lines {
	int fd;
	TextDecoder decoder;
	/* Why the bytes after the text in `buf` do not fit the encoding, or "". A read that gets there reports it. */
	char not_text[128];
	/* The bytes that are not decoded yet, and the text. */
	Buf raw, buf;
	/* The offset of the first byte in `buf` that has not been returned to the caller. */
	size_t at;
	/* The number of bytes that have been read from the file. */
	uint64_t read;
	/* The number, counted from 1, of the line on which the last returned piece begins. */
	unsigned long number;
	unsigned long next_line;
	bool eof;
	/* The caller sets this if lines end with CR alone. */
	bool old_ends;
} Lines;

/* Sets *line to the next line without its newline, or to NULL at the end. It is valid until the next call. */
KV_CHECK Status lines_next(Lines *l, const char **line, size_t *len);
/*
 * Searches the next n bytes for the end of a piece of text, such as a CSV row. No byte is passed twice. Returns true
 * and sets *used to the number of bytes that belong to the piece, or returns false if the piece continues.
 */
typedef bool (*CutFn)(void *state, const char *p, size_t n, size_t *used);
/* Reads the next piece of text that `cut` delimits, including its end. The caller then passes it to lines_count(). */
KV_CHECK Status lines_cut(Lines *l, CutFn cut, void *state, const char **piece, size_t *len);
void lines_count(Lines *l, const char *piece, size_t len);
/* Sets *out to the coming text without consuming it: at least `want` bytes, or all that the file still has. */
KV_CHECK Status lines_ahead(Lines *l, size_t want, Slice *out);
/* Returns how many bytes of the file have been handed to the caller. */
uint64_t lines_bytes(const Lines *l);
/* Writes all text that has not been handed to the caller to `fd`, as UTF-8. */
KV_CHECK Status lines_copy(Lines *l, int fd);
void lines_free(Lines *l);

/* --- csv.c ----------------------------------------------------------------------------------- */

/* The most columns that a table may have, which is the limit of the largest spreadsheets. */
#define CSV_COLUMNS_MAX 16384

/* The state of csv_cut(), which says where in a row the search for its end has stopped. */
typedef struct CsvCut {
	char delimiter;
	enum { CSV_START, CSV_PLAIN, CSV_QUOTED, CSV_QUOTE, CSV_BREAK } at;
} CsvCut;
bool csv_cut(void *state, const char *p, size_t n, size_t *used);

typedef struct CsvRow {
	kv_bytes *cell;
	size_t n, cap;
	Buf text;
} CsvRow;
/* Splits the text of one row into cells. Returns USAGE, with the reason, if the row is malformed. */
KV_CHECK Status csv_split(CsvRow *row, const char *text, size_t len, char delimiter);
/* Returns the number of cells in a row, without the empty ones at its end. */
size_t csv_width(const CsvRow *row);
void csv_row_free(CsvRow *row);

/* The characters that separate cells without --delimiter. Keys often contain the last, so it has a lower rank. */
#define CSV_DELIMITERS ",;\t|"
/*
 * Sets `found` to those of CSV_DELIMITERS that the first row of `text` has outside of quotes. Rows without any cell
 * are passed over. Returns false if the text ends before that row does.
 */
bool csv_find_delimiters(Slice text, char found[sizeof CSV_DELIMITERS]);

/* --- records --------------------------------------------------------------------------------- */

typedef struct Record {
	kv_bytes key, value;
	/* The key's time to live, or 0 if it has none. */
	uint64_t ttl_ms;
	/* The key's deadline in ms since 1970, or 0 if it has none. */
	uint64_t expires_ms;
	/* True if the record's version is a JSON string, as in the output of /v1/scan. */
	bool of_scan;
	/* The remaining fields describe a collection, or a piece of one, in JSON. Such a record has no `value`. */
	/* The type of the key, an enum kv_type. */
	int type;
	/* The elements, as item_encode() writes them. */
	Slice items;
	/* True if an earlier record has begun this collection. */
	bool continued;
	/* If `continued` is set, the number of elements in all earlier records of this collection. */
	uint64_t from;
	/* True if the next record continues this collection. */
	bool more;
} Record;

typedef struct RecordBuf {
	Buf key, value, name;
	ItemMemory item;
	/* The offset in its text that json_parse() had reached when it failed. */
	size_t wrong_at;
} RecordBuf;
void record_buf_free(RecordBuf *b);

/* Parses one line of TSV. Returns USAGE, with the reason, if it is malformed. *out is valid until the next call. */
KV_CHECK Status tsv_parse(const char *line, size_t len, RecordBuf *memory, Record *out);
/* Returns true for a text such as "(list, 12)", which scan prints in place of a collection. */
bool is_summary(Slice value);
#define SUMMARY_DOUBT "the value looks like what scan prints in place of a collection's elements"
/*
 * Fails if a line of TSV is ambiguous, so that the user has to choose its format. of_sheet is true if the file shows
 * signs of a spreadsheet: a byte-order mark, or CR at the end of a line.
 */
KV_CHECK Status tsv_doubt(const char *line, size_t len, bool of_sheet);
/* Returns true for the line "key TAB value", which may be a heading if it is the first of a file. */
bool tsv_is_heading(Slice line);
KV_CHECK Status tsv_write(Buf *out, const Record *r);
KV_CHECK Status json_parse(const char *text, size_t len, RecordBuf *memory, Record *out);
KV_CHECK Status json_write(Buf *out, const Record *r);
/* Appends a record's key and value as one row of CSV. The delimiter is a comma, a semicolon or a tab. */
KV_CHECK Status csv_write(Buf *out, const Record *r, char delimiter);

/*
 * The reader's position in a JSON file: at the start, among records without an array, after [ or a comma, after a
 * record of the array, or after ].
 */
typedef enum JsonPosition { JSON_START, JSON_LINES, JSON_OPEN, JSON_RECORD, JSON_END } JsonPosition;
/*
 * The reader's position in an answer of /v1/scan: the file is no such answer, or the reader is after a record, after
 * the line {"next":...}, or after the line {"end":true}.
 */
typedef enum ScanPosition { SCAN_NONE, SCAN_RECORD, SCAN_NEXT, SCAN_END } ScanPosition;
typedef struct JsonFile {
	JsonPosition position;
	ScanPosition scan;
	int depth;
	bool in_string, escaped, behind, other;
} JsonFile;

typedef struct CsvOptions {
	/* The character between cells, or 0 for the one that the first row has. */
	char delimiter;
	/* 1 if the first row is a heading, -1 if it is not, and 0 if the user has not said that. */
	int heading;
	const char *key, *value;
} CsvOptions;
typedef struct CsvTable {
	CsvCut cut;
	CsvRow head, row;
	size_t width, key, value, ttl;
	bool begun, headed, object;
	/* True if neither the first row nor an option has given a delimiter. No later row may have one then. */
	bool lacks_delimiter;
	/* True if the first row, in `head`, is a record that has not been returned yet. */
	bool head_is_record;
} CsvTable;

/*
 * Each of these reads the next record of a file, and sets *found to false at the end. With `skip`, the record is
 * consumed without being checked or returned.
 */
KV_CHECK Status json_next(JsonFile *f, Lines *l, bool skip, RecordBuf *memory, Record *out, bool *found);
KV_CHECK Status csv_next(CsvTable *t, Lines *l, const CsvOptions *o, bool skip, RecordBuf *memory,
						 Record *out, bool *found);
void csv_table_free(CsvTable *t);

typedef enum Form { FORM_TSV, FORM_JSON, FORM_CSV } Form;
/* Finds a file's format from the ending of its name, in any letter case. Returns false if the ending is unknown. */
bool form_of_name(const char *path, Form *out);

/* A reader for the records of a file in any format. Begin with { .lines = ..., .form = ..., .csv = ... }. */
typedef struct Records {
	/* The text of the file. lines.number is the line of the last record. */
	Lines lines;
	Form form;
	/* True if the user has named the format, so that ambiguous lines are not refused. */
	bool form_is_sure;
	CsvOptions csv;
	CsvTable table;
	JsonFile json;
	RecordBuf memory;
	bool begun;
} Records;
KV_CHECK Status records_next(Records *r, bool skip, Record *out, bool *found);
void records_free(Records *r);

/* --- temporary.c ----------------------------------------------------------------------------- */

/* Opens a new file in $TMPDIR or /tmp, which vanishes when it is closed. */
KV_CHECK Status temporary_file(int *fd);

/* --- outfile.c: only one OutFile may be open at a time --------------------------------------- */

typedef struct OutFile {
	/* The stream to which the caller writes. */
	FILE *file;
	/* True if the path is another name for the program's standard output, such as /dev/stdout. */
	bool is_stdout;
	/* True if the target is a regular file, which appears only when it is complete. */
	bool replaces;
	/* The path of the file, after following symbolic links. */
	char target[CTL_PATH_MAX];
} OutFile;

KV_CHECK Status outfile_open(OutFile *o, const char *path);
/*
 * Closes the file. If `complete` is set, it replaces the old file, or this returns USAGE and says why not. Otherwise
 * the new file is removed, and the old one stays.
 */
KV_CHECK Status outfile_close(OutFile *o, bool complete);

#endif
