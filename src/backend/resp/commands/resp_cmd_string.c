/*
 * resp_cmd_string.c - whole strings: GET and SET with all that belongs to them.
 *
 * Reads use the snapshot of their pipeline, and MGET looks its keys up in batches. A plain SET is one operation, which
 * shares a log record and a sync with the writes around it. Forms that need the old value, such as SET with GET, run as
 * transactions. resp_access.c hides from a command whether it is inside MULTI.
 */
#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_cmd_compare.h"

static Status
cmd_get(RespClient *k, const RespRequest *r)
{
	Entry e;
	Status st = resp_get(k, r->arg[1], &e);

	if (st == ST_NOT_FOUND)
		return resp_null(k);
	return st == ST_OK ? resp_bulk(k, e.value) : resp_refuse(k, st);
}

static Status
cmd_strlen(RespClient *k, const RespRequest *r)
{
	Entry e;
	Status st = resp_peek(k, r->arg[1], &e);

	if (st == ST_OK && e.typed)
		st = head_refuse(e.value.data != NULL ? e.value : slice_of(NULL, 0));
	if (st != ST_OK && st != ST_NOT_FOUND)
		return resp_refuse(k, st);
	return resp_int(k, st == ST_OK ? (int64_t) e.value.len : 0);
}

/* Appends the values for MGET in a transaction, where the keys have to be looked up one by one. */
static Status
values_in_txn(RespClient *k, const RespRequest *r)
{
	for (int i = 1; i < r->n; i++) {
		Entry e;
		Status st = resp_get(k, r->arg[i], &e);

		if (st != ST_OK && st != ST_NOT_FOUND && st != ST_WRONG_TYPE)
			return st;
		KV_TRY(st == ST_OK ? resp_bulk(k, e.value) : resp_null(k));
	}
	return ST_OK;
}

static Status
answer_values(RespClient *k, const RespRequest *r)
{
	Slice key[KVSTORE_BATCH_MAX];
	Status st = ST_OK;
	int done;

	for (int i = 1; i < r->n && st == ST_OK; i += done) {
		int n = 0;

		for (; n < KVSTORE_BATCH_MAX && i + n < r->n; n++)
			key[n] = resp_internal(k, r->arg[i + n]);
		st = resp_values(k, key, n, SIZE_MAX, true, &done);
	}
	return st;
}

static Status
cmd_mget(RespClient *k, const RespRequest *r)
{
	size_t out_start = k->client.out.len;
	Status st = ST_OK;

	for (int i = 1; i < r->n && st == ST_OK; i++)
		st = resp_check_key_size(r->arg[i]);
	if (st == ST_OK)
		st = resp_begin_read(k);
	if (st == ST_OK)
		st = resp_array(k, (size_t) r->n - 1);
	if (st == ST_OK)
		st = k->txn != NULL ? values_in_txn(k, r) : answer_values(k, r);
	if (st == ST_OK)
		return ST_OK;
	k->client.out.len = out_start;
	return resp_refuse(k, st);
}

/* ---- SET ------------------------------------------------------------------ */

/* Applies the expiry options of SET to `op`. Returns BAD_REQUEST if the time is invalid. */
static Status
set_deadline(const RespClient *k, const RespRequest *r, const RespSetOptions *o, Op *op)
{
	int64_t at_ms;

	if (o->deadline == DEADLINE_KEEP)
		op->flags = OP_KEEP_TTL;
	if (o->deadline != DEADLINE_AT)
		return ST_OK;
	KV_TRY(resp_set_deadline(r->command->name, o->when, o->unit, resp_now(k), &at_ms));
	resp_op_deadline(k, op, at_ms);
	return ST_OK;
}

/*
 * Carries out SET with GET, or GETSET, in a transaction. The answer is the old value, whether or not the new one is
 * set.
 */
static Status
put_and_get(RespClient *k, Op *op, int flags)
{
	WriteOutcome outcome;
	Entry e;
	Status st = resp_check_value(op->value);

	if (st != ST_OK)
		return resp_refuse(k, st);
	st = resp_get(k, op->key, &e);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	KV_TRY(st == ST_OK ? resp_bulk(k, e.value) : resp_null(k));
	if ((flags & (st == ST_OK ? RESP_NX : RESP_XX)) != 0)
		return ST_OK;
	op->key = resp_internal(k, op->key);
	return txn_do(k->txn, op, &outcome);
}

/* Carries out SET with IFEQ or a similar condition, in a transaction. An absent key differs from every value. */
static Status
put_if(RespClient *k, Op *op, const RespSetOptions *o)
{
	bool holds = o->comparison.differs;
	WriteOutcome outcome;
	Entry e;
	Status st = resp_check_value(op->value);

	if (st != ST_OK)
		return resp_refuse(k, st);
	st = resp_get_to_compare(k, op->key, &e);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (st == ST_OK)
		KV_TRY(resp_comparison_holds(&o->comparison, e.value, &holds));
	if ((o->flags & RESP_GET) != 0)
		KV_TRY(st == ST_OK ? resp_bulk(k, e.value) : resp_null(k));
	else
		KV_TRY(holds ? resp_ok(k) : resp_null(k));
	op->key = resp_internal(k, op->key);
	return holds ? txn_do(k->txn, op, &outcome) : ST_OK;
}

static Status
set_after_reading(RespClient *k, const RespRequest *r)
{
	Op op = { .kind = OP_PUT, .key = r->arg[1], .value = r->arg[2] };
	RespSetOptions o;
	Status st = resp_set_options(false, r->arg + 3, r->n - 3, &o);

	if (st == ST_OK)
		st = set_deadline(k, r, &o, &op);
	if (st != ST_OK)
		return resp_refuse(k, st);
	return (o.flags & RESP_IF) != 0 ? put_if(k, &op, &o) : put_and_get(k, &op, o.flags);
}

static Status
cmd_getset(RespClient *k, const RespRequest *r)
{
	return put_and_get(k, &(Op){ .kind = OP_PUT, .key = r->arg[1], .value = r->arg[2] }, 0);
}

/* Writes one value. `says` has to suit the operation's condition. */
static Status
put_value(RespClient *k, Op *op, RespSays says)
{
	Status st = resp_room(k, 1, op->key.len + op->value.len);

	if (st == ST_OK)
		st = resp_write(k, op, says);
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

static Status
cmd_set(RespClient *k, const RespRequest *r)
{
	Op op = { .kind = OP_PUT, .key = r->arg[1], .value = r->arg[2] };
	RespSetOptions o = { 0 };
	Status st = r->n > 3 ? resp_set_options(false, r->arg + 3, r->n - 3, &o) : ST_OK;

	if (st == ST_OK && (o.flags & (RESP_GET | RESP_IF)) != 0)
		return resp_atomic(k, r, set_after_reading);
	if (st == ST_OK)
		st = set_deadline(k, r, &o, &op);
	if (st != ST_OK)
		return resp_refuse(k, st);
	op.condition = (o.flags & RESP_NX) != 0   ? COND_ABSENT
				   : (o.flags & RESP_XX) != 0 ? COND_PRESENT
											  : COND_NONE;
	return put_value(k, &op, op.condition == COND_NONE ? RESP_OK : RESP_OK_OR_NULL);
}

static Status
cmd_setnx(RespClient *k, const RespRequest *r)
{
	Op op = { .kind = OP_PUT, .condition = COND_ABSENT, .key = r->arg[1], .value = r->arg[2] };

	return put_value(k, &op, RESP_ONE_OR_ZERO);
}

/* Carries out SETEX and PSETEX, in which the time comes before the value. */
static Status
put_until(RespClient *k, const RespRequest *r, bool seconds)
{
	Op op = { .kind = OP_PUT, .key = r->arg[1], .value = r->arg[3] };
	int64_t at_ms;
	Status st = resp_set_deadline(r->command->name, r->arg[2], (RespTimeUnit){ .seconds = seconds },
								  resp_now(k), &at_ms);

	if (st != ST_OK)
		return resp_refuse(k, st);
	resp_op_deadline(k, &op, at_ms);
	return put_value(k, &op, RESP_OK);
}

static Status
cmd_setex(RespClient *k, const RespRequest *r)
{
	return put_until(k, r, true);
}

static Status
cmd_psetex(RespClient *k, const RespRequest *r)
{
	return put_until(k, r, false);
}

static Status
put_pairs(RespClient *k, const RespRequest *r, OpCondition condition, RespSays says)
{
	Status st;

	if (r->n % 2 == 0)
		return resp_error(k, "ERR wrong number of arguments for '%s' command", r->command->name);
	/* Only a transaction can be larger than a record. */
	if (r->n / 2 > KV_BATCH_OPS_MAX && k->txn == NULL)
		return resp_atomic(k, r, r->command->run);
	st = resp_write_pairs(k, r->arg + 1, r->n / 2, condition, says);
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

static Status
cmd_mset(RespClient *k, const RespRequest *r)
{
	return put_pairs(k, r, COND_NONE, RESP_OK);
}

static Status
cmd_msetnx(RespClient *k, const RespRequest *r)
{
	return put_pairs(k, r, COND_ABSENT, RESP_ONE_OR_ZERO);
}

/* Returns the keys of MSETEX, whose pairs of key and value follow their count (RespKeyPositions.find). */
static RespKeys
counted_pairs(const RespRequest *r)
{
	int64_t n;

	if (!integer_parse(r->arg[1], &n) || n < 1 || n > (r->n - 2) / 2)
		return (RespKeys){ 0 };
	return (RespKeys){ r->arg + 2, 2 * (size_t) n, 2 };
}

/* Checks the arguments of MSETEX, parses its options into *o, and sets the deadline of `op`. */
static Status
check_msetex(RespClient *k, const RespRequest *r, RespKeys pairs, RespSetOptions *o, Op *op)
{
	int end = 2 + (int) pairs.span;
	int64_t n;

	if (!integer_parse(r->arg[1], &n) || n < 1 || n > INT32_MAX)
		return resp_mistake("invalid numkeys value");
	if (pairs.span == 0)
		return resp_mistake("wrong number of key-value pairs");
	KV_TRY(resp_set_options(false, r->arg + end, r->n - end, o));
	if ((o->flags & (RESP_GET | RESP_IF)) != 0)
		return resp_syntax_error();
	KV_TRY(set_deadline(k, r, o, op));
	for (size_t i = 0; i < pairs.span; i += 2) {
		KV_TRY((o->flags & RESP_XX) != 0 ? resp_check_key_size(pairs.first[i])
										 : resp_check_key(pairs.first[i]));
		KV_TRY(resp_check_value(pairs.first[i + 1]));
	}
	return ST_OK;
}

static Status
cmd_msetex(RespClient *k, const RespRequest *r)
{
	RespKeys pairs = counted_pairs(r);
	Op model = { .kind = OP_PUT };
	RespSetOptions o = { 0 };
	Status st = check_msetex(k, r, pairs, &o, &model);

	if (st != ST_OK)
		return resp_refuse(k, st);
	for (size_t i = 0; i < pairs.span; i += 2)
		KV_TRY(
			permissions_key(resp_internal(k, pairs.first[i]), o.flags != 0 ? PERM_READ_WRITE : PERM_WRITE));
	for (size_t i = 0; i < pairs.span && o.flags != 0; i += 2) {
		bool there;

		KV_TRY(txn_exists(k->txn, resp_internal(k, pairs.first[i]), &there));
		if ((o.flags & (there ? RESP_NX : RESP_XX)) != 0)
			return resp_int(k, 0);
	}
	for (size_t i = 0; i < pairs.span; i += 2) {
		WriteOutcome outcome;
		Op op = model;

		op.key = resp_internal(k, pairs.first[i]);
		if (op.kind == OP_PUT)
			op.value = pairs.first[i + 1];
		KV_TRY(txn_do(k->txn, &op, &outcome));
	}
	return resp_int(k, 1);
}

/* ---- GETDEL, GETEX -------------------------------------------------------- */

static Status
cmd_getdel(RespClient *k, const RespRequest *r)
{
	Entry e;
	Status st = resp_get(k, r->arg[1], &e);

	if (st == ST_NOT_FOUND)
		return resp_null(k);
	KV_TRY(st);
	KV_TRY(resp_bulk(k, e.value));
	return txn_delete(k->txn, resp_internal(k, r->arg[1]));
}

/* Carries out GETEX. The time argument is not checked if the key is absent. */
static Status
cmd_getex(RespClient *k, const RespRequest *r)
{
	RespSetOptions o;
	int64_t at_ms = 0;
	Entry e;
	Status st = resp_set_options(true, r->arg + 2, r->n - 2, &o);

	if (st != ST_OK)
		return resp_refuse(k, st);
	st = resp_get(k, r->arg[1], &e);
	if (st == ST_NOT_FOUND)
		return resp_null(k);
	KV_TRY(st);
	if (o.deadline == DEADLINE_AT) {
		st = resp_set_deadline("getex", o.when, o.unit, resp_now(k), &at_ms);
		if (st != ST_OK)
			return resp_refuse(k, st);
	}
	KV_TRY(resp_bulk(k, e.value));
	if (o.deadline == DEADLINE_KEEP || (o.deadline == DEADLINE_NONE && e.expire_ms == 0))
		return ST_OK;
	return txn_touch(k->txn, resp_internal(k, r->arg[1]),
					 o.deadline == DEADLINE_AT ? resp_expire_ms(at_ms) : 0);
}

const RespCommand resp_string_commands[] = {
	{ "get", cmd_get, 2, RESP_READ | RESP_FAST | RESP_SIMPLE, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "string",
	  "key", "Returns the value of a key." },
	{ "getdel", cmd_getdel, 2, RESP_ATOMIC | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1), PROTO_DELETE,
	  "string", "key", "Returns the value of a key and deletes it." },
	{ "getex", cmd_getex, -2, RESP_ATOMIC | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1), PROTO_GET,
	  "string", "key [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|PERSIST]",
	  "Returns the value of a key and sets when it expires." },
	{ "getset", cmd_getset, 3, RESP_ATOMIC | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "string", "key value", "Sets the value of a key and returns the one before." },
	{ "mget", cmd_mget, -2, RESP_READ | RESP_FAST | RESP_SPANS | RESP_SIMPLE, ACCESS_KEYS,
	  RESP_KEYS(1, -1, 1), PROTO_MGET, "string", "key [key ...]", "Returns the values of keys." },
	{ "mset", cmd_mset, -3, RESP_WRITE | RESP_SIMPLE, ACCESS_KEYS, RESP_KEYS(1, -1, 2), PROTO_BATCH, "string",
	  "key value [key value ...]", "Sets the values of keys, all at once." },
	{ "msetex",
	  cmd_msetex,
	  -4,
	  RESP_ATOMIC,
	  ACCESS_KEYS,
	  { 0, 0, 0, counted_pairs },
	  PROTO_BATCH,
	  "string",
	  "numkeys key value [key value ...] [NX|XX] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT "
	  "unix-time-milliseconds|KEEPTTL]",
	  "Sets the values of keys, all at once, and how long they live." },
	{ "msetnx", cmd_msetnx, -3, RESP_WRITE, ACCESS_KEYS, RESP_KEYS(1, -1, 2), PROTO_BATCH, "string",
	  "key value [key value ...]", "Sets the values of keys if none of them exists." },
	{ "psetex", cmd_psetex, 4, RESP_WRITE | RESP_SIMPLE | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "string", "key milliseconds value", "Sets the value of a key, and how long it lives." },
	{ "set", cmd_set, -3, RESP_WRITE | RESP_SIMPLE | RESP_SET_OPTIONS | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_PUT, "string",
	  "key value [NX|XX|IFEQ value|IFNE value|IFDEQ digest|IFDNE digest] [GET] "
	  "[EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]",
	  "Sets the value of a key." },
	{ "setex", cmd_setex, 4, RESP_WRITE | RESP_SIMPLE | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "string", "key seconds value", "Sets the value of a key, and how long it lives." },
	{ "setnx", cmd_setnx, 3, RESP_WRITE | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "string", "key value", "Sets the value of a key unless it exists." },
	{ "strlen", cmd_strlen, 2, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "string", "key",
	  "Returns the length of a value." },
	{ 0 },
};
