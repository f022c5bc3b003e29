/*
 * collection_output.c - how get, scan, watch and history show a collection.
 *
 * A collection (hash, list, set, sorted set or stream) has no single value, and may be huge. So get prints its
 * elements, while the other commands show a *summary* such as "(hash, 3)". A program that reads TSV or CSV could take
 * that for the value, so it gets a warning.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/item.h"
#include "kv_raw.h"
#include "kvctl.h"

/* ---- a collection in place of a value */

/* Returns true if the current result goes to a program, in a format that cannot mark what is left out. */
static bool
output_is_unmarked(const Output *o)
{
	return !o->tty && o->now != FORMAT_TABLE && o->now != FORMAT_JSON;
}

static void
warn_of_key(Ctl *ctl, kv_bytes key, Status text)
{
	(void) !name_key(slice_kv(key), text);
	ctl_warn(ctl, status_detail());
}

void
warn_of_elements(Ctl *ctl, kv_bytes key, int type)
{
	if (!ctl->told_of_elements)
		warn_of_key(ctl, key,
					status_fail(ST_WRONG_TYPE,
								"it is a %s, and this output leaves out the elements of all collections; "
								"kvctl dump --json writes them",
								kv_type_name(type)));
	ctl->told_of_elements = true;
}

Cell
summary_cell(Ctl *ctl, kv_bytes key, int type, uint64_t count, char text[SUMMARY_TEXT])
{
	if (output_is_unmarked(&ctl->out))
		warn_of_elements(ctl, key, type);
	if (ctl->out.now == FORMAT_JSON)
		return (Cell){ .kind = CELL_NONE };
	(void) snprintf(text, SUMMARY_TEXT, "(%s, %" PRIu64 ")", kv_type_name(type), count);
	return CELL_OF_STR(text);
}

void
summary_row(Ctl *ctl, const Cell *cells, int type, uint64_t count)
{
	Output *o = &ctl->out;
	int n = o->column_count;
	Cell all[OUTPUT_COLUMNS_MAX];

	if (type == KV_TYPE_STRING || o->now != FORMAT_JSON) {
		output_row(o, cells);
		return;
	}
	memcpy(all, cells, (size_t) n * sizeof *all);
	o->columns[n] = "collection";
	all[n] = CELL_OF_STR(kv_type_name(type));
	o->columns[n + 1] = "count";
	all[n + 1] = CELL_OF_U64(count);
	o->column_count += 2;
	output_row(o, all);
	o->column_count = n;
}

/* ---- get */

Status
print_json_line(Ctl *ctl, Buf *text)
{
	if (ctl->out.tty)
		KV_TRY(terminal_escape(text, true));
	/* command_run() reports output that is lost. */
	(void) fwrite(text->data, 1, text->len, ctl->out.file);
	(void) fputc('\n', ctl->out.file);
	return ST_OK;
}

static Status
element_row(Ctl *ctl, const Item *item, Buf *text)
{
	char room[ITEM_TEXT_MAX];
	Slice first = item->kind == ITEM_ENTRY ? stream_id_text(item->id, room) : item->member;
	Slice second = item->kind == ITEM_SCORED ? item_score_text(item->score, room) : item->value;

	buf_clear(text);
	if (ctl->out.now == FORMAT_JSON && item->kind != ITEM_MEMBER) {
		KV_TRY(item_put_json(text, item));
		return print_json_line(ctl, text);
	}
	if (item->kind == ITEM_ENTRY) {
		KV_TRY(item_put_pairs(text, item->value));
		second = slice_buf(text);
	}
	output_row(&ctl->out, (Cell[]){ CELL_OF_BYTES(first), CELL_OF_BYTES(second) });
	return ST_OK;
}

/* Prints the text of a JSON document on one line, in any format, so that programs such as jq can read it. */
static int
show_document(Ctl *ctl, kv_elements *elements)
{
	Buf text = { 0 };
	Item item;
	Status st = (Status) kv_raw_next_item(elements, &item);

	if (st == ST_OK)
		st = buf_set(&text, item.member);
	if (st == ST_OK)
		st = print_json_line(ctl, &text);
	kv_elements_free(elements);
	buf_free(&text);
	return st == ST_OK ? EXIT_DONE : ctl_fail(ctl, st);
}

int
show_elements(Ctl *ctl, kv_bytes key, kv_at at, const kv_read_options *o)
{
	static const char *const columns[][2] = { [KV_TYPE_HASH] = { "field", "value" },
											  [KV_TYPE_LIST] = { "element" },
											  [KV_TYPE_SET] = { "member" },
											  [KV_TYPE_ZSET] = { "member", "score" },
											  [KV_TYPE_STREAM] = { "id", "fields" } };
	kv_elements *elements;
	Buf text = { 0 };
	Item item;
	int type, code = kv_elements_open(ctl->client, key, at, o, &elements);

	if (code != KV_OK)
		return ctl_fail(ctl, code);
	type = kv_elements_about(elements)->type;
	if (type == KV_TYPE_JSON)
		return show_document(ctl, elements);
	if (type < KV_TYPE_HASH || type > KV_TYPE_STREAM) {
		kv_elements_free(elements);
		return ctl_fail(ctl, status_fail(ST_WRONG_TYPE, "this kvctl is too old for the type of this key"));
	}
	output_begin(&ctl->out, columns[type][1] != NULL ? 2 : 1, columns[type]);
	if (output_is_unmarked(&ctl->out) && (ctl->out.format == FORMAT_AUTO || ctl->out.format == FORMAT_RAW))
		warn_of_key(ctl, key,
					status_fail(ST_WRONG_TYPE,
								"it is a %s, so get prints its elements as rows, which put would store as "
								"text; --format tsv turns this warning off",
								kv_type_name(type)));
	while (code == KV_OK && !ctl_interrupted && !output_lost(&ctl->out) &&
		   (code = kv_raw_next_item(elements, &item)) == KV_OK)
		code = (int) (item_is_element(&item) ? element_row(ctl, &item, &text) : ST_NOT_FOUND);
	output_end(&ctl->out, true);
	kv_elements_free(elements);
	buf_free(&text);
	return code == KV_OK || code == KV_NOT_FOUND ? EXIT_DONE : ctl_fail(ctl, code);
}
