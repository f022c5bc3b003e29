/*
 * resp_cmd_set.c - the commands on the members of a set.
 *
 * A set is stored as a hash whose values are empty, so both use types/fields.h. A command that writes runs in a
 * transaction at the leader: it opens the collection, changes it, and saves it with a Cause, which names the keyspace
 * notification. The log gets only the resulting puts and deletes, so replicas need not know the command.
 * resp_collection.h has the rules for errors.
 */
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_elements.h"
#include "types/fields.h"

static const Slice no_value;

/* ---- writing */

static Status
cmd_sadd(RespClient *k, const RespRequest *r)
{
	Collection *c;
	uint64_t before;

	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_SET, &c));
	KV_TRY(resp_check_elements(k, r->arg + 2, r->n - 2));
	before = c->count;
	for (int i = 2; i < r->n; i++) {
		op_collection_prefetch(c, r->arg + i, r->n - i);
		KV_TRY(fields_put(c, r->arg[i], no_value));
	}
	if (c->count > before)
		KV_TRY(resp_save(c, CAUSE_SADD));
	return resp_int(k, (int64_t) (c->count - before));
}

static Status
cmd_srem(RespClient *k, const RespRequest *r)
{
	return resp_remove_fields(k, r, TYPE_SET, CAUSE_SREM);
}

static Status
cmd_smove(RespClient *k, const RespRequest *r)
{
	Collection *from, *to;
	bool there;

	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_SET, &from));
	if (!from->exists)
		return resp_int(k, 0);
	KV_TRY(resp_open_to_write(k, r->arg[2], TYPE_SET, &to));
	KV_TRY(fields_have(from, r->arg[3], &there));
	if (!there || from == to)
		return resp_int(k, there);
	/* Check the destination first, because a refusal after the removal would end the whole MULTI. */
	KV_TRY(resp_check_key(r->arg[2]));
	KV_TRY(fields_have(to, r->arg[3], &there));
	KV_TRY(fields_remove(from, r->arg[3]));
	KV_TRY(resp_save(from, CAUSE_SREM));
	if (!there) {
		KV_TRY(fields_put(to, r->arg[3], no_value));
		KV_TRY(resp_save(to, CAUSE_SADD));
	}
	return resp_int(k, 1);
}

static Status
put_all(RespClient *k, Collection *c)
{
	KV_TRY(resp_expect_elements(k, c->count));
	KV_TRY(resp_set(k, c->count));
	return resp_walk_elements(c, fields_each_name, resp_put_member, k);
}

/*
 * Answers with all members of the set, and deletes it. Saving an empty set deletes the key, and its parts are removed
 * as after DEL. That is cheaper than removing each member.
 */
static Status
pop_all(RespClient *k, Collection *c)
{
	KV_TRY(put_all(k, c));
	c->count = 0;
	return resp_save(c, CAUSE_SPOP);
}

static Status
pop_some(RespClient *k, Collection *c, uint64_t n)
{
	for (uint64_t i = 0; i < n; i++) {
		Slice member;

		KV_TRY(fields_pop(c, &member));
		KV_TRY(resp_element(k, member));
		parts_forget(c->parts);
	}
	return n > 0 ? resp_save(c, CAUSE_SPOP) : ST_OK;
}

static Status
cmd_spop(RespClient *k, const RespRequest *r)
{
	int64_t count = 0;
	Collection *c;

	if (r->n > 3)
		return resp_error(k, "ERR syntax error");
	if (r->n == 3 && (!integer_parse(r->arg[2], &count) || count < 0))
		return resp_error(k, "ERR value is out of range, must be positive");
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_SET, &c));
	if (r->n == 2)
		return c->count > 0 ? pop_some(k, c, 1) : resp_null(k);
	if ((uint64_t) count >= c->count)
		return pop_all(k, c);
	KV_TRY(resp_expect_elements(k, (uint64_t) count));
	KV_TRY(resp_set(k, (size_t) count));
	return pop_some(k, c, (uint64_t) count);
}

/* ---- reading */

static Status
cmd_scard(RespClient *k, const RespRequest *r)
{
	Collection *c;

	KV_TRY(resp_open(k, r->arg[1], TYPE_SET, &c));
	return resp_int(k, (int64_t) c->count);
}

static Status
answer_memberships(RespClient *k, const RespRequest *r, bool as_array)
{
	Collection *c;

	KV_TRY(resp_open(k, r->arg[1], TYPE_SET, &c));
	if (as_array)
		KV_TRY(resp_array(k, (size_t) r->n - 2));
	for (int i = 2; i < r->n; i++) {
		bool there;

		op_collection_prefetch(c, r->arg + i, r->n - i);
		KV_TRY(fields_have(c, r->arg[i], &there));
		KV_TRY(resp_int(k, there));
	}
	return ST_OK;
}

static Status
cmd_sismember(RespClient *k, const RespRequest *r)
{
	return answer_memberships(k, r, false);
}

static Status
cmd_smismember(RespClient *k, const RespRequest *r)
{
	return answer_memberships(k, r, true);
}

static Status
cmd_smembers(RespClient *k, const RespRequest *r)
{
	Collection *c;

	KV_TRY(resp_open(k, r->arg[1], TYPE_SET, &c));
	return put_all(k, c);
}

static const RespElements of_a_set = { .type = TYPE_SET,
									   .each = fields_each_name,
									   .each_member = fields_each_name };

static Status
cmd_sscan(RespClient *k, const RespRequest *r)
{
	return resp_scan_elements(k, r, &of_a_set);
}

static Status
cmd_srandmember(RespClient *k, const RespRequest *r)
{
	return resp_random_elements(k, r, &of_a_set);
}

const RespCommand resp_set_commands[] = {
	{ "sadd", cmd_sadd, -3, RESP_ATOMIC | RESP_FAST | RESP_MERGES | RESP_IDEMPOTENT, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_PUT, "set", "key member [member ...]", "Adds members to a set." },
	{ "scard", cmd_scard, 2, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "set", "key",
	  "Returns the number of members in a set." },
	{ "sismember", cmd_sismember, 3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "set",
	  "key member", "Tells whether a set has a member." },
	{ "smembers", cmd_smembers, 2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "set", "key",
	  "Returns all members of a set." },
	{ "smismember", cmd_smismember, -3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "set",
	  "key member [member ...]", "Tells which of several members a set has." },
	{ "smove", cmd_smove, 4, RESP_MOVES | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS,
	  RESP_KEYS(1, 2, 1), PROTO_PUT, "set", "source destination member",
	  "Moves a member from one set to another." },
	{ "spop", cmd_spop, -2, RESP_REMOVES | RESP_POPS | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_DELETE, "set", "key [count]",
	  "Removes random members from a set, and returns them." },
	{ "srandmember", cmd_srandmember, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "set",
	  "key [count]", "Returns random members of a set." },
	{ "srem", cmd_srem, -3, RESP_REMOVES | RESP_ATOMIC | RESP_FAST | RESP_MERGES | RESP_IDEMPOTENT,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_DELETE, "set", "key member [member ...]",
	  "Removes members from a set." },
	{ "sscan", cmd_sscan, -3, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_SCAN, "set",
	  "key cursor [MATCH pattern] [COUNT count]", "Returns some members, and a cursor for the next ones." },
	{ 0 },
};
