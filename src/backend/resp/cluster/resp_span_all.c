/*
 * resp_span_all.c - asks the shards for KEYS, DBSIZE, RANDOMKEY, FLUSHDB and FLUSHALL. Runs in a backend.
 *
 * These commands concern all keys, so the answers of all shards are merged. But a range that moves meanwhile could be
 * missed, or be counted twice. So each shard also tells which ranges it had (resp_part.h). Unless these cover all
 * keys exactly once, all shards are asked again.
 */
#include "backend/seen_bounds.h"
#include "backend/shards.h"
#include "common/hash.h"
#include "common/redis_wire.h"
#include "resp_answer.h"
#include "resp_length.h"
#include "resp_span_state.h"

static Status
begin_all_shards(RespClient *k, const RespRequest *r)
{
	return resp_part_bounds(r, &k->span->bounds);
}

/* Returns true if the shard has keys within the bounds, according to this node's map, which may be outdated. */
static bool
has_some(uint16_t shard, int database, const PartBounds *b)
{
	size_t n;
	const ShardRange *range = shard_map_ranges(shards_map_of(database), &n);

	if (seen_key_is_hidden(slice_buf(&b->start)))
		return shard == shards_owner(slice_buf(&b->start), database)->id;
	for (size_t i = 0; i < n; i++) {
		Slice start = range[i].start, end = i + 1 < n ? range[i + 1].start : slice_str("");

		if (range[i].shard == shard && resp_part_clip(b, &start, &end))
			return true;
	}
	return false;
}

static Status
ask_all_shards(RespClient *k, const RespRequest *r)
{
	RespSpan *s = k->span;
	bool asks_all = s->tries.n > 0 || (r->command->flags & RESP_ALL_DATABASES) != 0;
	size_t n;
	const ShardInfo *shard = shard_map_shards(shards_map(), &n);

	s->coverage = resp_part_whole_coverage(k, r, &s->bounds);
	s->count = 0;
	buf_clear(&s->elements);
	for (size_t i = 0; i < n; i++) {
		RouteQuestion *q;

		if (!asks_all && !has_some(shard[i].id, k->database, &s->bounds))
			continue;
		KV_TRY(route_question(&k->router, shard[i].id, &q));
		KV_TRY(span_put_head(&q->request, slice_str(""), (size_t) r->n));
		for (int word = 0; word < r->n; word++)
			KV_TRY(redis_put_word(&q->request, r->arg[word]));
	}
	return ST_OK;
}

/*
 * For RANDOMKEY: returns true if this shard's key replaces the one chosen so far. `told` has the shard's number of keys
 * as its weight.
 */
static bool
is_chosen(RespSpan *s, Slice told)
{
	int64_t weight = 1;

	if (told.len == 0 || !resp_take_number(&told, &weight) || weight < 1)
		weight = 1;
	s->count += weight;
	return hash_mix(clock_mono_ns()) % (uint64_t) s->count < (uint64_t) weight;
}

/*
 * Merges one shard's answer. Numbers are added, and arrays are concatenated. Of other answers that are not null, one is
 * chosen.
 */
static Status
merge_answer(RespSpan *s, Slice answer, Slice weight)
{
	Slice rest = answer;
	RedisValue v;

	if (redis_take(&rest, &v) != ST_OK)
		return span_bad_answer();
	s->type = answer.data[0];
	if (v.kind == REDIS_INTEGER || v.kind == REDIS_ARRAY) {
		s->count += v.kind == REDIS_INTEGER ? v.integer : (int64_t) v.count;
		return span_keep(s, rest);
	}
	if (v.kind == REDIS_NULL || !is_chosen(s, weight))
		return ST_OK;
	return buf_set(&s->elements, answer);
}

static Status
take_shard_answer(RespClient *k, const RespRequest *r, uint16_t shard, Slice answer)
{
	RespSpan *s = k->span;
	int64_t n, coverage;
	Slice inner;

	(void) r;
	(void) shard;
	if (!resp_take_number(&answer, &n) || redis_take_whole(&answer, &inner) != ST_OK ||
		!resp_take_number(&answer, &coverage))
		return span_bad_answer();
	s->coverage -= (uint64_t) coverage;
	s->is_complete = s->coverage == 0;
	return merge_answer(s, inner, answer);
}

static Status
answer_merged(RespClient *k, const RespRequest *r)
{
	const RespSpan *s = k->span;

	(void) r;
	if (s->type == ':')
		return resp_int(k, s->count);
	KV_TRY(span_check_memory(s->elements.len));
	if (s->type == '*')
		KV_TRY(resp_array(k, (size_t) s->count));
	else if (s->count == 0)
		return resp_null(k);
	return buf_append_slice(&k->client.out, slice_buf(&s->elements));
}

const SpanKind span_of_all = { begin_all_shards, ask_all_shards, take_shard_answer, answer_merged };
