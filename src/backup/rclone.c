/*
 * rclone.c - starts rclone, remembers its failure, and owns the temporary folder.
 *
 * Backups reach remote storage through the program rclone. It gets the user's environment, so its own settings apply:
 * credentials, retries, timeouts, bandwidth. After one failure all further calls fail, so that no caller takes an
 * unreachable file for a missing one. A watchdog process, the *keeper*, removes the temporary folder however this
 * process ends. After a power cut the next command removes it.
 */
#include <stdio.h>
#include <stdlib.h>

#include "port/child.h"
#include "port/clock.h"
#include "port/keeper.h"
#include "remote_internal.h"

#define TEMP_PREFIX "kvd-remote-"
#define TEMP_MAX 200
#define WORDS_MAX 32
#define NAP_US 5000

static struct {
	pid_t owner;
	char start[RCLONE_DIR_MAX]; /* The working directory at the first use, or "" before that. */
	char temp_dir[TEMP_MAX];    /* The absolute path of the system's folder for temporary files. */
	char dir[FS_PATH_MAX];      /* This process's own folder in `temp_dir`, or "" until it is created. */
	int lock;
	Keeper keeper;
	bool has_bucket; /* A listing has found the remote's folder or its bucket. */
	Status failure;
	char why[STATUS_DETAIL_MAX];
} state;

/* ---- failures */

Status
store_failure(void)
{
	return state.failure == ST_OK ? ST_OK : status_fail(state.failure, "%s", state.why);
}

void
store_resume(void)
{
	state.failure = ST_OK;
}

static Status
keep_failure(Status st)
{
	if (st != ST_OK && state.failure == ST_OK) {
		state.failure = st == ST_NO_SPACE ? st : ST_IO_ERROR;
		snprintf(state.why, sizeof state.why, "%s", status_detail());
	}
	return store_failure();
}

static Status
complain(const Rclone *r, int code, Buf *log)
{
	char end[80];

	snprintf(end, sizeof end, code < 0 ? "signal %d has ended it%s" : "its exit code is %d%s", abs(code),
			 getenv("RCLONE_SYSLOG") != NULL ? ", and the system log has the cause" : "");
	if (code < 0)
		buf_clear(log);
	return rclone_complain(r, "cannot", end, log);
}

/* ---- running it */

Status
rclone_anchor(void)
{
	const char *temp = program_temp_dir();
	bool absolute = temp[0] == '/';

	if (state.start[0] != '\0')
		return ST_OK;
	/* After sudo -u, the working directory may be unreadable. */
	if (child_enter_dir(".", state.start, sizeof state.start) != ST_OK)
		snprintf(state.start, sizeof state.start, "/");
	if ((size_t) snprintf(state.temp_dir, sizeof state.temp_dir, "%s%s%s", absolute ? "" : state.start,
						  absolute ? "" : "/", temp) < sizeof state.temp_dir)
		return ST_OK;
	state.start[0] = '\0';
	return status_fail(ST_USAGE, "the path in TMPDIR is longer than %d bytes: name a shorter one",
					   TEMP_MAX - 1);
}

/*
 * Returns the folder for the temporary files of rclone's input and output. In this process's own folder they are
 * cleaned up even after a kill. A watchdog may outlive that folder, so it uses the system's.
 */
static const char *
folder_of_streams(void)
{
	return state.dir[0] != '\0' && state.owner == child_self() ? state.dir : state.temp_dir;
}

/*
 * Appends each path with its NUL. A folder gets a slash at its end. Otherwise rclone asks the store whether it is a
 * file, and some stores say so of the folders in a bucket with versions.
 */
static Status
put_paths(const char *command, const char *const *paths, Buf *words, Buf *variables)
{
	static const char *const for_files[] = { "rcat", "copyto", "moveto", "deletefile" };
	const char *end = "/";

	for (size_t i = 0; i < sizeof for_files / sizeof *for_files; i++)
		end = strcmp(command, for_files[i]) == 0 ? "" : end;
	for (; *paths != NULL; paths++) {
		KV_TRY(remote_argument(*paths, words, variables));
		KV_TRY(buf_append(words, end, strlen(end) + 1));
	}
	return ST_OK;
}

Status
rclone_launch(Program *p, const char *const *words, Slice input)
{
	/* The environment may set any option. These would make rclone wait for a person, pretend, or hide its errors. */
	const char *argv[WORDS_MAX] = { "rclone",           "--ask-password=false", "--interactive=false",
									"--progress=false", "--dry-run=false",      "--log-file=" };
	const char *command = words[0];
	Buf paths = { 0 }, variables = { 0 };
	size_t n = 0;
	Status st;

	while (argv[n] != NULL)
		n++;
	/* Without this option, rclone tries to create the bucket before an upload, which few S3 keys may do. */
	if (state.has_bucket)
		argv[n++] = "--s3-no-check-bucket";
	while (strcmp(argv[n - 1], "--") != 0)
		argv[n++] = *words++;
	KV_TRY(rclone_anchor());
	st = put_paths(command, words, &paths, &variables);
	for (size_t at = 0; st == ST_OK && at < paths.len; at += strlen(argv[n++]) + 1)
		argv[n] = (const char *) paths.data + at;
	if (st == ST_OK)
		st = program_start(p, argv, state.start, folder_of_streams(), slice_buf(&variables), input);
	buf_free(&paths);
	buf_free(&variables);
	if (st == ST_NOT_FOUND)
		return status_fail(st,
						   "backups in a remote need the program rclone, which is not in PATH: install it "
						   "(apt install rclone), or add its folder to PATH");
	return st;
}

Status
rclone_start(Rclone *r, const char *verb, const char *object, const char *const *words, Slice input)
{
	*r = (Rclone){ .verb = verb, .began_ns = clock_mono_ns() };
	snprintf(r->object, sizeof r->object, "%s", object);
	KV_TRY(store_failure());
	return keep_failure(rclone_launch(&r->program, words, input));
}

Status
rclone_wait(Rclone *r, Buf *out)
{
	Buf unused = { 0 }, log = { 0 };
	int code = 0;
	Status st;

	while (!rclone_has_ended(r))
		clock_nap_us(NAP_US);
	st = program_wait(&r->program, out != NULL ? out : &unused, &log, &code);
	if (st == ST_OK)
		remote_warn(rclone_keep_log(state.start, slice_buf(&log)));
	if (st == ST_OK && code != 0 && !(code == RCLONE_NO_FOLDER && r->may_lack))
		st = complain(r, code, &log);
	state.has_bucket |= st == ST_OK && code == 0 && strcmp(r->verb, "list") == 0;
	buf_free(&unused);
	buf_free(&log);
	return keep_failure(st);
}

Status
rclone_run(const char *verb, const char *object, const char *const *words, Slice input)
{
	Rclone r;

	KV_TRY(rclone_start(&r, verb, object, words, input));
	return rclone_wait(&r, NULL);
}

bool
rclone_has_bucket(void)
{
	return state.has_bucket;
}

bool
rclone_try(const char *const *words, Slice input)
{
	Buf unused = { 0 };
	Program p;
	int code = 0;
	bool done = rclone_launch(&p, words, input) == ST_OK &&
				program_wait(&p, &unused, &unused, &code) == ST_OK && code == 0;

	buf_free(&unused);
	return done;
}

/* ---- the temporary folder */

/* Removes the temporary folder. What cannot be removed now is removed by the next command. */
static void
remove_temp(const void *dir)
{
	/* Try several times, because a dying rclone may still add a file. */
	for (int i = 0; i < 3 && fs_remove_tree(dir) != ST_OK; i++)
		;
}

static Status
sweep_one(void *arg, const char *name)
{
	char dir[FS_PATH_MAX], path[FS_PATH_MAX];
	pid_t holder;
	long user;
	int fd;

	(void) arg;
	snprintf(dir, sizeof dir, "%s/%.100s", state.temp_dir, name);
	snprintf(path, sizeof path, "%.400s/" REPO_LOCK, dir);
	if (strncmp(name, TEMP_PREFIX, sizeof TEMP_PREFIX - 1) != 0 || fs_owned_by_another(dir, &user) ||
		child_lock_file_to_read(path, &fd, &holder) != ST_OK)
		return ST_OK;
	remove_temp(dir);
	return fs_close(fd);
}

/*
 * Creates the temporary folder, its lock and its watchdog, after removing abandoned folders. The lock file gets its
 * name once it is held, so no other command takes the new folder for an abandoned one.
 */
static Status
make_temp(void)
{
	char dir[FS_PATH_MAX], fresh[FS_PATH_MAX], path[FS_PATH_MAX];
	pid_t holder;

	KV_TRY(rclone_anchor());
	/* A failure is ignored, because the folder may be usable without being listable. */
	(void) !fs_list(state.temp_dir, sweep_one, NULL);
	snprintf(dir, sizeof dir, "%s/" TEMP_PREFIX "XXXXXX", state.temp_dir);
	KV_TRY(program_make_temp_dir(dir));
	memcpy(state.dir, dir, sizeof dir);
	state.lock = -1;
	KV_TRY(keeper_start(&state.keeper, &(KeeperWork){ .clean_up = remove_temp, .arg = dir }));
	snprintf(fresh, sizeof fresh, "%.400s/new", dir);
	snprintf(path, sizeof path, "%.400s/" REPO_LOCK, dir);
	KV_TRY(child_lock_file(fresh, &state.lock, &holder));
	return fs_rename(fresh, path);
}

Status
rclone_temp_path(const char *name, unsigned number, char *out)
{
	Status st = state.dir[0] == '\0' ? make_temp() : ST_OK;

	if (st != ST_OK)
		return keep_failure(status_prefix(st, "a remote needs a temporary folder, which TMPDIR can name"));
	snprintf(out, FS_PATH_MAX, "%.300s/%s-%x", state.dir, name, number);
	return ST_OK;
}

bool
rclone_is_inherited(void)
{
	bool is = state.owner != 0 && state.owner != child_self();

	if (is)
		memset(&state, 0, sizeof state);
	state.owner = child_self();
	return is;
}

void
rclone_end(void)
{
	keeper_end(&state.keeper);
	if (state.dir[0] != '\0' && state.lock >= 0)
		store_folder.unlock(state.lock);
	memset(&state, 0, sizeof state);
}
