/*
 * dump_job.c - writes one dump, in a process of its own, so that the launcher stays free for signals and requests.
 *
 * kvd has no RDB files of its own. So kvd-redis-server, the *launcher*, makes them by an export. A job's *targets* are
 * dump.rdb, the append-only files, and clients that have sent SYNC.
 *
 * kvctl exports the running server into the folder STORE.saving, which is in Redis' dir. Scripts that copy *.rdb never
 * see an unfinished file there, and the next job or start removes whatever a killed one has left.
 * One export serves all targets of the job, and each of them succeeds or fails by itself.
 */
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/integer.h"
#include "launcher.h"
#include "port/clock.h"
#include "port/fs.h"
#include "port/net.h"
#include "port/proc.h"

#define LOOK_MS 20
#define TRY_MS 2000
#define TRIES_MAX 60

static const char *
folder_of(const char *store)
{
	return text_of("%s.saving", basename(text_of("%s", store)));
}

Status
dump_job_tidy(const char *store)
{
	return fs_remove_tree(folder_of(store));
}

Status
dump_job_make_key(void)
{
	uint8_t key[LAUNCHER_KEY_DIGITS / 2];

	KV_TRY(proc_random(key, sizeof key));
	memcpy(launcher->dump_key, hex_of(key, sizeof key), LAUNCHER_KEY_DIGITS);
	return ST_OK;
}

/*
 * Sends STATS with short timeouts, and checks for a cancellation between the tries. With one long timeout, libkv would
 * keep waiting for a server that has stopped.
 */
static Status
ask_for_stats(kv_client *c, const char *name, kv_value *answer)
{
	kv_set_timeout(c, TRY_MS);
	for (int tries = 1;; tries++) {
		uint64_t began_ms = clock_mono_ms();
		Status st = (Status) kv_stats(c, name, answer);

		if (st == ST_OK)
			return st;
		children_await(-1, 0);
		if (children_stop_signal() != 0)
			return status_fail(ST_SHUTTING_DOWN, "it was cancelled");
		if (tries == TRIES_MAX || clock_mono_ms() - began_ms < TRY_MS / 2)
			return st;
	}
}

Status
dump_job_read_metric(kv_client *c, const char *name, uint64_t *value)
{
	kv_value answer = { 0 };
	Status st = ask_for_stats(c, name, &answer);

	*value = st == ST_OK && answer.len > strlen(name)
				 ? strtoull((const char *) answer.data + strlen(name), NULL, 10)
				 : 0;
	kv_value_free(&answer);
	return st;
}

/*
 * Sets *bytes to the disk space that the dump has to leave free. That is the space below which the server refuses
 * writes, plus a margin for what it writes meanwhile. If it refuses writes already, a dump may be the way out, and gets
 * half of what is left.
 */
static Status
find_space_to_keep(const char *store, uint64_t *bytes)
{
	struct stat here, data;
	kv_client *c = NULL;
	uint64_t needed = 0, left;
	Status st;

	*bytes = MB;
	if (stat(".", &here) == 0 && stat(store, &data) == 0 && here.st_dev != data.st_dev)
		return ST_OK;
	KV_TRY(fs_free_space(".", &left));
	st = apply_connect(store, &c);
	if (st == ST_OK)
		st = dump_job_read_metric(c, "space.needed", &needed);
	*bytes = max_u64(MB, left > needed ? needed + min_u64(needed / 2, (left - needed) / 2) : left / 2);
	kv_close(c);
	return st;
}

static Status
poll_for_sync(kv_client *c)
{
	uint64_t answered, synced;

	KV_TRY(dump_job_read_metric(c, "log.durable", &answered));
	while (children_stop_signal() == 0) {
		KV_TRY(dump_job_read_metric(c, "log.synced", &synced));
		if (synced >= answered)
			return ST_OK;
		children_await(-1, LOOK_MS);
	}
	return status_fail(ST_SHUTTING_DOWN, "it was cancelled");
}

/*
 * Waits until the server has synced all writes that it has answered, which it does within a second. Otherwise a power
 * cut could leave the dump with writes that the data directory has lost.
 */
static Status
await_sync(const char *store)
{
	uint64_t began_ms = clock_mono_ms();
	kv_client *c = NULL;
	Status st = apply_connect(store, &c);

	if (st == ST_OK)
		st = poll_for_sync(c);
	atomic_fetch_add(&launcher->dump_idle_ms, clock_mono_ms() - began_ms);
	kv_close(c);
	return st;
}

static Status
export_to(const DumpJob *job, const char *path, uint64_t keep_free)
{
	/* --yes: the name of the file is the operator's choice, whatever its ending. */
	Words command = { { "kvctl", "-D", job->store, "--timeout", "10min", "export", path, "--yes" }, 8 };
	const char *beside = NULL, *note;

	if ((job->targets & (TO_DUMP | TO_LOG)) == TO_LOG)
		KV_TRY(dump_file_known_sum(job->store, &beside));
	note = dump_head_note(job->store, store_dump_servers(), beside);
	words_add(&command, text_of("--for=%s", store_dump_servers()));
	words_add(&command, text_of("--keep-free=%" PRIu64 "B", keep_free));
	if (options.compression.number != 0)
		words_add(&command, "--compress");
	if (note[0] != '\0')
		words_add(&command, text_of("--note=%s", note));
	if (job->snapshot != 0)
		words_add(&command, text_of("--snapshot=%" PRIu64, job->snapshot));
	KV_TRY(children_run(&command));
	/* With a snapshot, the backend has already synced the log. */
	return job->snapshot != 0 ? ST_OK : await_sync(job->store);
}

/*
 * Returns whether `st` is OK. Otherwise it removes `targets` from the job, and logs the failure unless a stop caused
 * it.
 */
static bool
goes_on(DumpJob *job, unsigned targets, Status st)
{
	unsigned told = st != ST_OK && children_stop_signal() == 0 ? job->targets & targets : 0;

	if ((told & TO_DUMP) != 0)
		log_line("cannot write the dump %s: %s", absolute_path(options.dump_name.text), status_detail());
	if ((told & TO_LOG) != 0)
		log_line("cannot write the append-only files %s: %s", absolute_path(append_files_location()),
				 status_detail());
	if ((told & TO_CLIENTS) != 0)
		log_line("cannot write a dump for SYNC: %s", status_detail());
	if (st != ST_OK)
		job->targets &= ~targets;
	return st == ST_OK;
}

static void
conclude(DumpJob *job, unsigned target, Status st)
{
	if (goes_on(job, target, st))
		atomic_fetch_or(&launcher->dump_reached, target);
}

/*
 * Passes the open dump to each backend that waits for SYNC. The backend sends it at its client's pace, also after the
 * file is deleted. A backend that has exited is skipped.
 */
static Status
hand_to_backends(const DumpJob *job, const char *path)
{
	const int *socket = job->backends.items;
	int fd;

	/* A failure is only logged, because a full disk must not stop a backup. */
	if (put_back_record_download(job->store, path) != ST_OK)
		log_line("%s", status_detail());
	KV_TRY(fs_open(path, FS_READ, &fd));
	for (size_t i = 0; i < ARRAY_COUNT(job->backends); i++)
		(void) net_pass_fd(socket[i], fd, 0);
	return fs_close(fd);
}

/*
 * Exports the data once, and delivers it to each target of the job. The append-only base is a copy of the dump and not
 * a link: gzip refuses a file with two names, and a cp onto the dump would change both.
 */
static Status
write_targets(DumpJob *job)
{
	const char *folder = folder_of(job->store), *path = text_of("%s/unfinished.rdb", folder), *base = path;
	uint64_t keep_free;

	if (setenv(LAUNCHER_KEY_VARIABLE, launcher->dump_key, 1) != 0)
		return status_fail_errno(ST_OUT_OF_MEMORY, "cannot pass a key to kvctl");
	KV_TRY(dump_job_tidy(job->store));
	KV_TRY(fs_mkdir(folder));
	KV_TRY(find_space_to_keep(job->store, &keep_free));
	KV_TRY(export_to(job, path, keep_free));
	if ((job->targets & TO_CLIENTS) != 0)
		conclude(job, TO_CLIENTS, hand_to_backends(job, path));
	if ((job->targets & TO_DUMP) != 0 && (job->targets & TO_LOG) != 0) {
		base = text_of("%s/unfinished.aof", folder);
		(void) goes_on(job, TO_LOG, file_copy(path, base, keep_free));
	}
	if ((job->targets & TO_DUMP) != 0)
		conclude(job, TO_DUMP, dump_file_replace(job->store, path, (job->requested & TO_DUMP) != 0));
	if ((job->targets & TO_LOG) != 0)
		conclude(job, TO_LOG,
				 append_files_replace(job->store, base, (job->requested & TO_LOG) != 0, keep_free));
	return ST_OK;
}

/* Waits until the clock's second differs from LASTSAVE, because a script may wait for LASTSAVE to change. */
static void
await_next_second(void)
{
	while ((int64_t) (clock_wall_ms() / 1000) == atomic_load(&launcher->last_save_s) &&
		   children_stop_signal() == 0)
		children_await(-1, LOOK_MS);
}

Status
dump_job_run(void *job)
{
	DumpJob *j = job;

	proc_title("dump");
	if (put_back_adopt_download(j->store) != ST_OK)
		log_line("%s", status_detail());
	if ((j->targets & TO_DUMP) != 0)
		(void) goes_on(j, TO_DUMP, dump_file_check_replaceable(j->store, (j->requested & TO_DUMP) != 0));
	if ((j->targets & TO_LOG) != 0)
		(void) goes_on(j, TO_LOG, append_files_check_replaceable(j->store, (j->requested & TO_LOG) != 0));
	if (j->targets != 0)
		(void) goes_on(j, TO_DUMP | TO_LOG | TO_CLIENTS, write_targets(j));
	if (dump_job_tidy(j->store) != ST_OK)
		log_line("%s", status_detail());
	if ((j->targets & TO_DUMP) != 0 && j->is_polled)
		await_next_second();
	return ST_OK;
}
