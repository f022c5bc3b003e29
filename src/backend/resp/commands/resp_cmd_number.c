/*
 * resp_cmd_number.c - strings that are numbers: INCR and its like.
 *
 * An integer step is an operation of the log (OP_INCR), whose sum is computed when it is applied. So INCR needs no read
 * first, and is batched like a SET. INCRBYFLOAT and INCREX have no such operation: they read the value, and write the
 * result in a transaction.
 */
#include <float.h>
#include <math.h>
#include <stdckdint.h>

#include "common/integer.h"
#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_commands.h"
#include "syntax/resp_float.h"
#include "syntax/resp_options.h"
#include "syntax/resp_word.h"

static Status
add_to_integer(RespClient *k, Slice key, int64_t step)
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
	return add_to_integer(k, r->arg[1], 1);
}

static Status
cmd_decr(RespClient *k, const RespRequest *r)
{
	return add_to_integer(k, r->arg[1], -1);
}

static Status
cmd_incrby(RespClient *k, const RespRequest *r)
{
	int64_t step;

	return integer_parse(r->arg[2], &step) ? add_to_integer(k, r->arg[1], step) : not_integer(k);
}

static Status
cmd_decrby(RespClient *k, const RespRequest *r)
{
	int64_t step;

	if (!integer_parse(r->arg[2], &step))
		return not_integer(k);
	return step == INT64_MIN ? resp_error(k, "ERR decrement would overflow")
							 : add_to_integer(k, r->arg[1], -step);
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

/* ---- INCREX */

#define CROSSED_BOUNDS "LBOUND can't be greater than UBOUND"

typedef struct Increment {
	bool has_step, is_float, saturates;
	/* True with the option ENX, which sets a deadline only if the key has none. */
	bool only_first_deadline;
	const Slice *lower, *upper;
	struct {
		int64_t step, least, most;
	} whole;
	struct {
		long double step, least, most;
	} real;
	RespSetOptions expiry;
	int64_t at_ms;
} Increment;

static Status
take_step(Slice option, Slice value, Increment *c)
{
	c->has_step = true;
	c->is_float = resp_is_word(option, "byfloat");
	if (!c->is_float)
		return resp_integer(value, "Increment is not an integer or out of range", &c->whole.step);
	if (!resp_float(value, &c->real.step))
		return resp_mistake("Increment is not a valid float");
	return isinf(c->real.step) ? resp_mistake("BYFLOAT increment cannot be Infinity") : ST_OK;
}

/* Parses the option of INCREX in arg[0], with its value in arg[1]. */
static Status
take_pair(const Slice *arg, Increment *c)
{
	if (!c->has_step && (resp_is_word(arg[0], "byint") || resp_is_word(arg[0], "byfloat")))
		return take_step(arg[0], arg[1], c);
	if (c->lower == NULL && resp_is_word(arg[0], "lbound"))
		c->lower = &arg[1];
	else if (c->upper == NULL && resp_is_word(arg[0], "ubound"))
		c->upper = &arg[1];
	else if (c->expiry.deadline != DEADLINE_KEEP || resp_set_options(true, arg, 2, &c->expiry) != ST_OK ||
			 c->expiry.deadline != DEADLINE_AT)
		return resp_syntax_error();
	return ST_OK;
}

static Status
parse_whole_bounds(Increment *c)
{
	if (c->lower != NULL)
		KV_TRY(resp_integer(*c->lower, "LBOUND is not an integer or out of range", &c->whole.least));
	if (c->upper != NULL)
		KV_TRY(resp_integer(*c->upper, "UBOUND is not an integer or out of range", &c->whole.most));
	return c->whole.least > c->whole.most ? resp_mistake(CROSSED_BOUNDS) : ST_OK;
}

static Status
parse_real_bounds(Increment *c)
{
	if (c->lower != NULL && !resp_float(*c->lower, &c->real.least))
		return resp_mistake("LBOUND is not a valid float");
	if (c->upper != NULL && !resp_float(*c->upper, &c->real.most))
		return resp_mistake("UBOUND is not a valid float");
	return c->real.least > c->real.most ? resp_mistake(CROSSED_BOUNDS) : ST_OK;
}

static Status
parse_increment(const RespClient *k, const RespRequest *r, Increment *c)
{
	*c = (Increment){ .whole = { 1, INT64_MIN, INT64_MAX },
					  .real = { 0, -LDBL_MAX, LDBL_MAX },
					  .expiry.deadline = DEADLINE_KEEP };
	for (int i = 2; i < r->n; i++) {
		if (!c->saturates && resp_is_word(r->arg[i], "saturate"))
			c->saturates = true;
		else if (!c->only_first_deadline && c->expiry.deadline != DEADLINE_NONE &&
				 resp_is_word(r->arg[i], "enx"))
			c->only_first_deadline = true;
		else if (!c->only_first_deadline && c->expiry.deadline == DEADLINE_KEEP &&
				 resp_is_word(r->arg[i], "persist"))
			c->expiry.deadline = DEADLINE_NONE;
		else
			KV_TRY(i + 1 < r->n ? take_pair(&r->arg[i++], c) : resp_syntax_error());
	}
	KV_TRY(c->is_float ? parse_real_bounds(c) : parse_whole_bounds(c));
	if (c->expiry.deadline == DEADLINE_AT)
		return resp_set_deadline("increx", c->expiry.when, c->expiry.unit, resp_now(k), &c->at_ms);
	return c->only_first_deadline ? resp_mistake("ENX flag requires an expiration") : ST_OK;
}

/* Stores the result of INCREX, and sets its deadline. `old` is all zero for a new key. */
static Status
store_sum(RespClient *k, Slice key, const Increment *c, const Entry *old, Slice sum)
{
	bool expires = c->expiry.deadline == DEADLINE_AT && !(c->only_first_deadline && old->expire_ms != 0);
	bool persists = c->expiry.deadline == DEADLINE_NONE && old->expire_ms != 0;

	if (expires && c->at_ms <= resp_now(k))
		return old->value.len > 0 ? txn_delete(k->txn, key) : ST_OK;
	KV_TRY(
		txn_replace(txn_with_cause(k->txn, c->is_float ? CAUSE_INCRBYFLOAT : CAUSE_INCRBY), key, old, sum));
	return expires || persists ? txn_touch(k->txn, key, expires ? resp_expire_ms(c->at_ms) : 0) : ST_OK;
}

/*
 * add_whole() and add_real() append the answer of INCREX, and put the new value into `text`. *len stays 0 if the bounds
 * refuse the step.
 */
static Status
add_whole(RespClient *k, const Increment *c, Slice value, char text[RESP_FLOAT_TEXT], size_t *len)
{
	int64_t old, sum, applied;
	bool overflows;

	KV_TRY(resp_integer(value, NULL, &old));
	overflows = ckd_add(&sum, old, c->whole.step);
	if (overflows)
		sum = c->whole.step > 0 ? INT64_MAX : INT64_MIN;
	if (!c->saturates && (overflows || sum < c->whole.least || sum > c->whole.most)) {
		sum = old;
	} else {
		sum = sum < c->whole.least ? c->whole.least : sum > c->whole.most ? c->whole.most : sum;
		*len = integer_format(sum, text);
	}
	if (ckd_sub(&applied, sum, old))
		return resp_mistake("applied increment would overflow");
	KV_TRY(resp_array(k, 2));
	KV_TRY(resp_int(k, sum));
	return resp_int(k, applied);
}

static Status
answer_real(RespClient *k, long double n)
{
	static char text[RESP_FLOAT_TEXT];
	size_t len = resp_float_text(n, text);

	return k->version == 2 ? resp_bulk(k, slice_of(text, len))
						   : buf_printf(&k->client.out, ",%.*s\r\n", (int) len, text);
}

static Status
add_real(RespClient *k, const Increment *c, Slice value, char text[RESP_FLOAT_TEXT], size_t *len)
{
	long double old, sum;
	bool is_refused;

	if (!resp_float(value, &old))
		return resp_mistake("value is not a valid float");
	if (isinf(old))
		return resp_mistake("value cannot be Infinity");
	sum = old + c->real.step;
	is_refused = !c->saturates && (isinf(sum) || sum < c->real.least || sum > c->real.most);
	if (is_refused)
		sum = old;
	else
		sum = sum < c->real.least ? c->real.least : sum > c->real.most ? c->real.most : sum;
	if (isinf(sum - old))
		return resp_mistake("applied increment would be Infinity");
	if (!is_refused)
		*len = resp_float_text(sum, text);
	KV_TRY(resp_array(k, 2));
	KV_TRY(answer_real(k, sum));
	return answer_real(k, sum - old);
}

static Status
cmd_increx(RespClient *k, const RespRequest *r)
{
	static char text[RESP_FLOAT_TEXT];
	size_t len = 0;
	Increment c;
	Entry e = { 0 };
	Status st = parse_increment(k, r, &c);

	if (st != ST_OK)
		return resp_refuse(k, st);
	st = resp_get(k, r->arg[1], &e);
	if (st == ST_NOT_FOUND)
		e = (Entry){ 0 };
	else if (st != ST_OK)
		return st;
	KV_TRY((c.is_float ? add_real : add_whole)(k, &c, st == ST_OK ? e.value : slice_str("0"), text, &len));
	return len > 0 ? store_sum(k, resp_internal(k, r->arg[1]), &c, &e, slice_of(text, len)) : ST_OK;
}

const RespCommand resp_number_commands[] = {
	{ "decr", cmd_decr, 2, RESP_UPDATES | RESP_WRITE | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_INCR, "string", "key", "Subtracts one from a number." },
	{ "decrby", cmd_decrby, 3, RESP_UPDATES | RESP_WRITE | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_INCR, "string", "key decrement", "Subtracts from a number." },
	{ "incr", cmd_incr, 2, RESP_UPDATES | RESP_WRITE | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_INCR, "string", "key", "Adds one to a number." },
	{ "incrby", cmd_incrby, 3, RESP_UPDATES | RESP_WRITE | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_INCR, "string", "key increment", "Adds to a number." },
	{ "incrbyfloat", cmd_incrbyfloat, 3, RESP_UPDATES | RESP_ATOMIC | RESP_FAST | RESP_JOINS, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_INCR, "string", "key increment", "Adds to a number that may have a fraction." },
	{ "increx", cmd_increx, -2, RESP_UPDATES | RESP_ATOMIC | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_INCR, "string",
	  "key [BYFLOAT increment|BYINT increment] [SATURATE] [LBOUND min] [UBOUND max] "
	  "[EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|PERSIST] [ENX]",
	  "Adds to a number within bounds, and sets when it expires." },
	{ 0 },
};
