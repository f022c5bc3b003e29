/*
 * resp_cmd_json_change.c - the commands that change numbers, booleans, strings and arrays in a JSON document. Backends
 * run this.
 *
 * With a `$` path the answer has a result for each match, and null for one of the wrong kind. A legacy path changes all
 * matches, too, but gives only the last result.
 */
#include "resp_json.h"
#include "syntax/resp_argument.h"
#include "syntax/resp_word.h"

typedef struct Command {
	JsonVerb verb;
	Cause cause;
	/* The kind of value that the command changes, for an error. */
	const char *wanted;
	/* Answers with the result of one match, which is not empty. */
	Status (*answer)(const JsonCall *c, Slice result);
} Command;

static Status
answer_number(const JsonCall *c, Slice result)
{
	return resp_json_number(c->k, result);
}

static Status
answer_text(const JsonCall *c, Slice result)
{
	return resp_element(c->k, result);
}

static Status
answer_boolean(const JsonCall *c, Slice result)
{
	return c->path.is_legacy ? resp_bulk(c->k, result) : resp_int(c->k, result.data[0] == 't');
}

static Status
answer_match(const JsonCall *c, const Command *command, const JsonMatch *m)
{
	return m->result_len > 0 ? command->answer(c, json_result(&c->outcome, m)) : resp_null(c->k);
}

static Status
answer_last(const JsonCall *c, const Command *command)
{
	for (size_t i = ARRAY_COUNT(c->outcome.matches); i-- > 0;)
		if (c->outcome.matches.items[i].fits)
			return answer_match(c, command, c->outcome.matches.items + i);
	return status_fail(ST_BAD_REQUEST, "Path '%.*s' does not exist or is not %s", resp_json_shown(c),
					   (const char *) c->path.text.data, command->wanted);
}

static Status
answer_all(const JsonCall *c, const Command *command)
{
	size_t n = ARRAY_COUNT(c->outcome.matches);

	KV_TRY(resp_expect_elements(c->k, n));
	KV_TRY(resp_array(c->k, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(answer_match(c, command, c->outcome.matches.items + i));
	return ST_OK;
}

/* Answers with the text of a JSON array of all results. */
static Status
answer_all_as_text(JsonCall *c)
{
	KV_TRY(json_append(&c->budget, &c->text, slice_str("[")));
	for (size_t i = 0; i < ARRAY_COUNT(c->outcome.matches); i++) {
		Slice result = json_result(&c->outcome, c->outcome.matches.items + i);

		KV_TRY(json_append(&c->budget, &c->text, slice_of(",", i > 0)));
		KV_TRY(json_append(&c->budget, &c->text, result.len > 0 ? result : slice_str("null")));
	}
	KV_TRY(json_append(&c->budget, &c->text, slice_str("]")));
	return resp_element(c->k, slice_buf(&c->text));
}

static Status
open_and_change(JsonCall *c, JsonChange change)
{
	KV_TRY(resp_json_open(c, c->r->arg[1]));
	return c->document->exists ? resp_json_change(c, change) : resp_json_no_key();
}

/* Call this after the answer is written, so that an answer that is too large changes nothing. */
static Status
save(const JsonCall *c, const Command *command)
{
	if (c->outcome.changed == 0)
		return ST_OK;
	if (command->verb == JSON_POP || command->verb == JSON_TRIM)
		op_collection_drains(c->document);
	return resp_save(c->document, command->cause);
}

/* REQUIRES that the path and the operand have been parsed. */
static Status
run(JsonCall *c, const Command *command, int64_t index, int64_t last)
{
	KV_TRY(open_and_change(c, (JsonChange){ .verb = command->verb, .index = index, .last = last }));
	KV_TRY(c->path.is_legacy ? answer_last(c, command) : answer_all(c, command));
	return save(c, command);
}

/* ---- numbers, booleans and strings */

static Status
calculate(JsonCall *c, JsonVerb verb, Cause cause)
{
	bool gives_numbers = c->k->version == 3;
	Command command = { verb, cause, "a number", gives_numbers ? answer_number : answer_text };

	KV_TRY(resp_json_path(c, 2));
	KV_TRY(resp_json_operand(c, c->r->arg[3]));
	if (!json_is_number(json_kind(slice_buf(&c->operand))))
		return resp_mistake("the value is not a JSON number");
	KV_TRY(open_and_change(c, (JsonChange){ .verb = verb }));
	KV_TRY(gives_numbers       ? answer_all(c, &command)
		   : c->path.is_legacy ? answer_last(c, &command)
							   : answer_all_as_text(c));
	return save(c, &command);
}

static Status
numincrby(JsonCall *c)
{
	return calculate(c, JSON_ADD, CAUSE_JSON_NUMINCRBY);
}

static Status
nummultby(JsonCall *c)
{
	return calculate(c, JSON_MULTIPLY, CAUSE_JSON_NUMMULTBY);
}

static Status
toggle(JsonCall *c)
{
	KV_TRY(resp_json_path(c, 2));
	return run(c, &(Command){ JSON_TOGGLE, CAUSE_JSON_TOGGLE, "a boolean", answer_boolean }, 0, 0);
}

static Status
strappend(JsonCall *c)
{
	if (c->r->n > 4)
		return resp_syntax_error();
	KV_TRY(resp_json_path(c, c->r->n == 4 ? 2 : c->r->n));
	KV_TRY(resp_json_operand(c, c->r->arg[c->r->n - 1]));
	if (json_kind(slice_buf(&c->operand)) != JSON_STRING)
		return resp_mistake("the value is not a JSON string: put it in double quotes");
	return run(c, &(Command){ JSON_CONCATENATE, CAUSE_JSON_STRAPPEND, "a string", answer_number }, 0, 0);
}

/* ---- arrays */

/* Parses the path, and makes the operand an array of the arguments from `first` on. */
static Status
parse_elements(JsonCall *c, int first)
{
	KV_TRY(resp_json_path(c, 2));
	for (int i = first; i < c->r->n; i++) {
		KV_TRY(json_append(&c->budget, &c->operand, slice_str(i == first ? "[" : ",")));
		KV_TRY(resp_json_operand(c, c->r->arg[i]));
	}
	return json_append(&c->budget, &c->operand, slice_str("]"));
}

static Status
arrappend(JsonCall *c)
{
	KV_TRY(parse_elements(c, 3));
	return run(c, &(Command){ JSON_APPEND, CAUSE_JSON_ARRAPPEND, "an array", answer_number }, 0, 0);
}

static Status
arrinsert(JsonCall *c)
{
	int64_t index;

	KV_TRY(resp_integer(c->r->arg[3], nullptr, &index));
	KV_TRY(parse_elements(c, 4));
	return run(c, &(Command){ JSON_INSERT, CAUSE_JSON_ARRINSERT, "an array", answer_number }, index, 0);
}

static Status
arrpop(JsonCall *c)
{
	int64_t index = -1;

	if (c->r->n > 3 && resp_is_word(c->r->arg[2], "format"))
		return resp_json_unsupported("FORMAT", "leave it out, and parse the JSON text");
	if (c->r->n > 4)
		return resp_syntax_error();
	KV_TRY(resp_json_path(c, 2));
	if (c->r->n == 4)
		KV_TRY(resp_integer(c->r->arg[3], nullptr, &index));
	return run(c, &(Command){ JSON_POP, CAUSE_JSON_ARRPOP, "an array", answer_text }, index, 0);
}

static Status
arrtrim(JsonCall *c)
{
	int64_t first, last;

	KV_TRY(resp_json_path(c, 2));
	KV_TRY(resp_integer(c->r->arg[3], nullptr, &first));
	KV_TRY(resp_integer(c->r->arg[4], nullptr, &last));
	return run(c, &(Command){ JSON_TRIM, CAUSE_JSON_ARRTRIM, "an array", answer_number }, first, last);
}

RESP_JSON_HANDLER(numincrby)
RESP_JSON_HANDLER(nummultby)
RESP_JSON_HANDLER(toggle)
RESP_JSON_HANDLER(strappend)
RESP_JSON_HANDLER(arrappend)
RESP_JSON_HANDLER(arrinsert)
RESP_JSON_HANDLER(arrpop)
RESP_JSON_HANDLER(arrtrim)

#define CHANGES (RESP_ATOMIC | RESP_MERGES)

const RespCommand resp_json_change_commands[] = {
	{ "json.arrappend", cmd_arrappend, -4, CHANGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "json",
	  "key path value [value ...]", "Appends values to arrays in a JSON document." },
	{ "json.arrinsert", cmd_arrinsert, -5, CHANGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "json",
	  "key path index value [value ...]", "Inserts values into arrays in a JSON document." },
	{ "json.arrpop", cmd_arrpop, -2, CHANGES | RESP_REMOVES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "json",
	  "key [path [index]]", "Removes an element from arrays in a JSON document, and returns it." },
	{ "json.arrtrim", cmd_arrtrim, 5, CHANGES | RESP_REMOVES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "json",
	  "key path start stop", "Keeps only a range of the elements of arrays in a JSON document." },
	{ "json.numincrby", cmd_numincrby, 4, CHANGES | RESP_UPDATES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "json",
	  "key path value", "Adds to numbers in a JSON document." },
	{ "json.nummultby", cmd_nummultby, 4, CHANGES | RESP_UPDATES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "json",
	  "key path value", "Multiplies numbers in a JSON document." },
	{ "json.strappend", cmd_strappend, -3, CHANGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "json",
	  "key [path] value", "Appends to strings in a JSON document." },
	{ "json.toggle", cmd_toggle, 3, CHANGES | RESP_UPDATES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "json",
	  "key path", "Switches booleans in a JSON document." },
	{ 0 },
};
