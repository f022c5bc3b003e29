/*
 * resp_span_keys.c - divides the keys of MGET, DEL and their like among the shards. A backend.
 *
 * An ordinary Redis client takes all shards for one server. So each shard gets a subrequest, a *part*, with its own
 * keys, and the answers are merged (resp_span.h). Keys may move meanwhile, so each records whether it is done, and
 * only the others are asked for again.
 *
 * A part answers either with a number, and these are added, or with an element for each of its keys.
 */
#include "backend/shards.h"
#include "common/redis_wire.h"
#include "resp_answer.h"
#include "resp_length.h"
#include "resp_span_state.h"

/* The progress of one key of a command that is divided among shards. RespSpan.keys is an array of these. */
typedef struct SpanKey {
	/* The shard that was last asked for the key. */
	uint16_t shard;
	bool is_done;
	/* The offset and length of the key's answer in RespSpan.elements. */
	uint32_t at, len;
} SpanKey;

static SpanKey *
keys_of(const RespClient *k)
{
	return k->span->keys.items;
}

static Status
begin_keys(RespClient *k, const RespRequest *r)
{
	size_t bytes = resp_keys(r).span * sizeof(SpanKey);

	KV_TRY(resp_span_check_keys(k, r));
	KV_TRY(buf_reserve(&k->span->keys.buf, bytes));
	memset(keys_of(k), 0, bytes);
	return ST_OK;
}

/* Makes a subrequest for each shard that has unfinished keys. RouteQuestion.at counts the shard's keys. */
static Status
ask_shards_of_keys(RespClient *k, const RespRequest *r)
{
	RespKeys keys = resp_keys(r);
	SpanKey *key = keys_of(k);
	/* Each shard gets the arguments after the keys, such as the path of JSON.MGET. */
	size_t others = (size_t) r->n - 1 - keys.span;
	RouteQuestion *q;

	for (size_t i = 0; i < keys.span; i++) {
		if (key[i].is_done)
			continue;
		key[i].shard = shards_owner(keys.first[i], k->database)->id;
		KV_TRY(route_question(&k->router, key[i].shard, &q));
		q->at++;
	}
	for (q = NULL; (q = route_next_question(&k->router, q)) != NULL;) {
		KV_TRY(span_put_head(&q->request, slice_str(""), 1 + q->at + others));
		KV_TRY(redis_put_word(&q->request, r->arg[0]));
		for (size_t i = 0; i < keys.span; i++)
			if (!key[i].is_done && key[i].shard == q->shard)
				KV_TRY(redis_put_word(&q->request, keys.first[i]));
		for (size_t i = 0; i < others; i++)
			KV_TRY(redis_put_word(&q->request, keys.first[keys.span + i]));
	}
	return ST_OK;
}

static Status
take_keys_answer(RespClient *k, const RespRequest *r, uint16_t shard, Slice answer)
{
	RespSpan *s = k->span;
	SpanKey *key = keys_of(k), *end = key + resp_keys(r).span;
	int64_t n;

	s->type = answer.data[0];
	if (!resp_take_number(&answer, &n))
		return span_bad_answer();
	s->count += n;
	s->is_complete = true;
	KV_TRY(span_keep(s, answer));
	for (; key < end; key++) {
		Slice element = { 0 };

		if (!key->is_done && key->shard == shard) {
			key->at = (uint32_t) (s->elements.len - answer.len);
			if (s->type == '*' && redis_take_whole(&answer, &element) != ST_OK)
				return span_bad_answer();
			key->len = (uint32_t) element.len;
			key->is_done = true;
		}
		s->is_complete &= key->is_done;
	}
	return ST_OK;
}

static Status
answer_keys(RespClient *k, const RespRequest *r)
{
	const RespSpan *s = k->span;
	const SpanKey *key = keys_of(k);
	size_t n = resp_keys(r).span, before_last_value = 0;

	if (s->type != '*')
		return resp_int(k, s->count);
	for (size_t i = 0, bytes = 0; i < n; bytes += key[i++].len)
		if (key[i].len > sizeof "$-1\r\n")
			before_last_value = bytes;
	KV_TRY(span_check_memory(before_last_value));
	KV_TRY(resp_array(k, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(buf_append(&k->client.out, s->elements.data + key[i].at, key[i].len));
	return ST_OK;
}

const SpanKind span_of_keys = { begin_keys, ask_shards_of_keys, take_keys_answer, answer_keys };
