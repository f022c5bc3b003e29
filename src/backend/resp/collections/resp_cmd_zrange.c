/*
 * resp_cmd_zrange.c - ranges of sorted sets, by rank, score or member: ZRANGE, ZCOUNT, ZREMRANGEBYRANK and their like.
 *
 * A *rank* is a member's index in the sorted order. The stored set finds the rank of any score or member in O(log n)
 * (types/zset.h). So each kind of range is first converted into a Span of ranks, and reading, counting and removing are
 * written once, for ranks. ZCOUNT and the offset of LIMIT are then arithmetic, and iterate over no members.
 */
#include "syntax/resp_word.h"
#include "resp_zset.h"

typedef enum RangeKind { BY_RANK, BY_SCORE, BY_MEMBER } RangeKind;

/* One end of a range of scores or members. */
typedef struct Bound {
	ZsetBound bound;
	/* This is -1 for the bound "-", 1 for "+", and otherwise 0. `bound` is used only with 0. */
	int infinite;
} Bound;

typedef struct Range {
	RangeKind kind;
	bool reverse, with_scores;
	/* The indexes of a range BY_RANK. */
	int64_t start, stop;
	/* The bounds of a range BY_SCORE or BY_MEMBER. */
	Bound min, max;
	int64_t offset, limit;
} Range;

typedef struct Span {
	uint64_t first, n;
} Span;

/* ---- arguments */

static Status
parse_member_bound(Slice arg, Bound *b, bool *open)
{
	uint8_t first = arg.len > 0 ? arg.data[0] : 0;

	*open = first == '(';
	if (first == '(' || first == '[')
		b->bound.at.member = slice_of(arg.data + 1, arg.len - 1);
	else if ((first == '-' || first == '+') && (arg.len == 1 || arg.data[1] == '\0'))
		b->infinite = first == '-' ? -1 : 1;
	else
		return resp_mistake("min or max not valid string range item");
	return ST_OK;
}

static Status
parse_bound(RangeKind kind, Slice arg, bool is_max, Bound *b)
{
	bool open;

	*b = (Bound){ .bound.by = kind == BY_SCORE ? ZSET_BY_SCORE : ZSET_BY_MEMBER };
	KV_TRY(kind == BY_SCORE ? resp_parse_score_bound(arg, &b->bound.at.score, &open)
							: parse_member_bound(arg, b, &open));
	b->bound.after = open != is_max;
	return ST_OK;
}

/* Parse the two arguments that bound a range. A reverse range of scores or members names its maximum first. */
static Status
parse_ends(const Slice *ends, Range *range)
{
	if (range->kind == BY_RANK) {
		KV_TRY(resp_integer(ends[0], NULL, &range->start));
		return resp_integer(ends[1], NULL, &range->stop);
	}
	KV_TRY(parse_bound(range->kind, ends[range->reverse], false, &range->min));
	return parse_bound(range->kind, ends[!range->reverse], true, &range->max);
}

/* Flags for the options that a command takes besides LIMIT. */
#define TAKES_WITHSCORES 1
/* The command takes REV, BYSCORE and BYLEX. */
#define TAKES_KIND 2

static bool
take_word(Slice word, int takes, Range *range)
{
	bool takes_kind = (takes & TAKES_KIND) != 0;

	if ((takes & TAKES_WITHSCORES) != 0 && resp_is_word(word, "withscores"))
		range->with_scores = true;
	else if (takes_kind && !range->reverse && resp_is_word(word, "rev"))
		range->reverse = true;
	else if (takes_kind && range->kind == BY_RANK && resp_is_word(word, "byscore"))
		range->kind = BY_SCORE;
	else if (takes_kind && range->kind == BY_RANK && resp_is_word(word, "bylex"))
		range->kind = BY_MEMBER;
	else
		return false;
	return true;
}

/* Parse a range from the n arguments at `arg`, which are its two ends and then the options. */
static Status
parse_range(const Slice *arg, int n, int takes, Range *range)
{
	range->limit = -1;
	for (int i = 2; i < n; i++) {
		if (resp_is_word(arg[i], "limit") && i + 2 < n) {
			KV_TRY(resp_integer(arg[++i], NULL, &range->offset));
			KV_TRY(resp_integer(arg[++i], NULL, &range->limit));
		} else if (!take_word(arg[i], takes, range)) {
			return resp_syntax_error();
		}
	}
	if (range->limit != -1 && range->kind == BY_RANK)
		return status_fail(
			ST_BAD_REQUEST,
			"syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
	if (range->with_scores && range->kind == BY_MEMBER)
		return resp_mistake("syntax error, WITHSCORES not supported in combination with BYLEX");
	return parse_ends(arg, range);
}

/* ---- from a range to ranks */

static Span
span_of_ranks(const Range *range, uint64_t count)
{
	Span span;

	span.n = resp_index_range(range->start, range->stop, (int64_t) count, &span.first);
	if (range->reverse)
		span.first = count - span.first - span.n;
	return span;
}

static Status
count_before(Collection *c, const Bound *b, uint64_t *n)
{
	*n = b->infinite > 0 ? c->count : 0;
	return b->infinite != 0 ? ST_OK : zset_count_before(c, &b->bound, n);
}

/* Apply LIMIT to a span of ranks. A negative offset leaves nothing, and a negative count means no limit. */
static Span
apply_limit(Span all, const Range *range)
{
	uint64_t offset = (uint64_t) range->offset, n;

	if (offset >= all.n)
		return (Span){ 0 };
	n = all.n - offset < (uint64_t) range->limit ? all.n - offset : (uint64_t) range->limit;
	return (Span){ all.first + (range->reverse ? all.n - offset - n : offset), n };
}

static Status
find_span(Collection *c, const Range *range, Span *span)
{
	uint64_t first, end;

	if (range->kind == BY_RANK) {
		*span = span_of_ranks(range, c->count);
		return ST_OK;
	}
	KV_TRY(count_before(c, &range->min, &first));
	KV_TRY(count_before(c, &range->max, &end));
	*span = apply_limit((Span){ first, end > first ? end - first : 0 }, range);
	return ST_OK;
}

/* ---- reading */

static Status
answer_range(RespClient *k, const RespRequest *r, int takes, Range range)
{
	ZsetAnswer answer;
	Collection *c;
	Span span;

	KV_TRY(parse_range(r->arg + 2, r->n - 2, takes | TAKES_WITHSCORES, &range));
	answer = resp_zset_answer(k, range.with_scores);
	KV_TRY(resp_open(k, r->arg[1], TYPE_ZSET, &c));
	KV_TRY(find_span(c, &range, &span));
	KV_TRY(resp_zset_array(answer, span.n));
	/* The order has only digests of long members, so their rows are read, too. */
	op_collection_expect(c, span.n);
	return zset_walk(c, span.first, span.n, range.reverse, resp_zset_element, &answer);
}

static Status
cmd_zrange(RespClient *k, const RespRequest *r)
{
	return answer_range(k, r, TAKES_KIND, (Range){ .kind = BY_RANK });
}

static Status
cmd_zrevrange(RespClient *k, const RespRequest *r)
{
	return answer_range(k, r, 0, (Range){ .kind = BY_RANK, .reverse = true });
}

static Status
cmd_zrangebyscore(RespClient *k, const RespRequest *r)
{
	return answer_range(k, r, 0, (Range){ .kind = BY_SCORE });
}

static Status
cmd_zrevrangebyscore(RespClient *k, const RespRequest *r)
{
	return answer_range(k, r, 0, (Range){ .kind = BY_SCORE, .reverse = true });
}

static Status
cmd_zrangebylex(RespClient *k, const RespRequest *r)
{
	return answer_range(k, r, 0, (Range){ .kind = BY_MEMBER });
}

static Status
cmd_zrevrangebylex(RespClient *k, const RespRequest *r)
{
	return answer_range(k, r, 0, (Range){ .kind = BY_MEMBER, .reverse = true });
}

static Status
count_range(RespClient *k, const RespRequest *r, RangeKind kind)
{
	Range range = { .kind = kind };
	Collection *c;
	Span span;

	KV_TRY(parse_range(r->arg + 2, 2, 0, &range));
	KV_TRY(resp_open(k, r->arg[1], TYPE_ZSET, &c));
	KV_TRY(find_span(c, &range, &span));
	return resp_int(k, (int64_t) span.n);
}

static Status
cmd_zcount(RespClient *k, const RespRequest *r)
{
	return count_range(k, r, BY_SCORE);
}

static Status
cmd_zlexcount(RespClient *k, const RespRequest *r)
{
	return count_range(k, r, BY_MEMBER);
}

/* ---- writing */

static Status
cmd_zrangestore(RespClient *k, const RespRequest *r)
{
	Range range = { .kind = BY_RANK };
	ZsetEntryArray entries = { 0 };
	Collection *c;
	Span span;
	Status st;

	KV_TRY(parse_range(r->arg + 3, r->n - 3, TAKES_KIND, &range));
	KV_TRY(resp_open(k, r->arg[2], TYPE_ZSET, &c));
	KV_TRY(find_span(c, &range, &span));
	st = zset_walk(c, span.first, span.n, false, resp_zset_collect, &entries);
	if (st == ST_OK)
		st = resp_zset_store(k, r->arg[1], &entries, CAUSE_ZRANGESTORE);
	buf_free(&entries.buf);
	return st;
}

static Status
remove_range(RespClient *k, const RespRequest *r, RangeKind kind, Cause cause)
{
	Range range = { .kind = kind };
	Collection *c;
	Span span;

	KV_TRY(parse_range(r->arg + 2, 2, 0, &range));
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_ZSET, &c));
	KV_TRY(find_span(c, &range, &span));
	if (span.n > 0) {
		KV_TRY(zset_remove_ranks(c, span.first, span.n));
		KV_TRY(resp_save(c, cause));
	}
	return resp_int(k, (int64_t) span.n);
}

static Status
cmd_zremrangebyrank(RespClient *k, const RespRequest *r)
{
	return remove_range(k, r, BY_RANK, CAUSE_ZREMRANGEBYRANK);
}

static Status
cmd_zremrangebyscore(RespClient *k, const RespRequest *r)
{
	return remove_range(k, r, BY_SCORE, CAUSE_ZREMRANGEBYSCORE);
}

static Status
cmd_zremrangebylex(RespClient *k, const RespRequest *r)
{
	return remove_range(k, r, BY_MEMBER, CAUSE_ZREMRANGEBYLEX);
}

const RespCommand resp_zrange_commands[] = {
	{ "zcount", cmd_zcount, 4, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key min max", "Counts the members in a range of scores." },
	{ "zlexcount", cmd_zlexcount, 4, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key min max", "Counts the members in a range of members." },
	{ "zrange", cmd_zrange, -4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
	  "Returns a range of a sorted set." },
	{ "zrangebylex", cmd_zrangebylex, -4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key min max [LIMIT offset count]", "Returns a range of members." },
	{ "zrangebyscore", cmd_zrangebyscore, -4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key min max [WITHSCORES] [LIMIT offset count]", "Returns the members in a range of scores." },
	{ "zrangestore", cmd_zrangestore, -5, RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, 2, 1), PROTO_PUT,
	  "sorted-set", "destination source min max [BYSCORE|BYLEX] [REV] [LIMIT offset count]",
	  "Stores a range of a sorted set." },
	{ "zremrangebylex", cmd_zremrangebylex, 4, RESP_REMOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_PUT, "sorted-set", "key min max", "Removes a range of members." },
	{ "zremrangebyrank", cmd_zremrangebyrank, 4, RESP_REMOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_PUT, "sorted-set", "key start stop", "Removes the members in a range of ranks." },
	{ "zremrangebyscore", cmd_zremrangebyscore, 4, RESP_REMOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_PUT, "sorted-set", "key min max", "Removes the members in a range of scores." },
	{ "zrevrange", cmd_zrevrange, -4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key start stop [WITHSCORES]",
	  "Returns the members in a range of ranks, from the highest score down." },
	{ "zrevrangebylex", cmd_zrevrangebylex, -4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "sorted-set",
	  "key max min [LIMIT offset count]", "Returns a range of members in reverse order." },
	{ "zrevrangebyscore", cmd_zrevrangebyscore, -4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET,
	  "sorted-set", "key max min [WITHSCORES] [LIMIT offset count]",
	  "Returns the members in a range of scores, from the highest down." },
	{ 0 },
};
