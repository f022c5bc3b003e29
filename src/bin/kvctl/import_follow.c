/*
 * import_follow.c - kvctl import --follow: applies the commands that Redis sends to its replicas.
 *
 * Consecutive commands and MULTIs become one MULTI, so that they share a sync.
 *
 * Invariant: Import.offset never lies inside a MULTI, and Redis is told an offset only when all before it is stored.
 * So after a lost connection PSYNC continues exactly where the last stored command ended.
 */
#include <inttypes.h>
#include <time.h>
#include <unistd.h>

#include "import.h"
#include "port/clock.h"

#define REPORT_NS 1000000000
#define WAIT_MS 200
#define SILENCE_NS (UINT64_C(120) * REPORT_NS) /* Redis sends a PING every ten seconds */
#define RECONNECTS 30
/* A larger MULTI may exceed a transaction of kvd, so its commands run one by one. */
#define MULTI_BYTES_MAX ((size_t) 1 << 20)
#define MULTI_WORDS_MAX 20000

typedef struct Follower {
	Import *import;
	Source asked;  /* a second connection, on which Redis says how far it is */
	int database;  /* that Redis has selected */
	bool joins;    /* the present command goes into a MULTI */
	bool in_multi; /* the batch has one without its EXEC, and must not be sent */
	Buf words;
	DeferredCommand deferred;
	uint64_t commands, lag, told_lag;
	uint64_t heard_ns, reported_ns;
	uint64_t until; /* the offset at which to end; 0: no signal has come */
} Follower;

static volatile sig_atomic_t ending;

static void
on_signal(int signo)
{
	(void) signo;
	ending = 1;
}

/* ---- one command */

static Status
write_command(Follower *f, int database, const Slice *word, size_t n)
{
	const Slice multi = slice_str("MULTI");
	RedisBatch *b = &f->import->batch;

	KV_TRY(deadline_defer_command(&word, &n, &f->deferred));
	if (f->joins && !f->in_multi)
		KV_TRY(batch_add(b, database, &multi, 1, false));
	f->in_multi = f->joins;
	return (f->in_multi ? batch_add : batch_write)(b, database, word, n, false);
}

static Status
end_multi(Follower *f)
{
	const Slice exec = slice_str("EXEC");
	RedisBatch *b = &f->import->batch;
	bool open = f->in_multi;

	f->in_multi = false;
	return open ? batch_add(b, b->database, &exec, 1, false) : ST_OK;
}

/* A command of newer servers becomes one of Redis 7.0, where only its form is new. */
static Status
translate(Slice **word, size_t *n)
{
	Slice *w = *word;
	size_t fields = 2;

	if (*n > 2 && word_is(w[0], "hsetex")) { /* HSETEX key [KEEPTTL] FIELDS n field value ... */
		while (fields < *n &&
			   (word_is(w[fields], "keepttl") || word_is(w[fields], "fnx") || word_is(w[fields], "fxx")))
			fields++;
		if (fields + 2 > *n || !word_is(w[fields], "fields"))
			return name_key(w[1], status_fail(ST_BAD_VERSION, "a field gets a TTL, which kvd lacks"));
		w[fields + 1] = w[1];
		w[fields] = slice_str("HSET");
		*word += fields;
		*n -= fields;
	} else if (word_is(w[0], "xadd") || word_is(w[0], "xtrim")) { /* KEEPREF is what Redis 7.0 always does */
		for (size_t i = 2; i < *n && i < 9 && memchr(w[i].data, '-', w[i].len) == NULL; i++)
			if (word_is(w[i], "keepref")) {
				memmove(w + i, w + i + 1, (--*n - i) * sizeof *w);
				break;
			}
	}
	return ST_OK;
}

/* With shards, a command for independent keys becomes one command for each. */
static Status
write_for_shards(Follower *f, const Slice *word, size_t n)
{
	size_t step = word_is(word[0], "mset") || word_is(word[0], "msetnx")  ? 2
				  : word_is(word[0], "del") || word_is(word[0], "unlink") ? 1
																		  : 0;

	if (word_is(word[0], "flushall") || word_is(word[0], "flushdb")) {
		KV_TRY(batch_send(&f->import->batch));
		return (Status) kv_drop_range(f->import->batch.client, &(kv_range){ 0 }, NULL, NULL);
	}
	if (step == 0)
		return write_command(f, 0, word, n);
	for (size_t i = 1; i + step <= n; i += step) {
		const Slice one[] = { slice_str(step == 2 ? "SET" : "DEL"), word[i], word[i + step - 1] };

		KV_TRY(write_command(f, 0, one, 1 + step));
	}
	return ST_OK;
}

static bool
crosses_databases(const Slice *word, size_t n)
{
	return word_is(word[0], "swapdb") || word_is(word[0], "move") || (word_is(word[0], "copy") && n > 4);
}

static Status
apply(Follower *f, Slice *word, size_t n)
{
	static const char *const ignored[] = { "ping", "replconf", "publish", "spublish", "multi", "exec" };
	const Import *m = f->import;
	bool everywhere =
		word_is(word[0], "flushall") || word_is(word[0], "function") || word_is(word[0], "script");
	int64_t selected;
	int here = m->only >= 0 ? m->into : 0;

	for (size_t i = 0; i < sizeof ignored / sizeof *ignored; i++)
		if (word_is(word[0], ignored[i]))
			return ST_OK;
	if (word_is(word[0], "select") && n == 2 && integer_parse(word[1], &selected)) {
		f->database = (int) (selected & INT32_MAX);
		return ST_OK;
	}
	if (m->only >= 0 && crosses_databases(word, n))
		return status_fail(ST_BAD_VERSION,
						   "Redis has run %.*s, which involves two databases, and only one is imported",
						   (int) word[0].len, (const char *) word[0].data);
	if (m->only >= 0 && word_is(word[0], "flushall"))
		word[0] = slice_str("FLUSHDB");
	if (!everywhere)
		KV_TRY(import_database(m, f->database, &here));
	if (here < 0)
		return ST_OK;
	f->commands++;
	KV_TRY(translate(&word, &n));
	return m->sharded ? write_for_shards(f, word, n) : write_command(f, here, word, n);
}

/* ---- the stream */

/* Take a command off the front, into Follower.words. NOT_FOUND: it has not come whole. */
static Status
take_command(Follower *f, Slice *in, Slice **word, size_t *n)
{
	RedisValue v;

	KV_TRY(redis_take(in, &v));
	*n = v.count;
	if (v.kind != REDIS_ARRAY || *n == 0) {
		(void) status_fail(ST_PROTOCOL, "Redis has sent something that is no command");
		return ST_PROTOCOL;
	}
	buf_clear(&f->words);
	for (size_t i = 0; i < *n; i++) {
		KV_TRY(redis_take(in, &v));
		KV_TRY(buf_append(&f->words, &v.text, sizeof v.text));
	}
	*word = (Slice *) (void *) f->words.data;
	return ST_OK;
}

static bool
runs_alone(Slice name)
{
	return word_is(name, "function") || word_is(name, "script") || word_is(name, "swapdb") ||
		   word_is(name, "flushall") || word_is(name, "flushdb");
}

/* The bytes of the next command, or of a MULTI up to its EXEC. *joins: they can be in a MULTI of kvd. */
static Status
take_unit(Follower *f, Slice in, Slice *unit, bool *joins)
{
	Slice rest = in, *word;
	size_t n, words = 0;
	bool multi = false, alone = f->import->sharded;

	do {
		KV_TRY(take_command(f, &rest, &word, &n));
		multi = word_is(word[0], "multi") || (multi && !word_is(word[0], "exec"));
		alone |= runs_alone(word[0]);
		words += n;
	} while (multi);
	*unit = slice_of(in.data, in.len - rest.len);
	*joins = !alone && unit->len <= MULTI_BYTES_MAX && words <= MULTI_WORDS_MAX;
	return ST_OK;
}

static Status
apply_unit(Follower *f, Slice unit)
{
	bool full = batch_is_full(&f->import->batch, unit.len);
	Slice *word;
	size_t n;

	if (full || !f->joins)
		KV_TRY(end_multi(f));
	if (full)
		KV_TRY(batch_send(&f->import->batch));
	while (unit.len > 0) {
		KV_TRY(take_command(f, &unit, &word, &n));
		KV_TRY(apply(f, word, n));
	}
	return ST_OK;
}

/* Store all that has come whole. */
static Status
apply_received(Follower *f)
{
	Import *m = f->import;
	Slice unit = { 0 };
	Status st;

	while ((st = take_unit(f, source_unread(&m->source), &unit, &f->joins)) == ST_OK) {
		KV_TRY(apply_unit(f, unit));
		m->source.at += unit.len;
		m->offset += unit.len;
	}
	if (st != ST_NOT_FOUND)
		return st;
	KV_TRY(end_multi(f));
	return batch_send(&m->batch);
}

/* ---- the lag */

/* How far Redis is. */
static Status
ask_offset(Follower *f, uint64_t *offset)
{
	static const char name[] = "\nmaster_repl_offset:";
	RedisValue v;

	if (f->asked.conn.fd < 0)
		KV_TRY(source_connect(&f->asked));
	KV_TRY(source_say(&f->asked, "INFO replication"));
	KV_TRY(source_expect(&f->asked, &v, NULL));
	for (size_t i = 0; i < v.text.len; i++) {
		Slice rest = slice_of(v.text.data + i, v.text.len - i), digits;

		if (!slice_has_prefix(rest, slice_str(name)))
			continue;
		digits = slice_of(rest.data + strlen(name), 0);
		while (digits.len < rest.len - strlen(name) && digits.data[digits.len] != '\r')
			digits.len++;
		if (integer_parse_u64(digits, offset))
			return ST_OK;
	}
	return status_fail(ST_PROTOCOL, "Redis' INFO does not tell its master_repl_offset");
}

static void
show_lag(Follower *f)
{
	Import *m = f->import;
	char lag[32];

	size_text((double) f->lag, lag, sizeof lag);
	if (m->progress.shown)
		(void) fprintf(stderr, "\rfollowing: %" PRIu64 " commands, lag %s%s\033[K", f->commands,
					   f->lag == 0 ? "0" : lag, f->until == 0 ? "; Ctrl-C ends it" : "");
	else if (!m->ctl->quiet && f->lag != f->told_lag)
		(void) fprintf(stderr, "following: %" PRIu64 " commands, lag %" PRIu64 "\n", f->commands, f->lag);
	f->told_lag = f->lag;
}

/* Tell Redis what is stored, and the user what is not. After a signal, fix the offset at which to end. */
static Status
report(Follower *f)
{
	Import *m = f->import;
	bool signalled = ending && f->until == 0;
	uint64_t there = 0;

	if (!signalled && clock_mono_ns() - f->reported_ns < REPORT_NS)
		return ST_OK;
	f->reported_ns = clock_mono_ns();
	KV_TRY(source_say(&m->source, "REPLCONF ACK %" PRIu64, m->offset));
	KV_TRY(source_send(&m->source));
	KV_TRY(ask_offset(f, &there));
	f->lag = there > m->offset ? there - m->offset : 0;
	if (signalled)
		f->until = there + 1;
	show_lag(f);
	return ST_OK;
}

/* ---- the connection */

static Status
try_to_continue(Follower *f)
{
	Import *m = f->import;
	RedisValue v;

	source_close(&f->asked);
	KV_TRY(source_connect(&m->source));
	KV_TRY(source_say(&m->source, "PSYNC %s %" PRIu64, m->replication_id, m->offset + 1));
	KV_TRY(source_expect(&m->source, &v, NULL));
	if (slice_has_prefix(v.text, slice_str("CONTINUE")))
		return ST_OK;
	return status_fail(ST_SNAPSHOT_GONE,
					   "the connection to Redis was lost, and Redis no longer has the commands "
					   "since then (repl-backlog-size, client-output-buffer-limit)");
}

static Status
reconnect(Follower *f)
{
	Status st = try_to_continue(f);

	for (int i = 0; i < RECONNECTS && st != ST_OK && st != ST_SNAPSHOT_GONE && !ending; i++) {
		(void) nanosleep(&(struct timespec){ .tv_sec = 1 }, NULL);
		st = try_to_continue(f);
	}
	f->heard_ns = clock_mono_ns();
	return st;
}

static Status
listen_once(Follower *f)
{
	Status st = source_receive(&f->import->source, WAIT_MS);

	if (st == ST_OK)
		f->heard_ns = clock_mono_ns();
	if (st == ST_TIMEOUT && clock_mono_ns() - f->heard_ns > SILENCE_NS)
		return ST_CLOSED;
	return st == ST_TIMEOUT ? ST_OK : st;
}

static Status
follow(Follower *f)
{
	for (;;) {
		Status st;

		KV_TRY(apply_received(f));
		st = report(f);
		if (st == ST_OK && f->until != 0 && f->import->offset + 1 >= f->until)
			return ST_OK;
		if (st == ST_OK)
			st = listen_once(f);
		KV_TRY(st == ST_CLOSED || st == ST_CANNOT_CONNECT ? reconnect(f) : st);
	}
}

Status
import_follow(Import *m)
{
	static const int signals[] = { SIGINT, SIGTERM };
	struct sigaction action = { .sa_handler = on_signal, .sa_flags = SA_RESTART | (int) SA_RESETHAND },
					 before[2];
	Follower f = { .import = m,
				   .asked = { .address = &m->address, .conn = CONN_NONE },
				   .told_lag = UINT64_MAX,
				   .heard_ns = clock_mono_ns() };
	Status st;

	ending = 0;
	sigemptyset(&action.sa_mask);
	for (int i = 0; i < 2; i++)
		(void) sigaction(signals[i], &action, &before[i]);
	st = follow(&f);
	for (int i = 0; i < 2; i++)
		(void) sigaction(signals[i], &before[i], NULL);
	if (m->progress.shown)
		(void) fputc('\n', stderr);
	source_close(&f.asked);
	buf_free(&f.words);
	buf_free(&f.deferred.words);
	return st;
}
