/*
 * records_csv.c - a table's rows as records, and records as a table.
 *
 * kvctl load and dump use this for CSV. A *record* is one key with one value, but a table may have any number of
 * columns.
 *
 * One column is a key, and two are key and value. With more, the value is a JSON object of all columns but the key, so
 * that none is lost, unless --value chooses one. The first row then names the members; with --no-header they are
 * numbered. The heading that kvctl itself writes (key, value, version, ttl_ms) is recognised, so its output loads
 * again.
 */
#include <strings.h>

#include "kvctl.h"

#define SAMPLE_BYTES (64u << 10)
#define NO_COLUMN SIZE_MAX

static Slice
trimmed(kv_bytes b)
{
	Slice s = slice_kv(b);

	while (s.len > 0 && s.data[0] == ' ')
		s = slice_of(s.data + 1, s.len - 1);
	while (s.len > 0 && s.data[s.len - 1] == ' ')
		s.len--;
	return s;
}

static bool
is_named(kv_bytes cell, const char *name)
{
	Slice s = trimmed(cell);

	return s.len == strlen(name) && strncasecmp((const char *) s.data, name, s.len) == 0;
}

/*
 * Reads the next row that is not empty, and sets *found to false at the end. With `skip`, a malformed row is no error.
 */
static Status
next_row(CsvTable *t, Lines *l, bool skip, CsvRow *row, bool *found)
{
	const char *text;
	size_t len;

	do {
		KV_TRY(lines_cut(l, csv_cut, &t->cut, &text, &len));
		*found = text != NULL;
		if (text == NULL)
			return ST_OK;
		lines_count(l, text, len);
		if (csv_split(row, text, len, t->cut.delimiter) != ST_OK)
			return skip ? ST_OK : ST_USAGE;
	} while (csv_width(row) == 0);
	return ST_OK;
}

/* --- heading --------------------------------------------------------------------------------- */

static Status
find_column(const CsvTable *t, const char *name, const char *option, size_t *out)
{
	uint64_t number;

	*out = NO_COLUMN;
	if (!t->headed) {
		if (u64_parse(name, &number) != ST_OK || number == 0 || number > t->width)
			return status_fail(ST_USAGE, "%s %s: without a heading a column is a number from 1 to %zu",
							   option, name, t->width);
		*out = (size_t) number - 1;
		return ST_OK;
	}
	for (size_t i = 0; i < t->head.n; i++) {
		if (!is_named(t->head.cell[i], name))
			continue;
		if (*out != NO_COLUMN)
			return status_fail(ST_USAGE, "%s %s: two columns have this name", option, name);
		*out = i;
	}
	return *out != NO_COLUMN ? ST_OK
							 : status_fail(ST_USAGE, "%s %s: the heading has no such column", option, name);
}

/* Returns true if the row is a heading as kvctl writes it, and then records the positions of its columns in *t. */
static bool
is_own_heading(CsvTable *t, const CsvRow *row)
{
	static const char *const names[] = { "key", "value", "ttl_ms", "version" };
	size_t column[4] = { NO_COLUMN, NO_COLUMN, NO_COLUMN, NO_COLUMN };

	for (size_t i = 0; i < csv_width(row); i++) {
		int k = 0;

		while (k < 4 && !(is_named(row->cell[i], names[k]) && column[k] == NO_COLUMN))
			k++;
		if (k == 4)
			return false;
		column[k] = i;
	}
	if (column[0] == NO_COLUMN || (column[1] == NO_COLUMN && csv_width(row) > 1))
		return false;
	t->key = column[0];
	t->key_named = true;
	t->value = column[1];
	t->ttl = column[2];
	return true;
}

/* Checks the names of the columns that become members of a JSON object. They must be distinct UTF-8 and not empty. */
static Status
check_names(const CsvTable *t)
{
	for (size_t i = 0; i < t->width; i++) {
		Slice name = trimmed(t->head.cell[i]);

		if (name.len == 0)
			return status_fail(ST_USAGE,
							   "column %zu has no name; if this row is a title above the heading, remove it",
							   i + 1);
		if (!utf8_valid(name))
			return status_fail(ST_USAGE,
							   "the name of column %zu is not UTF-8: save the file as \"CSV UTF-8\", or use "
							   "--encoding windows-1252 if it is in that encoding",
							   i + 1);
		for (size_t k = 0; k < i && t->value == NO_COLUMN; k++)
			if (slice_eq(name, trimmed(t->head.cell[k])))
				return status_fail(ST_USAGE, "two columns are named \"%.*s\"",
								   (int) (name.len < 60 ? name.len : 60), (const char *) name.data);
	}
	return ST_OK;
}

static Status
choose_columns(CsvTable *t, const CsvOptions *o)
{
	t->key = 0;
	t->value = t->ttl = NO_COLUMN;
	for (size_t i = 0; i < t->head.n && t->headed && o->key == NULL; i++)
		if (is_named(t->head.cell[i], "key")) {
			t->key = i;
			t->key_named = true;
		}
	t->key_named = t->key_named || o->key != NULL;
	if (o->key != NULL)
		KV_TRY(find_column(t, o->key, "--key", &t->key));
	if (o->value != NULL)
		KV_TRY(find_column(t, o->value, "--value", &t->value));
	else if (t->width == 2)
		t->value = 1 - t->key;
	t->object = t->value == NO_COLUMN && t->width > 2;
	t->guessed = t->object && o->key == NULL;
	for (size_t i = 0; i < t->head.n && t->headed && t->guessed && is_named(t->head.cell[t->key], "key"); i++)
		if (is_named(t->head.cell[i], "value"))
			return status_fail(ST_USAGE,
							   "there are more columns than key and value: use --value value to ignore "
							   "them, or --key key to store a JSON object of all");
	return t->object && t->headed ? check_names(t) : ST_OK;
}

/* Returns true if the cell is a usual name for a key column. It could also be a key that happens to have that name. */
static bool
is_key_name(kv_bytes cell)
{
	return is_named(cell, "key") || is_named(cell, "id") || is_named(cell, "name");
}

/* Decides whether the first row is a heading, and sets t->headed. Returns USAGE if the user has to decide. */
static Status
find_heading(CsvTable *t, const CsvOptions *o, const CsvLook *look)
{
	t->headed = o->heading > 0 || (o->heading == 0 && (o->key != NULL || o->value != NULL));
	if (t->headed || o->heading < 0)
		return ST_OK;
	if (csv_looks_titled(look))
		return status_fail(
			ST_USAGE,
			"the first row has %zu cell%s, other rows have more: remove a title, put cells that contain "
			"the delimiter in quotes, or use --no-header",
			look->first_width, look->first_width == 1 ? "" : "s");
	t->headed = t->width > 2;
	if (t->headed ? look->numeric[0] : csv_looks_headed(look))
		return status_fail(
			ST_USAGE, "is this row a heading? Use --header if it names the columns, --no-header if it is a "
					  "record");
	t->head_in_doubt = !t->headed && o->is_heading != NULL && look->rows > 1 && is_key_name(t->head.cell[0]);
	if (t->head_in_doubt)
		t->headed = o->is_heading(o->arg, trimmed(t->head.cell[0]));
	return ST_OK;
}

/* Consumes a first line such as "sep=;", which tells spreadsheets the delimiter, and adopts that delimiter. */
static Status
take_separator_line(CsvTable *t, Lines *l, Slice *sample)
{
	const char *line;
	size_t len;

	if (sample->len < 6 || strncasecmp((const char *) sample->data, "sep=", 4) != 0 ||
		(sample->data[5] != '\n' && sample->data[5] != '\r'))
		return ST_OK;
	t->cut.delimiter = (char) sample->data[4];
	KV_TRY(lines_next(l, &line, &len));
	return lines_ahead(l, SAMPLE_BYTES, sample);
}

static Status
begin_table(CsvTable *t, Lines *l, const CsvOptions *o)
{
	CsvLook look;
	Slice sample;
	bool found;

	KV_TRY(lines_ahead(l, SAMPLE_BYTES, &sample));
	l->number = 1;
	KV_TRY(take_separator_line(t, l, &sample));
	if (o->delimiter != 0)
		t->cut.delimiter = o->delimiter;
	else if (t->cut.delimiter == 0)
		KV_TRY(csv_find_delimiter(sample, l->eof, &t->cut.delimiter));
	KV_TRY(csv_look(sample, l->eof, t->cut.delimiter, &look));
	KV_TRY(next_row(t, l, false, &t->head, &found));
	t->begun = true;
	if (!found)
		return ST_OK;
	t->width = csv_width(&t->head);
	if (t->width <= 2)
		t->width = t->head.n > 1 || look.pairs > 0 ? 2 : 1;
	if (o->heading == 0 && o->key == NULL && o->value == NULL && is_own_heading(t, &t->head)) {
		t->width = csv_width(&t->head);
		return ST_OK;
	}
	KV_TRY(find_heading(t, o, &look));
	t->head_is_record = !t->headed;
	t->perhaps_headed = !t->headed && !t->head_in_doubt && o->heading == 0 && look.rows > 1 && look.word[0] &&
						(t->width == 1 || look.word[1]);
	return choose_columns(t, o);
}

/* --- rows ------------------------------------------------------------------------------------ */

static Status
cell_of(const CsvRow *row, size_t column, Buf *memory, kv_bytes *out)
{
	Slice bytes = slice_str("");

	if (column != NO_COLUMN)
		KV_TRY(csv_read_cell(slice_kv(row->cell[column]), memory, &bytes));
	*out = (kv_bytes){ bytes.data, bytes.len };
	return ST_OK;
}

/* Writes all columns of a row but the key as a JSON object: {"name":"cell",...}. */
static Status
object_of(const CsvTable *t, const CsvRow *row, Buf *memory, Buf *out)
{
	char number[24];

	buf_clear(out);
	for (size_t i = 0; i < t->width; i++) {
		kv_bytes cell;

		if (i == t->key)
			continue;
		snprintf(number, sizeof number, "%zu", i + 1);
		KV_TRY(buf_append(out, out->len == 0 ? "{" : ",", 1));
		KV_TRY(escape_json(out, t->headed ? trimmed(t->head.cell[i]) : slice_str(number)));
		KV_TRY(buf_append(out, ":", 1));
		KV_TRY(cell_of(row, i, memory, &cell));
		KV_TRY(escape_json(out, slice_kv(cell)));
	}
	return buf_append(out, "}", 1);
}

/*
 * Returns USAGE if an earlier row had this key with another value, unless an option or the heading has named the key
 * column. The row would otherwise silently replace the earlier one.
 */
static Status
check_repeat(CsvTable *t, const Record *r)
{
	Slice name = t->headed ? trimmed(t->head.cell[t->key]) : slice_of(NULL, 0);
	bool repeats = false;

	if (!t->key_named)
		KV_TRY(csv_check_repeat(&t->repeats, slice_kv(r->key), slice_kv(r->value), &repeats));
	if (!repeats)
		return ST_OK;
	if (t->headed)
		return status_fail(
			ST_USAGE,
			"the key \"%.*s\" is in an earlier row, too, with another value: use --key to choose a "
			"column that differs in each row, or --key \"%.*s\" to keep the last row of each key",
			(int) (r->key.len < 60 ? r->key.len : 60), (const char *) r->key.data,
			(int) (name.len < 60 ? name.len : 60), (const char *) name.data);
	return status_fail(
		ST_USAGE,
		"the key \"%.*s\" is in an earlier row, too, with another value: use --no-header --key %zu "
		"to keep the last row of each key",
		(int) (r->key.len < 60 ? r->key.len : 60), (const char *) r->key.data, t->key + 1);
}

static Status
read_row(const CsvTable *t, const CsvRow *row, RecordBuf *memory, Record *out)
{
	kv_bytes ttl;

	if (csv_width(row) > t->width)
		return status_fail(ST_USAGE,
						   "%zu cells, but %zu column%s: put a cell that contains the delimiter in quotes",
						   csv_width(row), t->width, t->width == 1 ? "" : "s");
	if (row->n < t->width)
		return status_fail(ST_USAGE, "%zu cell%s, but %zu columns: an empty cell needs its delimiter too",
						   row->n, row->n == 1 ? "" : "s", t->width);
	KV_TRY(cell_of(row, t->key, &memory->key, &out->key));
	if (out->key.len == 0)
		return status_fail(ST_USAGE, "the key is empty");
	if (t->ttl != NO_COLUMN && row->cell[t->ttl].len > 0) {
		KV_TRY(cell_of(row, t->ttl, &memory->name, &ttl));
		KV_TRY(buf_set(&memory->name, slice_kv(ttl)));
		KV_TRY(buf_append(&memory->name, "", 1));
		KV_TRY(u64_parse((const char *) memory->name.data, &out->ttl_ms));
	}
	if (!t->object)
		return cell_of(row, t->value, &memory->value, &out->value);
	KV_TRY(object_of(t, row, &memory->name, &memory->value));
	out->value = (kv_bytes){ memory->value.data, memory->value.len };
	return ST_OK;
}

Status
csv_next(CsvTable *t, Lines *l, const CsvOptions *o, bool skip, RecordBuf *memory, Record *out, bool *found)
{
	const CsvRow *row = &t->row;

	*out = (Record){ 0 };
	if (!t->begun)
		KV_TRY(begin_table(t, l, o));
	*found = t->head_is_record;
	if (t->head_is_record)
		row = &t->head;
	else
		KV_TRY(next_row(t, l, skip, &t->row, found));
	t->head_is_record = false;
	if (!*found || skip)
		return ST_OK;
	KV_TRY(read_row(t, row, memory, out));
	return check_repeat(t, out);
}

void
csv_table_free(CsvTable *t)
{
	csv_row_free(&t->row);
	csv_row_free(&t->head);
	csv_repeats_free(&t->repeats);
}

Status
csv_write(Buf *out, const Record *r, char delimiter)
{
	KV_TRY(csv_write_cell(out, slice_kv(r->key)));
	KV_TRY(buf_append(out, &delimiter, 1));
	KV_TRY(csv_write_cell(out, slice_kv(r->value)));
	return buf_append(out, "\n", 1);
}
