/*
 * import_follow.c - kvctl import --follow: applies the commands that Redis sends to its replicas.
 *
 * After the snapshot, kvctl remains a replica, so that programs can keep writing to Redis until they switch to kvd. An
 * *offset* is a position in that stream of commands, and the *lag* is how far kvd is behind.
 *
 * Invariant: Import.offset never lies inside a MULTI, and Redis is told an offset only when all before it is stored.
 * So after a lost connection PSYNC continues exactly where the last stored command ended.
 *
 * After a failover, the new master's stream *forks* from the old one. kvctl continues there only if kvd has no write
 * from beyond the fork.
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
/* By default, sentinels wait half a minute before a failover, and six minutes before they try it again. */
#define SENTINEL_RECONNECTS 450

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
	RedisValue v;
	Status st;

	if (f->asked.conn.fd < 0)
		KV_TRY(source_connect(&f->asked));
	KV_TRY(source_say(&f->asked, "INFO replication"));
	st = source_expect(&f->asked, &v, NULL);
	if (st == ST_BAD_REQUEST && slice_has_prefix(v.text, slice_str("BUSY ")))
		return ST_BUSY;
	KV_TRY(st);
	if (integer_parse_u64(info_text(v.text, "master_repl_offset:"), offset))
		return ST_OK;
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
	KV_TRY(sentinel_check_master(m->ctl, &m->address, signalled));
	KV_TRY(source_say(&m->source, "REPLCONF ACK %" PRIu64, m->offset));
	KV_TRY(source_send(&m->source));
	st = ask_offset(f, &there);
	if (st != ST_OK)
		/* After BUSY, the next report asks again. */
		return st == ST_BUSY ? ST_OK : st;
	/* A master that has stalled may have been replaced meanwhile. Its next writes would then be lost in Redis. */
	KV_TRY(sentinel_check_master(m->ctl, &m->address, false));
	f->lag = there > m->offset ? there - m->offset : 0;
	if (signalled)
		f->until = there + 1;
	show_lag(f);
	return ST_OK;
}

/* ---- the connection */

/* What a Redis says in INFO about the stream that kvctl has followed. */
typedef struct Lineage {
	/* The id of the stream that Redis has now. */
	char id[REPLICATION_ID_MAX + 1];
	/* True if Redis has that stream, or had it until a failover or a restart. */
	bool is_related;
	/* The offset at which Redis has begun a stream of its own, or UINT64_MAX if it has not. */
	uint64_t fork;
	/* The address of its master, if it is a replica, and otherwise empty. */
	char master[SOURCE_HOST_SIZE + 8];
} Lineage;

static Lineage
read_lineage(Slice info, const char *replication_id)
{
	const Slice id = info_text(info, "master_replid:"), host = info_text(info, "master_host:");
	bool has_forked = slice_eq(info_text(info, "master_replid2:"), slice_str(replication_id));
	Lineage l = { .is_related = has_forked || slice_eq(id, slice_str(replication_id)),
				  .fork = has_forked ? info_number(info, "second_repl_offset:") - 1 : UINT64_MAX };

	if (id.len > 0)
		(void) snprintf(l.id, sizeof l.id, "%.*s", (int) id.len, (const char *) id.data);
	if (host.len > 0)
		(void) snprintf(l.master, sizeof l.master, "%.*s:%" PRIu64, (int) host.len, (const char *) host.data,
						info_number(info, "master_port:"));
	return l;
}

/*
 * Says why Redis has refused to continue its stream, with the `answer` "FULLRESYNC ID OFFSET". Returns SNAPSHOT_GONE,
 * or BUSY if *l is out of date.
 */
static Status
explain_gap(const Import *m, const Lineage *l, Slice answer)
{
	const SourceAddress *a = &m->address;

	(void) slice_take_until(&answer, ' ');
	if (l->is_related && !slice_has_prefix(answer, slice_str(l->id)))
		return status_fail(ST_BUSY, "Redis at %s has just begun another stream", a->shown);
	if (l->is_related && m->offset <= l->fork)
		return status_fail(ST_SNAPSHOT_GONE,
						   "the connection to Redis was lost, and Redis no longer has the commands "
						   "since then (repl-backlog-size, client-output-buffer-limit)");
	if (a->sentinels.has_failed_over && l->is_related)
		return status_fail(
			ST_SNAPSHOT_GONE,
			"Redis has lost writes in the failover: kvd may have some of the old master that the "
			"new master %s never got",
			a->shown);
	if (a->sentinels.has_failed_over)
		return status_fail(
			ST_SNAPSHOT_GONE,
			"after the failover, the master %s does not continue the stream that kvd has. There "
			"was another failover, or a restart: check its data before you empty kvd",
			a->shown);
	if (l->master[0] != '\0')
		return status_fail(
			ST_SNAPSHOT_GONE,
			"Redis at %s is a replica of %s, and has copied that master anew, as after a failover. "
			"Name a sentinel instead, so that kvctl can follow one",
			a->shown, l->master);
	return status_fail(ST_SNAPSHOT_GONE,
					   "the connection to Redis was lost, and Redis no longer has the commands since "
					   "then. It may have restarted without its data: check that before you empty kvd");
}

/*
 * An old master keeps sending pings and the messages of sentinels, which the new one never gets. They change no key, so
 * kvctl can go back to the fork. Each new stream selects its database anew.
 */
static void
go_back_to_fork(Follower *f, const Lineage *l)
{
	Import *m = f->import;

	if (m->offset <= l->fork || m->offset - l->fork > f->replay.idle_bytes)
		return;
	f->replay.idle_bytes -= m->offset - l->fork;
	m->offset = l->fork;
}

static Status
try_to_continue(Follower *f)
{
	const Slice named = slice_str("CONTINUE ");
	Import *m = f->import;
	Lineage lineage;
	RedisValue v;

	source_close(&f->asked);
	KV_TRY(sentinel_greet(m->ctl, &m->source, &v));
	KV_TRY(source_check_answer(&m->source, &v));
	lineage = read_lineage(v.text, m->replication_id);
	go_back_to_fork(f, &lineage);
	KV_TRY(source_say(&m->source, "REPLCONF capa psync2"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	KV_TRY(source_say(&m->source, "PSYNC %s %" PRIu64, m->replication_id, m->offset + 1));
	KV_TRY(source_expect(&m->source, &v, NULL));
	if (!slice_has_prefix(v.text, slice_str("CONTINUE")))
		return explain_gap(m, &lineage, v.text);
	/* After a restart or a failover Redis has a new id, and takes the old one only for the offsets before that. */
	if (slice_has_prefix(v.text, named))
		(void) snprintf(m->replication_id, sizeof m->replication_id, "%.*s", (int) (v.text.len - named.len),
						(const char *) v.text.data + named.len);
	/* The offset at which to stop may have been one of the old master. */
	f->until = 0;
	return ST_OK;
}

static Status
reconnect(Follower *f)
{
	const bool has_sentinels = f->import->address.sentinels.n > 0;
	const int attempts = has_sentinels ? SENTINEL_RECONNECTS : RECONNECTS;
	Status st = try_to_continue(f);

	if (has_sentinels && st != ST_OK && st != ST_SNAPSHOT_GONE && !ending)
		import_tell(f->import, "%s; kvctl waits for a master", status_detail());
	for (int i = 0; i < attempts && st != ST_OK && st != ST_SNAPSHOT_GONE && !ending; i++) {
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

	if (m->address.sentinels.n > 0)
		f.asked.silence_ms = SENTINEL_SILENCE_MS;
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
