/*
 * resp_cmd_json.c - the commands that get, set, merge and delete values of any kind in JSON documents. Backends run
 * this.
 *
 * A document is stored as the text that JSON.GET prints. So reading its root only copies that text, and setting its
 * root does not read the old one.
 */
#include "backend/work.h"
#include "resp_json.h"
#include "syntax/resp_argument.h"
#include "syntax/resp_word.h"

/* ---- JSON.GET and JSON.MGET */

static Status
put_text(JsonCall *c, Slice s)
{
	return json_append(&c->budget, &c->text, s);
}

static Status
put_match(void *arg, Slice, Slice value)
{
	JsonCall *c = arg;

	KV_TRY(put_text(c, slice_of(",", c->text.data[c->text.len - 1] != '[')));
	return put_text(c, value);
}

/* Appends all matches of the path to c->text as an array. */
static Status
put_matches(JsonCall *c)
{
	KV_TRY(put_text(c, slice_str("[")));
	KV_TRY(json_path_each(&c->path, resp_json_text(c), &c->budget, put_match, c));
	return put_text(c, slice_str("]"));
}

/* Sets *value to the answer for one path. It is empty if a legacy path has no match. */
static Status
find_value(JsonCall *c, Slice *value)
{
	if (c->path.is_legacy)
		return json_path_first(&c->path, resp_json_text(c), &c->budget, value);
	buf_clear(&c->text);
	KV_TRY(put_matches(c));
	*value = slice_buf(&c->text);
	return ST_OK;
}

typedef struct GetOptions {
	JsonLayout layout;
	int paths;
	/* The index of the first path among the arguments. */
	int first;
	bool are_all_legacy;
} GetOptions;

/* Returns the index of the next path from `at` on, or r->n, and puts the options before it into *layout. */
static int
next_path(const RespRequest *r, int at, JsonLayout *layout)
{
	for (; at < r->n; at++) {
		Slice *option = resp_is_word(r->arg[at], "indent")    ? &layout->indent
						: resp_is_word(r->arg[at], "newline") ? &layout->newline
						: resp_is_word(r->arg[at], "space")   ? &layout->space
															  : nullptr;

		if (option != nullptr && at + 1 < r->n)
			*option = r->arg[++at];
		else if (!resp_is_word(r->arg[at], "noescape"))
			break;
	}
	return at;
}

/* Leaves the last path in c->path. */
static Status
parse_get(JsonCall *c, GetOptions *o)
{
	const RespRequest *r = c->r;

	o->first = next_path(r, 2, &o->layout);
	o->are_all_legacy = true;
	for (int at = o->first; at < r->n; at = next_path(r, at + 1, &o->layout), o->paths++) {
		if (resp_is_word(r->arg[at], "format") && at + 1 < r->n)
			return resp_json_unsupported("FORMAT", "leave it out, and parse the JSON text");
		KV_TRY(resp_json_path(c, at));
		o->are_all_legacy &= c->path.is_legacy;
	}
	return o->paths == 0 ? resp_json_path(c, r->n) : ST_OK;
}

/* Does the path r->arg[at] also come earlier? The answer is an object, which has each name once. */
static bool
is_repeated(const RespRequest *r, const GetOptions *o, int at)
{
	JsonLayout ignored;

	for (int i = o->first; i < at; i = next_path(r, i + 1, &ignored))
		if (slice_eq(r->arg[i], r->arg[at]))
			return true;
	return false;
}

static Status
put_path_and_value(JsonCall *c, const GetOptions *o)
{
	Slice value;

	KV_TRY(json_put_string(&c->text, c->path.text));
	KV_TRY(put_text(c, slice_str(":")));
	if (!o->are_all_legacy)
		return put_matches(c);
	KV_TRY(find_value(c, &value));
	return value.len > 0 ? put_text(c, value) : resp_json_no_path(c);
}

/* Writes the answer to several paths into c->text. */
static Status
put_object_of_paths(JsonCall *c, const GetOptions *o)
{
	JsonLayout ignored;

	for (int at = o->first; at < c->r->n; at = next_path(c->r, at + 1, &ignored)) {
		KV_TRY(json_spend(&c->budget, (uint64_t) at * (JSON_STEPS_PER_VALUE + c->r->arg[at].len / 8)));
		if (is_repeated(c->r, o, at))
			continue;
		KV_TRY(resp_json_path(c, at));
		KV_TRY(put_text(c, slice_str(at == o->first ? "{" : ",")));
		KV_TRY(put_path_and_value(c, o));
	}
	return put_text(c, slice_str("}"));
}

static Status
get(JsonCall *c)
{
	GetOptions o = {};
	Slice value;

	KV_TRY(parse_get(c, &o));
	KV_TRY(resp_json_open(c, c->r->arg[1]));
	if (!c->document->exists)
		return resp_null(c->k);
	if (o.paths > 1) {
		KV_TRY(put_object_of_paths(c, &o));
		value = slice_buf(&c->text);
	} else {
		KV_TRY(find_value(c, &value));
	}
	if (value.len == 0)
		return resp_json_no_path(c);
	if (o.layout.indent.len + o.layout.newline.len + o.layout.space.len == 0)
		return resp_element(c->k, value);
	KV_TRY(json_lay_out(value, &o.layout, &c->budget, &c->scratch));
	return resp_element(c->k, slice_buf(&c->scratch));
}

static Status
mget(JsonCall *c)
{
	size_t opened = op_collections_open_count();

	KV_TRY(resp_json_path(c, c->r->n - 1));
	KV_TRY(resp_array(c->k, (size_t) c->r->n - 2));
	for (int i = 1; i < c->r->n - 1; i++) {
		Status st = resp_json_open(c, c->r->arg[i]);
		Slice value = {};

		if (st != ST_WRONG_TYPE)
			KV_TRY(st);
		if (st == ST_OK && c->document->exists)
			KV_TRY(find_value(c, &value));
		KV_TRY(value.len > 0 ? resp_element(c->k, value) : resp_null(c->k));
		/* Only one document is in memory at a time. */
		KV_TRY(op_collections_close(opened));
		KV_TRY(work_go_on(&c->k->client, WORK_LOOK_UP));
	}
	return ST_OK;
}

/* ---- JSON.SET, JSON.MSET and JSON.MERGE */

/* Changes the open document as the key, the path and the value at r->arg[at] say. Sets *is_done unless it stays. */
static Status
store(JsonCall *c, int at, JsonChange change, bool *is_done)
{
	bool is_new;

	buf_clear(&c->operand);
	KV_TRY(resp_json_path(c, at + 1));
	KV_TRY(resp_json_operand(c, c->r->arg[at + 2]));
	KV_TRY(resp_json_open(c, c->r->arg[at]));
	is_new = resp_json_text(c).len == 0;
	if (!is_new && (change.verb == JSON_MERGE || !json_path_is_root(&c->path))) {
		KV_TRY(resp_json_change(c, change));
		*is_done = c->outcome.changed > 0;
		return ST_OK;
	}
	*is_done = is_new ? !change.only_replaces : !change.only_adds;
	if (!*is_done)
		return ST_OK;
	if (!json_path_is_root(&c->path))
		return resp_mistake("new objects must be created at the root");
	KV_TRY(resp_check_value(slice_buf(&c->operand)));
	json_document_swap(c->document, &c->operand);
	return ST_OK;
}

static Status
set_or_merge(JsonCall *c, JsonVerb verb, Cause cause)
{
	JsonChange change = { .verb = verb };
	bool is_done;

	for (int i = 4; i < c->r->n; i++) {
		bool may_restrict = verb == JSON_SET && !change.only_adds && !change.only_replaces;

		if (resp_is_word(c->r->arg[i], "format"))
			return resp_json_unsupported("FORMAT", "leave it out, and send JSON text");
		if (resp_is_word(c->r->arg[i], "fpha"))
			return resp_json_unsupported("FPHA", "leave it out, and the numbers are kept as doubles");
		change.only_adds = resp_is_word(c->r->arg[i], "nx");
		change.only_replaces = resp_is_word(c->r->arg[i], "xx");
		if (!may_restrict || change.only_adds == change.only_replaces)
			return resp_syntax_error();
	}
	KV_TRY(store(c, 1, change, &is_done));
	if (!is_done)
		return resp_null(c->k);
	KV_TRY(resp_save(c->document, cause));
	return resp_ok(c->k);
}

static Status
set(JsonCall *c)
{
	return set_or_merge(c, JSON_SET, CAUSE_JSON_SET);
}

static Status
merge(JsonCall *c)
{
	return set_or_merge(c, JSON_MERGE, CAUSE_JSON_MERGE);
}

/* All documents are changed in memory before the first one is saved, so that a mistake changes none. */
static Status
mset(JsonCall *c)
{
	bool are_all_done = true;

	if (c->r->n % 3 != 1)
		return resp_mistake("wrong number of arguments for 'json.mset' command");
	for (int at = 1; at < c->r->n; at += 3) {
		bool is_done;

		KV_TRY(resp_check_key(c->r->arg[at]));
		KV_TRY(store(c, at, (JsonChange){ .verb = JSON_SET }, &is_done));
		KV_TRY(buf_append(&c->scratch, &(uint8_t){ is_done }, 1));
		KV_TRY(work_go_on(&c->k->client, WORK_LOOK_UP));
		are_all_done &= is_done;
	}
	for (int at = 1; at < c->r->n; at += 3) {
		if (c->scratch.data[at / 3] == 0)
			continue;
		KV_TRY(resp_json_open(c, c->r->arg[at]));
		KV_TRY(resp_save(c->document, CAUSE_JSON_MSET));
	}
	return are_all_done ? resp_ok(c->k) : resp_null(c->k);
}

/* ---- JSON.DEL and JSON.CLEAR */

static Status
change_and_count(JsonCall *c, JsonVerb verb, Cause cause)
{
	if (c->r->n > 3)
		return resp_syntax_error();
	KV_TRY(resp_json_path(c, 2));
	KV_TRY(resp_json_open(c, c->r->arg[1]));
	if (!c->document->exists)
		return verb == JSON_DELETE ? resp_int(c->k, 0) : resp_json_no_key();
	KV_TRY(resp_json_change(c, (JsonChange){ .verb = verb }));
	if (c->outcome.changed > 0) {
		op_collection_drains(c->document);
		KV_TRY(resp_save(c->document, cause));
	}
	return resp_int(c->k, (int64_t) c->outcome.changed);
}

static Status
del(JsonCall *c)
{
	return change_and_count(c, JSON_DELETE, CAUSE_JSON_DEL);
}

static Status
clear(JsonCall *c)
{
	return change_and_count(c, JSON_CLEAR, CAUSE_JSON_CLEAR);
}

RESP_JSON_HANDLER(get)
RESP_JSON_HANDLER(mget)
RESP_JSON_HANDLER(set)
RESP_JSON_HANDLER(merge)
RESP_JSON_HANDLER(mset)
RESP_JSON_HANDLER(del)
RESP_JSON_HANDLER(clear)

#define DELETES (RESP_REMOVES | RESP_ATOMIC | RESP_MERGES)

const RespCommand resp_json_commands[] = {
	{ "json.clear", cmd_clear, -2, DELETES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "json", "key [path]",
	  "Empties arrays and objects in a JSON document, and sets numbers to 0." },
	{ "json.del", cmd_del, -2, DELETES, ACCESS_KEYS, RESP_KEY(1), PROTO_DELETE, "json", "key [path]",
	  "Removes values from a JSON document, or deletes it." },
	{ "json.forget", cmd_del, -2, DELETES, ACCESS_KEYS, RESP_KEY(1), PROTO_DELETE, "json", "key [path]",
	  "Does what JSON.DEL does." },
	{ "json.get", cmd_get, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "json",
	  "key [INDENT indent] [NEWLINE newline] [SPACE space] [path [path ...]]",
	  "Returns a JSON document, or values in it, as text." },
	{ "json.merge", cmd_merge, -4, RESP_ATOMIC | RESP_MERGES | RESP_IDEMPOTENT, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_PUT, "json", "key path value", "Applies a merge patch to values in a JSON document." },
	{ "json.mget", cmd_mget, -3, RESP_READ | RESP_SPANS, ACCESS_KEYS, RESP_KEYS(1, -2, 1), PROTO_GET, "json",
	  "key [key ...] path", "Returns the values at one path in several JSON documents." },
	{ "json.mset", cmd_mset, -4, RESP_ATOMIC | RESP_IDEMPOTENT, ACCESS_KEYS, RESP_KEYS(1, -1, 3), PROTO_PUT,
	  "json", "key path value [key path value ...]", "Sets values in several JSON documents at once." },
	{ "json.set", cmd_set, -4, RESP_ATOMIC | RESP_MERGES | RESP_IDEMPOTENT, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_PUT, "json", "key path value [NX|XX]", "Stores a JSON document, or sets values in it." },
	{ 0 },
};
