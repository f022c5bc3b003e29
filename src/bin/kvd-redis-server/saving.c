/*
 * saving.c - decides when a dump is written: on request, by the save rules, and at a stop. It publishes the results.
 *
 * One job runs at a time. Requests that come meanwhile share the next one, because the running one may lack their
 * writes. A failed dump never makes the server refuse writes, as it does in Redis: each write is in kvd's own files.
 */
#include <signal.h>
#include <stdlib.h>

#include "common/integer.h"
#include "launcher.h"
#include "port/clock.h"
#include "port/fs.h"

#define SHARE_OF_TIME 20 /* the rules get one part of so many */
#define RETRY_MS 5000
#define LAST_DUMP_MS 5000 /* Docker kills a container after ten seconds */
#define RULES_LOOK_MS 1000
#define IDLE_MS 60000
#define FAILED "-ERR cannot write the dump; the log has the cause"

typedef struct Save {
	bool exists;
	DumpJob job;
	Buf waiters; /* descriptors of SAVEs */
} Save;

static const char *store;
static Save running, queued;
static bool is_cancelled;    /* the running one */
static bool has_held_back;   /* the last result was not published */
static uint64_t began_ms;    /* the running one */
static uint64_t saved_ms;    /* the last success, or the start */
static uint64_t took_ms;     /* that success */
static uint64_t rules_at_ms; /* the rules wait until then */

/* ---- the start */

/* Its operator has not expected the time and the space that dumps take. */
static Status
keep_ways_of_old_store(void)
{
	bool is_old;

	KV_TRY(store_is_old(store, &is_old));
	if (is_old && options.appendonly.origin == NULL)
		options.appendonly.shown = "yes";
	if (options.follows_save.origin != NULL ? options.follows_save.number : !is_old)
		return ST_OK;
	if (options.follows_save.origin == NULL && options.save.text[0] != '\0')
		log_line(
			"kvd 0.4 has made this data directory, so only SAVE and BGSAVE write a dump. To follow the save "
			"rules, add the directive kvd-follow-save yes");
	options.save.text = options.save.shown = "";
	options.follows_save.shown = "no";
	return ST_OK;
}

Status
saving_begin(const char *path)
{
	bool is_current = dump_file_was_current();

	store = path;
	KV_TRY(keep_ways_of_old_store());
	saved_ms = clock_mono_ms();
	atomic_store(&launcher->saved_changes, atomic_load(&launcher->changes));
	atomic_fetch_add(&launcher->changes, !is_current); /* nobody knows how many it lacks */
	atomic_store(&launcher->save_took_s, -1);
	atomic_store(&launcher->last_save_s,
				 is_current || dump_file_time() == 0 ? (int64_t) (clock_wall_ms() / 1000) : dump_file_time());
	return ST_OK;
}

/* ---- jobs */

static void
answer_waiters(Save *s, const char *line)
{
	for (size_t at = 0; at < s->waiters.len; at += sizeof(int))
		serving_answer(*(const int *) (const void *) (s->waiters.data + at), line);
	buf_free(&s->waiters);
	s->exists = false;
}

/*
 * A script that has sent BGSAVE meanwhile would take this dump for its own. Only every other one waits, so none
 * starves.
 */
static void
publish_success(void)
{
	log_line("DB saved on disk");
	saved_ms = clock_mono_ms();
	took_ms = saved_ms - began_ms;
	atomic_store(&launcher->saved_changes,
				 max_u64(running.job.changes, atomic_load(&launcher->saved_changes)));
	atomic_store(&launcher->save_has_failed, false);
	atomic_fetch_add(&launcher->saves, 1);
	has_held_back = queued.exists && queued.job.is_polled && !has_held_back;
	if (!has_held_back)
		atomic_store(&launcher->last_save_s, (int64_t) (clock_wall_ms() / 1000));
}

static void
finish(Status st)
{
	uint64_t now_ms = clock_mono_ms(), idle_ms = atomic_exchange(&launcher->dump_idle_ms, 0);
	uint64_t pause_ms = (SHARE_OF_TIME - 1) * (now_ms - began_ms - min_u64(idle_ms, now_ms - began_ms));

	if (st == ST_OK)
		publish_success();
	else if (!is_cancelled)
		atomic_store(&launcher->save_has_failed, true);
	if (!running.job.is_requested)
		rules_at_ms = now_ms + pause_ms;
	if (st != ST_OK)
		rules_at_ms = max_u64(rules_at_ms, now_ms + RETRY_MS);
	atomic_store(&launcher->save_took_s, (int64_t) (now_ms - began_ms) / 1000);
	if (!queued.exists)
		atomic_store(&launcher->save_began_ms, 0);
	answer_waiters(&running, st == ST_OK ? "+OK" : FAILED);
}

static void
start_queued(void)
{
	running = queued;
	queued = (Save){ 0 };
	is_cancelled = false;
	began_ms = clock_mono_ms();
	atomic_store(&launcher->save_began_ms, (int64_t) began_ms);
	if (children_fork(dump_job_run, &running.job) == ST_OK)
		return;
	log_line("cannot write a dump: %s", status_detail());
	finish(ST_INTERNAL);
}

/* A job that was killed has not said so. */
static Status
await_job(void)
{
	Status st = children_tool_result();

	if (st != ST_OK && !is_cancelled)
		log_line("the dump has failed, and %s is as it was", options.dump_name.text);
	finish(st);
	return st;
}

static void
queue_unrequested(void)
{
	queued = (Save){ .exists = true, .job = { .store = store, .changes = atomic_load(&launcher->changes) } };
}

void
saving_request(uint64_t changes, uint64_t snapshot, bool in_background, int answer_fd)
{
	/* A running job can only serve a SAVE, since it may not wait for the next second. */
	bool joins = running.exists && !in_background && running.job.snapshot >= snapshot;
	Save *s = joins ? &running : &queued;

	if (!in_background && buf_append(&s->waiters, &answer_fd, sizeof answer_fd) != ST_OK) {
		serving_answer(answer_fd, "-ERR no memory for another SAVE");
		return;
	}
	if (joins)
		return;
	queued.exists = true;
	queued.job = (DumpJob){ .store = store,
							.changes = max_u64(changes, queued.job.changes),
							.snapshot = max_u64(snapshot, queued.job.snapshot),
							.is_requested = true,
							.is_polled = in_background || queued.job.is_polled };
	if (running.exists && !running.job.is_requested) {
		is_cancelled = true;
		children_cancel_tool();
	}
	if (!running.exists)
		start_queued();
	if (in_background)
		serving_answer(answer_fd, "+Background saving started");
}

static bool
a_rule_applies(void)
{
	uint64_t changes = launcher_unsaved_changes(), waited_s = (clock_mono_ms() - saved_ms) / 1000;
	const char *rules = options.save.text;
	char *rest;

	for (; rules[strspn(rules, " ")] != '\0'; rules = rest) {
		uint64_t seconds = strtoull(rules, &rest, 10), least = strtoull(rest, &rest, 10);

		if (waited_s >= seconds && changes >= least)
			return true;
	}
	return false;
}

int
saving_step(void)
{
	if (running.exists && !children_tool_runs())
		(void) await_job();
	if (!running.exists && !queued.exists && clock_mono_ms() >= rules_at_ms && a_rule_applies())
		queue_unrequested();
	if (!running.exists && queued.exists)
		start_queued();
	return options.save.text[0] != '\0' ? RULES_LOOK_MS : IDLE_MS;
}

void
saving_cancel(void)
{
	answer_waiters(&queued, "-ERR the server is shutting down");
	if (!running.exists)
		return;
	is_cancelled = true;
	children_cancel_tool();
	(void) await_job();
}

/* ---- the stop */

/*
 * The server has stopped, often by the same signal as the launcher, since systemd and a terminal send it to all
 * processes. A private one has exactly the writes that were answered, and gets no further ones.
 */
static Status
write_last_dump(bool is_requested)
{
	KV_TRY(dump_file_check_replaceable(store, is_requested));
	KV_TRY(store_start_private_server(store));
	queue_unrequested();
	queued.job.is_requested = is_requested;
	start_queued();
	if (!running.exists)
		return status_fail(ST_INTERNAL, "no process could be started");
	is_cancelled = true; /* the caller reports a failure */
	return await_job();
}

static bool
save_at_stop(bool is_requested)
{
	bool is_late = !is_requested && took_ms > LAST_DUMP_MS;
	Status st = ST_TIMEOUT;

	if (!is_late) {
		children_forget_stop();
		children_set_deadline(is_requested ? 0 : clock_mono_ms() + LAST_DUMP_MS);
		st = write_last_dump(is_requested);
		is_late = children_stop_signal() == SIGALRM;
		children_set_deadline(0);
		st = server_stop(st);
	}
	if (st != ST_OK)
		log_line("%s lacks the last writes, which are safe in %s: %s", options.dump_name.text, store,
				 is_late ? "a dump takes more than five seconds. SHUTDOWN SAVE waits for one"
						 : status_detail());
	return st == ST_OK || is_late;
}

bool
saving_end(LastDump how)
{
	bool is_wanted = how == LAST_DUMP_ALWAYS || (how == LAST_DUMP_BY_RULES && options.save.text[0] != '\0');
	bool has_succeeded = true;

	if (is_wanted && (launcher_unsaved_changes() > 0 || !fs_is_file(options.dump_name.text) ||
					  (how == LAST_DUMP_ALWAYS && dump_file_check_replaceable(store, false) != ST_OK)))
		has_succeeded = save_at_stop(how == LAST_DUMP_ALWAYS);
	if (dump_file_note_stop(store, launcher_unsaved_changes() == 0) != ST_OK)
		log_line("%s", status_detail());
	return has_succeeded;
}
