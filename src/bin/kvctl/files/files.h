/*
 * files.h - files that kvctl reads and writes for its user. doc/data-files.md describes their forms.
 *
 * kvctl load and dump move keys and values, the *records*, between a server and files in TSV, CSV or JSON, the
 * *forms*. Input often comes from spreadsheets, so its encoding, delimiter and heading are detected. A wrong guess
 * would silently store wrong records, so doubtful input is refused.
 *
 * encoding.c          which text a file's bytes are                                  pure
 * lines.c             a file's text, piece by piece: all reading goes through it
 * csv.c csv_look.c    rows, cells, delimiter and heading of a table                  pure
 * csv_repeats.c       keys that a table has twice                                    pure
 * records_tsv.c records_json.c records_csv.c    records of one form
 * records.c           records of a file of any form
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
#include "kv.h"

#define CTL_PATH_MAX 4096 /* as long as Linux allows a path to be */

/* --- encoding.c ------------------------------------------------------------------------------ */

/* Those behind BYTES have to be decoded. BYTES: a byte-order mark is no mark either. */
typedef enum Encoding {
	ENCODING_AUTO,
	ENCODING_UTF8,
	ENCODING_BYTES,
	ENCODING_UTF16LE,
	ENCODING_UTF16BE,
	ENCODING_CP1252
} Encoding;

KV_CHECK Status encoding_parse(const char *name, Encoding *out);
/*
 * What a file that begins with s is (whole: and ends there), and how long its mark is. *more: ask again with more
 * bytes. USAGE: it is no text; says what it is.
 */
KV_CHECK Status encoding_find(Slice s, bool whole, Encoding *out, size_t *mark, bool *more);
/* Append s as UTF-8. *used is less than all when a character is cut off, unless it is the last of the file. */
KV_CHECK Status encoding_decode(Encoding e, Slice s, bool last, Buf *out, size_t *used);

/* --- lines.c --------------------------------------------------------------------------------- */

#define LINE_MAX_BYTES (8u << 24) /* the largest key and value, every byte escaped as \u00HH, fit with room */

/* Begin with { .fd = fd }, and perhaps .encoding. */
typedef struct Lines {
	int fd;
	Encoding encoding; /* AUTO until the first bytes are there */
	Buf raw, buf;
	size_t at;            /* first byte of buf not given out */
	uint64_t read;        /* bytes of the file */
	unsigned long number; /* of the line where the piece begins that was given out last, from 1 */
	unsigned long next_line;
	bool begun, eof;
	bool marked;   /* it had a byte-order mark */
	bool old_ends; /* set by the caller: lines end with CR alone */
} Lines;

/* The next line, without its newline; NULL at the end. Valid until the next call. */
KV_CHECK Status lines_next(Lines *l, const char **line, size_t *len);
/*
 * Looks for the end of a piece in the next n bytes (never the same twice): true, and how many belong to it; false: it
 * goes on.
 */
typedef bool (*CutFn)(void *state, const char *p, size_t n, size_t *used);
/* The next piece, with its end; the caller then says lines_count(). */
KV_CHECK Status lines_cut(Lines *l, CutFn cut, void *state, const char **piece, size_t *len);
void lines_count(Lines *l, const char *piece, size_t len);
/* A look at what comes: `want` bytes, or what the file has. */
KV_CHECK Status lines_ahead(Lines *l, size_t want, Slice *out);
/* Bytes of the file that were given out. */
uint64_t lines_bytes(const Lines *l);
void lines_free(Lines *l);

/* --- csv.c ----------------------------------------------------------------------------------- */

#define CSV_COLUMNS_MAX 16384 /* of the largest spreadsheets */

/* A CutFn's state: where in a row. */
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
/* USAGE says what is wrong with the row. */
KV_CHECK Status csv_split(CsvRow *row, const char *text, size_t len, char delimiter);
void csv_row_free(CsvRow *row);

/* --- csv_look.c ------------------------------------------------------------------------------ */

typedef struct CsvLook {
	size_t rows, first_cells, first_width, second_width; /* width: without empty cells at the end */
	size_t pairs;                                        /* rows below the first with two cells or more */
	bool word[2], figure[2];                             /* the first row's first two cells */
	size_t figures[2];                                   /* how many rows below have figures there */
} CsvLook;
/* sample: a file's beginning (whole: all of it). */
KV_CHECK Status csv_find_delimiter(Slice sample, bool whole, char *out);
KV_CHECK Status csv_look(Slice sample, bool whole, char delimiter, CsvLook *out);
bool csv_looks_headed(const CsvLook *look);
bool csv_looks_titled(const CsvLook *look);
size_t csv_width(const CsvRow *row);

/* --- csv_repeats.c --------------------------------------------------------------------------- */

typedef struct CsvSeen CsvSeen;
typedef struct CsvRepeats {
	CsvSeen *seen;
} CsvRepeats;
/* *repeats: a row before this one had the same key and another value. */
KV_CHECK Status csv_check_repeat(CsvRepeats *r, Slice key, Slice value, bool *repeats);
void csv_repeats_free(CsvRepeats *r);

/* --- records --------------------------------------------------------------------------------- */

typedef struct Record {
	kv_bytes key, value;
	uint64_t ttl_ms;     /* 0 none */
	uint64_t expires_ms; /* since 1970; 0 none. Only /v1/scan writes it */
	bool of_scan;        /* its version is a string, as /v1/scan writes it */
	/* A collection, or a piece of one, in JSON. It has no value. */
	int type;       /* enum kv_type */
	Slice items;    /* as item_encode() writes them */
	bool continued; /* an earlier record has begun it, with ... */
	uint64_t from;  /* ... so many elements in all */
	bool more;      /* the next record continues it */
} Record;

typedef struct RecordBuf {
	Buf key, value, name;
	ItemMemory item;
	size_t wrong_at; /* json_parse(): how far it came */
} RecordBuf;
void record_buf_free(RecordBuf *b);

/* USAGE says what is wrong. Views are valid until the next call. */
KV_CHECK Status tsv_parse(const char *line, size_t len, RecordBuf *memory, Record *out);
/* Is it a text such as "(list, 12)", which scan prints in place of a collection? */
bool is_summary(Slice value);
#define SUMMARY_DOUBT "the value looks like what scan prints in place of a collection's elements"
/* Could the line mean something else than it says? of_sheet: the file has marks of spreadsheets. */
KV_CHECK Status tsv_doubt(const char *line, size_t len, bool of_sheet);
KV_CHECK Status tsv_write(Buf *out, const Record *r);
KV_CHECK Status json_parse(const char *text, size_t len, RecordBuf *memory, Record *out);
KV_CHECK Status json_write(Buf *out, const Record *r);
/* delimiter: comma, semicolon or tab. */
KV_CHECK Status csv_write(Buf *out, const Record *r, char delimiter);

/* Place in a JSON file: nothing yet, records without an array; behind [ or a comma, behind a record, behind ]. */
typedef enum JsonPosition { JSON_START, JSON_LINES, JSON_OPEN, JSON_RECORD, JSON_END } JsonPosition;
/* In an answer of /v1/scan: it is none, after a record, after the line {"next":...}, after the line {"end":true}. */
typedef enum ScanPosition { SCAN_NONE, SCAN_RECORD, SCAN_NEXT, SCAN_END } ScanPosition;
typedef struct JsonFile {
	JsonPosition place;
	ScanPosition scan;
	int depth;
	bool in_string, escaped, behind, other;
} JsonFile;

typedef struct CsvOptions {
	char delimiter; /* 0: find it */
	int heading;    /* 1 there is one, -1 there is none, 0 find out */
	const char *key, *value;
	/* Decides about a first row that begins with a usual name of a key column. NULL: the row is a record. */
	bool (*is_heading)(void *arg, Slice first_cell);
	void *arg;
} CsvOptions;
typedef struct CsvTable {
	CsvCut cut;
	CsvRow head, row;
	CsvRepeats repeats;
	size_t width, key, value, ttl;
	bool begun, headed, object;
	bool key_named;      /* by an option, or by the heading: a later row may replace an earlier one */
	bool head_is_record; /* and comes next */
	bool head_in_doubt;  /* CsvOptions.is_heading has decided */
	bool guessed;        /* nobody said which column is the key, and there are more than two */
	bool perhaps_headed; /* the first record may be a heading: it is words, and nobody said that it is none */
} CsvTable;

/* *found = false at the end. A record that is skipped is not looked at. */
KV_CHECK Status json_next(JsonFile *f, Lines *l, bool skip, RecordBuf *memory, Record *out, bool *found);
KV_CHECK Status csv_next(CsvTable *t, Lines *l, const CsvOptions *o, bool skip, RecordBuf *memory,
						 Record *out, bool *found);
void csv_table_free(CsvTable *t);

typedef enum Form { FORM_TSV, FORM_JSON, FORM_CSV } Form;
/* By the end of a file's name, in any letter case; false: it says nothing. */
bool form_of_name(const char *path, Form *out);

/* Begin with { .lines = ..., .form = ..., .csv = ... }. */
typedef struct Records {
	Lines lines; /* lines.number: where the last record stands */
	Form form;
	bool form_is_sure; /* the user named it: nothing is in doubt */
	CsvOptions csv;
	CsvTable table;
	JsonFile json;
	RecordBuf memory;
	bool begun;
} Records;
KV_CHECK Status records_next(Records *r, bool skip, Record *out, bool *found);
void records_free(Records *r);

/* --- outfile.c: one at a time ---------------------------------------------------------------- */

typedef struct OutFile {
	FILE *file;                /* write here */
	bool is_stdout;            /* it is the program's standard output under another name */
	bool replaces;             /* a plain file, which appears when it is complete */
	char target[CTL_PATH_MAX]; /* its name, links followed */
} OutFile;

KV_CHECK Status outfile_open(OutFile *o, const char *path);
/* complete: it takes its place, or USAGE says why not. Otherwise nothing is left of it and the old one stays. */
KV_CHECK Status outfile_close(OutFile *o, bool complete);

#endif
