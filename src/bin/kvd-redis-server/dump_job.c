/*
 * dump_job.c - writes one dump, in a process of its own, so that the launcher stays free for signals and requests.
 *
 * kvctl exports the running server into the folder STORE.saving, which is in Redis' dir. Scripts that copy *.rdb never
 * see an unfinished file there, and the next job or start removes whatever a killed one has left.
 */
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/integer.h"
#include "launcher.h"
#include "port/clock.h"
#include "port/fs.h"
#include "port/proc.h"

#define LOOK_MS 20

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

/* One that the server does not report is 0. */
static Status
read_metric(kv_client *c, const char *name, uint64_t *value)
{
	kv_value answer = { 0 };
	Status st = (Status) kv_stats(c, name, &answer);

	*value = st == ST_OK && answer.len > strlen(name)
				 ? strtoull((const char *) answer.data + strlen(name), NULL, 10)
				 : 0;
	kv_value_free(&answer);
	return st;
}

/*
 * The server refuses writes below some free space, and the margin is for what it writes meanwhile. If it refuses them
 * already, a dump may be the way out, and gets half of what is left.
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
		st = read_metric(c, "space.needed", &needed);
	*bytes = max_u64(MB, left > needed ? needed + min_u64(needed / 2, (left - needed) / 2) : left / 2);
	kv_close(c);
	return st;
}

static Status
poll_for_sync(kv_client *c)
{
	uint64_t answered, synced;

	KV_TRY(read_metric(c, "log.durable", &answered));
	while (children_stop_signal() == 0) {
		KV_TRY(read_metric(c, "log.synced", &synced));
		if (synced >= answered)
			return ST_OK;
		children_await(-1, LOOK_MS);
	}
	return status_fail(ST_SHUTTING_DOWN, "it was cancelled");
}

/* Otherwise a power cut could leave the dump with writes that the store has lost. The server syncs within a second. */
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
export_to(const DumpJob *job, const char *path)
{
	Words command = { { "kvctl", "-D", job->store, "--timeout", "10min", "export", path }, 7 };
	const char *made, *servers;
	uint64_t keep_free;

	KV_TRY(mark_read(job->store, MARK_MADE, &made));
	KV_TRY(find_space_to_keep(job->store, &keep_free));
	servers = strchr(made, ' ') != NULL ? strchr(made, ' ') + 1 : redis_files_servers("");
	words_add(&command, text_of("--for=%.*s", (int) strcspn(servers, "\n"), servers));
	words_add(&command, text_of("--keep-free=%" PRIu64 "B", keep_free));
	if (job->snapshot != 0)
		words_add(&command, text_of("--snapshot=%" PRIu64, job->snapshot));
	return children_run(&command);
}

/* A backup may run as another user, who could read Redis' dump. Some file systems have no modes. */
static void
give_mode_of_redis(const char *path)
{
	mode_t mask = umask(0);

	(void) umask(mask);
	(void) chmod(path, 0666 & ~mask);
}

static Status
write_dump(const DumpJob *job)
{
	const char *folder = folder_of(job->store), *path = text_of("%s/unfinished.rdb", folder);

	KV_TRY(dump_file_check_replaceable(job->store, job->is_requested));
	KV_TRY(dump_job_tidy(job->store));
	KV_TRY(fs_mkdir(folder));
	KV_TRY(export_to(job, path));
	KV_TRY(await_sync(job->store));
	give_mode_of_redis(path);
	return dump_file_replace(job->store, path, job->is_requested);
}

/* LASTSAVE counts seconds, and a script waits until it changes. */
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
	const DumpJob *j = job;
	Status st;

	proc_title("dump");
	st = write_dump(j);
	if (st != ST_OK && children_stop_signal() == 0)
		log_line("cannot write the dump %s: %s", absolute_path(options.dump_name.text), status_detail());
	if (dump_job_tidy(j->store) != ST_OK)
		log_line("%s", status_detail());
	if (st == ST_OK && j->is_polled)
		await_next_second();
	return st;
}
