/*
 * commands_collection.c - redis, verify, and how get, scan, watch and history show a collection.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/item.h"
#include "common/redis_wire.h"
#include "kv_raw.h"
#include "kvctl.h"

#define VERIFY_MS 600000 /* it reads every part of the collection */
#define KEY_SHOWN 100

Status
name_key(Slice key, Status st)
{
	Buf text = { 0 };

	if (escape_text(&text, slice_of(key.data, key.len < KEY_SHOWN ? key.len : KEY_SHOWN)) == ST_OK)
		(void) status_prefix(st, "key \"%.*s%s\"", (int) text.len,
							 text.len > 0 ? (const char *) text.data : "", key.len > KEY_SHOWN ? "..." : "");
	buf_free(&text);
	return st;
}

/* ---- a collection in place of a value */

Cell
summary_cell(const Ctl *ctl, int type, uint64_t count, char text[SUMMARY_TEXT])
{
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

/* One line of JSON, with the escapes that a terminal needs. */
static Status
print_json(Ctl *ctl, Buf *text)
{
	if (ctl->out.tty)
		KV_TRY(terminal_escape(text, true));
	(void) fwrite(text->data, 1, text->len, ctl->out.file); /* command_run() reports output that is lost */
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
		return print_json(ctl, text);
	}
	if (item->kind == ITEM_ENTRY) {
		KV_TRY(item_put_pairs(text, item->value));
		second = slice_buf(text);
	}
	output_row(&ctl->out, (Cell[]){ CELL_OF_BYTES(first), CELL_OF_BYTES(second) });
	return ST_OK;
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
	if (type < KV_TYPE_HASH || type > KV_TYPE_STREAM) {
		kv_elements_free(elements);
		return ctl_fail(ctl, status_fail(ST_WRONG_TYPE, "this kvctl is too old for the type of this key"));
	}
	output_begin(&ctl->out, columns[type][1] != NULL ? 2 : 1, columns[type]);
	while (code == KV_OK && !ctl_interrupted && !output_lost(&ctl->out) &&
		   (code = kv_raw_next_item(elements, &item)) == KV_OK)
		code = (int) (item_is_element(&item) ? element_row(ctl, &item, &text) : ST_NOT_FOUND);
	output_end(&ctl->out, true);
	kv_elements_free(elements);
	buf_free(&text);
	return code == KV_OK || code == KV_NOT_FOUND ? EXIT_DONE : ctl_fail(ctl, code);
}

/* ---- redis */

/* An array inside a row is shown as JSON, in `text`. */
static Status
take_cell(Slice *answer, Buf *text, Cell *cell)
{
	Slice rest = *answer;
	RedisValue v;

	KV_TRY(redis_take(&rest, &v));
	if (v.kind >= REDIS_ARRAY || v.kind == REDIS_ERROR || v.kind == REDIS_BOOLEAN) {
		buf_clear(text);
		KV_TRY(redis_put_json(answer, text));
		*cell = CELL_OF_BYTES(*text);
		return ST_OK;
	}
	*cell = v.kind == REDIS_NULL ? (Cell){ .kind = CELL_NONE } : CELL_OF_BYTES(v.text);
	*answer = rest;
	return ST_OK;
}

static Status
print_rows(Ctl *ctl, Slice elements, const RedisValue *top, Buf text[2])
{
	static const char *const columns[] = { "key", "value" };
	int width = top->kind == REDIS_MAP ? 2 : 1;
	Status st = ST_OK;

	output_begin(&ctl->out, width, columns + 2 - width);
	while (st == ST_OK && elements.len > 0) {
		Cell cells[2];

		for (int i = 0; i < width && st == ST_OK; i++)
			st = take_cell(&elements, &text[i], &cells[i]);
		if (st == ST_OK)
			output_row(&ctl->out, cells);
	}
	output_end(&ctl->out, true);
	return st;
}

/* NOT_FOUND: the answer is null. */
static Status
print_answer(Ctl *ctl, Slice answer, Buf text[2])
{
	Slice rest = answer;
	RedisValue top;
	Cell cell;

	if (redis_take(&rest, &top) != ST_OK)
		return status_fail(ST_PROTOCOL, "the server's answer is not in the Redis protocol");
	if (top.kind == REDIS_ERROR)
		return redis_failure(top.text);
	if (ctl->out.format == FORMAT_JSON) {
		KV_TRY(redis_put_json(&answer, text));
		KV_TRY(print_json(ctl, text));
	} else if (top.kind >= REDIS_ARRAY) {
		return print_rows(ctl, rest, &top, text);
	} else if (answer.data[0] == '=') { /* a text for people, such as that of INFO */
		for (size_t i = 0; i < top.text.len; i++)
			KV_TRY(buf_append(text, top.text.data + i, top.text.data[i] != '\r'));
		KV_TRY(buf_append(text, "", 1));
		terminal_lines(ctl->out.file, (const char *) text->data);
	} else if (top.kind != REDIS_NULL) {
		KV_TRY(take_cell(&answer, text, &cell));
		output_fact(&ctl->out, "value", cell, NULL);
	}
	return top.kind == REDIS_NULL ? status_fail(ST_NOT_FOUND, "the answer is nil") : ST_OK;
}

static Status
call_and_print(Ctl *ctl, const Args *a, int database)
{
	Buf command = { 0 }, text[2] = { { 0 }, { 0 } };
	kv_value answer = { 0 };
	Status st = buf_printf(&command, "*%d\r\n", a->n);

	for (int i = 0; i < a->n && st == ST_OK; i++)
		st = redis_put_word(&command, slice_kv(a->positional[i]));
	if (st == ST_OK)
		st = (Status) kv_raw_commands(ctl->client, (kv_bytes){ command.data, command.len },
									  &(kv_call_options){ .database = database }, &answer);
	if (st == ST_OK)
		st = print_answer(ctl, slice_of(answer.data, answer.len), text);
	buf_free(&command);
	buf_free(&text[0]);
	buf_free(&text[1]);
	kv_value_free(&answer);
	return st;
}

bool
database_option(Ctl *ctl, const kv_bytes *option, int *database)
{
	uint64_t n;

	if (option == NULL)
		return true;
	if (u64_parse(option->data, &n) != ST_OK || n > INT32_MAX) {
		ctl_usage(ctl, "\"%s\" is not the number of a database", (const char *) option->data);
		return false;
	}
	*database = (int) n;
	return true;
}

int
run_redis(Ctl *ctl, const Args *a)
{
	int database = 0, code = EXIT_USAGE;

	if (!database_option(ctl, a->option[0], &database) || ctl_client(ctl, &code) == NULL)
		return code;
	code = (int) call_and_print(ctl, a, database);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}

int
run_verify(Ctl *ctl, const Args *a)
{
	const kv_bytes words[] = { kv_str("KVD"), kv_str("VERIFY"), a->positional[0] };
	kv_call_options o = { .timeout_ms = ctl->timeout_ms == 0 ? VERIFY_MS : 0 };
	kv_answer *answer;
	char shown[64];
	int code = EXIT_USAGE;

	if (!database_option(ctl, a->option[0], &o.database) || ctl_client(ctl, &code) == NULL)
		return code;
	code = kv_call(ctl->client, words, 3, &o, &answer);
	if (code == KV_WRONG_TYPE)
		(void) status_fail(ST_WRONG_TYPE, "this key is a string, and verify checks collections");
	if (code == KV_OK && answer->kind == KV_ANSWER_NULL)
		code = status_fail(ST_NOT_FOUND, "no such key");
	if (code == KV_OK) {
		(void) snprintf(shown, sizeof shown, "OK (%" PRId64 " parts)", answer->integer);
		output_fact(&ctl->out, "parts", CELL_OF_I64(answer->integer), shown);
	}
	kv_answer_free(answer);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}
