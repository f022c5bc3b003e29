/*
 * resp_cmd_set_algebra.c - SINTER, SUNION, SDIFF and their like: intersections, unions and differences of sets.
 *
 * A stored set may be larger than memory, so the sources are not loaded. An intersection iterates over the smallest
 * set, and a difference over the first. Both look each member up in the other sets. A union iterates over all sets.
 * SUNION keeps the members that it has answered in memory, to skip duplicates. The STORE forms add each member straight
 * to the new set.
 */
#include <stdlib.h>

#include "backend/work.h"
#include "common/integer.h"
#include "common/key_table.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_elements.h"
#include "syntax/resp_word.h"
#include "types/fields.h"

typedef enum Operation { INTERSECTION, UNION, DIFFERENCE } Operation;

typedef struct Source {
	Collection *set;
} Source;

typedef struct Algebra {
	RespClient *k;
	Operation operation;
	const Slice *key;
	size_t keys;
	/* The result goes to the set under `destination`, or into the answer, or is only counted, up to a limit. */
	const Slice *destination;
	bool only_counts;
	/* The count stops at this number of members. With 0, it has no limit. */
	uint64_t limit;
	/* The remaining members are set while the operation runs. */
	Source *source;
	Collection *target;
	/* The members that a union has put into the answer so far, to skip duplicates. */
	KeyTable answered;
	uint64_t found;
} Algebra;

/* The status with which a visitor ends the walk when the limit is reached. */
#define ENOUGH ST_OUT_OF_RANGE

static Status
add_to_result(Algebra *a, Slice member)
{
	if (a->target != NULL) {
		parts_forget(a->target->parts);
		return fields_put(a->target, member, slice_of(NULL, 0));
	}
	KV_TRY(work_hold(WORK_RESULT, key_table_bytes(&a->answered)));
	if (a->operation == UNION && key_table_entry(&a->answered, member) == NULL)
		return ST_OUT_OF_MEMORY;
	if (a->operation == UNION && a->answered.n == a->found)
		return ST_OK;
	if (++a->found == a->limit)
		return ENOUGH;
	return a->only_counts ? ST_OK : resp_element(a->k, member);
}

/*
 * An ElementVisit that adds a member to the result if it belongs there. A union visits all sets, the others only the
 * first.
 */
static Status
consider_member(void *arg, const Element *e)
{
	Algebra *a = arg;

	for (size_t i = 1; a->operation != UNION && i < a->keys; i++) {
		Collection *other = a->source[i].set;
		bool there = true;

		if (other != a->source[0].set) {
			KV_TRY(fields_have(other, e->member, &there));
			parts_forget(other->parts);
		}
		if (there != (a->operation == INTERSECTION))
			return ST_OK;
	}
	return add_to_result(a, e->member);
}

static int
smaller_first(const void *a, const void *b)
{
	uint64_t x = ((const Source *) a)->set->count, y = ((const Source *) b)->set->count;

	return (x > y) - (x < y);
}

static Status
compute_result(Algebra *a)
{
	for (size_t i = 0; i < a->keys; i++)
		KV_TRY(resp_open(a->k, a->key[i], TYPE_SET, &a->source[i].set));
	if (a->destination != NULL)
		KV_TRY(resp_replace(a->k, *a->destination, TYPE_SET, &a->target));
	if (a->operation == INTERSECTION)
		qsort(a->source, a->keys, sizeof *a->source, smaller_first);
	/* Tell the second set how many lookups to expect, which may be few compared with its size. */
	if (a->operation != UNION && a->keys > 1 && a->limit == 0)
		op_collection_expect(a->source[1].set, a->source[0].set->count);
	for (size_t i = 0; i < (a->operation == UNION ? a->keys : 1); i++) {
		KV_TRY(resp_walk_elements(a->source[i].set, fields_each_name, consider_member, a));
		KV_TRY(work_go_on(&a->k->client, WORK_LOOK_UP));
	}
	return ST_OK;
}

static Status
run_set_operation(Algebra *a)
{
	Status st;

	a->answered.entry_size = sizeof(Slice);
	a->source = calloc(a->keys, sizeof *a->source);
	if (a->source == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for %zu sets", a->keys);
	st = compute_result(a);
	free(a->source);
	key_table_free(&a->answered);
	return st == ENOUGH && a->found == a->limit ? ST_OK : st;
}

static Status
answer_result(RespClient *k, const RespRequest *r, Operation operation)
{
	Algebra a = { .k = k, .operation = operation, .key = r->arg + 1, .keys = (size_t) r->n - 1 };
	size_t out_start = k->client.out.len;

	KV_TRY(run_set_operation(&a));
	return resp_begin_before(k, out_start, resp_set, a.found);
}

static Status
store_result(RespClient *k, const RespRequest *r, Operation operation, Cause cause)
{
	Algebra a = { .k = k,
				  .operation = operation,
				  .key = r->arg + 2,
				  .keys = (size_t) r->n - 2,
				  .destination = &r->arg[1] };

	KV_TRY(run_set_operation(&a));
	return resp_answer_stored(k, a.target, cause);
}

static Status
cmd_sinter(RespClient *k, const RespRequest *r)
{
	return answer_result(k, r, INTERSECTION);
}

static Status
cmd_sunion(RespClient *k, const RespRequest *r)
{
	return answer_result(k, r, UNION);
}

static Status
cmd_sdiff(RespClient *k, const RespRequest *r)
{
	return answer_result(k, r, DIFFERENCE);
}

static Status
cmd_sinterstore(RespClient *k, const RespRequest *r)
{
	return store_result(k, r, INTERSECTION, CAUSE_SINTERSTORE);
}

static Status
cmd_sunionstore(RespClient *k, const RespRequest *r)
{
	return store_result(k, r, UNION, CAUSE_SUNIONSTORE);
}

static Status
cmd_sdiffstore(RespClient *k, const RespRequest *r)
{
	return store_result(k, r, DIFFERENCE, CAUSE_SDIFFSTORE);
}

static RespKeys
counted_keys(const RespRequest *r)
{
	return resp_counted_keys(r, 1);
}

static Status
cmd_sintercard(RespClient *k, const RespRequest *r)
{
	Algebra a = { .k = k, .operation = INTERSECTION, .key = r->arg + 2, .only_counts = true };
	int64_t keys, limit = 0;

	if (!integer_parse(r->arg[1], &keys) || keys < 1)
		return resp_error(k, "ERR numkeys should be greater than 0");
	if (keys > r->n - 2)
		return resp_error(k, "ERR Number of keys can't be greater than number of args");
	for (int i = 2 + (int) keys; i < r->n; i += 2) {
		if (i + 1 == r->n || !resp_is_word(r->arg[i], "limit"))
			return resp_error(k, "ERR syntax error");
		if (!integer_parse(r->arg[i + 1], &limit) || limit < 0)
			return resp_error(k, "ERR LIMIT can't be negative");
	}
	a.keys = (size_t) keys;
	a.limit = (uint64_t) limit;
	KV_TRY(run_set_operation(&a));
	return resp_int(k, (int64_t) a.found);
}

const RespCommand resp_set_algebra_commands[] = {
	{ "sdiff", cmd_sdiff, -2, RESP_READ, ACCESS_KEYS, RESP_KEYS(1, -1, 1), PROTO_GET, "set", "key [key ...]",
	  "Returns the members of the first set that no other one has." },
	{ "sdiffstore", cmd_sdiffstore, -3, RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, -1, 1), PROTO_PUT, "set",
	  "destination key [key ...]", "Stores the members of the first set that no other one has." },
	{ "sinter", cmd_sinter, -2, RESP_READ, ACCESS_KEYS, RESP_KEYS(1, -1, 1), PROTO_GET, "set",
	  "key [key ...]", "Returns the members that all sets have." },
	{ "sintercard",
	  cmd_sintercard,
	  -3,
	  RESP_READ,
	  ACCESS_KEYS,
	  { 0, 0, 0, counted_keys },
	  PROTO_GET,
	  "set",
	  "numkeys key [key ...] [LIMIT limit]",
	  "Counts the members that all sets have." },
	{ "sinterstore", cmd_sinterstore, -3, RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, -1, 1), PROTO_PUT, "set",
	  "destination key [key ...]", "Stores the members that all sets have." },
	{ "sunion", cmd_sunion, -2, RESP_READ, ACCESS_KEYS, RESP_KEYS(1, -1, 1), PROTO_GET, "set",
	  "key [key ...]", "Returns the members that any of the sets has." },
	{ "sunionstore", cmd_sunionstore, -3, RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, -1, 1), PROTO_PUT, "set",
	  "destination key [key ...]", "Stores the members that any of the sets has." },
	{ 0 },
};
