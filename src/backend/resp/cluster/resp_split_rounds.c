/*
 * resp_split_rounds.c - sends the pieces of split commands to their shards, and takes the answers. Runs in a backend.
 *
 * Where the operator has waived atomicity, an MSET, a MULTI or a pipeline with keys in several shards is *split* into
 * one *piece* for each key (resp_split.h). In a *round*, the shards are asked in parallel. Each gets its pieces in
 * order in one subrequest, and runs them as one transaction, which saves round trips and syncs.
 *
 * A round has only the earliest unfinished *stage*. A pipeline's second SET of a key is in a later stage than the
 * first, so that watchers see both values. A piece is sent again only if it has done nothing, as when its key has moved
 * to another shard.
 */
#include <stdlib.h>

#include "backend/shards.h"
#include "common/integer.h"
#include "common/redis_wire.h"
#include "resp_forward.h"
#include "resp_kind.h"
#include "resp_length.h"
#include "resp_shards.h"
#include "resp_span_state.h"
#include "resp_split_state.h"
#include "resp_steps.h"

/* While more bytes of answers than this wait for earlier answers, only the shards of the next command are asked. */
#define EARLY_BYTES ((size_t) 1 << 20)
/* While more bytes of answers than this for each shard wait, a batch continues command by command. */
#define EARLY_BYTES_MAX ((size_t) 2 << 20)

Status
split_keep(Arena *memory, Slice *bytes)
{
	uint8_t *copy = arena_alloc(memory, bytes->len + 1);

	if (copy == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for %zu bytes of a split request", bytes->len);
	if (bytes->len > 0)
		memcpy(copy, bytes->data, bytes->len);
	bytes->data = copy;
	return ST_OK;
}

static Status
keep_answer(RespSplit *s, SplitCommand *c, Slice *answer)
{
	SplitAnswer *copy = malloc(sizeof *copy + answer->len);

	if (copy == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for %zu bytes of a shard's answer", answer->len);
	copy->next = c->answers;
	copy->len = answer->len;
	answer->data = memcpy(copy->bytes, answer->data, answer->len);
	c->answers = copy;
	s->answer_bytes += answer->len;
	return ST_OK;
}

void
split_free_answers(RespSplit *s, SplitCommand *c)
{
	for (SplitAnswer *a; (a = c->answers) != NULL; free(a)) {
		c->answers = a->next;
		s->answer_bytes -= a->len;
	}
}

uint16_t
split_shard_of(const RespClient *k, Slice key)
{
	return shards_owner(key, k->database)->id;
}

static SplitCommand *
end_of_round(const RespSplit *s)
{
	return s->goes_singly ? split_after(s, split_next(s)) : split_end(s);
}

static bool
is_asked_of(const SplitPiece *p, uint16_t shard)
{
	return p->is_asked && p->shard == shard;
}

static size_t
pieces_asked_of(const SplitCommand *c, uint16_t shard)
{
	size_t n = 0;

	for (const SplitPiece *p = c->piece; p != c->end; p++)
		n += is_asked_of(p, shard);
	return n;
}

/*
 * Returns true if the subrequest is sent without KVD BATCH around it. A single message goes as KVD PUBLISH, which
 * shards without KVD BATCH know, too.
 */
static bool
sends_bare_command(const RespSplit *s)
{
	return s->kind == SPLIT_MESSAGES && s->goes_singly;
}

/* ---- questions */

static uint32_t
earliest_stage(const RespSplit *s)
{
	uint32_t stage = UINT32_MAX;

	for (const SplitCommand *c = split_next(s); c < end_of_round(s); c++)
		for (const SplitPiece *p = c->piece; p != c->end; p++)
			stage = !p->has_ended && p->stage < stage ? p->stage : stage;
	return stage;
}

static bool
has_question(RespClient *k, uint16_t shard)
{
	for (const RouteQuestion *q = NULL; (q = route_next_question(&k->router, q)) != NULL;)
		if (q->shard == shard)
			return true;
	return false;
}

static Status
choose_pieces(RespClient *k, const SplitCommand *c, uint32_t stage, bool adds_shards)
{
	RouteQuestion *q;

	for (SplitPiece *p = c->piece; p != c->end; p++) {
		p->is_asked = !p->has_ended && p->stage == stage;
		if (!p->is_asked)
			continue;
		if (k->split->kind != SPLIT_MESSAGES)
			p->shard = split_shard_of(k, p->key);
		p->is_asked = adds_shards || has_question(k, p->shard);
		if (!p->is_asked)
			continue;
		k->split->round_writes |= split_writes(c);
		KV_TRY(route_question(&k->router, p->shard, &q));
	}
	return ST_OK;
}

/* Returns the number of words in the command as this shard gets it, or 0 if it gets none of its pieces. */
static size_t
words_for(const RespSplit *s, const SplitCommand *c, uint16_t shard)
{
	size_t n = pieces_asked_of(c, shard);

	return n > 0 ? n * c->words_of_piece + 1 + (s->kind == SPLIT_MESSAGES) : 0;
}

static Status
put_command(const RespSplit *s, const SplitCommand *c, RouteQuestion *q)
{
	size_t words = words_for(s, c, q->shard);
	char count[24];

	if (words == 0)
		return ST_OK;
	if (sends_bare_command(s))
		KV_TRY(buf_printf(&q->request, "*%zu\r\n", words));
	else
		KV_TRY(redis_put_word(&q->request, slice_of(count, integer_format((int64_t) words, count))));
	if (s->kind == SPLIT_MESSAGES)
		KV_TRY(redis_put_word(&q->request, slice_str("KVD")));
	KV_TRY(redis_put_word(&q->request, slice_str(c->row->name)));
	for (const SplitPiece *p = c->piece; p != c->end; p++)
		if (is_asked_of(p, q->shard))
			KV_TRY(buf_append_slice(&q->request, p->words));
	return ST_OK;
}

/* Encodes the subrequest for one shard. RouteQuestion.at counts its commands that write. */
static Status
put_subrequest(const RespSplit *s, RouteQuestion *q)
{
	size_t all = RESP_PART_WORDS;

	for (const SplitCommand *c = split_next(s); c < end_of_round(s); c++) {
		size_t words = words_for(s, c, q->shard);

		all += words + (words > 0);
		q->at += words > 0 && split_writes(c);
	}
	if (!sends_bare_command(s)) {
		KV_TRY(buf_printf(&q->request, "*%zu\r\n$3\r\nKVD\r\n$5\r\nBATCH\r\n", all));
		KV_TRY(redis_put_word(&q->request, slice_str(s->kind == SPLIT_MULTI ? "ALL" : "SOME")));
	}
	for (const SplitCommand *c = split_next(s); c < end_of_round(s); c++)
		KV_TRY(put_command(s, c, q));
	return ST_OK;
}

static Status
open_questions(RespClient *k)
{
	RespSplit *s = k->split;
	size_t shards, early_bytes = s->kind == SPLIT_PIPELINE ? s->answer_bytes : 0;
	uint32_t stage;

	shards_look();
	(void) shard_map_shards(shards_map(), &shards);
	s->goes_singly = s->stays_single || early_bytes > shards * EARLY_BYTES_MAX;
	stage = earliest_stage(s);
	s->round_writes = false;
	s->round_ms = s->kind == SPLIT_MESSAGES && stage > 0 ? RESP_TELL_MS : RESP_PATIENCE_MS;
	for (const SplitCommand *c = split_next(s); c < end_of_round(s); c++)
		KV_TRY(choose_pieces(k, c, stage,
							 early_bytes <= EARLY_BYTES || route_next_question(&k->router, NULL) == NULL));
	for (RouteQuestion *q = NULL; (q = route_next_question(&k->router, q)) != NULL;) {
		if (s->kind == SPLIT_MESSAGES && stage > 0)
			q->timeout_ms = resp_tell_ms(q->shard);
		KV_TRY(put_subrequest(s, q));
	}
	s->asks = true;
	return ST_OK;
}

/* ---- failures */

static void
end_piece(SplitCommand *c, SplitPiece *p)
{
	c->left -= !p->has_ended;
	p->has_ended = true;
	p->is_asked = false;
}

static void
fail_piece(const RespSplit *s, SplitCommand *c, SplitPiece *p, const SplitFailure *f)
{
	if (c->failure.text.data == NULL)
		c->failure = *f;
	end_piece(c, p);
	if (s->kind == SPLIT_MESSAGES && p->stage == 0)
		for (p = c->piece; p != c->end; p++)
			end_piece(c, p);
}

static bool
is_unknown(const RouteQuestion *q)
{
	return q->outcome == ST_OUTCOME_UNKNOWN || span_answers_with(q, "-ERR outcome unknown");
}

/* Returns true if the shard has refused these commands without effect, and may still accept others. */
static bool
is_refusal(const RouteQuestion *q)
{
	return span_answers_with(q, "-") && !is_unknown(q) && !span_answers_with(q, "-MASTERDOWN ");
}

static bool
is_due_at(const RespClient *k, const SplitPiece *p, uint16_t shard)
{
	if (p->has_ended || p->is_asked)
		return is_asked_of(p, shard);
	return (k->split->kind == SPLIT_MESSAGES ? p->shard : split_shard_of(k, p->key)) == shard;
}

/*
 * Fails the pieces of a failed subrequest. If the shard has not answered, its later pieces fail, too, because each
 * would wait again, or overtake a write that is in doubt.
 */
static Status
take_failure(RespClient *k, const RouteQuestion *q)
{
	RespSplit *s = k->split;
	const SplitCommand *end = is_refusal(q) ? end_of_round(s) : split_end(s);
	SplitFailure f = { slice_buf(&q->answer), q->outcome, q->shard };
	const SplitFailure not_done = {
		slice_str("the shard has not answered, and this command has changed nothing"), ST_BUSY, q->shard
	};

	KV_TRY(split_keep(&s->memory, &f.text));
	for (SplitCommand *c = split_next(s); c < end; c++)
		for (SplitPiece *p = c->piece; p != c->end; p++) {
			bool is_in_doubt = is_unknown(q) && p->is_asked && split_writes(c);

			if (!is_due_at(k, p, q->shard))
				continue;
			c->may_have_written |= is_in_doubt;
			fail_piece(s, c, p,
					   is_unknown(q) && !is_in_doubt && !(s->kind == SPLIT_MULTI && p->is_asked) ? &not_done
																								 : &f);
		}
	return ST_OK;
}

static void
give_up_moving_keys(const RespSplit *s)
{
	SplitFailure f = { slice_str("a move between shards takes too long: see kvctl shard moves"), ST_BUSY, 0 };

	for (SplitCommand *c = split_next(s); c < split_end(s); c++)
		for (SplitPiece *p = c->piece; p != c->end; p++) {
			f.shard = p->shard != 0 ? p->shard : shards_self();
			if (!p->has_ended)
				fail_piece(s, c, p, &f);
		}
}

/* ---- answers */

static Status
take_answer(const RespClient *k, SplitCommand *c, uint16_t shard, Slice answer)
{
	const RespSplit *s = k->split;
	uint8_t type = answer.data[0];
	bool fails = type == '-' && c->end - c->piece > 1;
	Slice elements = answer;
	int64_t n = 0;

	if ((type == ':' || type == '*') && !resp_take_number(&elements, &n))
		return span_bad_answer();
	if (s->kind != SPLIT_MESSAGES || shard == shards_self() || resp_is_plain(k))
		c->sum += n;
	c->type = type;
	c->may_have_written |= type != '-' && split_writes(c);
	for (SplitPiece *p = c->piece; p != c->end; p++) {
		if (!is_asked_of(p, shard))
			continue;
		p->answer = answer;
		if (type == '*' && redis_take_whole(&elements, &p->answer) != ST_OK)
			return span_bad_answer();
		if (fails)
			fail_piece(s, c, p, &(SplitFailure){ answer, ST_OK, shard });
		else
			end_piece(c, p);
	}
	return ST_OK;
}

/*
 * Distributes a shard's answers among the commands of the round. The shard may have run only the first commands of a
 * pipeline.
 */
static Status
take_answers(RespClient *k, const RouteQuestion *q)
{
	RespSplit *s = k->split;
	Slice answers = slice_buf(&q->answer), answer;
	int64_t n = 1;

	if (!sends_bare_command(s) && (!resp_take_number(&answers, &n) || n < 1))
		return span_bad_answer();
	for (SplitCommand *c = split_next(s); c < end_of_round(s) && answers.len > 0; c++) {
		if (pieces_asked_of(c, q->shard) == 0)
			continue;
		if (redis_take_whole(&answers, &answer) != ST_OK)
			return span_bad_answer();
		KV_TRY(keep_answer(s, c, &answer));
		KV_TRY(take_answer(k, c, q->shard, answer));
	}
	return ST_OK;
}

/* Gives the commands for a removed shard the answer 0, because such a shard has no subscribers. */
static Status
skip_removed_shard(const RespClient *k, uint16_t shard)
{
	for (SplitCommand *c = split_next(k->split); c < end_of_round(k->split); c++)
		if (pieces_asked_of(c, shard) > 0)
			KV_TRY(take_answer(k, c, shard, slice_str(":0\r\n")));
	return ST_OK;
}

/* ---- rounds */

typedef struct Round {
	bool has_advanced;
	/*
	 * True if a shard has refused a batch as a whole. That must not change an answer, so each command is then tried
	 * alone.
	 */
	bool was_refused;
} Round;

static Status
take_question(RespClient *k, const RouteQuestion *q, Round *round)
{
	const RespSplit *s = k->split;
	bool is_gone = s->kind == SPLIT_MESSAGES && shard_map_shard(shards_map(), q->shard) == NULL;

	if (span_has_moved(q))
		route_doubt_map(&k->router, q->shard, &s->tries);
	if (!is_gone && (span_has_moved(q) || (is_unknown(q) && q->at == 0)))
		return ST_OK;
	round->has_advanced = true;
	if (q->outcome == ST_OK && !span_answers_with(q, "-"))
		return take_answers(k, q);
	if (is_gone)
		return skip_removed_shard(k, q->shard);
	if (!is_refusal(q) || s->goes_singly)
		return take_failure(k, q);
	round->was_refused = true;
	return ST_OK;
}

static void
close_round(RespClient *k, const Round *round)
{
	RespSplit *s = k->split;

	route_questions_close(&k->router);
	for (const SplitCommand *c = split_next(s); c < end_of_round(s); c++)
		for (SplitPiece *p = c->piece; p != c->end; p++)
			p->is_asked = false;
	s->asks = false;
	s->stays_single |= round->was_refused;
}

static Status
run_round(RespClient *k)
{
	RespSplit *s = k->split;
	RouteRequest how = { .tag = 1 };
	Round round = { 0 };

	if (!s->asks)
		KV_TRY(open_questions(k));
	how.timeout_ms = s->round_ms;
	how.recall_ms = s->round_ms > RESP_TELL_RECALL_MS ? s->round_ms : RESP_TELL_RECALL_MS;
	how.write = how.once = s->round_writes;
	KV_TRY(steps_ask_all(k, &how, s->kind != SPLIT_MESSAGES || resp_is_plain(k)));
	for (const RouteQuestion *q = NULL; (q = route_next_question(&k->router, q)) != NULL;)
		KV_TRY(take_question(k, q, &round));
	close_round(k, &round);
	if (round.has_advanced)
		s->tries = (RouteTries){ 0 };
	else if (route_has_time(&s->tries, RESP_PATIENCE_MS))
		return route_pause(&k->router, &s->tries);
	else
		give_up_moving_keys(s);
	return ST_OK;
}

Status
split_run(RespClient *k, const SplitCommand *c)
{
	while (c->left > 0)
		KV_TRY(run_round(k));
	return ST_OK;
}
