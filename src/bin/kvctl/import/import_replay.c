/*
 * import_replay.c - kvctl import: parses Redis' write commands, and sends them to kvd in batches.
 *
 * An import copies a snapshot of Redis, and then replays the later writes from an append-only file or from the
 * replication stream. One sync of kvd's log for each command would be slow, so many are sent as one transaction.
 *
 * A *unit* is what Redis ran atomically: one command, or a MULTI up to its EXEC. If kvd refuses a batch, for example
 * as too large, each unit is sent alone. If it refuses a unit, each command is. No transaction spans shards, so with
 * shards the commands are grouped by shard, and a unit may be split.
 *
 * Invariant: while commands are in Replay.waiting, the send buffer Import.batch is empty. So no later command
 * overtakes one that was refused and is sent again.
 */
#include "import_replay.h"

#include <stdlib.h>

#define JOINED_BYTES ((size_t) 256 << 10)
#define JOINED_COMMANDS 1000
/* A MULTI above one of these limits may not fit into a transaction of kvd, so it is not kept atomic. */
#define MULTI_BYTES_MAX ((size_t) 1 << 20)
#define MULTI_WORDS_MAX 20000

typedef struct Waiting {
	/* The offset of the encoded command in Replay.waiting_bytes. */
	size_t at;
	int database;
	/* The shard that has the command's keys, or 0 if that is not known. */
	int shard;
	bool ends_unit;
} Waiting;

/* Parses one command from the front of *in. Returns NOT_FOUND if it is incomplete, and PROTOCOL if it is malformed. */
static Status
take_command(Slice *in, SliceArray *words, Slice **word, size_t *n)
{
	RedisValue v;

	replay_skip_annotations(in);
	if (in->len == 0 || in->data[0] == '#')
		return ST_NOT_FOUND;
	if (in->data[0] != '*')
		return ST_PROTOCOL;
	KV_TRY(redis_take(in, &v));
	*n = v.count;
	if (*n == 0)
		return ST_PROTOCOL;
	buf_clear(&words->buf);
	for (size_t i = 0; i < *n; i++) {
		if (in->len > 0 && in->data[0] != '$')
			return ST_PROTOCOL;
		KV_TRY(redis_take(in, &v));
		if (v.kind != REDIS_STRING || memcmp(v.text.data + v.text.len, "\r\n", 2) != 0)
			return ST_PROTOCOL;
		KV_TRY(buf_append(&words->buf, &v.text, sizeof v.text));
	}
	*word = words->items;
	return ST_OK;
}

void
replay_skip_annotations(Slice *in)
{
	const uint8_t *end;

	while (in->len > 0 && in->data[0] == '#' && (end = memchr(in->data, '\n', in->len)) != NULL)
		*in = slice_of(end + 1, in->len - (size_t) (end + 1 - in->data));
}

/* ---- transactions */

static Waiting *
waiting_of(const Replay *r, size_t *n)
{
	*n = ARRAY_COUNT(r->waiting);
	return r->waiting.items;
}

static Status
add_commands(Replay *r, const Waiting *w, size_t count)
{
	RedisBatch *b = &r->import->batch;

	b->undone = false;
	for (size_t i = 0; i < count; i++) {
		Slice in = slice_of(r->waiting_bytes.data + w[i].at, r->waiting_bytes.len - w[i].at), *word;
		size_t n;

		KV_TRY(take_command(&in, &r->waiting_words, &word, &n));
		KV_TRY(batch_add(b, w[i].database, word, n, false));
	}
	return ST_OK;
}

static Status
send_together(Replay *r, const Waiting *w, size_t count)
{
	KV_TRY(add_commands(r, w, count));
	return batch_send_once(&r->import->batch);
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
send_units(Replay *r, const Waiting *w, size_t n)
{
	size_t first = 0;
	Status st = send_together(r, w, n);

	if (st != ST_OK && !r->import->batch.undone)
		return st;
	for (size_t i = 0; st != ST_OK && i < n; i++)
		if (w[i].ends_unit || i + 1 == n) {
			KV_TRY(send_unit(r, w + first, i + 1 - first));
			first = i + 1;
		}
	return ST_OK;
}

static int
by_shard(const void *one, const void *other)
{
	const Waiting *a = one, *b = other;

	return a->shard != b->shard ? a->shard - b->shard : (a->at > b->at) - (a->at < b->at);
}

/*
 * Sends the commands of one shard as a transaction. If that is refused, keys may have moved, so each command is sent
 * alone and the map is fetched again.
 */
static Status
send_to_shard(Replay *r, const Waiting *w, size_t n)
{
	RedisBatch *b = &r->import->batch;
	Status st = send_together(r, w, n);

	if (st != ST_OK && !b->undone)
		return st;
	for (size_t i = 0; st != ST_OK && i < n; i++)
		KV_TRY(send_together(r, w + i, 1));
	return st != ST_OK || b->repeated ? import_refresh_map(r->import) : ST_OK;
}

/*
 * Groups the commands by shard, and sends each group. Commands for different shards share no key, so they may be
 * reordered, but never past a command whose shard is unknown.
 */
static Status
send_to_shards(Replay *r, Waiting *w, size_t n)
{
	for (size_t first = 0, i = 0; i <= n; i++)
		if (i == n || w[i].shard == 0) {
			qsort(w + first, i - first, sizeof *w, by_shard);
			first = i + 1;
		}
	for (size_t first = 0, i = 1; i <= n; i++)
		if (i == n || w[i].shard != w[first].shard || w[i].database != w[first].database) {
			KV_TRY(send_to_shard(r, w + first, i - first));
			first = i;
		}
	return ST_OK;
}

static Status
send_waiting(Replay *r)
{
	size_t n;
	Waiting *w = waiting_of(r, &n);

	if (n > 0)
		KV_TRY(r->import->sharded ? send_to_shards(r, w, n) : send_units(r, w, n));
	buf_clear(&r->waiting.buf);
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

static bool
is_full(const Replay *r, size_t more)
{
	return ARRAY_COUNT(r->waiting) >= JOINED_COMMANDS || r->waiting_bytes.len + more > JOINED_BYTES;
}

Status
replay_write_alone(Replay *r, int database, const Slice *word, size_t n)
{
	Import *m = r->import;

	if (m->checks)
		return ST_OK;
	KV_TRY(replay_send(r));
	KV_TRY(batch_add(&m->batch, database, word, n, false));
	KV_TRY(batch_send_once(&m->batch));
	return m->batch.repeated ? import_refresh_map(m) : ST_OK;
}

Status
replay_write(Replay *r, const Slice *word, size_t n)
{
	RedisBatch *b = &r->import->batch;
	Waiting w = { .database = r->here, .ends_unit = !r->atomic };
	size_t bytes = 0;

	if (deadline_defer_command(&word, &n, &r->deferred) != ST_OK)
		return translate_malformed(r, word[0]);
	if (r->import->checks)
		return replay_check(r, word, n);
	for (size_t i = 0; i < n; i++)
		bytes += word[i].len;
	if (!r->atomic && is_full(r, bytes))
		KV_TRY(send_waiting(r));
	w.at = r->waiting_bytes.len;
	KV_TRY(batch_send(b));
	w.shard = r->import->sharded ? replay_shard(r, word, n) : 0;
	KV_TRY(redis_put_command(&r->waiting_bytes, word, n));
	return buf_append(&r->waiting.buf, &w, sizeof w);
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
		/* Skip the answer to SELECT. */
		KV_TRY(redis_take(&answers, v));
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

/* Sets *unit to the bytes of the next command, or of the next MULTI up to its EXEC. Also sets Replay.atomic. */
static Status
take_unit(Replay *r, Slice in, Slice *unit)
{
	Slice rest = in, *word;
	size_t n, words = 0;
	bool multi = false;

	do {
		Status st = take_command(&rest, &r->words, &word, &n);

		r->malformed = st == ST_PROTOCOL;
		if (r->malformed)
			(void) status_fail(st, "Redis has sent something that is no command");
		KV_TRY(st);
		multi = word_is(word[0], "multi") || (multi && !word_is(word[0], "exec"));
		words += n;
	} while (multi);
	*unit = slice_of(in.data, in.len - rest.len);
	r->atomic = unit->len <= MULTI_BYTES_MAX && words <= MULTI_WORDS_MAX;
	return ST_OK;
}

static Status
apply_unit(Replay *r, Slice unit)
{
	Slice *word;
	Waiting *w;
	size_t n;

	if (is_full(r, unit.len))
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
	uint64_t before = r->import->commands;
	Slice unit = { 0 };
	Status st;

	while ((st = take_unit(r, *in, &unit)) == ST_OK) {
		const uint64_t writes = r->import->commands;

		KV_TRY(apply_unit(r, unit));
		r->idle_bytes = r->import->commands > writes ? 0 : r->idle_bytes + unit.len;
		*in = slice_of(in->data + unit.len, in->len - unit.len);
	}
	KV_TRY(st == ST_NOT_FOUND ? replay_send(r) : st);
	return r->import->commands > before ? import_look_around(r->import) : ST_OK;
}

void
replay_free(Replay *r)
{
	Buf *all[] = { &r->words.buf,   &r->made.buf,      &r->payload,          &r->deferred.words.buf,
				   &r->waiting.buf, &r->waiting_bytes, &r->waiting_words.buf };

	for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
		buf_free(all[i]);
	batch_free(&r->asking);
	key_table_free(&r->names);
	key_table_free(&r->claims);
}
