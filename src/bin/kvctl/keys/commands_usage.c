/*
 * commands_usage.c - the command usage: the prefixes and the keys that take the most space.
 *
 * The server walks the keys of all shards (KVD USAGE), and this file prints its rows.
 */
#include "activity/commands_clients.h"

/* Options in the order of the command's table. */
enum { LIMIT, DATABASE };

#define ROWS_USUAL "10"

static const char *const columns[] = { "kind", "db", "keys", "bytes", "name" };
enum { COLUMNS = sizeof columns / sizeof *columns };

static Cell
short_cell(const kv_answer *row, const char *column, char text[SHORT_TEXT_BYTES])
{
	if (strcmp(column, "bytes") != 0)
		return member_as_text(row, column, text);
	size_text((double) member_number(row, column), text, SHORT_TEXT_BYTES);
	return CELL_OF_STR(text);
}

static void
show_for_people(Output *out, const kv_answer *rows)
{
	output_begin(out, COLUMNS, columns);
	for (size_t row = 0; row < rows->count; row++) {
		char text[COLUMNS][SHORT_TEXT_BYTES];
		Cell cells[COLUMNS];

		for (int i = 0; i < COLUMNS; i++)
			cells[i] = short_cell(&rows->elements[row], columns[i], text[i]);
		output_row(out, cells);
	}
	output_end(out, false);
}

int
run_usage(Ctl *ctl, const Args *a)
{
	const kv_bytes words[] = { kv_str("KVD"), kv_str("USAGE"),
							   a->option[DATABASE] != NULL ? *a->option[DATABASE] : kv_str("ALL"),
							   a->n > 0 ? a->positional[0] : kv_str(""),
							   a->option[LIMIT] != NULL ? *a->option[LIMIT] : kv_str(ROWS_USUAL) };
	kv_answer *rows;
	int code = a->n > 0 ? arg_prefix(ctl, "the prefix", a->positional[0]) : EXIT_DONE;
	bool is_partial;

	if (code != EXIT_DONE || ctl_client(ctl, &code) == NULL)
		return code;
	be_patient(ctl);
	code = ask_for_ranking(ctl, words, sizeof words / sizeof *words, &rows);
	if (rows == NULL)
		return code;
	if (output_is_table(&ctl->out))
		show_for_people(&ctl->out, rows);
	else
		show_members(&ctl->out, rows, columns, COLUMNS);
	is_partial = rows->count > 0 && slice_eq(member_text(&rows->elements[0], "kind"), slice_str("part"));
	kv_answer_free(rows);
	if (!is_partial)
		return EXIT_DONE;
	return ctl_fail_hint(
		ctl, status_fail(ST_BAD_REQUEST, "the time was too short for all keys, so this is only a part"),
		"name a prefix or a --database");
}
