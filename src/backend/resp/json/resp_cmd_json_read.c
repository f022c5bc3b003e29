/*
 * resp_cmd_json_read.c - the commands that describe the values in a JSON document. Backends run this.
 *
 * With a `$` path the answer has an element for each match, and null for one of the wrong kind. A legacy path answers
 * for its first match. What it answers without one differs from command to command, as in Redis.
 */
#include "common/integer.h"
#include "resp_json.h"
#include "syntax/resp_argument.h"

typedef struct Query {
	JsonCall *call;
	/* Answers for one value of the wanted kind. */
	Status (*answer)(const struct Query *q, Slice value);
	/* The kind of value that the command describes. JSON_NULL stands for any kind. */
	JsonKind wanted;
	/* With a legacy path: the first word of the error for another kind, and whether no match gives null. */
	const char *wrong_kind;
	bool may_lack_match;
	/* An absent key is an error with a `$` path, or with both kinds of path. Otherwise it gives null. */
	bool list_needs_key, needs_key;
	/* The range of JSON.ARRINDEX. */
	int64_t start, stop;
	size_t matches;
} Query;

static bool
fits(const Query *q, Slice value)
{
	return q->wanted == JSON_NULL || json_kind(value) == q->wanted;
}

static Status
answer_match(void *arg, Slice, Slice value)
{
	Query *q = arg;

	q->matches++;
	KV_TRY(resp_expect_elements(q->call->k, 1));
	return fits(q, value) ? q->answer(q, value) : resp_null(q->call->k);
}

static Status
answer_first(const Query *q)
{
	JsonCall *c = q->call;
	Slice value;

	KV_TRY(json_path_first(&c->path, resp_json_text(c), &c->budget, &value));
	if (value.len == 0)
		return q->may_lack_match ? resp_null(c->k) : resp_json_no_path(c);
	if (!fits(q, value))
		return resp_error(c->k, "%s wrong type of path value - expected %s but found %s", q->wrong_kind,
						  json_kind_name(q->wanted), json_kind_name(json_kind(value)));
	return q->answer(q, value);
}

/* REQUIRES that the path has been parsed, and the key opened. */
static Status
answer_query(Query *q)
{
	JsonCall *c = q->call;
	size_t out_start = c->k->client.out.len;

	if (!c->document->exists)
		return q->needs_key || (q->list_needs_key && !c->path.is_legacy) ? resp_json_no_key()
																		 : resp_null(c->k);
	if (c->path.is_legacy)
		return answer_first(q);
	KV_TRY(json_path_each(&c->path, resp_json_text(c), &c->budget, answer_match, q));
	return resp_begin_before(c->k, out_start, resp_array, q->matches);
}

/* Parses and opens "key [path]", which are the last arguments, from r->arg[at] on. */
static Status
open_key_and_path(JsonCall *c, int at)
{
	if (c->r->n > at + 2)
		return resp_syntax_error();
	KV_TRY(resp_json_path(c, at + 1));
	return resp_json_open(c, c->r->arg[at]);
}

static Status
run(JsonCall *c, Query q)
{
	q.call = c;
	KV_TRY(open_key_and_path(c, 1));
	return answer_query(&q);
}

/* ---- kinds and lengths */

static Status
answer_kind(const Query *q, Slice value)
{
	return resp_text(q->call->k, json_kind_name(json_kind(value)));
}

static Status
type(JsonCall *c)
{
	KV_TRY(c->k->version == 3 ? resp_array(c->k, 1) : ST_OK);
	return run(c, (Query){ .answer = answer_kind, .may_lack_match = true });
}

static Status
answer_length(const Query *q, Slice value)
{
	KV_TRY(json_spend(&q->call->budget, value.len));
	return resp_int(q->call->k,
					(int64_t) (q->wanted == JSON_STRING ? json_string_length(value) : json_count(value)));
}

static Status
string_length(JsonCall *c)
{
	return run(c, (Query){ .answer = answer_length,
						   .wanted = JSON_STRING,
						   .wrong_kind = "WRONGTYPE",
						   .list_needs_key = true });
}

static Status
arrlen(JsonCall *c)
{
	return run(
		c, (Query){
			   .answer = answer_length, .wanted = JSON_ARRAY, .wrong_kind = "ERR", .list_needs_key = true });
}

static Status
objlen(JsonCall *c)
{
	return run(c, (Query){ .answer = answer_length,
						   .wanted = JSON_OBJECT,
						   .wrong_kind = "WRONGTYPE",
						   .may_lack_match = true,
						   .list_needs_key = true });
}

static Status
answer_size(const Query *q, Slice value)
{
	return resp_int(q->call->k, (int64_t) value.len);
}

static Status
debug_memory(JsonCall *c)
{
	KV_TRY(open_key_and_path(c, 2));
	if (!c->document->exists)
		return c->path.is_legacy ? resp_int(c->k, 0) : resp_array(c->k, 0);
	return answer_query(&(Query){ .call = c, .answer = answer_size });
}

/* ---- names and values */

static Status
answer_string(JsonCall *c, Slice string)
{
	KV_TRY(json_spend(&c->budget, JSON_STEPS_PER_VALUE + string.len));
	KV_TRY(json_contents(string, &c->scratch, &string));
	return resp_element(c->k, string);
}

static Status
answer_names(const Query *q, Slice object)
{
	KV_TRY(json_spend(&q->call->budget, (uint64_t) object.len * 2));
	KV_TRY(resp_array(q->call->k, json_count(object)));
	for (JsonChildren member = json_children(object); json_next_child(&member);)
		KV_TRY(answer_string(q->call, member.name));
	return ST_OK;
}

static Status
objkeys(JsonCall *c)
{
	return run(c, (Query){ .answer = answer_names,
						   .wanted = JSON_OBJECT,
						   .wrong_kind = "ERR",
						   .may_lack_match = true,
						   .list_needs_key = true });
}

static Status
put_value(JsonCall *c, Slice value, int depth)
{
	JsonKind kind = json_kind(value);
	JsonChildren child = json_children(value);

	KV_TRY(json_spend(&c->budget, JSON_STEPS_PER_VALUE + (uint64_t) value.len * 2));
	KV_TRY(resp_expect_elements(c->k, 1));
	if (kind == JSON_NULL)
		return resp_null(c->k);
	if (kind == JSON_BOOLEAN)
		return resp_simple(c->k, value.data[0] == 't' ? "true" : "false");
	if (kind == JSON_STRING)
		return answer_string(c, value);
	if (json_is_number(kind))
		return resp_json_number(c->k, value);
	if (depth == JSON_DEPTH_MAX)
		return json_damaged();
	KV_TRY(resp_array(c->k, 1 + json_count(value) * (child.has_names ? 2 : 1)));
	KV_TRY(resp_simple(c->k, child.has_names ? "{" : "["));
	while (json_next_child(&child)) {
		KV_TRY(child.has_names ? answer_string(c, child.name) : ST_OK);
		KV_TRY(put_value(c, child.value, depth + 1));
	}
	return ST_OK;
}

static Status
answer_value(const Query *q, Slice value)
{
	return put_value(q->call, value, 0);
}

static Status
resp(JsonCall *c)
{
	return run(c, (Query){ .answer = answer_value });
}

/* ---- JSON.ARRINDEX */

/* As in Redis, a start beyond the end means the last element, and a stop of 0 means the end. */
static Status
answer_index(const Query *q, Slice array)
{
	JsonCall *c = q->call;
	JsonChildren element = json_children(array);
	int64_t count = (int64_t) json_count(array), stop = q->stop > 0 ? q->stop : q->stop + count;
	int64_t start = q->start < 0 ? q->start + count : q->start < count ? q->start : count - 1;

	KV_TRY(json_spend(&c->budget, (uint64_t) array.len * 2));
	for (int64_t i = 0; i < stop && json_next_child(&element); i++) {
		bool is_equal = false;

		if (i >= start)
			KV_TRY(json_equal(element.value, slice_buf(&c->operand), &c->budget, &is_equal));
		if (is_equal)
			return resp_int(c->k, i);
	}
	return resp_int(c->k, -1);
}

static Status
arrindex(JsonCall *c)
{
	Query q = {
		.call = c, .answer = answer_index, .wanted = JSON_ARRAY, .wrong_kind = "WRONGTYPE", .needs_key = true
	};

	if (c->r->n > 6)
		return resp_syntax_error();
	KV_TRY(resp_json_path(c, 2));
	KV_TRY(resp_json_operand(c, c->r->arg[3]));
	KV_TRY(c->r->n > 4 ? resp_integer(c->r->arg[4], nullptr, &q.start) : ST_OK);
	KV_TRY(c->r->n > 5 ? resp_integer(c->r->arg[5], nullptr, &q.stop) : ST_OK);
	KV_TRY(resp_json_open(c, c->r->arg[1]));
	return answer_query(&q);
}

RESP_JSON_HANDLER(type)
RESP_JSON_HANDLER(string_length)
RESP_JSON_HANDLER(arrlen)
RESP_JSON_HANDLER(objlen)
RESP_JSON_HANDLER(debug_memory)
RESP_JSON_HANDLER(objkeys)
RESP_JSON_HANDLER(resp)
RESP_JSON_HANDLER(arrindex)

const RespCommand resp_json_read_commands[] = {
	{ "json.arrindex", cmd_arrindex, -4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "json",
	  "key path value [start [stop]]", "Returns the index of a value in arrays of a JSON document." },
	{ "json.arrlen", cmd_arrlen, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "json", "key [path]",
	  "Returns the lengths of arrays in a JSON document." },
	{ "json.debug", resp_cmd_nothing_to_do, -2, RESP_ALONE | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_GET, "json", "", "Commands that inspect JSON documents." },
	{ "json.debug|memory", cmd_debug_memory, -3, RESP_READ | RESP_INSPECTS, ACCESS_KEYS, RESP_KEY(2),
	  PROTO_GET, "json", "key [path]", "Returns the bytes that values in a JSON document take." },
	{ "json.objkeys", cmd_objkeys, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "json", "key [path]",
	  "Returns the names in objects of a JSON document." },
	{ "json.objlen", cmd_objlen, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "json", "key [path]",
	  "Returns the numbers of members in objects of a JSON document." },
	{ "json.resp", cmd_resp, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "json", "key [path]",
	  "Returns values in a JSON document in the types of the protocol." },
	{ "json.strlen", cmd_string_length, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "json",
	  "key [path]", "Returns the lengths in bytes of strings in a JSON document." },
	{ "json.type", cmd_type, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "json", "key [path]",
	  "Returns the types of values in a JSON document." },
	{ 0 },
};
