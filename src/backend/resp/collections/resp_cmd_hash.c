/*
 * resp_cmd_hash.c - the commands on hashes.
 *
 * This file has Redis' arguments and answers, and types/fields.h has the data structure. A command that writes runs in
 * a transaction at the leader: it opens the collection, changes it, and saves it with a Cause, which names the keyspace
 * notification. The log gets only the resulting puts and deletes, so replicas need not know the command.
 * resp_collection.h has the rules for errors.
 */
#include <math.h>

#include "common/integer.h"
#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_elements.h"
#include "syntax/resp_float.h"
#include "syntax/resp_word.h"
#include "types/fields.h"

static Status
open_hash(RespClient *k, const RespRequest *r, Collection **c)
{
	return resp_open(k, r->arg[1], TYPE_HASH, c);
}

/* Read the value of a field, or give `otherwise` if the field does not exist. */
static Status
value_or(Collection *c, Slice field, const char *otherwise, Slice *value)
{
	Status st = fields_get(c, field, value);

	if (st != ST_NOT_FOUND)
		return st;
	*value = slice_str(otherwise);
	return ST_OK;
}

/* ---- writing */

static Status
set_fields(RespClient *k, const RespRequest *r, bool answers_count)
{
	Collection *c;
	uint64_t before, added;

	if (r->n % 2 != 0)
		return resp_error(k, "ERR wrong number of arguments for '%s' command", r->command->name);
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_HASH, &c));
	KV_TRY(resp_check_elements(k, r->arg + 2, r->n - 2));
	before = fields_tally(c);
	for (int i = 2; i < r->n; i += 2) {
		op_collection_prefetch_apart(c, r->arg + i, (r->n - i) / 2, 2 * sizeof *r->arg);
		KV_TRY(fields_put(c, r->arg[i], r->arg[i + 1]));
	}
	added = fields_tally(c) - before;
	KV_TRY(resp_save(c, CAUSE_HSET));
	return answers_count ? resp_int(k, (int64_t) added) : resp_ok(k);
}

static Status
cmd_hset(RespClient *k, const RespRequest *r)
{
	return set_fields(k, r, true);
}

static Status
cmd_hmset(RespClient *k, const RespRequest *r)
{
	return set_fields(k, r, false);
}

static Status
cmd_hsetnx(RespClient *k, const RespRequest *r)
{
	Collection *c;
	bool there;

	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_HASH, &c));
	KV_TRY(fields_have(c, r->arg[2], &there));
	return there ? resp_int(k, 0) : cmd_hset(k, r);
}

static Status
cmd_hdel(RespClient *k, const RespRequest *r)
{
	return resp_remove_fields(k, r, TYPE_HASH, CAUSE_HDEL);
}

static Status
save_sum(RespClient *k, Collection *c, Slice field, Slice sum, Cause cause)
{
	KV_TRY(resp_check_elements(k, &field, 1));
	KV_TRY(fields_put_value(c, field, sum));
	return resp_save(c, cause);
}

static Status
cmd_hincrby(RespClient *k, const RespRequest *r)
{
	char text[INTEGER_TEXT_MAX];
	int64_t n, step;
	Collection *c;
	Slice value;

	if (!integer_parse(r->arg[3], &step))
		return resp_refuse(k, ST_NOT_INTEGER);
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_HASH, &c));
	KV_TRY(value_or(c, r->arg[2], "0", &value));
	if (!integer_parse(value, &n))
		return resp_error(k, "ERR hash value is not an integer");
	if (step < 0 ? n < INT64_MIN - step : n > INT64_MAX - step)
		return resp_refuse(k, ST_OUT_OF_RANGE);
	n += step;
	KV_TRY(save_sum(k, c, r->arg[2], slice_of(text, integer_format(n, text)), CAUSE_HINCRBY));
	return resp_int(k, n);
}

static Status
cmd_hincrbyfloat(RespClient *k, const RespRequest *r)
{
	char text[RESP_FLOAT_TEXT];
	long double n, step;
	Collection *c;
	Slice value;

	if (!resp_float(r->arg[3], &step))
		return resp_error(k, "ERR value is not a valid float");
	if (isinf(step))
		return resp_error(k, "ERR value is NaN or Infinity");
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_HASH, &c));
	KV_TRY(value_or(c, r->arg[2], "0", &value));
	if (!resp_float(value, &n))
		return resp_error(k, "ERR hash value is not a float");
	if (!isfinite(n + step))
		return resp_error(k, "ERR increment would produce NaN or Infinity");
	value = slice_of(text, resp_float_text(n + step, text));
	KV_TRY(save_sum(k, c, r->arg[2], value, CAUSE_HINCRBYFLOAT));
	return resp_bulk(k, value);
}

/* ---- reading fields by name */

Status
resp_put_field_values(RespClient *k, Collection *c, const Slice *field, int n)
{
	for (int i = 0; i < n; i++) {
		Slice value;
		Status st;

		op_collection_prefetch(c, field + i, n - i);
		st = fields_get(c, field[i], &value);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		KV_TRY(st == ST_OK ? resp_element(k, value) : resp_null(k));
	}
	return ST_OK;
}

static Status
cmd_hget(RespClient *k, const RespRequest *r)
{
	Collection *c;

	KV_TRY(open_hash(k, r, &c));
	return resp_put_field_values(k, c, r->arg + 2, 1);
}

static Status
cmd_hmget(RespClient *k, const RespRequest *r)
{
	Collection *c;

	KV_TRY(open_hash(k, r, &c));
	KV_TRY(resp_array(k, (size_t) r->n - 2));
	return resp_put_field_values(k, c, r->arg + 2, r->n - 2);
}

Status
resp_check_field_list(const RespRequest *r)
{
	int64_t n;

	if (!resp_is_word(r->arg[2], "fields"))
		return resp_mistake("Mandatory argument FIELDS is missing or not at the right position");
	KV_TRY(resp_integer_from(r->arg[3], 1, "Number of fields must be a positive integer", &n));
	if (n != r->n - 4)
		return resp_mistake("The `numfields` parameter must match the number of arguments");
	return ST_OK;
}

static Status
cmd_hgetdel(RespClient *k, const RespRequest *r)
{
	Collection *c;
	uint64_t before;

	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_HASH, &c));
	KV_TRY(resp_check_field_list(r));
	KV_TRY(resp_array(k, (size_t) r->n - 4));
	before = c->count;
	for (int i = 4; i < r->n; i++) {
		KV_TRY(resp_put_field_values(k, c, r->arg + i, 1));
		if (c->count > 0)
			KV_TRY(fields_remove(c, r->arg[i]));
		parts_forget(c->parts);
	}
	return c->count < before ? resp_save(c, CAUSE_HDEL) : ST_OK;
}

static Status
cmd_hexists(RespClient *k, const RespRequest *r)
{
	Collection *c;
	bool there;

	KV_TRY(open_hash(k, r, &c));
	KV_TRY(fields_have(c, r->arg[2], &there));
	return resp_int(k, there);
}

static Status
cmd_hstrlen(RespClient *k, const RespRequest *r)
{
	Collection *c;
	Slice value;

	KV_TRY(open_hash(k, r, &c));
	KV_TRY(value_or(c, r->arg[2], "", &value));
	return resp_int(k, (int64_t) value.len);
}

static Status
cmd_hlen(RespClient *k, const RespRequest *r)
{
	Collection *c;
	uint64_t live;

	KV_TRY(open_hash(k, r, &c));
	KV_TRY(fields_count_live(c, &live));
	return resp_int(k, (int64_t) live);
}

/* ---- reading all fields, or some */

static Status
put_value(void *client, const Element *e)
{
	return resp_element(client, e->value);
}

static Status
put_pair(void *client, const Element *e)
{
	KV_TRY(resp_put_member(client, e));
	return put_value(client, e);
}

static Status
answer_all(RespClient *k, const RespRequest *r, ElementVisit put)
{
	Collection *c;
	uint64_t live;

	KV_TRY(open_hash(k, r, &c));
	KV_TRY(fields_count_live(c, &live));
	KV_TRY(resp_expect_elements(k, live));
	KV_TRY(put == put_pair ? resp_map(k, live) : resp_array(k, live));
	return resp_walk_elements(c, put == resp_put_member ? fields_each_name : collection_each, put, k);
}

static Status
cmd_hgetall(RespClient *k, const RespRequest *r)
{
	return answer_all(k, r, put_pair);
}

static Status
cmd_hkeys(RespClient *k, const RespRequest *r)
{
	return answer_all(k, r, resp_put_member);
}

static Status
cmd_hvals(RespClient *k, const RespRequest *r)
{
	return answer_all(k, r, put_value);
}

static const RespElements of_a_hash = { .type = TYPE_HASH,
										.each = collection_each,
										.each_member = fields_each_name,
										.visit_row = fields_visit_row,
										.visit_name_in_row = fields_visit_name_in_row,
										.with = "withvalues",
										.without = "novalues",
										.put_scanned = put_value,
										.put_drawn = put_value };

static Status
cmd_hscan(RespClient *k, const RespRequest *r)
{
	return resp_scan_elements(k, r, &of_a_hash);
}

static Status
cmd_hrandfield(RespClient *k, const RespRequest *r)
{
	return resp_random_elements(k, r, &of_a_hash);
}

const RespCommand resp_hash_commands[] = {
	{ "hdel", cmd_hdel, -3, RESP_REMOVES | RESP_ATOMIC | RESP_FAST | RESP_MERGES | RESP_IDEMPOTENT,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_DELETE, "hash", "key field [field ...]",
	  "Removes fields from a hash." },
	{ "hexists", cmd_hexists, 3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "hash",
	  "key field", "Tells whether a hash has a field." },
	{ "hget", cmd_hget, 3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "hash", "key field",
	  "Returns the value of a field." },
	{ "hgetall", cmd_hgetall, 2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "hash", "key",
	  "Returns all fields and values of a hash." },
	{ "hgetdel", cmd_hgetdel, -5, RESP_REMOVES | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_DELETE, "hash", "key FIELDS numfields field [field ...]",
	  "Returns the values of fields, and removes the fields." },
	{ "hincrby", cmd_hincrby, 4, RESP_UPDATES | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_INCR, "hash", "key field increment", "Adds to the number in a field." },
	{ "hincrbyfloat", cmd_hincrbyfloat, 4, RESP_UPDATES | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_INCR, "hash", "key field increment",
	  "Adds to a number in a field that may have a fraction." },
	{ "hkeys", cmd_hkeys, 2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "hash", "key",
	  "Returns all fields of a hash." },
	{ "hlen", cmd_hlen, 2, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "hash", "key",
	  "Returns the number of fields in a hash." },
	{ "hmget", cmd_hmget, -3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "hash",
	  "key field [field ...]", "Returns the values of several fields." },
	{ "hmset", cmd_hmset, -4, RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "hash", "key field value [field value ...]", "Sets fields of a hash, and answers OK." },
	{ "hrandfield", cmd_hrandfield, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "hash",
	  "key [count [WITHVALUES]]", "Returns random fields of a hash." },
	{ "hscan", cmd_hscan, -3, RESP_READ | RESP_KEEPS_POSITION, ACCESS_KEYS, RESP_KEY(1), PROTO_SCAN, "hash",
	  "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
	  "Returns some fields and values, and a cursor for the next ones." },
	{ "hset", cmd_hset, -4, RESP_ATOMIC | RESP_FAST | RESP_MERGES | RESP_IDEMPOTENT, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_PUT, "hash", "key field value [field value ...]",
	  "Sets fields of a hash, and returns how many are new." },
	{ "hsetnx", cmd_hsetnx, 4, RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "hash", "key field value", "Sets a field unless the hash has it." },
	{ "hstrlen", cmd_hstrlen, 3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "hash",
	  "key field", "Returns the length of the value of a field." },
	{ "hvals", cmd_hvals, 2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "hash", "key",
	  "Returns all values of a hash." },
	{ 0 },
};
