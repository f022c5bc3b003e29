/*
 * resp_cmd_expire.c - deadlines of keys: EXPIRE, TTL and their like.
 *
 * Each form of a time becomes an absolute deadline, which is stored with the key. A plain EXPIRE needs no read, so it
 * is one operation of the log (OP_TOUCH), batched with the writes around it. With NX, XX, GT or LT it depends on the
 * old deadline, and so runs as a transaction.
 */
#include "ipc/logclock.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "syntax/resp_options.h"

/* ---- EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT --------------------------------- */

static const struct {
	const char *name;
	RespTimeUnit unit;
} units[] = {
	{ "expire", { .seconds = true } },
	{ "pexpire", { 0 } },
	{ "expireat", { .seconds = true, .absolute = true } },
	{ "pexpireat", { .absolute = true } },
};

static Status
options_of(RespClient *k, const RespRequest *r, RespExpireOptions *o)
{
	size_t i = 0;

	while (strcmp(units[i].name, r->command->name) != 0)
		i++;
	return resp_expire_options(units[i].name, r->arg + 2, r->n - 2, units[i].unit, resp_now(k), o);
}

/* Carries out EXPIRE with NX, XX, GT or LT. It depends on the present deadline, so it runs in a transaction. */
static Status
expire_if(RespClient *k, const RespRequest *r)
{
	RespExpireOptions o;
	Entry e;
	Status st = options_of(k, r, &o);

	if (st != ST_OK)
		return resp_refuse(k, st);
	st = resp_peek(k, r->arg[1], &e);
	if (st == ST_NOT_FOUND)
		return resp_int(k, 0);
	KV_TRY(st);
	if (!resp_expire_allowed(&o, e.expire_ms))
		return resp_int(k, 0);
	KV_TRY(txn_touch(k->txn, resp_internal(k, r->arg[1]), resp_expire_ms(o.at_ms)));
	return resp_int(k, 1);
}

static Status
cmd_expire(RespClient *k, const RespRequest *r)
{
	Op op = { .kind = OP_TOUCH, .key = r->arg[1] };
	RespExpireOptions o;
	Status st = options_of(k, r, &o);

	if (st == ST_OK && (o.nx || o.xx || o.gt || o.lt))
		return resp_atomic(k, r, expire_if);
	if (st == ST_OK)
		st = resp_room(k, 1, op.key.len);
	if (st == ST_OK) {
		resp_op_deadline(k, &op, o.at_ms);
		op.condition = op.kind == OP_DELETE ? COND_PRESENT : COND_NONE;
		st = resp_write(k, &op, RESP_ONE_OR_ZERO);
	}
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

static Status
cmd_persist(RespClient *k, const RespRequest *r)
{
	Entry e = { 0 };
	Status st = resp_peek(k, r->arg[1], &e);

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (e.expire_ms != 0)
		KV_TRY(txn_touch(k->txn, resp_internal(k, r->arg[1]), 0));
	return resp_int(k, e.expire_ms != 0);
}

/* ---- TTL, PTTL, EXPIRETIME, PEXPIRETIME ----------------------------------- */

/*
 * Answers with a key's remaining time if from_now is set, and otherwise with its deadline since 1970, in ms or seconds.
 * The answer is -2 for an absent key, and -1 for a key without a deadline.
 */
static Status
answer_deadline(RespClient *k, const RespRequest *r, bool from_now, bool seconds)
{
	int64_t ms, now;
	Entry e;
	Status st = resp_peek(k, r->arg[1], &e);

	if (st != ST_OK && st != ST_NOT_FOUND)
		return resp_refuse(k, st);
	if (st == ST_NOT_FOUND || e.expire_ms == 0)
		return resp_int(k, st == ST_NOT_FOUND ? -2 : -1);
	now = from_now ? resp_now(k) : 0;
	if (!from_now)
		e.expire_ms = logclock_to_wall(e.expire_ms);
	ms = e.expire_ms > INT64_MAX ? INT64_MAX : (int64_t) e.expire_ms;
	ms = ms > now ? ms - now : 0;
	return resp_int(k, seconds ? ms / 1000 + (ms % 1000 >= 500) : ms);
}

static Status
cmd_ttl(RespClient *k, const RespRequest *r)
{
	return answer_deadline(k, r, true, true);
}

static Status
cmd_pttl(RespClient *k, const RespRequest *r)
{
	return answer_deadline(k, r, true, false);
}

static Status
cmd_expiretime(RespClient *k, const RespRequest *r)
{
	return answer_deadline(k, r, false, true);
}

static Status
cmd_pexpiretime(RespClient *k, const RespRequest *r)
{
	return answer_deadline(k, r, false, false);
}

const RespCommand resp_expire_commands[] = {
	{ "expire", cmd_expire, -3, RESP_WRITE | RESP_FAST | RESP_SIMPLE | RESP_SETS_TTL | RESP_JOINS,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "generic", "key seconds [NX|XX|GT|LT]",
	  "Sets how long a key lives, in seconds." },
	{ "expireat", cmd_expire, -3, RESP_WRITE | RESP_FAST | RESP_SIMPLE | RESP_SETS_TTL | RESP_JOINS,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "generic", "key unix-time-seconds [NX|XX|GT|LT]",
	  "Sets when a key expires, in seconds since 1970." },
	{ "expiretime", cmd_expiretime, 2, RESP_READ | RESP_INSPECTS | RESP_FAST | RESP_SIMPLE, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_GET, "generic", "key", "Returns when a key expires, in seconds since 1970." },
	{ "persist", cmd_persist, 2, RESP_ATOMIC | RESP_FAST | RESP_SIMPLE | RESP_SETS_TTL | RESP_JOINS,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "generic", "key", "Removes the deadline of a key." },
	{ "pexpire", cmd_expire, -3, RESP_WRITE | RESP_FAST | RESP_SIMPLE | RESP_SETS_TTL | RESP_JOINS,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "generic", "key milliseconds [NX|XX|GT|LT]",
	  "Sets how long a key lives, in milliseconds." },
	{ "pexpireat", cmd_expire, -3, RESP_WRITE | RESP_FAST | RESP_SIMPLE | RESP_SETS_TTL | RESP_JOINS,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "generic", "key unix-time-milliseconds [NX|XX|GT|LT]",
	  "Sets when a key expires, in milliseconds since 1970." },
	{ "pexpiretime", cmd_pexpiretime, 2, RESP_READ | RESP_INSPECTS | RESP_FAST | RESP_SIMPLE, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_GET, "generic", "key", "Returns when a key expires, in milliseconds since 1970." },
	{ "pttl", cmd_pttl, 2, RESP_READ | RESP_INSPECTS | RESP_FAST | RESP_SIMPLE, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_GET, "generic", "key", "Returns the remaining TTL of a key, in milliseconds." },
	{ "ttl", cmd_ttl, 2, RESP_READ | RESP_INSPECTS | RESP_FAST | RESP_SIMPLE, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_GET, "generic", "key", "Returns the remaining TTL of a key, in seconds." },
	{ 0 },
};
