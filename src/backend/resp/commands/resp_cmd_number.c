/*
 * resp_cmd_number.c - strings that are numbers: INCR and its like.
 */
#include <math.h>

#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_float.h"

static Status
add(RespClient *k, Slice key, int64_t step)
{
	uint8_t bytes[8] = { 0 };
	Op op = { .kind = OP_INCR, .key = key, .value = slice_of(bytes, sizeof bytes) };
	Status st = resp_room(k, 1, key.len + sizeof bytes);

	put_u64(bytes, (uint64_t) step);
	if (st == ST_OK)
		st = resp_write(k, &op, RESP_NUMBER);
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

static Status
not_integer(RespClient *k)
{
	return resp_error(k, "ERR value is not an integer or out of range");
}

static Status
cmd_incr(RespClient *k, const RespRequest *r)
{
	return add(k, r->arg[1], 1);
}

static Status
cmd_decr(RespClient *k, const RespRequest *r)
{
	return add(k, r->arg[1], -1);
}

static Status
cmd_incrby(RespClient *k, const RespRequest *r)
{
	int64_t step;

	return integer_parse(r->arg[2], &step) ? add(k, r->arg[1], step) : not_integer(k);
}

static Status
cmd_decrby(RespClient *k, const RespRequest *r)
{
	int64_t step;

	if (!integer_parse(r->arg[2], &step))
		return not_integer(k);
	return step == INT64_MIN ? resp_error(k, "ERR decrement would overflow") : add(k, r->arg[1], -step);
}

static Status
cmd_incrbyfloat(RespClient *k, const RespRequest *r)
{
	static char text[RESP_FLOAT_TEXT];
	long double n = 0, step;
	Slice sum;
	Entry e = { 0 };
	Status st = resp_get(k, r->arg[1], &e);

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if ((st == ST_OK && !resp_float(e.value, &n)) || !resp_float(r->arg[2], &step))
		return resp_error(k, "ERR value is not a valid float");
	n += step;
	if (isnan(n) || isinf(n))
		return resp_error(k, "ERR increment would produce NaN or Infinity");
	sum = slice_of(text, resp_float_text(n, text));
	KV_TRY(resp_bulk(k, sum));
	return txn_replace(txn_with_cause(k->txn, CAUSE_INCRBYFLOAT), resp_internal(k, r->arg[1]), &e, sum);
}

const RespCommand resp_number_commands[] = {
	{ "decr", cmd_decr, 2, RESP_UPDATES | RESP_WRITE | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_INCR,
	  "string", "key", "Subtracts one from a number." },
	{ "decrby", cmd_decrby, 3, RESP_UPDATES | RESP_WRITE | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_INCR,
	  "string", "key decrement", "Subtracts from a number." },
	{ "incr", cmd_incr, 2, RESP_UPDATES | RESP_WRITE | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_INCR,
	  "string", "key", "Adds one to a number." },
	{ "incrby", cmd_incrby, 3, RESP_UPDATES | RESP_WRITE | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_INCR,
	  "string", "key increment", "Adds to a number." },
	{ "incrbyfloat", cmd_incrbyfloat, 3, RESP_UPDATES | RESP_ATOMIC | RESP_FAST, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_INCR, "string", "key increment", "Adds to a number that may have a fraction." },
	{ 0 },
};
