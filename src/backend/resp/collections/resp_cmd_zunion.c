/*
 * resp_cmd_zunion.c - ZUNION, ZINTER, ZDIFF and their like: unions, intersections and differences of sorted sets.
 *
 * A union iterates over all sources. The others iterate over one, and look each member up in the rest, so no source is
 * loaded whole. The order of the result depends on the combined scores. So it is collected in a hash table in memory,
 * within the command's memory limit, and sorted at the end. ZINTERCARD only counts. As in Redis, a source may be a
 * plain set, whose scores count as 1.
 */
#include <math.h>
#include <stdlib.h>

#include "common/key_table.h"
#include "resp_elements.h"
#include "syntax/resp_word.h"
#include "resp_zset.h"
#include "types/fields.h"

typedef enum Operation { UNION, INTERSECTION, DIFFERENCE } Operation;
typedef enum Output { TO_ANSWER, TO_KEY, TO_COUNT } Output;
typedef enum Aggregate { BY_SUM, BY_MIN, BY_MAX } Aggregate;

typedef struct Source {
	Collection *c;
	double weight;
	/* The position of the source in the request, which keeps the sort stable. */
	size_t serial;
} Source;

typedef struct Combination {
	Operation operation;
	Output output;
	Source *sources;
	size_t n;
	Aggregate aggregate;
	bool with_scores;
	/* For ZINTERCARD, the LIMIT (0 for none) and the count so far. */
	int64_t limit, counted;
	const Source *walked;
	/* The result so far: a ZsetEntry for each member, which owns the member's bytes. */
	KeyTable result;
} Combination;

/* ---- arguments */

/* Returns the index of the argument numkeys. */
static int
keys_at(Output output)
{
	return output == TO_KEY ? 2 : 1;
}

static Status
open_source(RespClient *k, Slice key, Collection **c)
{
	Status st = resp_open(k, key, TYPE_ZSET, c);

	return st == ST_WRONG_TYPE ? resp_open(k, key, TYPE_SET, c) : st;
}

static Status
parse_weights(Combination *x, const Slice *arg)
{
	for (size_t i = 0; i < x->n; i++)
		KV_TRY(resp_parse_score(arg[i], "weight value is not a float", &x->sources[i].weight));
	return ST_OK;
}

static Status
parse_aggregate(Combination *x, Slice word)
{
	static const char *const names[] = { [BY_SUM] = "sum", [BY_MIN] = "min", [BY_MAX] = "max" };

	for (x->aggregate = BY_SUM; x->aggregate <= BY_MAX; x->aggregate++)
		if (resp_is_word(word, names[x->aggregate]))
			return ST_OK;
	return resp_syntax_error();
}

static Status
parse_options(Combination *x, const Slice *arg, size_t n)
{
	bool weighs = x->operation != DIFFERENCE && x->output != TO_COUNT;

	for (size_t i = 0; i < n; i++) {
		size_t left = n - i - 1;

		if (weighs && left >= x->n && resp_is_word(arg[i], "weights")) {
			KV_TRY(parse_weights(x, arg + i + 1));
			i += x->n;
		} else if (weighs && left >= 1 && resp_is_word(arg[i], "aggregate")) {
			KV_TRY(parse_aggregate(x, arg[++i]));
		} else if (x->output == TO_ANSWER && resp_is_word(arg[i], "withscores")) {
			x->with_scores = true;
		} else if (x->output != TO_COUNT || left < 1 || !resp_is_word(arg[i], "limit")) {
			return resp_syntax_error();
		} else if (!integer_parse(arg[++i], &x->limit) || x->limit < 0) {
			return resp_mistake("LIMIT can't be negative");
		}
	}
	return ST_OK;
}

/* ---- the result */

/* Returns 0 for NaN, which results from infinity times 0, or from the sum of both infinities. */
static double
number_or_zero(double score)
{
	return isnan(score) ? 0 : score;
}

static double
aggregate_scores(const Combination *x, double so_far, double score)
{
	if (x->aggregate == BY_SUM)
		return number_or_zero(so_far + score);
	return (x->aggregate == BY_MIN ? score < so_far : score > so_far) ? score : so_far;
}

static double
walked_score(const Combination *x, const Element *e)
{
	return number_or_zero(x->walked->weight * (x->walked->c->type == TYPE_SET ? 1 : e->score));
}

/* Get a member's score in a source, which is 1 in a plain set. Returns NOT_FOUND if the source lacks the member. */
static Status
look_up(const Source *s, Slice member, double *score)
{
	bool there;

	if (s->c->type == TYPE_ZSET)
		return zset_score(s->c, member, score);
	*score = 1;
	KV_TRY(fields_have(s->c, member, &there));
	return there ? ST_OK : ST_NOT_FOUND;
}

/*
 * Add a member to the result, or combine its score with the earlier one. Returns NOT_FOUND to end the walk when a count
 * has reached its limit.
 */
static Status
add_to_result(Combination *x, Slice member, double score)
{
	size_t before = x->result.n;
	ZsetEntry *e;

	if (x->output == TO_COUNT)
		return ++x->counted == x->limit ? ST_NOT_FOUND : ST_OK;
	KV_TRY(resp_result_fits(x->result.entries.len + x->result.key_bytes + member.len));
	e = key_table_entry(&x->result, member);
	if (e == NULL)
		return ST_OUT_OF_MEMORY;
	e->score = x->result.n > before ? score : aggregate_scores(x, e->score, score);
	return ST_OK;
}

/* An ElementVisit that adds the element, with its score, to the result of the union. */
static Status
add_to_union(void *combination, const Element *e)
{
	return add_to_result(combination, e->member, walked_score(combination, e));
}

/*
 * An ElementVisit for the first source. It adds the member to the result if all other sources have it (intersection),
 * or if none has (difference).
 */
static Status
add_if_others_agree(void *combination, const Element *e)
{
	Combination *x = combination;
	double total = walked_score(x, e);

	for (const Source *s = x->sources + 1; s < x->sources + x->n; s++) {
		double score = 0;
		Status st = look_up(s, e->member, &score);

		if (s->c != x->walked->c)
			parts_forget(s->c->parts);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		if ((st == ST_OK) != (x->operation == INTERSECTION))
			return ST_OK;
		if (st == ST_OK)
			total = aggregate_scores(x, total, s->weight * score);
	}
	return add_to_result(x, e->member, total);
}

static Status
walk_source(Combination *x, const Source *s, ElementVisit visit)
{
	x->walked = s;
	/* Tell the second source how many lookups to expect, which may be few compared with its size. */
	if (x->operation != UNION && x->n > 1 && x->limit == 0)
		op_collection_expect(x->sources[1].c, s->c->count);
	return resp_walk_elements(s->c, s->c->type == TYPE_SET ? fields_each_name : collection_each, visit, x);
}

static int
smallest_first(const void *left, const void *right)
{
	const Source *a = left, *b = right;

	if (a->c->count != b->c->count)
		return a->c->count < b->c->count ? -1 : 1;
	return (a->serial > b->serial) - (a->serial < b->serial);
}

/*
 * Compute the result. Sources are taken from the smallest to the largest as in Redis, because the last digit of a sum
 * depends on the order.
 */
static Status
compute_result(Combination *x)
{
	Status st = ST_OK;

	if (x->operation != DIFFERENCE)
		qsort(x->sources, x->n, sizeof *x->sources, smallest_first);
	if (x->operation != UNION)
		st = walk_source(x, x->sources, add_if_others_agree);
	for (size_t i = 0; x->operation == UNION && st == ST_OK && i < x->n; i++)
		st = walk_source(x, x->sources + i, add_to_union);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Answer with the result, or store it. This sorts the entries of x->result, so no member can be looked up afterwards.
 */
static Status
deliver_result(RespClient *k, const RespRequest *r, Combination *x)
{
	static const Cause causes[] = { [UNION] = CAUSE_ZUNIONSTORE,
									[INTERSECTION] = CAUSE_ZINTERSTORE,
									[DIFFERENCE] = CAUSE_ZDIFFSTORE };
	ZsetAnswer answer = resp_zset_answer(k, x->with_scores);
	ZsetEntryArray result = { .buf = x->result.entries };
	size_t n;
	ZsetEntry *entries = resp_zset_entries(&result, &n);

	if (x->output == TO_COUNT)
		return resp_int(k, x->counted);
	zset_sort(entries, n);
	if (x->output == TO_KEY)
		return resp_zset_store(k, r->arg[1], &result, causes[x->operation]);
	KV_TRY(resp_zset_array(answer, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(
			resp_zset_element(&answer, &(Element){ .member = entries[i].member, .score = entries[i].score }));
	return ST_OK;
}

/* ---- commands */

static Status
combine_sources(RespClient *k, const RespRequest *r, Combination *x)
{
	const Slice *keys = r->arg + keys_at(x->output) + 1, *options = keys + x->n;

	for (size_t i = 0; i < x->n; i++) {
		x->sources[i] = (Source){ .weight = 1, .serial = i };
		KV_TRY(open_source(k, keys[i], &x->sources[i].c));
	}
	KV_TRY(parse_options(x, options, (size_t) (r->arg + r->n - options)));
	KV_TRY(compute_result(x));
	return deliver_result(k, r, x);
}

static Status
combine_sets(RespClient *k, const RespRequest *r, Operation operation, Output output)
{
	Combination x = { .operation = operation, .output = output, .result.entry_size = sizeof(ZsetEntry) };
	int64_t n;
	Status st;

	KV_TRY(resp_integer(r->arg[keys_at(output)], NULL, &n));
	if (n < 1)
		return resp_error(k, "ERR at least 1 input key is needed for '%s' command", r->command->name);
	if (n >= r->n - keys_at(output))
		return resp_error(k, "ERR syntax error");
	x.n = (size_t) n;
	x.sources = calloc(x.n, sizeof *x.sources);
	if (x.sources == NULL)
		return resp_refuse(k, status_fail(ST_OUT_OF_MEMORY, "no memory for %zu keys", x.n));
	st = combine_sources(k, r, &x);
	key_table_free(&x.result);
	free(x.sources);
	return st;
}

static Status
cmd_zunion(RespClient *k, const RespRequest *r)
{
	return combine_sets(k, r, UNION, TO_ANSWER);
}

static Status
cmd_zunionstore(RespClient *k, const RespRequest *r)
{
	return combine_sets(k, r, UNION, TO_KEY);
}

static Status
cmd_zinter(RespClient *k, const RespRequest *r)
{
	return combine_sets(k, r, INTERSECTION, TO_ANSWER);
}

static Status
cmd_zinterstore(RespClient *k, const RespRequest *r)
{
	return combine_sets(k, r, INTERSECTION, TO_KEY);
}

static Status
cmd_zintercard(RespClient *k, const RespRequest *r)
{
	return combine_sets(k, r, INTERSECTION, TO_COUNT);
}

static Status
cmd_zdiff(RespClient *k, const RespRequest *r)
{
	return combine_sets(k, r, DIFFERENCE, TO_ANSWER);
}

static Status
cmd_zdiffstore(RespClient *k, const RespRequest *r)
{
	return combine_sets(k, r, DIFFERENCE, TO_KEY);
}

static RespKeys
find_sources(const RespRequest *r)
{
	return resp_counted_keys(r, keys_at(TO_ANSWER));
}

/*
 * Returns the destination and the sources of a STORE command. numkeys lies between them, so they are copied to an array
 * that is valid until the next call. Without memory for it, the destination alone routes the request, and each source
 * is still checked when it is opened.
 */
static RespKeys
find_all_keys(const RespRequest *r)
{
	static ARRAY_OF(Slice) all;
	RespKeys sources = resp_counted_keys(r, keys_at(TO_KEY));

	buf_clear(&all.buf);
	if (sources.span == 0 || buf_append(&all.buf, r->arg + 1, sizeof(Slice)) != ST_OK ||
		buf_append(&all.buf, sources.first, sources.span * sizeof(Slice)) != ST_OK)
		return (RespKeys){ r->arg + 1, 1, 1 };
	return (RespKeys){ all.items, 1 + sources.span, 1 };
}

#define SOURCES "numkeys key [key ...]"
#define WEIGHTED SOURCES " [WEIGHTS weight [weight ...]] [AGGREGATE SUM|MIN|MAX]"

/* clang-format off */
const RespCommand resp_zunion_commands[] = {
	{ "zdiff", cmd_zdiff, -3, RESP_READ, ACCESS_KEYS, { 0, 0, 0, find_sources }, PROTO_MGET, "sorted-set",
	  SOURCES " [WITHSCORES]", "Returns the members of the first sorted set that no other one has." },
	{ "zdiffstore", cmd_zdiffstore, -4, RESP_ATOMIC, ACCESS_KEYS, { 1, 1, 1, find_all_keys }, PROTO_PUT, "sorted-set",
	  "destination " SOURCES, "Stores the members of the first sorted set that no other one has." },
	{ "zinter", cmd_zinter, -3, RESP_READ, ACCESS_KEYS, { 0, 0, 0, find_sources }, PROTO_MGET, "sorted-set",
	  WEIGHTED " [WITHSCORES]", "Returns the intersection of sorted sets." },
	{ "zintercard", cmd_zintercard, -3, RESP_READ, ACCESS_KEYS, { 0, 0, 0, find_sources }, PROTO_MGET, "sorted-set",
	  SOURCES " [LIMIT limit]", "Counts the intersection of sorted sets." },
	{ "zinterstore", cmd_zinterstore, -4, RESP_ATOMIC, ACCESS_KEYS, { 1, 1, 1, find_all_keys }, PROTO_PUT, "sorted-set",
	  "destination " WEIGHTED, "Stores the intersection of sorted sets." },
	{ "zunion", cmd_zunion, -3, RESP_READ, ACCESS_KEYS, { 0, 0, 0, find_sources }, PROTO_MGET, "sorted-set",
	  WEIGHTED " [WITHSCORES]", "Returns the union of sorted sets." },
	{ "zunionstore", cmd_zunionstore, -4, RESP_ATOMIC, ACCESS_KEYS, { 1, 1, 1, find_all_keys }, PROTO_PUT, "sorted-set",
	  "destination " WEIGHTED, "Stores the union of sorted sets." },
	{ 0 },
};
/* clang-format on */
