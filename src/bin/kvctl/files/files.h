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

/* The size of a buffer for a path, which is as long as Linux allows a path to be. */
#define CTL_PATH_MAX 4096

/* --- encoding.c ------------------------------------------------------------------------------ */

/*
 * The encoding of an input file. Those after ENCODING_BYTES have to be decoded. With ENCODING_BYTES, even a byte-order
 * mark is data.
 */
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
 * Detects the encoding of a file that begins with `s`. `whole` is true if the file also ends there. Sets *bom_len to
 * the length of the byte-order mark, and *more if the caller has to ask again with more bytes. Returns USAGE, and says
 * what the file seems to be, if it is not text in a supported encoding.
 */
KV_CHECK Status encoding_find(Slice s, bool whole, Encoding *out, size_t *bom_len, bool *more);
/*
 * Appends `s` to `out` as UTF-8, and sets *used to the number of bytes consumed. A character that is cut off at the end
 * is left over, or is an error if `last` says that the file ends there.
 */
KV_CHECK Status encoding_decode(Encoding e, Slice s, bool last, Buf *out, size_t *used);

/* --- lines.c --------------------------------------------------------------------------------- */

/* The longest line of input. The largest key and value fit, even with every byte escaped as \u00HH. */
#define LINE_MAX_BYTES (8u << 24)

/* A buffered reader of a text file. Begin with { .fd = fd }, and perhaps .encoding. */
typedef struct Lines {
	int fd;
	/* The file's encoding. ENCODING_AUTO is replaced by the detected one when the first bytes arrive. */
	Encoding encoding;
	Buf raw, buf;
	/* The offset of the first byte in `buf` that has not been returned to the caller. */
	size_t at;
	/* The number of bytes that have been read from the file. */
	uint64_t read;
	/* The number, counted from 1, of the line on which the last returned piece begins. */
	unsigned long number;
	unsigned long next_line;
	bool begun, eof;
	/* True if the file began with a byte-order mark. */
	bool marked;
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
void csv_row_free(CsvRow *row);

/* --- csv_look.c ------------------------------------------------------------------------------ */

typedef struct CsvLook {
	/*
	 * The number of rows that were examined, the cells of the first one, and the widths of the first two. A width does
	 * not count empty cells at the end.
	 */
	size_t rows, first_cells, first_width, second_width;
	/* The number of rows below the first that have two cells or more. */
	size_t pairs;
	/* For each of the first two cells of the first row: whether it is a word, and whether it is a number. */
	bool word[2], numeric[2];
	/* For each of the first two columns, how many rows below the first have a number there. */
	size_t numeric_rows[2];
} CsvLook;
/*
 * Infers the delimiter from `sample`, the beginning of a file. `whole` is true if the sample is the entire file.
 * Returns USAGE if the delimiter is not clear.
 */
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
/* Remembers a row, and sets *repeats if an earlier row had the same key and another value. */
KV_CHECK Status csv_check_repeat(CsvRepeats *r, Slice key, Slice value, bool *repeats);
void csv_repeats_free(CsvRepeats *r);

/* --- records --------------------------------------------------------------------------------- */

typedef struct Record {
	kv_bytes key, value;
	/* The key's time to live, or 0 if it has none. */
	uint64_t ttl_ms;
	/* The key's deadline in ms since 1970, or 0 if it has none. Only the output of /v1/scan has this member. */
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
	/* The character between cells, or 0 to detect it. */
	char delimiter;
	/* 1 if the first row is a heading, -1 if it is not, and 0 to detect that. */
	int heading;
	const char *key, *value;
	/*
	 * Decides whether a first row that begins with a usual name of a key column is a heading. If this is NULL, such a
	 * row is a record.
	 */
	bool (*is_heading)(void *arg, Slice first_cell);
	void *arg;
} CsvOptions;
typedef struct CsvTable {
	CsvCut cut;
	CsvRow head, row;
	CsvRepeats repeats;
	size_t width, key, value, ttl;
	bool begun, headed, object;
	/* True if an option or the heading has named the key column. A later row may then replace an earlier one. */
	bool key_named;
	/* True if the first row, in `head`, is a record that has not been returned yet. */
	bool head_is_record;
	/* True if CsvOptions.is_heading had to decide whether the first row is a heading. */
	bool head_in_doubt;
	/* True if there are more than two columns, and no option has chosen the key or the value among them. */
	bool guessed;
	/* True if the first record may really be a heading: it consists of words, and no option has settled that. */
	bool perhaps_headed;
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
