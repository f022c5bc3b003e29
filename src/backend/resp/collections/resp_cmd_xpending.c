/*
 * resp_cmd_xpending.c - XACK, XPENDING, XCLAIM and XAUTOCLAIM: the entries that a group has got but not acknowledged.
 *
 * A consumer of a stream may die before it has processed an entry. So each delivered entry stays *pending* until XACK,
 * and another consumer can *claim* it. Claiming changes the list of pending entries, so a walk looks up each next one
 * by its id. types/stream.h stores that list.
 */
#include "resp_stream.h"

/* The default and the largest COUNT of XAUTOCLAIM. The command examines at most AUTOCLAIM_LOOKS times COUNT entries. */
#define AUTOCLAIM_COUNT 100
#define AUTOCLAIM_COUNT_MAX (INT64_MAX / STREAM_ID_SIZE)
#define AUTOCLAIM_LOOKS 10

/* A walk over pending entries that may change meanwhile. */
typedef struct PendingWalk {
	/* The number of the consumer whose entries are visited, or STREAM_ANY_CONSUMER. */
	uint64_t consumer;
	StreamId from;
	bool ended;
} PendingWalk;

static Status
next_pending(RespStream *x, const StreamGroup *g, PendingWalk *walk, StreamPending *p, bool *found)
{
	Status st = walk->ended ? ST_NOT_FOUND : stream_pending_from(&x->s, g, walk->consumer, walk->from, p);

	*found = st == ST_OK;
	if (*found)
		walk->from = p->id;
	walk->ended = !*found || !stream_id_next(&walk->from);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* ---- XACK */

static Status
run_xack(RespStream *x, void *unused)
{
	int64_t acknowledged = 0;
	StreamGroup g;
	StreamId id;
	Status st = stream_group_find(&x->s, x->r->arg[2], &g);

	(void) unused;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? resp_int(x->k, 0) : st;
	KV_TRY(resp_check_ids(x->r, 3));
	for (int i = 3; i < x->r->n; i++) {
		KV_TRY(resp_parse_id(x->r->arg[i], &id));
		st = stream_pending_delete(&x->s, &g, id);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		acknowledged += st == ST_OK;
	}
	if (acknowledged > 0)
		KV_TRY(resp_stream_save(x, CAUSE_SILENT));
	return resp_int(x->k, acknowledged);
}

static Status
cmd_xack(RespClient *k, const RespRequest *r)
{
	return resp_stream_run(k, r, r->arg[1], run_xack, NULL);
}

/* ---- XPENDING */

/* Append an array of the consumers that have pending entries, each with their number. */
static Status
answer_owners(RespStream *x, const StreamGroup *g)
{
	size_t out_start = x->k->client.out.len, owners = 0;
	uint64_t consumers, n;
	char text[INTEGER_TEXT_MAX];
	StreamConsumer c;

	KV_TRY(stream_consumer_count(&x->s, g, &consumers));
	for (uint64_t i = 0; i < consumers; i++) {
		KV_TRY(stream_consumer_at(&x->s, g, i, &c));
		KV_TRY(stream_pending_count(&x->s, g, c.number, &n));
		if (n == 0)
			continue;
		owners++;
		KV_TRY(resp_array(x->k, 2));
		KV_TRY(resp_element(x->k, c.name));
		KV_TRY(resp_element(x->k, slice_of(text, integer_format_u64(n, text))));
	}
	return resp_begin_before(x->k, out_start, resp_array, owners);
}

static Status
answer_id_at(RespStream *x, const StreamGroup *g, uint64_t index)
{
	StreamPending p;

	KV_TRY(stream_pending_at(&x->s, g, STREAM_ANY_CONSUMER, index, &p));
	return resp_stream_id(x->k, p.id);
}

static Status
answer_summary(RespStream *x, const StreamGroup *g)
{
	uint64_t n;

	KV_TRY(stream_pending_count(&x->s, g, STREAM_ANY_CONSUMER, &n));
	KV_TRY(resp_array(x->k, 4));
	KV_TRY(resp_int(x->k, (int64_t) n));
	KV_TRY(n > 0 ? answer_id_at(x, g, 0) : resp_null(x->k));
	KV_TRY(n > 0 ? answer_id_at(x, g, n - 1) : resp_null(x->k));
	return n > 0 ? answer_owners(x, g) : resp_null_array(x->k);
}

typedef struct PendingRange {
	StreamId start, end;
	int64_t count, min_idle_ms;
	/* The name of the only consumer to list, or NULL for all. */
	const Slice *consumer;
} PendingRange;

static Status
answer_pending(RespStream *x, const StreamGroup *g, const StreamPending *p)
{
	Slice owner;

	KV_TRY(stream_consumer_name(&x->s, g, p->consumer, &owner));
	KV_TRY(resp_array(x->k, 4));
	KV_TRY(resp_stream_id(x->k, p->id));
	KV_TRY(resp_element(x->k, owner));
	KV_TRY(resp_int(x->k, resp_idle_ms(x->k, p->delivered_ms)));
	return resp_int(x->k, (int64_t) p->deliveries);
}

static Status
answer_range(RespStream *x, const StreamGroup *g, const PendingRange *q)
{
	StreamConsumer only = { .number = STREAM_ANY_CONSUMER };
	Status st = q->consumer != NULL ? stream_consumer_find(&x->s, g, *q->consumer, &only) : ST_OK;
	PendingWalk walk = { only.number, q->start, st == ST_NOT_FOUND };
	size_t out_start = x->k->client.out.len;
	int64_t n = 0;
	StreamPending p;
	bool found;

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	while (n < q->count) {
		KV_TRY(next_pending(x, g, &walk, &p, &found));
		if (!found || stream_id_cmp(p.id, q->end) > 0)
			break;
		if (resp_idle_ms(x->k, p.delivered_ms) < q->min_idle_ms)
			continue;
		KV_TRY(answer_pending(x, g, &p));
		n++;
	}
	return resp_begin_before(x->k, out_start, resp_array, (size_t) n);
}

static Status
run_xpending(RespStream *x, void *range)
{
	StreamGroup g;
	bool found;

	KV_TRY(resp_find_group(x, x->r->arg[2], NO_KEY_OR_GROUP, &g, &found));
	if (!found)
		return ST_OK;
	return range != NULL ? answer_range(x, &g, range) : answer_summary(x, &g);
}

static Status
cmd_xpending(RespClient *k, const RespRequest *r)
{
	PendingRange q = { 0 };
	int at = 3;

	if (r->n == at)
		return resp_stream_run(k, r, r->arg[1], run_xpending, NULL);
	if (r->n < 6 || r->n > 9)
		return resp_syntax_error();
	if (resp_is_word(r->arg[at], "idle")) {
		KV_TRY(resp_integer(r->arg[at + 1], NULL, &q.min_idle_ms));
		at += 2;
	}
	if (at + 3 > r->n)
		return resp_syntax_error();
	KV_TRY(resp_integer(r->arg[at + 2], NULL, &q.count));
	KV_TRY(resp_parse_start_id(r->arg[at], &q.start));
	KV_TRY(resp_parse_end_id(r->arg[at + 1], &q.end));
	q.consumer = at + 3 < r->n ? &r->arg[at + 3] : NULL;
	return resp_stream_run(k, r, r->arg[1], run_xpending, &q);
}

/* ---- claiming */

typedef struct Claim {
	int64_t min_idle_ms;
	int64_t delivered_ms;
	/* The delivery count to set. If it is negative, the count rises by one, except with JUSTID. */
	int64_t deliveries;
	bool only_ids, force;
	/* For XAUTOCLAIM, the id at which the search begins. */
	StreamId start;
	/* For XAUTOCLAIM, the most entries that may be claimed or dropped. */
	int64_t count;
	/* The remaining members record what the command has done so far. */
	StreamGroup group;
	/* The claiming consumer. Its number is 0 until it has claimed an entry. */
	StreamConsumer consumer;
	size_t claimed;
	/* The ids of pending entries that were dropped because the stream no longer has them. */
	ARRAY_OF(StreamId) dropped;
	bool changed;
} Claim;

/*
 * Give an entry to the claiming consumer if it has been idle long enough, and answer with it. A pending entry that the
 * stream no longer has is dropped. p->consumer is 0 if the entry is not pending.
 */
static Status
claim_entry(RespStream *x, Claim *c, StreamPending *p)
{
	StreamEntry e;
	uint64_t rank;
	Status st = stream_find(&x->s, p->id, &rank, &e);

	if (st == ST_NOT_FOUND && p->consumer != 0) {
		c->changed = true;
		KV_TRY(buf_append(&c->dropped.buf, &p->id, sizeof p->id));
		return stream_pending_delete(&x->s, &c->group, p->id);
	}
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	if (p->consumer != 0 && resp_idle_ms(x->k, p->delivered_ms) < c->min_idle_ms)
		return ST_OK;
	KV_TRY(c->only_ids ? resp_stream_id(x->k, p->id) : resp_stream_entry(x->k, &e));
	if (c->consumer.number == 0)
		KV_TRY(resp_see_consumer(x, &c->group, x->r->arg[3], true, &c->consumer));
	c->changed = true;
	c->claimed++;
	p->consumer = c->consumer.number;
	p->delivered_ms = (uint64_t) c->delivered_ms;
	p->deliveries = c->deliveries >= 0 ? (uint64_t) c->deliveries : p->deliveries + !c->only_ids;
	return stream_pending_put(&x->s, &c->group, p);
}

static Status
finish_claim(RespStream *x, const Claim *c)
{
	if (c->claimed == 0)
		KV_TRY(resp_see_consumer_in_vain(x, &c->group, x->r->arg[3]));
	return c->changed ? resp_stream_save(x, CAUSE_SILENT) : ST_OK;
}

static Status
run_claim(RespClient *k, const RespRequest *r, RespStreamRun run, Claim *c)
{
	Status st;

	c->delivered_ms = resp_stream_now(k);
	c->deliveries = -1;
	st = resp_stream_run(k, r, r->arg[1], run, c);
	buf_free(&c->dropped.buf);
	return st;
}

/* Parse an option of XCLAIM that has a value. Returns NOT_FOUND if `name` is no such option. */
static Status
take_claim_option(const RespClient *k, Slice name, Slice value, Claim *c, StreamId *last_id)
{
	int64_t idle_ms;

	if (resp_is_word(name, "time"))
		return resp_integer(value, "Invalid TIME option argument for XCLAIM", &c->delivered_ms);
	if (resp_is_word(name, "retrycount"))
		return resp_integer(value, "Invalid RETRYCOUNT option argument for XCLAIM", &c->deliveries);
	if (resp_is_word(name, "lastid"))
		return resp_parse_id(value, last_id);
	if (!resp_is_word(name, "idle"))
		return ST_NOT_FOUND;
	KV_TRY(resp_integer(value, "Invalid IDLE option argument for XCLAIM", &idle_ms));
	c->delivered_ms = resp_stream_now(k) - (idle_ms > 0 ? idle_ms : 0);
	return ST_OK;
}

static Status
parse_claim_options(const RespStream *x, int at, Claim *c, StreamId *last_id)
{
	const RespRequest *r = x->r;

	for (; at < r->n; at++) {
		Slice name = r->arg[at];
		Status st = ST_OK;

		if (resp_is_word(name, "force"))
			c->force = true;
		else if (resp_is_word(name, "justid"))
			c->only_ids = true;
		else
			st = ++at < r->n ? take_claim_option(x->k, name, r->arg[at], c, last_id) : ST_NOT_FOUND;
		if (st == ST_NOT_FOUND)
			return status_fail(ST_BAD_REQUEST, "Unrecognized XCLAIM option '%.*s'", RESP_SHOWN(name));
		KV_TRY(st);
	}
	if (c->delivered_ms < 0 || c->delivered_ms > resp_stream_now(x->k))
		c->delivered_ms = resp_stream_now(x->k);
	return ST_OK;
}

static Status
claim_by_id(RespStream *x, Claim *c, Slice text)
{
	StreamPending p = { .deliveries = 1 };
	Status st;

	KV_TRY(resp_parse_id(text, &p.id));
	st = stream_pending_find(&x->s, &c->group, p.id, &p);
	if (st == ST_OK || (st == ST_NOT_FOUND && c->force))
		return claim_entry(x, c, &p);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
run_xclaim(RespStream *x, void *claim)
{
	const RespRequest *r = x->r;
	size_t out_start = x->k->client.out.len;
	StreamId id, last_id = STREAM_ID_MIN;
	Claim *c = claim;
	int options = 5;
	bool found;

	KV_TRY(resp_find_group(x, r->arg[2], NO_KEY_OR_GROUP, &c->group, &found));
	if (!found)
		return ST_OK;
	KV_TRY(resp_integer(r->arg[4], "Invalid min-idle-time argument for XCLAIM", &c->min_idle_ms));
	while (options < r->n && stream_id_parse(r->arg[options], 0, &id))
		options++;
	KV_TRY(parse_claim_options(x, options, c, &last_id));
	for (int i = 5; i < options; i++)
		KV_TRY(claim_by_id(x, c, r->arg[i]));
	if (stream_id_cmp(last_id, c->group.last_id) > 0) {
		c->group.last_id = last_id;
		c->changed = true;
		KV_TRY(stream_group_put(&x->s, &c->group));
	}
	KV_TRY(resp_begin_before(x->k, out_start, resp_array, c->claimed));
	return finish_claim(x, c);
}

static Status
cmd_xclaim(RespClient *k, const RespRequest *r)
{
	return run_claim(k, r, run_xclaim, &(Claim){ 0 });
}

static size_t
count_dropped(const Claim *c)
{
	return ARRAY_COUNT(c->dropped);
}

/* Would claim_entry() do nothing? That is known without a search if no entry from this one on was ever removed. */
static bool
is_left_alone(const RespStream *x, const Claim *c, const StreamPending *p, StreamId first)
{
	return resp_idle_ms(x->k, p->delivered_ms) < c->min_idle_ms && x->c->count > 0 &&
		   stream_id_cmp(p->id, first) >= 0 && stream_id_cmp(p->id, x->s.counters.max_deleted_id) > 0;
}

/* Claim pending entries from c->start on. *next is the id at which another XAUTOCLAIM continues, or 0-0 at the end. */
static Status
claim_from_start(RespStream *x, Claim *c, StreamId *next)
{
	PendingWalk walk = { STREAM_ANY_CONSUMER, c->start, false };
	StreamPending p;
	StreamId first;
	bool found;

	KV_TRY(stream_first_id(&x->s, &first));
	for (int64_t looks = c->count * AUTOCLAIM_LOOKS;; looks--) {
		KV_TRY(next_pending(x, &c->group, &walk, &p, &found));
		*next = found ? p.id : STREAM_ID_MIN;
		if (!found || looks == 0 || c->claimed + count_dropped(c) == (uint64_t) c->count)
			return ST_OK;
		if (!is_left_alone(x, c, &p, first))
			KV_TRY(claim_entry(x, c, &p));
	}
}

/*
 * Complete the answer of XAUTOCLAIM around the claimed entries, which begin at the offset `out_start`. The cursor
 * `next` is inserted before them, because it is known only now.
 */
static Status
answer_autoclaim(RespClient *k, const Claim *c, size_t out_start, StreamId next)
{
	const StreamId *dropped = c->dropped.items;
	size_t end;

	KV_TRY(resp_begin_before(k, out_start, resp_array, c->claimed));
	end = k->client.out.len;
	KV_TRY(resp_array(k, 3));
	KV_TRY(resp_stream_id(k, next));
	resp_put_first(k, out_start, end);
	KV_TRY(resp_array(k, count_dropped(c)));
	for (size_t i = 0; i < count_dropped(c); i++)
		KV_TRY(resp_stream_id(k, dropped[i]));
	return ST_OK;
}

static Status
run_xautoclaim(RespStream *x, void *claim)
{
	size_t out_start = x->k->client.out.len;
	Claim *c = claim;
	StreamId next;
	bool found;

	KV_TRY(resp_find_group(x, x->r->arg[2], NO_KEY_OR_GROUP, &c->group, &found));
	if (!found)
		return ST_OK;
	KV_TRY(claim_from_start(x, c, &next));
	KV_TRY(answer_autoclaim(x->k, c, out_start, next));
	return finish_claim(x, c);
}

static Status
cmd_xautoclaim(RespClient *k, const RespRequest *r)
{
	Claim c = { .count = AUTOCLAIM_COUNT };

	KV_TRY(resp_integer(r->arg[4], "Invalid min-idle-time argument for XAUTOCLAIM", &c.min_idle_ms));
	KV_TRY(resp_parse_start_id(r->arg[5], &c.start));
	for (int i = 6; i < r->n; i++) {
		if (resp_is_word(r->arg[i], "justid"))
			c.only_ids = true;
		else if (!resp_is_word(r->arg[i], "count") || ++i == r->n)
			return resp_syntax_error();
		else if (!integer_parse(r->arg[i], &c.count) || c.count < 1 || c.count > AUTOCLAIM_COUNT_MAX)
			return resp_mistake("COUNT must be > 0");
	}
	return run_claim(k, r, run_xautoclaim, &c);
}

const RespCommand resp_xpending_commands[] = {
	{ "xack", cmd_xack, -4, RESP_REMOVES | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS, RESP_KEY(1),
	  PROTO_DELETE, "stream", "key group id [id ...]",
	  "Acknowledges entries, so that they are no longer pending." },
	{ "xautoclaim", cmd_xautoclaim, -6, RESP_UPDATES | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_PUT, "stream", "key group consumer min-idle-time start [COUNT count] [JUSTID]",
	  "Gives a consumer the next pending entries that have been idle for so long." },
	{ "xclaim", cmd_xclaim, -6, RESP_UPDATES | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_PUT, "stream",
	  "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] "
	  "[RETRYCOUNT count] [FORCE] [JUSTID] [LASTID last-id]",
	  "Gives a consumer these pending entries, if they have been idle for so long." },
	{ "xpending", cmd_xpending, -3, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "stream",
	  "key group [[IDLE min-idle-time] start end count [consumer]]",
	  "Counts or lists the pending entries of a group." },
	{ 0 },
};
