/*
 * import_replay.c - kvctl import: takes Redis' commands apart, and sends them to kvd.
 *
 * A *unit* is one command, or a MULTI up to its EXEC. Consecutive units become one MULTI, so that they share a sync. If
 * kvd refuses that as too large, each unit is sent alone. If it refuses a unit, each of its commands is.
 *
 * Invariant: while commands wait for their transaction, the batch is empty. So no later command overtakes a refused
 * one.
 */
#include "import_replay.h"

#define JOINED_BYTES ((size_t) 256 << 10)
#define JOINED_COMMANDS 1000
/* A larger MULTI may exceed a transaction of kvd, so its commands run one by one. */
#define MULTI_BYTES_MAX ((size_t) 1 << 20)
#define MULTI_WORDS_MAX 20000

typedef struct Waiting {
	size_t at; /* in Replay.waiting_bytes */
	int database;
	bool ends_unit;
} Waiting;

/* Take a command off the front. NOT_FOUND: it has not come whole. */
static Status
take_command(Slice *in, Buf *words, Slice **word, size_t *n)
{
	RedisValue v;

	replay_skip_notes(in);
	if (in->len == 0 || in->data[0] == '#')
		return ST_NOT_FOUND;
	if (in->data[0] != '*')
		return ST_PROTOCOL;
	KV_TRY(redis_take(in, &v));
	*n = v.count;
	if (*n == 0)
		return ST_PROTOCOL;
	buf_clear(words);
	for (size_t i = 0; i < *n; i++) {
		if (in->len > 0 && in->data[0] != '$')
			return ST_PROTOCOL;
		KV_TRY(redis_take(in, &v));
		if (v.kind != REDIS_STRING || memcmp(v.text.data + v.text.len, "\r\n", 2) != 0)
			return ST_PROTOCOL;
		KV_TRY(buf_append(words, &v.text, sizeof v.text));
	}
	*word = (Slice *) (void *) words->data;
	return ST_OK;
}

void
replay_skip_notes(Slice *in)
{
	const uint8_t *end;

	while (in->len > 0 && in->data[0] == '#' && (end = memchr(in->data, '\n', in->len)) != NULL)
		*in = slice_of(end + 1, in->len - (size_t) (end + 1 - in->data));
}

/* ---- transactions */

static Waiting *
waiting_of(const Replay *r, size_t *n)
{
	*n = r->waiting.len / sizeof(Waiting);
	return (Waiting *) (void *) r->waiting.data;
}

static Status
send_together(Replay *r, const Waiting *w, size_t count)
{
	RedisBatch *b = &r->import->batch;

	b->undone = false;
	for (size_t i = 0; i < count; i++) {
		Slice in = slice_of(r->waiting_bytes.data + w[i].at, r->waiting_bytes.len - w[i].at), *word;
		size_t n;

		KV_TRY(take_command(&in, &r->waiting_words, &word, &n));
		KV_TRY(batch_add(b, w[i].database, word, n, false));
	}
	return batch_send_once(b);
}

static Status
send_unit(Replay *r, const Waiting *w, size_t count)
{
	Status st = send_together(r, w, count);

	if (st == ST_OK || !r->import->batch.undone)
		return st;
	for (size_t i = 0; i < count; i++)
		KV_TRY(send_together(r, w + i, 1));
	return ST_OK;
}

static Status
send_waiting(Replay *r)
{
	size_t n, first = 0;
	const Waiting *w = waiting_of(r, &n);
	Status st = n > 0 ? send_together(r, w, n) : ST_OK;

	if (st != ST_OK && !r->import->batch.undone)
		return st;
	for (size_t i = 0; st != ST_OK && i < n; i++)
		if (w[i].ends_unit || i + 1 == n) {
			KV_TRY(send_unit(r, w + first, i + 1 - first));
			first = i + 1;
		}
	buf_clear(&r->waiting);
	buf_clear(&r->waiting_bytes);
	return ST_OK;
}

Status
replay_send(Replay *r)
{
	if (r->import->checks)
		return ST_OK;
	KV_TRY(send_waiting(r));
	return batch_send(&r->import->batch);
}

Status
replay_write(Replay *r, const Slice *word, size_t n)
{
	RedisBatch *b = &r->import->batch;
	Waiting w = { .at = r->waiting_bytes.len, .database = r->here };

	if (deadline_defer_command(&word, &n, &r->deferred) != ST_OK)
		return translate_malformed(r, word[0]);
	if (r->import->checks)
		return replay_check(r, word, n);
	if (!r->joins) {
		KV_TRY(send_waiting(r));
		return batch_write(b, r->here, word, n, false);
	}
	KV_TRY(batch_send(b));
	KV_TRY(redis_put_command(&r->waiting_bytes, word, n));
	return buf_append(&r->waiting, &w, sizeof w);
}

Status
replay_ask_aside(Replay *r, const Slice *word, size_t n, RedisValue *v, Slice *elements)
{
	Slice answers;

	*v = (RedisValue){ .kind = REDIS_NULL };
	r->asking.client = r->import->batch.client;
	KV_TRY(batch_add(&r->asking, r->here, word, n, true));
	KV_TRY(batch_send(&r->asking));
	answers = slice_of(r->asking.answers.data, r->asking.answers.len);
	if (r->here != 0)
		KV_TRY(redis_take(&answers, v)); /* the answer to SELECT */
	KV_TRY(redis_take(&answers, v));
	if (elements != NULL)
		*elements = answers;
	return ST_OK;
}

Status
replay_ask(Replay *r, const Slice *word, size_t n, RedisValue *v, Slice *elements)
{
	KV_TRY(replay_send(r));
	return replay_ask_aside(r, word, n, v, elements);
}

/* ---- units */

static bool
runs_alone(Slice name)
{
	return word_is(name, "function") || word_is(name, "script") || word_is(name, "swapdb") ||
		   word_is(name, "flushall") || word_is(name, "flushdb");
}

/* The bytes of the next unit. Sets Replay.joins. */
static Status
take_unit(Replay *r, Slice in, Slice *unit)
{
	Slice rest = in, *word;
	size_t n, words = 0;
	bool multi = false, alone = r->import->sharded;

	do {
		Status st = take_command(&rest, &r->words, &word, &n);

		r->malformed = st == ST_PROTOCOL;
		if (r->malformed)
			(void) status_fail(st, "Redis has sent something that is no command");
		KV_TRY(st);
		multi = word_is(word[0], "multi") || (multi && !word_is(word[0], "exec"));
		alone |= runs_alone(word[0]);
		words += n;
	} while (multi);
	*unit = slice_of(in.data, in.len - rest.len);
	r->joins = !alone && unit->len <= MULTI_BYTES_MAX && words <= MULTI_WORDS_MAX;
	return ST_OK;
}

static Status
apply_unit(Replay *r, Slice unit)
{
	Slice *word;
	Waiting *w;
	size_t n;

	if (r->waiting.len / sizeof *w >= JOINED_COMMANDS || r->waiting_bytes.len + unit.len > JOINED_BYTES)
		KV_TRY(r->import->checks ? ST_OK : send_waiting(r));
	while (unit.len > 0) {
		KV_TRY(take_command(&unit, &r->words, &word, &n));
		KV_TRY(replay_apply(r, word, n));
	}
	w = waiting_of(r, &n);
	if (n > 0)
		w[n - 1].ends_unit = true;
	return ST_OK;
}

Status
replay_commands(Replay *r, Slice *in)
{
	Slice unit = { 0 };
	Status st;

	while ((st = take_unit(r, *in, &unit)) == ST_OK) {
		KV_TRY(apply_unit(r, unit));
		*in = slice_of(in->data + unit.len, in->len - unit.len);
	}
	return st == ST_NOT_FOUND ? replay_send(r) : st;
}

void
replay_free(Replay *r)
{
	Buf *all[] = {
		&r->words, &r->made, &r->deferred.words, &r->waiting, &r->waiting_bytes, &r->waiting_words
	};

	for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
		buf_free(all[i]);
	batch_free(&r->asking);
	key_table_free(&r->names);
	key_table_free(&r->claims);
}
