/*
 * records_csv.c - a table's rows as records, and records as a table.
 *
 * kvctl load and dump use this for CSV. A *record* is one key with one value, but a table may have any number of
 * columns.
 *
 * One column is a key, and two are key and value. With more, the value is a JSON object of all columns but the key, so
 * that none is lost, unless --value chooses one. The first row then names the members; with --no-header they are
 * numbered. Only the heading that kvctl itself writes (key, value, version, ttl_ms) is recognised. For any other
 * first row the user has to say whether it is one, because no rule can tell the heading "sku,name" from a record.
 */
#include <strings.h>

#include "kvctl.h"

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

/* Returns USAGE if a row has a delimiter although the first had none, as in a table with a title. */
static Status
check_one_column(Slice row)
{
	char found[sizeof CSV_DELIMITERS];

	(void) csv_find_delimiters(row, found);
	if (found[0] == '\0')
		return ST_OK;
	return status_fail(ST_USAGE,
					   "this row has several cells, but the first row has one: remove a title above "
					   "the heading, or put a key that contains , ; | or a tab in quotes");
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
	return t->lacks_delimiter && !skip ? check_one_column(slice_of(text, len)) : ST_OK;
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
			return status_fail(ST_USAGE, "the name of column %zu is not UTF-8, so JSON cannot hold it",
							   i + 1);
		for (size_t k = 0; k < i && t->value == NO_COLUMN; k++)
			if (slice_eq(name, trimmed(t->head.cell[k])))
				return status_fail(ST_USAGE, "two columns are named \"%.*s\"",
								   (int) (name.len < 60 ? name.len : 60), (const char *) name.data);
	}
	return ST_OK;
}

/* Sets t->key to the column that an option or the heading names, or else to NO_COLUMN. */
static Status
find_key(CsvTable *t, const CsvOptions *o)
{
	t->key = NO_COLUMN;
	if (o->key != NULL)
		return find_column(t, o->key, "--key", &t->key);
	for (size_t i = 0; t->headed && i < t->width; i++)
		if (is_named(t->head.cell[i], "key"))
			return find_column(t, "key", "--key", &t->key);
	return ST_OK;
}

static Status
choose_columns(CsvTable *t, const CsvOptions *o)
{
	t->value = t->ttl = NO_COLUMN;
	KV_TRY(find_key(t, o));
	if (o->value != NULL)
		KV_TRY(find_column(t, o->value, "--value", &t->value));
	if (t->key == NO_COLUMN && t->width > 2)
		return status_fail(ST_USAGE, "which of the %zu columns has the key? Use --key %s", t->width,
						   t->headed ? "NAME" : "NUMBER");
	if (t->value == NO_COLUMN && t->key == NO_COLUMN && t->headed && t->width == 2 &&
		is_named(t->head.cell[0], "value"))
		t->value = 0;
	if (t->key == NO_COLUMN)
		t->key = t->width == 2 && t->value == 0 ? 1 : 0;
	if (t->value == NO_COLUMN && t->width == 2)
		t->value = 1 - t->key;
	t->object = t->value == NO_COLUMN && t->width > 2;
	for (size_t i = 0; t->object && o->key == NULL && i < t->width; i++)
		if (is_named(t->head.cell[i], "value"))
			return status_fail(ST_USAGE,
							   "there are more columns than key and value: use --value value to ignore "
							   "them, or --key key to store a JSON object of all");
	return t->object && t->headed ? check_names(t) : ST_OK;
}

/* Sets `found` to the delimiters of the next row, without consuming it. */
static Status
look_at_row(Lines *l, Slice *text, char found[sizeof CSV_DELIMITERS])
{
	*text = slice_of(NULL, 0);
	do
		KV_TRY(lines_ahead(l, text->len + 1, text));
	while (!csv_find_delimiters(*text, found) && !l->eof);
	return ST_OK;
}

/* Takes the delimiter from the option, from a first line such as "sep=;" for spreadsheets, or from the first row. */
static Status
choose_delimiter(CsvTable *t, Lines *l, const CsvOptions *o)
{
	char found[sizeof CSV_DELIMITERS], *bar;
	Slice text;
	size_t len;
	const char *line;

	KV_TRY(look_at_row(l, &text, found));
	t->cut.delimiter = o->delimiter;
	if (text.len > 5 && strncasecmp((const char *) text.data, "sep=", 4) == 0 &&
		(text.data[5] == '\n' || text.data[5] == '\r')) {
		t->cut.delimiter = o->delimiter != '\0' ? o->delimiter : (char) text.data[4];
		KV_TRY(lines_cut(l, csv_cut, &t->cut, &line, &len));
		lines_count(l, line, len);
	}
	if (t->cut.delimiter != '\0')
		return ST_OK;
	l->number = 1;
	bar = strchr(found, '|');
	if (bar != NULL && found[1] != '\0')
		memmove(bar, bar + 1, strlen(bar));
	if (found[1] != '\0')
		return status_fail(ST_USAGE,
						   "the first row has more than one of comma, semicolon and tab: name the one "
						   "that separates the cells with --delimiter");
	if (found[0] == '|' && o->heading < 0)
		return status_fail(ST_USAGE,
						   "there is no comma, semicolon or tab: use --delimiter '|' if that separates "
						   "the cells, or --delimiter , if there is one column");
	t->lacks_delimiter = found[0] == '\0';
	t->cut.delimiter = t->lacks_delimiter ? ',' : found[0];
	return ST_OK;
}

static Status
begin_table(CsvTable *t, Lines *l, const CsvOptions *o)
{
	bool names_columns = o->key != NULL || o->value != NULL, found;

	KV_TRY(choose_delimiter(t, l, o));
	KV_TRY(next_row(t, l, false, &t->head, &found));
	t->begun = true;
	if (!found)
		return ST_OK;
	t->width = csv_width(&t->head);
	if (o->heading >= 0 && !names_columns && is_own_heading(t, &t->head))
		return ST_OK;
	if (o->heading == 0 && !names_columns)
		return status_fail(ST_USAGE,
						   "is this row a heading? Use --header if it names the columns, --no-header if it "
						   "is a record%s",
						   t->width > 2 ? "; and choose the column of the keys with --key" : "");
	t->headed = o->heading >= 0;
	t->head_is_record = !t->headed;
	/* The first record may have an empty value. */
	if (!t->headed && t->width == 1 && t->head.n > 1)
		t->width = 2;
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

static Status
read_row(const CsvTable *t, const CsvRow *row, RecordBuf *memory, Record *out)
{
	kv_bytes ttl;

	if (csv_width(row) > t->width)
		return status_fail(
			ST_USAGE,
			"%zu cells, but %zu column%s: put a cell that contains the delimiter in quotes, or remove a "
			"title above the heading",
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
		if (out->ttl_ms == 0)
			return status_fail(ST_USAGE, "ttl_ms is 0: leave the cell empty if the key has no TTL");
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
	if (o->value == NULL && t->value != NO_COLUMN && is_summary(slice_kv(row->cell[t->value])))
		return status_fail(ST_USAGE,
						   SUMMARY_DOUBT ": copy collections with dump --json, or name the column with "
										 "--value to store this text");
	return ST_OK;
}

void
csv_table_free(CsvTable *t)
{
	csv_row_free(&t->row);
	csv_row_free(&t->head);
}

Status
csv_write(Buf *out, const Record *r, char delimiter)
{
	KV_TRY(csv_write_cell(out, slice_kv(r->key)));
	KV_TRY(buf_append(out, &delimiter, 1));
	/* load would doubt this text. */
	KV_TRY((is_summary(slice_kv(r->value)) ? csv_write_base64 : csv_write_cell)(out, slice_kv(r->value)));
	return buf_append(out, "\n", 1);
}
