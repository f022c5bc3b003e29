/*
 * import_follow.c - kvctl import --follow: applies the commands that Redis sends to its replicas.
 *
 * After the snapshot, kvctl remains a replica, so that programs can keep writing to Redis until they switch to kvd. An
 * *offset* is a position in that stream of commands, and the *lag* is how far kvd is behind.
 *
 * Invariant: Import.offset never lies inside a MULTI, and Redis is told an offset only when all before it is stored.
 * So after a lost connection PSYNC continues exactly where the last stored command ended.
 */
#include <inttypes.h>
#include <time.h>
#include <unistd.h>

#include "common/slice_take.h"
#include "import_replay.h"
#include "port/clock.h"
#include "waiting/ending.h"

#define REPORT_NS 1000000000
#define WAIT_MS 200
/* The connection counts as lost after this much silence. Redis sends a PING every ten seconds. */
#define SILENCE_NS (UINT64_C(120) * REPORT_NS)
#define RECONNECTS 30

typedef struct Follower {
	Import *import;
	/* A second connection, on which kvctl asks Redis for its replication offset. */
	Source asked;
	Replay replay;
	uint64_t lag, told_lag;
	uint64_t heard_ns, reported_ns;
	/* One more than the replication offset at which to stop, or 0 while no signal has come. */
	uint64_t until;
} Follower;

static volatile sig_atomic_t ending;

static void
on_signal(int signo)
{
	(void) signo;
	ending = 1;
}

/* Stores all complete commands that have been received, and advances Import.offset past them. */
static Status
apply_received(Follower *f)
{
	Import *m = f->import;
	Slice rest = source_unread(&m->source);
	size_t len = rest.len;

	KV_TRY(replay_commands(&f->replay, &rest));
	m->source.at += len - rest.len;
	m->offset += len - rest.len;
	return import_verdict(m);
}

/* ---- the lag */

/* Asks Redis for its replication offset. Returns BUSY if Redis does not answer because it runs a long script. */
static Status
ask_offset(Follower *f, uint64_t *offset)
{
	static const char name[] = "\nmaster_repl_offset:";
	RedisValue v;
	Status st;

	if (f->asked.conn.fd < 0)
		KV_TRY(source_connect(&f->asked));
	KV_TRY(source_say(&f->asked, "INFO replication"));
	st = source_expect(&f->asked, &v, NULL);
	if (st == ST_BAD_REQUEST && slice_has_prefix(v.text, slice_str("BUSY ")))
		return ST_BUSY;
	KV_TRY(st);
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
		(void) fprintf(stderr, "\rfollowing: %" PRIu64 " commands, lag %s%s\033[K", m->commands,
					   f->lag == 0 ? "0" : lag, f->until == 0 ? "; Ctrl-C ends it" : "");
	else if (!m->ctl->quiet && f->lag != f->told_lag)
		(void) fprintf(stderr, "following: %" PRIu64 " commands, lag %" PRIu64 "\n", m->commands, f->lag);
	f->told_lag = f->lag;
}

/* Once a second, acknowledges the stored offset to Redis and shows the lag. After a signal, sets Follower.until. */
static Status
report(Follower *f)
{
	Import *m = f->import;
	bool signalled = ending && f->until == 0;
	uint64_t there = 0;
	Status st;

	if (!signalled && clock_mono_ns() - f->reported_ns < REPORT_NS)
		return ST_OK;
	f->reported_ns = clock_mono_ns();
	KV_TRY(source_say(&m->source, "REPLCONF ACK %" PRIu64, m->offset));
	KV_TRY(source_send(&m->source));
	st = ask_offset(f, &there);
	if (st != ST_OK)
		/* After BUSY, the next report asks again. */
		return st == ST_BUSY ? ST_OK : st;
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
	const Slice named = slice_str("CONTINUE ");
	Import *m = f->import;
	RedisValue v;

	source_close(&f->asked);
	KV_TRY(source_connect(&m->source));
	KV_TRY(source_say(&m->source, "REPLCONF capa psync2"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	KV_TRY(source_say(&m->source, "PSYNC %s %" PRIu64, m->replication_id, m->offset + 1));
	KV_TRY(source_expect(&m->source, &v, NULL));
	/* After a restart or a failover Redis has a new id, and takes the old one only for the offsets before that. */
	if (slice_has_prefix(v.text, named))
		(void) snprintf(m->replication_id, sizeof m->replication_id, "%.*s", (int) (v.text.len - named.len),
						(const char *) v.text.data + named.len);
	if (slice_has_prefix(v.text, slice_str("CONTINUE")))
		return ST_OK;
	/* The answer has the form FULLRESYNC ID OFFSET. */
	(void) slice_take_until(&v.text, ' ');
	if (!slice_has_prefix(v.text, slice_str(m->replication_id)))
		return status_fail(ST_SNAPSHOT_GONE,
						   "the connection to Redis was lost, and Redis no longer has the commands since "
						   "then. It may have restarted without its data: check that before you empty kvd");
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
			return groups_copy_counters(&f->replay, &f->asked);
		if (st == ST_OK)
			st = listen_once(f);
		KV_TRY(st == ST_CLOSED || st == ST_CANNOT_CONNECT ? reconnect(f) : st);
	}
}

Status
import_follow(Import *m)
{
	static const int signals[] = { SIGINT, SIGTERM };
	struct sigaction before[2];
	Follower f = { .import = m,
				   .replay = { .import = m, .database = m->selected },
				   .asked = { .address = &m->address, .conn = CONN_NONE },
				   .told_lag = UINT64_MAX,
				   .heard_ns = clock_mono_ns() };
	Status st;

	ending = 0;
	for (int i = 0; i < 2; i++)
		ending_catch(signals[i], on_signal, &before[i]);
	st = follow(&f);
	for (int i = 0; i < 2; i++)
		(void) sigaction(signals[i], &before[i], NULL);
	if (m->progress.shown)
		(void) fputc('\n', stderr);
	source_close(&f.asked);
	replay_free(&f.replay);
	return st;
}
