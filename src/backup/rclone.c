/*
 * rclone.c - starts rclone, turns its failures into messages, and owns the temporary folder.
 *
 * rclone gets the user's environment, so its own settings apply: credentials, retries, timeouts, bandwidth. A keeper
 * removes the temporary folder however this process ends. After a power cut the next command removes it.
 */
#include <stdio.h>

#include "port/child.h"
#include "port/keeper.h"
#include "remote_internal.h"

#define TEMP_PREFIX "kvd-remote-"
#define TEMP_MAX 200
#define WORDS_MAX 24
#define STAMP_LEN 20 /* "2026/12/18 14:59:07 " */
#define EXIT_NO_FOLDER 3
/* A long complaint names the operation first and the cause last. */
#define COMPLAINT_HEAD 70
#define COMPLAINT_TAIL 170

static struct {
	pid_t owner;
	char start[4096];      /* the working directory at first use; "": not known yet */
	char place[TEMP_MAX];  /* of temporary files */
	char dir[FS_PATH_MAX]; /* our folder there; "": not made yet */
	int lock;
	Keeper keeper;
	bool has_bucket; /* a listing has found the remote's folder or its bucket */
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

/* A message of rclone's log begins with its time, and may have several lines. NULL: none follows. */
static char *
next_message(char *text)
{
	for (char *line = text; *line != '\0'; line += strspn(line, "\n")) {
		size_t n = strcspn(line, "\n");

		if (n > STAMP_LEN && line[4] == '/' && line[13] == ':')
			return line;
		line += n;
	}
	return NULL;
}

/* The last message about a file, or else the last one: rclone's summary does not name the file. */
static char *
choose_message(char *log)
{
	char *last = log, *of_file = NULL, *next = next_message(log);

	while (next != NULL) {
		last = next + STAMP_LEN;
		next = next_message(last + strcspn(last, "\n"));
		if (next != NULL)
			next[-1] = '\0';
		if (strncmp(last, "ERROR : ", 8) == 0 && strstr(last + 8, ": Failed to copy: ") != NULL)
			of_file = last;
	}
	return of_file != NULL ? of_file : last;
}

/* What rclone complains of, on one line and without its level. */
static const char *
complaint_in(char *log)
{
	static const char *const levels[] = { "NOTICE: ", "ERROR : ", "CRITICAL: " };
	char *found = choose_message(log);
	size_t len = 0;

	for (size_t i = 0; i < sizeof levels / sizeof *levels; i++)
		if (strncmp(found, levels[i], strlen(levels[i])) == 0)
			found += strlen(levels[i]);
	for (const char *p = found; *p != '\0'; p++)
		if ((unsigned char) *p > ' ' && *p != 0x7f)
			found[len++] = *p;
		else if (len > 0 && found[len - 1] != ' ')
			found[len++] = ' ';
	found[len > 0 && found[len - 1] == ' ' ? len - 1 : len] = '\0';
	return found;
}

static Status
complain(const Rclone *r, int code, Buf *log)
{
	const char *text;
	size_t len;

	KV_TRY(buf_append(log, "", 1));
	text = complaint_in((char *) log->data);
	len = strlen(text);
	if (code < 0)
		(void) status_fail(ST_IO_ERROR, "signal %d has ended it", -code);
	else if (len == 0)
		(void) status_fail(ST_IO_ERROR, "its exit code is %d", code);
	else if (len <= COMPLAINT_HEAD + COMPLAINT_TAIL)
		(void) status_fail(ST_IO_ERROR, "%s", text);
	else
		(void) status_fail(ST_IO_ERROR, "%.*s ... %s", COMPLAINT_HEAD, text, text + len - COMPLAINT_TAIL);
	return status_prefix(ST_IO_ERROR, "rclone cannot %s \"%.150s\"", r->verb, r->object);
}

/* ---- running it */

Status
rclone_anchor(void)
{
	const char *temp = program_temp_dir();
	bool absolute = temp[0] == '/';

	if (state.start[0] != '\0')
		return ST_OK;
	if (child_enter_dir(".", state.start, sizeof state.start) != ST_OK) /* sudo -u leaves it unreadable */
		snprintf(state.start, sizeof state.start, "/");
	if ((size_t) snprintf(state.place, sizeof state.place, "%s%s%s", absolute ? "" : state.start,
						  absolute ? "" : "/", temp) < sizeof state.place)
		return ST_OK;
	state.start[0] = '\0';
	return status_fail(ST_USAGE, "the path in TMPDIR is longer than %d bytes: name a shorter one",
					   TEMP_MAX - 1);
}

/* A file that a kill catches before its unlink goes with our folder. A keeper may outlive that folder. */
static const char *
place_of_streams(void)
{
	return state.dir[0] != '\0' && state.owner == child_self() ? state.dir : state.place;
}

static Status
launch(Program *p, const char *const *words, Slice input)
{
	/* The environment may set any option. These would make rclone wait for a person, or only pretend. */
	const char *argv[WORDS_MAX] = { "rclone", "--ask-password=false", "--interactive=false",
									"--progress=false", "--dry-run=false" };
	size_t n = 0;
	Status st;

	while (argv[n] != NULL)
		n++;
	if (state.has_bucket) /* else rclone tries to create it before an upload, which few keys of S3 may do */
		argv[n++] = "--s3-no-check-bucket";
	while (*words != NULL && n + 1 < WORDS_MAX)
		argv[n++] = *words++;
	KV_TRY(rclone_anchor());
	st = program_start(p, argv, state.start, place_of_streams(), input);
	if (st == ST_NOT_FOUND)
		return status_fail(st,
						   "backups in a remote need the program rclone, which is not in PATH: install it "
						   "(apt install rclone), or add its folder to PATH");
	return st;
}

Status
rclone_start(Rclone *r, const char *verb, const char *object, const char *const *words, Slice input)
{
	*r = (Rclone){ .verb = verb };
	snprintf(r->object, sizeof r->object, "%s", object);
	KV_TRY(store_failure());
	return keep_failure(launch(&r->program, words, input));
}

Status
rclone_wait(Rclone *r, Buf *out)
{
	Buf unused = { 0 }, log = { 0 };
	int code = 0;
	Status st = program_wait(&r->program, out != NULL ? out : &unused, &log, &code);

	if (st == ST_OK && code != 0 && !(code == EXIT_NO_FOLDER && r->may_lack))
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
rclone_try(const char *const *words, Slice input)
{
	Buf unused = { 0 };
	Program p;
	int code = 0;
	bool done =
		launch(&p, words, input) == ST_OK && program_wait(&p, &unused, &unused, &code) == ST_OK && code == 0;

	buf_free(&unused);
	return done;
}

/* ---- the temporary folder */

/* What cannot be removed now is removed by the next command. */
static void
remove_temp(const void *dir)
{
	for (int i = 0; i < 3 && fs_remove_tree(dir) != ST_OK; i++) /* a dying rclone may still add a file */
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
	snprintf(dir, sizeof dir, "%s/%.100s", state.place, name);
	snprintf(path, sizeof path, "%.400s/" REPO_LOCK, dir);
	if (strncmp(name, TEMP_PREFIX, sizeof TEMP_PREFIX - 1) != 0 || fs_owned_by_another(dir, &user) ||
		child_lock_file_to_read(path, &fd, &holder) != ST_OK)
		return ST_OK;
	remove_temp(dir);
	return fs_close(fd);
}

/* The lock gets its name once it is held, so no other command takes a new folder for an abandoned one. */
static Status
make_temp(void)
{
	char dir[FS_PATH_MAX], fresh[FS_PATH_MAX], path[FS_PATH_MAX];
	pid_t holder;

	KV_TRY(rclone_anchor());
	(void) !fs_list(state.place, sweep_one, NULL); /* a place may be usable without being listable */
	snprintf(dir, sizeof dir, "%s/" TEMP_PREFIX "XXXXXX", state.place);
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
