/*
 * follow.c - kvctl export --follow: the start, the pace of the rounds, failures, and the end.
 *
 * The command keeps a Redis a few seconds behind kvd, so that programs can go back to it. After a first full copy,
 * each *round* sends the keys that have changed. The *marker* is a key in Redis that says which state of kvd it has
 * (follow.h).
 *
 * kvctl waits for a kvd or a Redis that is away. It never makes a new first copy by itself, because Redis may then have
 * the only good copy of the data.
 */
#include "follow.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "kv_raw.h"
#include "port/clock.h"
#include "waiting/ending.h"

#define PAUSE_MIN_MS 1000
/* The pause after a round is this many times the round's duration, so that rounds take a quarter of the time. */
#define PAUSE_ROUNDS 3
/*
 * The pause is at most this many times Follow.pause_ms. A longer pause makes the next round longer, so without a bound
 * the lag under a heavy load would grow for ever.
 */
#define PAUSE_MAX_FACTOR 10
/* A round runs after this time even without changes, so the marker's time advances about every five seconds. */
#define IDLE_MS 4500
#define LOOK_AROUND_MS 10000
#define SLOW_FAILURE_MS 5000
#define NAP_US 20000
#define TOLD_MAX 16
#define TRANSACTION_BYTES ((size_t) 256 << 20)
#define CHANGES_BYTES ((size_t) 1 << 30)

#define AGAIN "to copy kvd again, empty Redis or add --replace, which deletes Redis' data first"

typedef struct Pace {
	/* The earliest time for the next round, by the monotonic clock. */
	uint64_t next_ms;
	/* When the last round began. It is 0 before the first round, and after a failure. */
	uint64_t marked_ms;
	uint64_t rounds;
	uint64_t shown_ms;
	/* True if a "following" line has been printed since the last failure. */
	bool is_announced;
	/* The messages of the failures that were reported since the last successful round. Each is printed once. */
	KeyTable told;
	/* True if the watch has been read since the last attempt of a round. */
	bool has_listened;
} Pace;

static volatile sig_atomic_t ending, tells_of_ending;

static void
on_signal(int signo)
{
	static const char text[] =
		"\nkvctl: ending with a last round; the same signal again ends it at once, and keeps the marker\n";
	const int saved_errno = errno;

	(void) signo;
	if (tells_of_ending)
		(void) !write(STDERR_FILENO, text, sizeof text - 1);
	errno = saved_errno;
	ending = 1;
}

/* ---- messages */

static bool
has_terminal(const Follow *f)
{
	return isatty(STDERR_FILENO) && !f->ctl->quiet;
}

static void
clear_line(const Follow *f)
{
	if (has_terminal(f))
		(void) fputs("\r\033[K", stderr);
}

void
follow_warn(Follow *f, const char *text)
{
	clear_line(f);
	ctl_warn(f->ctl, text);
}

static void
describe_redis(const Follow *f, char *out, size_t size)
{
	const time_t seconds = (time_t) (f->marker.time_ms / 1000);
	uint64_t now_ms = clock_wall_ms(), ago_ms = now_ms - min_u64(now_ms, f->marker.time_ms);
	char clock[32] = "";
	struct tm tm;

	if (localtime_r(&seconds, &tm) != NULL)
		(void) strftime(clock, sizeof clock,
						ago_ms < UINT64_C(20) * 3600000 ? "%H:%M:%S" : "%Y-%m-%d %H:%M:%S", &tm);
	if (f->marker.is_whole)
		(void) snprintf(out, size, "Redis has the state of %s, %.1f s ago", clock, (double) ago_ms / 1000);
	else
		(void) snprintf(out, size, "Redis has only a part of the data");
}

static void
show_progress(const Follow *f, Pace *p)
{
	char state[128];

	if (f->ctl->quiet ||
		(has_terminal(f) ? clock_mono_ms() - p->shown_ms < 100 : p->is_announced || p->marked_ms == 0))
		return;
	describe_redis(f, state, sizeof state);
	(void) fprintf(stderr, has_terminal(f) ? "\rfollowing: %s; Ctrl-C ends it\033[K" : "following: %s\n",
				   state);
	p->shown_ms = clock_mono_ms();
	p->is_announced = true;
}

/* ---- proofs */

Export
follow_second_export(Follow *f, const ExportTarget *target, const char *verb)
{
	Export e = { .ctl = f->ctl,
				 .target = target,
				 .only = f->export->only,
				 .prefix = f->export->prefix,
				 .follow = f,
				 .told_of_marker = true };

	clear_line(f);
	progress_start(&e.progress, has_terminal(f), 0, verb);
	e.progress.unit = "key";
	return e;
}

Status
follow_pin(Follow *f, RevertSteps *pin, kv_at at)
{
	const kv_range range = range_from(f->export->prefix, NULL, NULL);

	if (pin->client == NULL)
		KV_TRY(revert_begin(pin, f->ctl->client, at, &range));
	return revert_keep(pin);
}

/*
 * Fails unless Redis has what kvd had at the marker. If the marker says that Redis has only a part of the data, the
 * comparison is postponed until a round has completed it.
 */
static Status
prove_marker(Follow *f)
{
	KV_TRY(changes_check_history(f));
	if (!f->must_compare || !f->marker.is_whole)
		return ST_OK;
	/* The collected changes may be of two different histories. */
	if (f->history_is_unproved) {
		f->marker.last = (LastChange){ 0 };
		KV_TRY(changes_begin(f, f->marker.cursor));
		buf_clear(&f->seams.buf);
	}
	if (!f->ctl->quiet && !has_terminal(f))
		(void) fputs("comparing Redis with kvd\n", stderr);
	/* This reads Redis' clock. */
	KV_TRY(round_look_around(f));
	KV_TRY(compare_with_marker(f));
	target_record_proof(f);
	f->must_compare = f->history_is_unproved = false;
	return ST_OK;
}

/* ---- the start */

/*
 * The hook Export.meanwhile. The watch is read during the first copy, too, because kvd's history may be shorter than
 * that.
 */
static Status
meanwhile(Export *e)
{
	Follow *f = e->follow;

	if (f->in_round)
		return round_meanwhile(f);
	KV_TRY(target_keep_alive(f));
	return clock_mono_ms() - f->listened_ms >= NAP_US / 1000 ? changes_listen(f) : ST_OK;
}

/*
 * The hook Export.before_sending. It checks for other writers, so their writes can slip in only during one round trip.
 */
static Status
check_before_sending(Export *e)
{
	return target_check(e->follow, e->sent_writes);
}

/* A TargetKeyVisit that counts keys in *count, and keeps reading the watch meanwhile. */
static Status
count_key(Follow *f, Slice key, void *count)
{
	*(uint64_t *) count += key.len > 0;
	return ctl_interrupted ? status_fail(ST_CLOSED, "interrupted") : changes_listen(f);
}

static Status
confirm_deletion(Follow *f, const char *why, uint64_t keys, uint64_t libraries, uint64_t clients)
{
	char text[STATUS_DETAIL_MAX + sizeof f->export->address.shown + 192], also[64] = "";

	if (libraries > 0)
		(void) snprintf(also, sizeof also, " and %" PRIu64 " of the libraries", libraries);
	(void) snprintf(text, sizeof text,
					"%s%sThis deletes %" PRIu64 " key%s%s of Redis at %s, which has %" PRIu64
					" other client%s",
					why, why[0] != '\0' ? ". " : "", keys, keys == 1 ? "" : "s", also,
					f->export->address.shown, clients, clients == 1 ? "" : "s");
	clear_line(f);
	if (confirm_has_person(f->ctl))
		return confirm_loss(f->ctl, text);
	/* The word --replace says just this, so a script needs no second one. */
	ctl_warn(f->ctl, text);
	return ST_OK;
}

/*
 * Marks the chosen keys of Redis for deletion by the first round, if the user allows it, and sets *doomed to their
 * number. `why` says why kvctl cannot continue from Redis' marker, and is empty if there is no marker.
 */
static Status
plan_deletion(Follow *f, bool replaces, const char *why, uint64_t *doomed)
{
	const Export *e = f->export;
	uint64_t keys[DATABASES] = { 0 }, sum = 0, clients, libraries;

	KV_TRY(target_count_keys(f, keys, &clients));
	for (int database = 0; database < DATABASES; database++) {
		if (keys[database] > 0 && e->prefix != NULL) {
			keys[database] = 0;
			KV_TRY(target_each_key(f, database, count_key, &keys[database]));
		}
		sum += keys[database];
	}
	if (!replaces && why[0] != '\0')
		return status_fail(ST_FOREIGN, "%s; " AGAIN, why);
	/* A supervisor repeats the same command line, also after the programs have gone back to Redis. */
	if (why[0] != '\0' && !confirm_has_person(f->ctl))
		return status_fail(ST_FOREIGN,
						   "%s. Redis may have the only good copy, so --replace needs a terminal, or that "
						   "you delete the key " EXPORT_MARKER " first",
						   why);
	if (!replaces && sum > 0)
		return status_fail(ST_FOREIGN,
						   "Redis at %s has %" PRIu64
						   " key%s already; empty it or add --replace, which deletes Redis' data first",
						   e->address.shown, sum, sum == 1 ? "" : "s");
	KV_TRY(clients_check(f));
	buf_clear(&f->loaded);
	KV_TRY(round_look_around(f));
	KV_TRY(obstacles_of_libraries(f, replaces, &libraries));
	if (sum > 0)
		KV_TRY(obstacles_of_keys(f));
	if (sum + libraries > 0)
		KV_TRY(confirm_deletion(f, why, sum, libraries, clients));
	/* Redis' setting `timeout` may have closed the old connections meanwhile. */
	KV_TRY(target_connect_again(f));
	/* The first copy reads kvd later, so it has the changes that came during the question. */
	KV_TRY(changes_begin(f, 0));
	for (int database = 0; database < DATABASES; database++)
		f->changes[database].is_flushed = keys[database] > 0;
	*doomed = sum;
	return ST_OK;
}

static Status
make_first_copy(Follow *f, uint64_t doomed)
{
	Export *e = f->export;
	kv_info before;
	Status st;

	f->marker = (Marker){ .cursor = f->position };
	f->libraries_differ = true;
	f->must_compare = f->history_is_unproved = false;
	f->deleted = doomed;
	st = round_run(f, ROUND_BEFORE_COPY, 0);
	/* A marker with a cluster id shows that Redis has run a transaction of the export. */
	f->has_begun = f->marker.cluster_id[0] != '\0';
	KV_TRY(st);
	kv_get_info(f->ctl->client, &before);
	be_patient(f->ctl);
	progress_start(&e->progress, has_terminal(f), 0, "exported");
	e->progress.unit = "key";
	e->before_sending = check_before_sending;
	st = export_keys(e);
	if (st == ST_OK)
		st = server_settle(e);
	e->before_sending = NULL;
	kv_set_timeout(f->ctl->client, before.timeout_ms);
	KV_TRY(st);
	/*
	 * Renew the marker now, or a failure of the first round would make the copy look like the writes of another client.
	 */
	KV_TRY(round_renew_marker(f));
	f->deleted = 0;
	progress_end(&e->progress, e->keys, e->bytes);
	e->progress.shown = e->progress.logged = false;
	warn_of_leased_keys(f->ctl, e->leased);
	if (!f->counts.has_log && !e->target_is_kvd)
		follow_warn(f, "a crash takes this Redis back to its last dump, from which kvctl may be unable to "
					   "continue: set its appendonly to yes");
	return ST_OK;
}

static Status
start(Follow *f, const Args *a, bool replaces)
{
	char why[STATUS_DETAIL_MAX] = "";
	uint64_t present, doomed = 0;
	Status st;

	KV_TRY((Status) kv_raw_open_copy(&f->nearby, f->ctl->client));
	KV_TRY(changes_present(f, &present));
	KV_TRY(target_connect(f));
	st = target_read_marker(f);
	if (st == ST_OK)
		st = changes_begin(f, f->marker.cursor);
	if (st == ST_OK)
		st = prove_marker(f);
	if (st != ST_NOT_FOUND && st != ST_FOREIGN && st != ST_NO_SPACE && st != ST_SNAPSHOT_GONE)
		return st;
	if (st != ST_NOT_FOUND)
		(void) snprintf(why, sizeof why, "%s", status_detail());
	/* Connect again, because a comparison leaves answers unread. */
	if (f->must_compare) {
		KV_TRY(target_connect(f));
		st = target_read_marker(f);
		if (st != ST_OK && st != ST_NOT_FOUND && st != ST_FOREIGN && st != ST_NO_SPACE)
			return st;
	}
	f->has_begun = false;
	KV_TRY(export_confirm_whole(f->export, a));
	KV_TRY(changes_begin(f, 0));
	KV_TRY(plan_deletion(f, replaces, why, &doomed));
	return make_first_copy(f, doomed);
}

/* ---- following */

/*
 * Reconnects to Redis, and rewinds the watch to the marker if necessary. Redis may have restarted from an older file,
 * and then lacks changes that kvctl has forgotten.
 */
static Status
connect_again(Follow *f)
{
	Status st;

	KV_TRY(target_connect(f));
	st = target_read_marker(f);
	if (st == ST_NOT_FOUND)
		return status_fail(ST_FOREIGN, "Redis no longer has the key " EXPORT_MARKER
									   ". If it has restarted, its data is older than this export; " AGAIN);
	KV_TRY(st);
	return f->marker.cursor < f->base ? changes_begin(f, f->marker.cursor) : ST_OK;
}

static bool
round_is_due(const Follow *f, const Pace *p)
{
	uint64_t now_ms = clock_mono_ms();
	bool has_work = p->marked_ms == 0 || now_ms - p->marked_ms >= IDLE_MS;

	for (int database = 0; database < DATABASES; database++)
		has_work |= changes_exist(&f->changes[database]);
	return has_work && now_ms >= p->next_ms;
}

static Status
run_round(Follow *f, Pace *p, RoundKind kind)
{
	uint64_t marked_ms = clock_mono_ms(), time_ms, took_ms;

	p->has_listened = false;
	/* Connecting asks the sentinels, too. */
	if (f->asked.conn.fd >= 0 &&
		sentinel_check_master(f->ctl, &f->export->address, kind == ROUND_LAST) != ST_OK)
		target_close(f);
	if (f->asked.conn.fd < 0)
		KV_TRY(connect_again(f));
	if (kind == ROUND_LAST || f->listed_ms == 0 || marked_ms - f->listed_ms >= LOOK_AROUND_MS)
		KV_TRY(round_look_around(f));
	do {
		KV_TRY(prove_marker(f));
		time_ms = clock_wall_ms();
		KV_TRY(changes_catch_up(f));
	} while (f->seams.buf.len > 0);
	KV_TRY(round_run(f, kind, time_ms));
	if (kind == ROUND_LAST)
		KV_TRY(sentinel_check_master(f->ctl, &f->export->address, true));
	took_ms = clock_mono_ms() - f->began_ms;
	p->next_ms = clock_mono_ms() +
				 min_u64(max_u64(f->pause_ms, PAUSE_ROUNDS * took_ms), PAUSE_MAX_FACTOR * f->pause_ms);
	p->marked_ms = marked_ms;
	p->rounds++;
	key_table_free(&p->told);
	return ST_OK;
}

/*
 * Reads the admin key of the server in -D again, since a restart rewrites it, and returns true if it has changed. The
 * watch is closed, because it has a copy of the old key.
 */
static bool
renew_login(Follow *f)
{
	char why[STATUS_DETAIL_MAX];
	bool is_new;

	(void) snprintf(why, sizeof why, "%s", status_detail());
	is_new = ctl_renew_key(f->ctl);
	changes_close_watch(f);
	(void) status_fail(ST_OK, "%s", is_new ? "kvd has restarted with a new key" : why);
	return is_new;
}

static bool
is_temporary(Status st)
{
	return st == ST_CLOSED || st == ST_CANNOT_CONNECT || st == ST_PROTOCOL || st == ST_TIMEOUT ||
		   st == ST_NOT_LEADER || st == ST_STARTING || st == ST_SHUTTING_DOWN || st == ST_BUSY ||
		   st == ST_TOO_MANY_CONNECTIONS || st == ST_OUTCOME_UNKNOWN;
}

/*
 * Reports a temporary failure, and prepares the next attempt. New connections to Redis drop an open transaction. They
 * also show whether programs have gone back to Redis while kvd is away. The leader reads from now on, because the
 * nearby node may be the one that is cut off.
 */
static void
prepare_retry(Follow *f, Pace *p)
{
	char text[STATUS_DETAIL_MAX + 32];

	(void) snprintf(text, sizeof text, "%s; kvctl tries again", status_detail());
	if (!ending && p->told.n < TOLD_MAX && key_table_find(&p->told, slice_str(text)) == NULL &&
		key_table_entry(&p->told, slice_str(text)) != NULL)
		follow_warn(f, text);
	target_close(f);
	kv_close(f->nearby);
	f->nearby = NULL;
	p->next_ms = clock_mono_ms() + f->pause_ms;
	p->marked_ms = 0;
	p->is_announced = false;
}

/*
 * Runs a round if one is due, and otherwise reads the watch. A watch that has ended is reopened only once between two
 * attempts of a round, so that an outage of kvd or of Redis does not starve the checks of the other.
 */
static Status
step(Follow *f, Pace *p)
{
	if (round_is_due(f, p))
		return run_round(f, p, ROUND_USUAL);
	show_progress(f, p);
	if (!f->has_more)
		clock_nap_us(NAP_US);
	if (f->watch == NULL && p->has_listened)
		return ST_OK;
	p->has_listened = true;
	return changes_listen(f);
}

static Status
follow(Follow *f, Pace *p)
{
	for (;;) {
		const uint64_t began_ms = clock_mono_ms();
		bool is_last = ending;
		Status st = is_last ? run_round(f, p, ROUND_LAST) : step(f, p);

		if (st == ST_OK && !is_last)
			continue;
		if (st == ST_OK || !(st == ST_LOGIN_FAILED ? renew_login(f) : is_temporary(st)))
			return st;
		/* The last round is repeated once if it is the first to find a lost connection, unless it failed slowly. */
		if ((is_last && p->marked_ms == 0) || (ending && clock_mono_ms() - began_ms >= SLOW_FAILURE_MS))
			return ST_CLOSED;
		prepare_retry(f, p);
	}
}

/* Follows kvd until SIGINT or SIGTERM, and then runs a last round. The same signal again kills kvctl. */
static Status
follow_until_signal(Follow *f, Pace *p)
{
	static const int signals[] = { SIGINT, SIGTERM };
	struct sigaction before[2];
	Status st;

	ending = 0;
	tells_of_ending = !f->ctl->quiet;
	for (int i = 0; i < 2; i++)
		ending_catch(signals[i], on_signal, &before[i]);
	st = follow(f, p);
	for (int i = 0; i < 2; i++)
		(void) sigaction(signals[i], &before[i], NULL);
	return st;
}

/* ---- the command */

static Status
describe_options(const Export *e, Buf *out)
{
	KV_TRY(e->only >= 0 ? buf_printf(out, "database %d", e->only) : buf_printf(out, "all databases"));
	if (e->prefix == NULL)
		return ST_OK;
	KV_TRY(buf_printf(out, ", prefix "));
	return escape_text(out, slice_kv(*e->prefix));
}

static uint64_t
test_number(const char *name, uint64_t usual)
{
	const char *text = getenv(name);
	uint64_t n;

	return text != NULL && integer_parse_u64(slice_str(text), &n) ? n : usual;
}

/*
 * Returns EXIT_CONNECT in place of EXIT_REFUSED for a temporary failure, because the systemd unit gives up after
 * EXIT_REFUSED. At a boot, Redis may still load its data, and kvd may have no leader.
 */
static int
exit_code_for_restart(int code, Status st)
{
	return code == EXIT_REFUSED && is_temporary(st) ? EXIT_CONNECT : code;
}

static int
report_failure(Follow *f, Status st)
{
	char state[128], hint[320] = "";
	int code;
	bool cannot_continue =
		st == ST_FOREIGN || st == ST_SNAPSHOT_GONE || st == ST_NO_SPACE || !f->marker.is_whole;

	describe_redis(f, state, sizeof state);
	if (f->has_begun && st != ST_CROSS_SHARD)
		(void) snprintf(hint, sizeof hint, "%s; %s", state,
						cannot_continue    ? AGAIN
						: is_temporary(st) ? "the same command continues"
										   : "once that is mended, the same command continues");
	if (f->has_begun && f->deleted > 0)
		(void) snprintf(hint, sizeof hint,
						"--replace has deleted Redis' %" PRIu64 " old key%s, and %s; " AGAIN, f->deleted,
						f->deleted == 1 ? "" : "s", state);
	/* After FOREIGN, ctl_fail_hint() would ask kvd for its release, and kvd may be away. */
	code = ctl_fail_hint(f->ctl, st == ST_FOREIGN ? ST_BAD_REQUEST : (int) st, hint);
	return f->has_begun && cannot_continue ? code : exit_code_for_restart(code, st);
}

static void
report_end(Follow *f, const Pace *p)
{
	static const char *const columns[] = { "keys", "rounds", "time_ms" };
	const Cell cells[] = { CELL_OF_U64(f->export->keys), CELL_OF_U64(p->rounds),
						   CELL_OF_U64(f->marker.time_ms) };
	char state[128];

	if (f->ctl->quiet)
		return;
	if (output_is_table(&f->ctl->out)) {
		describe_redis(f, state, sizeof state);
		output_fact(&f->ctl->out, columns[0], cells[0], state);
		return;
	}
	output_begin(&f->ctl->out, 3, columns);
	output_row(&f->ctl->out, cells);
	output_end(&f->ctl->out, false);
}

static void
follow_free(Follow *f)
{
	target_close(f);
	changes_close_watch(f);
	kv_close(f->nearby);
	changes_free(f->changes);
	kv_answer_free(f->libraries);
	buf_free(&f->options);
	buf_free(&f->loaded);
	buf_free(&f->seams.buf);
	buf_free(&f->stored);
	buf_free(&f->storing);
	buf_free(&f->largest);
	buf_free(&f->told_largest);
}

int
export_follow(Export *e, const Args *a, bool replaces)
{
	Follow f = { .export = e,
				 .ctl = e->ctl,
				 .asked = { .address = &e->address, .conn = CONN_NONE },
				 .pause_ms = test_number("KVD_TEST_EXPORT_PAUSE_MS", PAUSE_MIN_MS),
				 .changes_max = (size_t) test_number("KVD_TEST_EXPORT_CHANGES_BYTES", CHANGES_BYTES),
				 .transaction_max =
					 (size_t) test_number("KVD_TEST_EXPORT_TRANSACTION_BYTES", TRANSACTION_BYTES) };
	Pace pace = { .told.entry_size = sizeof(Slice) };
	int code = EXIT_DONE;
	Status st;

	if (ctl_client(f.ctl, &code) == NULL)
		return exit_code_for_restart(code, f.ctl->connect_failure);
	st = describe_options(e, &f.options);
	e->follow = &f;
	e->meanwhile = meanwhile;
	if (st == ST_OK)
		st = start(&f, a, replaces);
	if (st == ST_OK)
		st = follow_until_signal(&f, &pace);
	clear_line(&f);
	if (st == ST_OK)
		report_end(&f, &pace);
	else
		code = report_failure(&f, st);
	follow_free(&f);
	key_table_free(&pace.told);
	e->follow = NULL;
	return code;
}
