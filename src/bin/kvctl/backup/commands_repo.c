/*
 * commands_repo.c - what a folder of backups holds: backup --list, --verify, --expire. No server is needed.
 *
 * An operator has to know what can be restored, also when the server is lost. So these commands work on the folder
 * alone, the *repository*. A *window* is a period in which every point in time can be restored. With shards, a *set*
 * records which of their backups fit together (backup/set.h).
 */
#include <inttypes.h>
#include <unistd.h>

#include "backup/set.h"
#include "backup/timepoint.h"
#include "common/address_secret.h"
#include "port/clock.h"
#include "scratch/scratch.h"

/* Reports the failure of a local file or folder, and returns the exit code. */
static int
fail_here(Ctl *ctl)
{
	return ctl_fail_hint(ctl, KV_USAGE, "");
}

/*
 * Prints what can still be restored when there is no period that all shards cover. Sets *nothing if no backup can be
 * restored either. `f` may be NULL.
 */
static Status
show_fallback(FILE *f, const Repo *repo, const char *head, bool *nothing)
{
	Buf options = { 0 };
	Sets sets;
	Status st = sets_of_shard(repo, &sets);

	if (st == ST_OK)
		st = sets_advice(&sets, &options);
	*nothing = options.len == 0 && sets_newest(&sets, false) == NULL;
	if (st == ST_OK && f != NULL && options.len > 0)
		fprintf(f, "%sall shards can be restored with %.*s\n", head, (int) options.len, options.data);
	else if (st == ST_OK && f != NULL && !*nothing)
		fprintf(f, "%sonly the newest state of all shards can be restored\n", head);
	else if (st == ST_OK && f != NULL)
		fprintf(f, "%snothing can be restored: there is no %s\n", head,
				sets.sharded ? "complete backup of all shards" : "backup");
	sets_free(&sets);
	buf_free(&options);
	return st;
}

/*
 * Prints "every moment from A to B can be restored" for each such period, and sets *nothing if nothing can be restored.
 * If `f` is NULL, it prints nothing.
 */
static Status
show_windows(FILE *f, const Repo *repo, const char *head, bool *nothing)
{
	RepoWindowArray windows = { 0 };
	size_t n;
	Status st = repo_common_windows(repo, &windows, &n);
	const RepoWindow *w = windows.items;

	*nothing = false;
	if (st == ST_OK && n == 0)
		st = show_fallback(f, repo, head, nothing);
	for (size_t i = 0; st == ST_OK && f != NULL && i < n; i++) {
		char from[TIMEPOINT_TEXT], until[TIMEPOINT_TEXT];

		timepoint_text_exact(w[i].from_ms, from);
		timepoint_text_exact(w[i].until_ms, until);
		fprintf(f, "%severy moment from %s to %s can be restored\n", head, from, until);
	}
	buf_free(&windows.buf);
	return st;
}

/* ---- --list */

static Status
list_rows(Ctl *ctl, const Repo *repo)
{
	char folder[FS_PATH_MAX];
	Buf ids = { 0 };
	const char *id;
	size_t n;
	Status st = repo_backups(repo, &ids, &n);

	(void) address_shown(repo->root, folder, sizeof folder);
	id = (const char *) ids.data;
	for (size_t i = 0; st == ST_OK && i < n; i++, id += strlen(id) + 1) {
		char dir[FS_PATH_MAX], timepoint[TIMEPOINT_TEXT];
		Backup b;

		repo_backup_dir(repo, id, dir);
		st = backup_read(dir, &b);
		if (st == ST_OK) {
			(output_is_table(&ctl->out) ? timepoint_text_exact : timepoint_text_utc)(b.began_ms, timepoint);
			output_row(&ctl->out, (Cell[]){ CELL_OF_STR(b.id), CELL_OF_STR(timepoint), CELL_OF_U64(b.end),
											CELL_OF_U64(b.nfiles), CELL_OF_U64(b.bytes),
											CELL_OF_STR(b.version), CELL_OF_STR(folder) });
		}
		backup_free(&b);
	}
	buf_free(&ids);
	return st;
}

static int
list(Ctl *ctl, const Repo *repo)
{
	static const char *const columns[] = { "backup", "everything_until", "position", "files", "bytes", "kvd",
										   "folder" };
	bool nothing;
	Status st;

	output_begin(&ctl->out, 7, columns);
	st = list_rows(ctl, repo);
	output_end(&ctl->out, false);
	if (st == ST_OK && output_is_table(&ctl->out))
		st = show_windows(ctl->out.file, repo, "", &nothing);
	return st == ST_OK ? EXIT_DONE : fail_here(ctl);
}

/* ---- --verify */

typedef struct Verifying {
	Ctl *ctl;
	Progress progress;
	uint64_t bytes;
} Verifying;

static Status
step(void *arg, uint64_t bytes)
{
	Verifying *v = arg;

	v->bytes += bytes;
	progress_update(&v->progress, 0, v->bytes);
	return ctl_interrupted ? status_fail(ST_CLOSED, "interrupted") : ST_OK;
}

static void
tell_damage(void *arg, const char *text)
{
	char shown[2 * STATUS_DETAIL_MAX];
	Verifying *v = arg;

	if (v->progress.shown)
		fputs("\r\033[K", stderr);
	fprintf(v->ctl->out.file, "%s\n", address_shown(text, shown, sizeof shown));
}

/*
 * Returns true if `root` has a complete set of backups. A folder with nothing to restore is then no error, because it
 * may be that of a removed shard.
 */
static bool
has_set(const char *root)
{
	Sets sets;
	bool has = sets_of_root(root, &sets) == ST_OK && sets_newest(&sets, false) != NULL;

	sets_free(&sets);
	return has;
}

static int
verified(Ctl *ctl, const Repo *repo, const char *top, const char *size)
{
	bool nothing;

	if (!ctl->quiet)
		fprintf(ctl->out.file, "%s read: every byte is as it was written\n", size);
	if (show_windows(ctl->quiet ? NULL : ctl->out.file, repo, "", &nothing) != ST_OK)
		return fail_here(ctl);
	if (!nothing || has_set(top))
		return EXIT_DONE;
	(void) status_fail(ST_NOT_FOUND, "\"%s\" has no complete backup: run kvctl backup", repo->root);
	return fail_here(ctl);
}

static int
verify(Ctl *ctl, const Repo *repo, const char *top)
{
	Verifying v = { .ctl = ctl };
	BackupProgress p = { .step = step, .arg = &v };
	char size[24];
	size_t found;

	progress_start(&v.progress, isatty(STDERR_FILENO) && !ctl->quiet, 0, "read");
	if (repo_verify(repo, &p, tell_damage, &v, &found) != ST_OK)
		return fail_here(ctl);
	if (v.progress.shown)
		fputs("\r\033[K", stderr);
	size_text((double) v.bytes, size, sizeof size);
	if (found == 0)
		return verified(ctl, repo, top, size);
	(void) status_fail(
		ST_CORRUPT,
		"damage in %zu place%s. Remove the damaged files, then run kvctl backup: it copies again what "
		"the server still has. Backups that need the other damaged files are lost",
		found, found == 1 ? "" : "s");
	return fail_here(ctl);
}

/* ---- --expire */

static int
expire(Ctl *ctl, const char *root, uint64_t age_ms)
{
	uint64_t bytes, now = clock_wall_ms();
	char size[24];
	bool nothing, gone = false;
	size_t backups;
	Repo repo;
	Status st;

	if (repo_open(&repo, root) != ST_OK || repo_open_to_write(&repo, root) != ST_OK)
		return fail_here(ctl);
	st = ctl->quiet ? ST_OK : show_windows(ctl->out.file, &repo, "before: ", &nothing);
	if (st == ST_OK)
		st = repo_expire(&repo, now - age_ms, &backups, &bytes, &gone);
	if (st == ST_OK && !ctl->quiet) {
		size_text((double) bytes, size, sizeof size);
		fprintf(ctl->out.file, "removed %zu backup%s and %s of files that no other one needs\n", backups,
				backups == 1 ? "" : "s", size);
		if (gone)
			fprintf(ctl->out.file, "now:    nothing is left of this shard, which was removed\n");
		else
			st = show_windows(ctl->out.file, &repo, "now:    ", &nothing);
	}
	repo_close(&repo);
	return st == ST_OK ? EXIT_DONE : fail_here(ctl);
}

/* ---- --tar */

static Status
write_out(void *arg, const void *data, size_t len)
{
	FILE *f = arg;

	return fwrite(data, 1, len, f) == len ? ST_OK
										  : status_fail_errno(ST_IO_ERROR, "cannot write the archive");
}

int
repo_tar(Ctl *ctl, const char *root, const char *path)
{
	BackupSink to = { .write = write_out };
	OutFile out = { 0 };
	Repo repo;
	Status st = repo_open(&repo, root);

	if (st == ST_OK)
		st = repo_undivided(root);
	if (st == ST_OK && strcmp(path, "-") != 0)
		st = outfile_open(&out, path);
	if (st == ST_OK) {
		to.arg = strcmp(path, "-") != 0 ? out.file : stdout;
		st = backup_tar(&repo, &to);
		if (to.arg != stdout && outfile_close(&out, st == ST_OK) != ST_OK && st == ST_OK)
			st = ST_IO_ERROR;
	}
	return st == ST_OK ? EXIT_DONE : fail_here(ctl);
}

/* Lists, verifies or expires the backups in `root`. `top` is the folder that the user named: `root` or its parent. */
static int
one_repository(Ctl *ctl, const char *top, const char *root, bool verifying, uint64_t age_ms)
{
	Repo repo;

	scratch_sweep(ctl, root);
	if (age_ms != 0)
		return expire(ctl, root, age_ms);
	if (repo_open(&repo, root) != ST_OK)
		return fail_here(ctl);
	return verifying ? verify(ctl, &repo, top) : list(ctl, &repo);
}

/* ---- a folder with a repository for each shard */

/* Checks that each shard of the newest set has its folder, and returns an exit code. */
static int
verify_members(Ctl *ctl, const char *root)
{
	Sets sets;
	int code = sets_of_root(root, &sets) == ST_OK ? EXIT_DONE : fail_here(ctl);
	const BackupSet *set = code == EXIT_DONE ? sets_newest(&sets, false) : NULL;
	size_t n = 0;
	const SetMember *m = set != NULL ? set_members(set, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		if (sets_folder(&sets, m[i].cluster_id) == NULL) {
			(void) status_fail(ST_NOT_FOUND, "\"%s\" lacks the backups of shard %s: run kvctl backup", root,
							   m[i].name);
			code = fail_here(ctl);
		}
	sets_free(&sets);
	return code;
}

int
repo_command(Ctl *ctl, const char *root, bool verifying, uint64_t age_ms)
{
	char path[FS_PATH_MAX], name[FS_PATH_MAX] = "", shown[FS_PATH_MAX];
	int code = EXIT_DONE, found = 0, one;
	Repo repo;

	/* A repository may also have folders of shards that were added later. */
	if (repo_open(&repo, root) == ST_OK) {
		found++;
		code = one_repository(ctl, root, root, verifying, age_ms);
	}
	while (repo_next_part(root, name, path)) {
		found++;
		if (output_is_table(&ctl->out))
			fprintf(ctl->out.file, "%s%s:\n", found > 1 ? "\n" : "",
					address_shown(path, shown, sizeof shown));
		one = one_repository(ctl, root, path, verifying, age_ms);
		code = one > code ? one : code;
	}
	/* After a failure of the store, some folders may have been skipped. */
	if (found > 0 && code == EXIT_DONE && store_failure() != ST_OK)
		return fail_here(ctl);
	if (found > 0 && verifying && code == EXIT_DONE)
		code = verify_members(ctl, root);
	return found > 0 ? code : one_repository(ctl, root, root, verifying, age_ms);
}
