/*
 * resp_deliver.c - matches messages with a client's subscriptions, and pauses if that is costly (resp_deliver.h).
 *
 * Each message brings as many steps of matching as usual patterns need. So only a client with costly patterns ever
 * looks at the clock, or has its messages copied to the backlog.
 */
#include "resp_deliver.h"

#include "backend/work.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "resp_feed.h"
#include "resp_subscribe.h"

/* The steps of matching between two looks at the clock. They take about a millisecond. */
#define STEPS_PER_LOOK 500000
/* The steps that each message brings, and those for each byte of its channel. A usual pattern takes 3 for a byte. */
#define STEPS_PER_MESSAGE 1024
#define STEPS_PER_BYTE 32
#define SHARED_TEXT_BYTES 16384

typedef struct Message {
	uint64_t revision;
	/* "message" or "smessage" if the client has subscribed to the channel itself, and otherwise NULL. */
	const char *word;
	/* The message is matched with this many of the client's first patterns. The others are newer than it. */
	size_t patterns;
	Slice channel, text;
} Message;

static bool
is_for(const Subscription *s, uint64_t revision)
{
	return s != NULL && !s->is_new && (revision == 0 || (s->from != 0 && revision >= s->from));
}

/* Appends a message's text. If it is large and lies in an answer that subscribers share, it is not copied. */
static Status
put_text(RespClient *k, Slice text)
{
	SharedBytes *shared = k->subscriptions->remote.delivering;

	if (shared == NULL || text.len < SHARED_TEXT_BYTES ||
		(uintptr_t) text.data - (uintptr_t) shared->bytes.data >= shared->bytes.len)
		return resp_bulk(k, text);
	KV_TRY(buf_printf(&k->client.out, "$%zu\r\n", text.len));
	KV_TRY(k->client.send_shared(&k->client, shared, text));
	return buf_append_slice(&k->client.out, slice_str("\r\n"));
}

static Status
put_message(RespClient *k, const char *word, const Slice *pattern, const Message *m)
{
	if (k->client.out.len > TXN_ANSWERS_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "the messages for this client take more than %zu MB at once",
						   TXN_ANSWERS_MAX >> 20);
	KV_TRY(resp_push(k, pattern != NULL ? 4 : 3));
	KV_TRY(resp_text(k, word));
	if (pattern != NULL)
		KV_TRY(resp_bulk(k, *pattern));
	KV_TRY(resp_bulk(k, m->channel));
	return put_text(k, m->text);
}

/* Continues the delivery of a message from *at. Sets *pauses if the time slice has ended before the last pattern. */
static Status
continue_delivery(RespClient *k, const Message *m, DeliveryPosition *at, bool *pauses)
{
	const KeyTable *patterns = &k->subscriptions->of[TO_PATTERN];
	int64_t *steps = &k->subscriptions->backlog.steps;

	*pauses = false;
	if (!at->has_begun && m->word != NULL)
		KV_TRY(put_message(k, m->word, NULL, m));
	at->has_begun = true;
	while (at->pattern < min_u64(m->patterns, patterns->n)) {
		const Subscription *s = key_table_at(patterns, at->pattern);
		bool matches = false;

		if (--*steps < 0) {
			*steps = STEPS_PER_LOOK;
			*pauses = m->revision != 0 && client_should_yield(&k->client);
			if (*pauses)
				return ST_OK;
			if (work_client_has_gone(0, clock_mono_ns()))
				return status_fail(ST_CLOSED, "the connection has ended while its patterns were matched");
		}
		if (is_for(s, m->revision) && !resp_match_continue(s->name, m->channel, &at->match, steps, &matches))
			continue;
		at->pattern++;
		at->match = (RespMatchPosition){ 0 };
		if (matches)
			KV_TRY(put_message(k, "pmessage", &s->name, m));
	}
	return ST_OK;
}

/* Each subscriber has its own copy, so the backlog counts for user_memory. The first message always gets a place. */
static Status
add_to_backlog(RespClient *k, const Message *m)
{
	RespBacklog *b = &k->subscriptions->backlog;
	Buf *messages = &b->messages;

	KV_TRY(work_check_queued(b->memory));
	if (resp_backlog_bytes(k) > TXN_ANSWERS_MAX)
		return status_fail(ST_BATCH_TOO_LARGE,
						   "more than %zu MB of messages wait to be matched with this client's patterns",
						   TXN_ANSWERS_MAX >> 20);
	KV_TRY(buf_reserve(messages, sizeof *m + m->channel.len + m->text.len));
	KV_TRY(buf_append(messages, m, sizeof *m));
	KV_TRY(buf_append_slice(messages, m->channel));
	KV_TRY(buf_append_slice(messages, m->text));
	work_keep_queued(&b->memory, messages->len);
	resp_feed_hurry(k);
	return ST_OK;
}

static Status
deliver_or_keep(RespClient *k, const Message *m)
{
	RespBacklog *b = &k->subscriptions->backlog;
	DeliveryPosition at = { .has_begun = false };
	bool pauses;

	if (m->revision != 0 && resp_backlog_bytes(k) > 0)
		return add_to_backlog(k, m);
	b->steps += STEPS_PER_MESSAGE + STEPS_PER_BYTE * (int64_t) m->channel.len;
	b->steps = b->steps < STEPS_PER_LOOK ? b->steps : STEPS_PER_LOOK;
	KV_TRY(continue_delivery(k, m, &at, &pauses));
	if (!pauses)
		return ST_OK;
	KV_TRY(add_to_backlog(k, m));
	b->position = at;
	return ST_OK;
}

Status
resp_deliver(RespClient *k, uint64_t revision, Slice channel, Slice text)
{
	Message m = { .revision = revision, .channel = channel, .text = text };
	const KeyTable *of;

	KV_DEBUG_ASSERT(k->subscriptions != NULL);
	of = k->subscriptions->of;
	if (is_for(key_table_find(&of[TO_CHANNEL], channel), revision))
		m.word = "message";
	m.patterns = of[TO_PATTERN].n;
	while (m.patterns > 0 && ((const Subscription *) key_table_at(&of[TO_PATTERN], m.patterns - 1))->is_new)
		m.patterns--;
	return deliver_or_keep(k, &m);
}

Status
resp_deliver_to_shard_channel(RespClient *k, uint64_t revision, Slice channel, Slice text)
{
	Message m = { .revision = revision, .word = "smessage", .channel = channel, .text = text };

	KV_DEBUG_ASSERT(k->subscriptions != NULL);
	if (!is_for(key_table_find(&k->subscriptions->of[TO_SHARD_CHANNEL], channel), revision))
		return ST_OK;
	return deliver_or_keep(k, &m);
}

size_t
resp_backlog_bytes(const RespClient *k)
{
	return k->subscriptions != NULL ? k->subscriptions->backlog.messages.len : 0;
}

Status
resp_backlog_deliver(RespClient *k)
{
	RespBacklog *b;
	bool pauses = false;

	if (resp_backlog_bytes(k) == 0)
		return ST_OK;
	b = &k->subscriptions->backlog;
	do {
		Message m;

		memcpy(&m, b->messages.data + b->first, sizeof m);
		m.channel.data = b->messages.data + b->first + sizeof m;
		m.text.data = m.channel.data + m.channel.len;
		KV_TRY(continue_delivery(k, &m, &b->position, &pauses));
		if (!pauses) {
			b->first += sizeof m + m.channel.len + m.text.len;
			b->position = (DeliveryPosition){ .has_begun = false };
		}
	} while (!pauses && b->first < b->messages.len && k->client.out.len < OUT_FLUSH_BYTES);
	if (b->first == b->messages.len)
		resp_backlog_drop(k);
	return ST_OK;
}

void
resp_backlog_drop(RespClient *k)
{
	if (k->subscriptions == NULL)
		return;
	buf_free(&k->subscriptions->backlog.messages);
	work_keep_queued(&k->subscriptions->backlog.memory, 0);
	k->subscriptions->backlog = (RespBacklog){ .first = 0 };
}
