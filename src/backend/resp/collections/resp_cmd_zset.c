/*
 * resp_cmd_zset.c - single members of sorted sets: ZADD, ZREM, ZSCORE, ZRANK, ZPOPMIN and their like.
 *
 * This file has Redis' options and answers, and types/zset.h has the data structure. A command that fails after its
 * first change fails its whole transaction (resp_collection.h). So ZADD parses all of its scores before it adds a
 * member.
 */
#include <math.h>

#include "resp_elements.h"
#include "syntax/resp_word.h"
#include "resp_zset.h"

/* ---- ZADD */

static bool
take_option(Slice word, ZaddOptions *o)
{
	const struct {
		const char *name;
		bool *given;
	} options[] = { { "nx", &o->nx }, { "xx", &o->xx }, { "gt", &o->gt },
					{ "lt", &o->lt }, { "ch", &o->ch }, { "incr", &o->incr } };

	for (size_t i = 0; word.len <= strlen("incr") && i < sizeof options / sizeof *options; i++)
		if (resp_is_word(word, options[i].name)) {
			*options[i].given = true;
			return true;
		}
	return false;
}

static Status
parse_zadd(const RespRequest *r, ZaddOptions *o, ZsetEntryArray *entries)
{
	int at = 2;

	while (at < r->n && take_option(r->arg[at], o))
		at++;
	if (at == r->n || (r->n - at) % 2 != 0)
		return resp_syntax_error();
	if (o->nx && o->xx)
		return resp_mistake("XX and NX options at the same time are not compatible");
	if (o->nx + o->gt + o->lt > 1)
		return resp_mistake("GT, LT, and/or NX options at the same time are not compatible");
	if (o->incr && r->n - at > 2)
		return resp_mistake("INCR option supports a single increment-element pair");
	for (; at < r->n; at += 2) {
		ZsetEntry e = { .member = r->arg[at + 1] };

		KV_TRY(resp_parse_score(r->arg[at], NULL, &e.score));
		KV_TRY(resp_result_add(&entries->buf, &e, sizeof e));
	}
	return ST_OK;
}

typedef struct ZaddOutcome {
	int64_t added, changed;
	/* The options have let at least one member be added or updated. */
	bool allowed;
	/* The new score of the last member that the options allowed. */
	double score;
} ZaddOutcome;

static Status
add_member(Collection *c, ZsetEntry e, const ZaddOptions *o, ZaddOutcome *out)
{
	ZsetEntry old = { .member = e.member };
	Status st = zset_score(c, e.member, &old.score);
	bool there = st == ST_OK;

	if (!there && st != ST_NOT_FOUND)
		return st;
	if (there ? o->nx : o->xx)
		return ST_OK;
	if (there && o->incr)
		e.score += old.score;
	if (isnan(e.score))
		return resp_mistake("resulting score is not a number (NaN)");
	if (there && ((o->gt && e.score <= old.score) || (o->lt && e.score >= old.score)))
		return ST_OK;
	out->allowed = true;
	out->score = e.score;
	if (there && !islessgreater(e.score, old.score))
		return ST_OK;
	out->added += !there;
	out->changed++;
	return there ? zset_rescore(c, old, e.score) : zset_insert(c, e);
}

Status
resp_zadd(RespClient *k, Slice key, const ZsetEntryArray *array, const ZaddOptions *o)
{
	size_t n;
	const ZsetEntry *entries = resp_zset_entries(array, &n);
	ZaddOutcome out = { 0 };
	Collection *c;

	KV_TRY(resp_open_to_write(k, key, TYPE_ZSET, &c));
	for (size_t i = 0; i < n; i++)
		KV_TRY(resp_check_elements(k, &entries[i].member, 1));
	for (size_t i = 0; i < n; i++) {
		op_collection_prefetch_apart(c, &entries[i].member, (int) (n - i), sizeof *entries);
		KV_TRY(add_member(c, entries[i], o, &out));
	}
	if (out.changed > 0)
		KV_TRY(resp_save(c, o->incr ? CAUSE_ZINCR : CAUSE_ZADD));
	if (o->incr)
		return out.allowed ? resp_score(k, out.score) : resp_null(k);
	return resp_int(k, o->ch ? out.changed : out.added);
}

static Status
add_members(RespClient *k, const RespRequest *r, ZaddOptions o)
{
	ZsetEntryArray entries = { 0 };
	Status st = parse_zadd(r, &o, &entries);

	if (st == ST_OK)
		st = resp_zadd(k, r->arg[1], &entries, &o);
	buf_free(&entries.buf);
	return st;
}

static Status
cmd_zadd(RespClient *k, const RespRequest *r)
{
	return add_members(k, r, (ZaddOptions){ 0 });
}

static Status
cmd_zincrby(RespClient *k, const RespRequest *r)
{
	return add_members(k, r, (ZaddOptions){ .incr = true });
}

/* ---- removing */

static Status
cmd_zrem(RespClient *k, const RespRequest *r)
{
	uint64_t before;
	Collection *c;

	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_ZSET, &c));
	before = c->count;
	for (int i = 2; i < r->n; i++) {
		Status st = zset_remove(c, r->arg[i]);

		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
	}
	if (c->count < before)
		KV_TRY(resp_save(c, CAUSE_ZREM));
	return resp_int(k, (int64_t) (before - c->count));
}

Status
resp_zpop(ZsetAnswer a, Collection *c, bool max, uint64_t n)
{
	uint64_t first = max ? c->count - n : 0;

	KV_TRY(zset_walk(c, first, n, max, resp_zset_element, &a));
	KV_TRY(zset_remove_ranks(c, first, n));
	return n > 0 ? resp_save(c, max ? CAUSE_ZPOPMAX : CAUSE_ZPOPMIN) : ST_OK;
}

static Status
pop_members(RespClient *k, const RespRequest *r, bool max)
{
	ZsetAnswer answer = r->n == 2 ? (ZsetAnswer){ k, ZSET_FLAT } : resp_zset_answer(k, true);
	int64_t wanted = 1;
	uint64_t n;
	Collection *c;

	if (r->n > 3)
		return resp_error(k, "ERR syntax error");
	if (r->n == 3)
		KV_TRY(resp_integer_from(r->arg[2], 0, "value is out of range, must be positive", &wanted));
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_ZSET, &c));
	n = (uint64_t) wanted < c->count ? (uint64_t) wanted : c->count;
	KV_TRY(resp_zset_array(answer, n));
	return resp_zpop(answer, c, max, n);
}

static Status
cmd_zpopmin(RespClient *k, const RespRequest *r)
{
	return pop_members(k, r, false);
}

static Status
cmd_zpopmax(RespClient *k, const RespRequest *r)
{
	return pop_members(k, r, true);
}

/* ---- reading */

static Status
cmd_zcard(RespClient *k, const RespRequest *r)
{
	Collection *c;

	KV_TRY(resp_open(k, r->arg[1], TYPE_ZSET, &c));
	return resp_int(k, (int64_t) c->count);
}

static Status
answer_score(RespClient *k, Collection *c, Slice member)
{
	double score;
	Status st = zset_score(c, member, &score);

	if (st == ST_NOT_FOUND)
		return resp_null(k);
	return st == ST_OK ? resp_score(k, score) : st;
}

static Status
cmd_zscore(RespClient *k, const RespRequest *r)
{
	Collection *c;

	KV_TRY(resp_open(k, r->arg[1], TYPE_ZSET, &c));
	return answer_score(k, c, r->arg[2]);
}

static Status
cmd_zmscore(RespClient *k, const RespRequest *r)
{
	Collection *c;

	KV_TRY(resp_open(k, r->arg[1], TYPE_ZSET, &c));
	KV_TRY(resp_array(k, (size_t) r->n - 2));
	for (int i = 2; i < r->n; i++) {
		op_collection_prefetch(c, r->arg + i, r->n - i);
		KV_TRY(answer_score(k, c, r->arg[i]));
	}
	return ST_OK;
}

static Status
answer_rank(RespClient *k, const RespRequest *r, bool reverse)
{
	bool with_score = r->n == 4;
	uint64_t rank;
	double score;
	Collection *c;
	Status st;

	if (r->n > 4)
		return resp_error(k, "ERR wrong number of arguments for '%s' command", r->command->name);
	if (with_score && !resp_is_word(r->arg[3], "withscore"))
		return resp_syntax_error();
	KV_TRY(resp_open(k, r->arg[1], TYPE_ZSET, &c));
	st = zset_rank(c, r->arg[2], &rank);
	if (st == ST_NOT_FOUND)
		return with_score ? resp_null_array(k) : resp_null(k);
	KV_TRY(st);
	if (with_score)
		KV_TRY(resp_array(k, 2));
	KV_TRY(resp_int(k, (int64_t) (reverse ? c->count - 1 - rank : rank)));
	if (!with_score)
		return ST_OK;
	KV_TRY(zset_score(c, r->arg[2], &score));
	return resp_score(k, score);
}

static Status
cmd_zrank(RespClient *k, const RespRequest *r)
{
	return answer_rank(k, r, false);
}

static Status
cmd_zrevrank(RespClient *k, const RespRequest *r)
{
	return answer_rank(k, r, true);
}

/* An ElementVisit that appends the score as a string, as ZSCAN gives it in both versions of the protocol. */
static Status
put_score_as_string(void *client, const Element *e)
{
	RespClient *k = client;
	int version = k->version;
	Status st;

	k->version = 2;
	st = resp_score(k, e->score);
	k->version = version;
	return st;
}

/* An ElementVisit that appends the element's score to the client's answer. */
static Status
put_score(void *client, const Element *e)
{
	return resp_score(client, e->score);
}

static const RespElements members = { .type = TYPE_ZSET,
									  .each = collection_each,
									  .each_member = collection_each,
									  .visit_row = zset_visit_row,
									  .visit_name_in_row = zset_visit_row,
									  .with = "withscores",
									  .without = "noscores",
									  .put_scanned = put_score_as_string,
									  .put_drawn = put_score };

static Status
cmd_zscan(RespClient *k, const RespRequest *r)
{
	return resp_scan_elements(k, r, &members);
}

static Status
cmd_zrandmember(RespClient *k, const RespRequest *r)
{
	return resp_random_elements(k, r, &members);
}

const RespCommand resp_zset_commands[] = {
	{ "zadd", cmd_zadd, -4, RESP_ATOMIC | RESP_FAST | RESP_MERGES | RESP_IDEMPOTENT, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_PUT, "sorted-set", "key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]",
	  "Adds members to a sorted set, or changes their scores." },
	{ "zcard", cmd_zcard, 2, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set", "key",
	  "Returns the number of members of a sorted set." },
	{ "zincrby", cmd_zincrby, 4, RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "sorted-set", "key increment member", "Adds to the score of a member." },
	{ "zmscore", cmd_zmscore, -3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key member [member ...]", "Returns the scores of members." },
	{ "zpopmax", cmd_zpopmax, -2, RESP_REMOVES | RESP_POPS | RESP_ATOMIC | RESP_FAST | RESP_MERGES,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "sorted-set", "key [count]",
	  "Removes and returns the members with the highest scores." },
	{ "zpopmin", cmd_zpopmin, -2, RESP_REMOVES | RESP_POPS | RESP_ATOMIC | RESP_FAST | RESP_MERGES,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "sorted-set", "key [count]",
	  "Removes and returns the members with the lowest scores." },
	{ "zrandmember", cmd_zrandmember, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key [count [WITHSCORES]]", "Returns random members of a sorted set." },
	{ "zrank", cmd_zrank, -3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key member [WITHSCORE]", "Returns the rank of a member, counted from the lowest score." },
	{ "zrem", cmd_zrem, -3, RESP_REMOVES | RESP_ATOMIC | RESP_FAST | RESP_MERGES | RESP_IDEMPOTENT,
	  ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "sorted-set", "key member [member ...]",
	  "Removes members from a sorted set." },
	{ "zrevrank", cmd_zrevrank, -3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key member [WITHSCORE]", "Returns the rank of a member, counted from the highest score." },
	{ "zscan", cmd_zscan, -3, RESP_READ | RESP_KEEPS_POSITION, ACCESS_KEYS, RESP_KEY(1), PROTO_GET,
	  "sorted-set", "key cursor [MATCH pattern] [COUNT count] [NOSCORES]",
	  "Returns a page of members and their scores." },
	{ "zscore", cmd_zscore, 3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key member", "Returns the score of a member." },
	{ 0 },
};
