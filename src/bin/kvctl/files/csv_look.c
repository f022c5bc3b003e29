/*
 * csv_look.c - what the first rows of a table say about it: its delimiter, and whether it has a heading.
 *
 * kvctl load takes CSV files from many programs, and the format declares neither. So both are inferred from a sample.
 * If several of comma, semicolon and tab occur, the delimiter is the one that each row has equally often. A word above
 * a column of numbers suggests a heading. A wrong guess would silently store wrong keys, so a doubtful file is refused,
 * with the name of the option that settles it. No I/O.
 */
#include <ctype.h>

#include "files.h"

#define ROWS_SAMPLED 50
#define CANDIDATES 3
static const char candidates[] = ",;\t";

/* --- delimiter ------------------------------------------------------------------------------- */

/*
 * Counts each candidate delimiter outside of quotes, in the next row that has any text. Returns false if there is no
 * such row, or if it is incomplete.
 */
static bool
count_row(Slice *rest, bool whole, size_t count[CANDIDATES])
{
	bool quoted = false, start = true, any = false;
	const uint8_t *p = rest->data;
	size_t i;

	memset(count, 0, CANDIDATES * sizeof *count);
	for (i = 0; i < rest->len; i++) {
		const char *c = p[i] != 0 && !quoted ? strchr(candidates, p[i]) : NULL;

		if (p[i] == '"' && (quoted || start))
			quoted = !quoted;
		else if (!quoted && (p[i] == '\n' || p[i] == '\r')) {
			if (any)
				break;
		} else {
			any = any || (c == NULL && p[i] != ' ');
			count[c != NULL ? c - candidates : 0] += c != NULL;
		}
		/* A quote right after a closing quote opens again, because the two are one doubled quote. */
		start = c != NULL || (start && p[i] == ' ') || (p[i] == '"' && !quoted);
	}
	if (i == rest->len && !(whole && any))
		return false;
	*rest = slice_of(p + i, rest->len - i);
	return true;
}

Status
csv_find_delimiter(Slice sample, bool whole, char *out)
{
	bool has_bar = sample.len > 0 && memchr(sample.data, '|', sample.len) != NULL;
	size_t first[CANDIDATES], count[CANDIDATES];
	bool present[CANDIDATES], even[CANDIDATES];
	int found = 0, rows = 0;

	*out = ',';
	if (!count_row(&sample, whole, first))
		/* The first row is longer than the sample, or there is no row at all. */
		return ST_OK;
	for (int k = 0; k < CANDIDATES; k++)
		present[k] = even[k] = first[k] > 0;
	while (rows++ < ROWS_SAMPLED && count_row(&sample, whole, count)) {
		/* A title has no delimiter, so the rows after it decide. */
		bool title = first[0] + first[1] + first[2] == 0;

		for (int k = 0; k < CANDIDATES; k++) {
			even[k] = even[k] && count[k] == first[k];
			present[k] = title ? present[k] || count[k] > 0 : present[k];
		}
	}
	for (int k = 0; k < CANDIDATES; k++)
		found += present[k];
	if (found == 0 && has_bar)
		return status_fail(ST_USAGE,
						   "there is no comma, semicolon or tab: use --delimiter '|' if that separates the "
						   "cells, or --delimiter , if there is one column");
	/* Of several candidates in the first row, keep those that all rows have equally often. */
	if (found > 1) {
		found = 0;
		for (int k = 0; k < CANDIDATES; k++) {
			present[k] = even[k];
			found += even[k];
		}
	}
	/* Prefer the tab, because text has commas, but hardly ever tabs. */
	if (found > 1 && present[2])
		present[0] = present[1] = false;
	else if (found > 1 || (found == 0 && first[0] + first[1] + first[2] > 0))
		return status_fail(
			ST_USAGE,
			"it is not clear which of comma, semicolon and tab separates the cells: use --delimiter");
	for (int k = 0; k < CANDIDATES; k++)
		if (present[k])
			*out = candidates[k];
	return ST_OK;
}

/* --- heading --------------------------------------------------------------------------------- */

static bool
is_numeric(kv_bytes b)
{
	const uint8_t *p = b.data;
	size_t digits = 0;

	for (size_t i = 0; i < b.len; i++) {
		if (isalpha(p[i]) || p[i] >= 0x80)
			return false;
		digits += p[i] >= '0' && p[i] <= '9';
	}
	return digits > 0;
}

static bool
is_word(kv_bytes b)
{
	const uint8_t *p = b.data;
	size_t letters = 0;

	for (size_t i = 0; i < b.len; i++) {
		if (p[i] >= '0' && p[i] <= '9')
			return false;
		letters += isalpha(p[i]) || p[i] >= 0x80;
	}
	return letters > 0;
}

size_t
csv_width(const CsvRow *row)
{
	size_t n = row->n;

	while (n > 0 && row->cell[n - 1].len == 0)
		n--;
	return n;
}

/* Adds one row to the statistics in *look. */
static void
look_at(CsvLook *look, const CsvRow *row)
{
	size_t width = csv_width(row);

	if (width == 0)
		return;
	if (look->rows++ == 0) {
		look->first_width = width;
		look->first_cells = row->n;
		for (size_t k = 0; k < 2 && k < row->n; k++) {
			look->word[k] = is_word(row->cell[k]);
			look->numeric[k] = is_numeric(row->cell[k]);
		}
		return;
	}
	if (look->rows == 2)
		look->second_width = width;
	look->pairs += width >= 2;
	for (size_t k = 0; k < 2 && k < row->n; k++)
		look->numeric_rows[k] += is_numeric(row->cell[k]);
}

Status
csv_look(Slice sample, bool whole, char delimiter, CsvLook *out)
{
	CsvCut cut = { .delimiter = delimiter };
	CsvRow row = { 0 };
	const char *p = (const char *) sample.data;
	size_t left = sample.len;
	Status st = ST_OK;

	*out = (CsvLook){ 0 };
	while (st == ST_OK && left > 0 && out->rows < ROWS_SAMPLED) {
		size_t used = left;

		if (!csv_cut(&cut, p, left, &used) && !whole)
			break;
		if (csv_split(&row, p, used, delimiter) != ST_OK)
			/* The reader reports this row when it gets there. */
			break;
		look_at(out, &row);
		p += used;
		left -= used;
	}
	csv_row_free(&row);
	return st;
}

/*
 * Returns true if the first row looks like a heading, because it has a word above a column of numbers. Fewer than two
 * rows of numbers are no evidence.
 */
bool
csv_looks_headed(const CsvLook *look)
{
	size_t below = look->rows - 1;

	if (look->rows < 3)
		return false;
	return (look->word[0] && look->numeric_rows[0] == below) ||
		   (look->word[1] && look->numeric_rows[1] == below);
}

bool
csv_looks_titled(const CsvLook *look)
{
	if (look->first_cells == 1)
		return look->pairs > 0;
	if (look->rows < 2 || look->first_width >= look->second_width)
		return false;
	/* "Fruit," above pairs may as well be a record with an empty value, unless all others have one. */
	return look->second_width > 2 || (look->rows > 2 && look->pairs == look->rows - 1);
}
