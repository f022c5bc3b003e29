/*
 * store_choice.c - chooses the data directory, and locks it.
 *
 * redis.conf names no directory for kvd, and several servers may share Redis' dir. So kvd-redis-server has to work out
 * which data directory, or *store*, is this server's.
 *
 * Redis tells servers apart by the names of their files, so a new store is named after dbfilename. If dbfilename
 * changes later, a new store would import Redis' old files again, and lack all writes since. So if no store has the
 * expected name, this file first looks for one that has imported or written the present dump or append-only files.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/crc32c.h"
#include "common/kv_assert.h"
#include "launcher.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/data_owner.h"
#include "port/fs.h"
#include "port/proc.h"

#define STOPPING "stopping\n"
/* How long a start waits for the lock, because its holder needs a moment to write its line, or to notice its signal. */
#define OWNER_WAIT_MS 1000
#define STOP_WAIT_MS 60000
#define LOOK_MS 5
#define REMOVE_TRIES 50

static const char *chosen; /* The data directory that choose() has selected. */
/* A data directory that knows the contents of this server's dump under another name, or NULL. */
static const char *copied_from;
/* The name of this server's separate dump if it has a separate data directory, or else NULL. */
static const char *own_dump_name;
static const char *temporary; /* The folder that contains a temporary data directory, or NULL. */
static const char
	*append_name; /* The line "APPENDDIRNAME/APPENDFILENAME", as the directives give these names. */
static int lock_fd = -1;

/*
 * Returns the data directory's name for this dbfilename. As in Redis, servers with different dumps have different data.
 */
static const char *
usual_name(void)
{
	const char *dump = options.dump_name.text;

	return strcmp(dump, "dump.rdb") == 0 || dump[0] == '\0' ? STORE_PREFIX
															: text_of(STORE_PREFIX "-%s", dump);
}

/* Returns the text that identifies this server: its port, or else a checksum of its socket's path. */
static const char *
server_id(void)
{
	const char *socket = options.socket.text;

	if (options.port.number == 0 && options.tls_port.number == 0)
		return text_of("%08" PRIx32, crc32c(0, socket, strlen(socket)));
	return options.port.number != 0 ? options.port.text : options.tls_port.text;
}

static const char *
owner_line(void)
{
	return text_of(" %-8s\n", server_id());
}

/* Returns `store` if it exists, or the name under which an interrupted reset has left it, or NULL. */
static const char *
path_of(const char *store)
{
	if (access(store, F_OK) == 0)
		return store;
	return access(reset_pending_name(store), F_OK) == 0 ? reset_pending_name(store) : NULL;
}

/*
 * Reads the lock file of `store`. REQUIRES that this process does not hold that lock, which closing the file would
 * release.
 */
static Status
read_owners(const char *store, const char **owners)
{
	KV_DEBUG_ASSERT(lock_fd < 0);
	return read_text(text_of("%s.lock", store), owners);
}

/* ---- a store that was made under another dbfilename */

Status
store_compare_append_name(const char *store, bool *differs)
{
	const char *recorded;

	KV_TRY(marker_read(store, MARKER_APPEND_NAME, &recorded));
	*differs = recorded[0] != '\0' && strcmp(recorded, append_name) != 0;
	return ST_OK;
}

/* With appendonly no, the default names say nothing about which server this is. */
Status
store_find_other_log(const char *store, const char **name)
{
	const char *recorded, *in_folder, *single;

	*name = NULL;
	KV_TRY(marker_read(store, MARKER_APPEND_NAME, &recorded));
	if (strchr(recorded, '/') == NULL || strcmp(recorded, append_name) == 0 ||
		(!options.appendonly.number && options.append_name.origin == NULL &&
		 options.append_dir.origin == NULL))
		return ST_OK;
	in_folder = text_of("%.*s", (int) strcspn(recorded, "\n"), recorded);
	single = strchr(in_folder, '/') + 1;
	if (fs_is_file(text_of("%s.manifest", in_folder)))
		*name = in_folder;
	else if (fs_is_file(single) && strcmp(single, options.append_name.text) != 0)
		*name = single;
	return ST_OK;
}

Status
store_record_append_name(const char *store)
{
	return options.appendonly.number ? marker_write(store, MARKER_APPEND_NAME, append_name) : ST_OK;
}

typedef struct Search {
	const char *dump_sum; /* The checksum of this server's dump, or NULL if there is no dump. */
	const char *own; /* A data directory that has the data of Redis' files, and that this server has used. */
	/* A data directory that has the data of Redis' files, and that only other servers have used. */
	const char *other;
	int others;
} Search;

/*
 * Sets *has if `store` has the data of this server's append-only files. The directory of a server with another port
 * counts only if it has imported them: servers that began with kvd may share a folder and the default name. Release 0.4
 * recorded no names.
 */
static Status
has_the_log(const char *store, const char *known, bool is_own, bool *has)
{
	const char *recorded, *rewritten;
	bool has_imported;

	KV_TRY(marker_read(store, MARKER_REWRITTEN, &rewritten));
	has_imported =
		redis_files_have_log(known) && (!marker_exists(store, MARKER_REWRITTEN) || rewritten[0] != '\0');
	KV_TRY(marker_read(store, MARKER_APPEND_NAME, &recorded));
	if (recorded[0] != '\0')
		*has = strcmp(recorded, append_name) == 0 && (is_own || has_imported);
	else
		*has = redis_files_have_log(known) ||
			   (is_own && !marker_exists(store, MARKER_MADE) && options.append_name.origin == NULL);
	*has &= options.appendonly.number != 0;
	return ST_OK;
}

/*
 * An FsListFn that adds `store` to a Search if it has the data of this server's files. A directory without a lock file
 * is one that an operator has moved away or copied, such as kvd-data.old. If the dump still exists under its earlier
 * name, this server's dump is only a copy, and does not count.
 */
static Status
look_at_store(void *search, const char *store)
{
	const char *known, *owners, *earlier_name;
	Search *s = search;
	bool is_own, has_data;

	if (!begins_with(store, STORE_PREFIX) || !fs_is_file(text_of("%s/kvd.control", store)))
		return ST_OK;
	KV_TRY(marker_read(store, MARKER_KNOWN_FILES, &known));
	KV_TRY(read_owners(store, &owners));
	if (owners[0] == '\0')
		return ST_OK;
	is_own = strstr(owners, owner_line()) != NULL;
	KV_TRY(has_the_log(store, known, is_own, &has_data));
	earlier_name = s->dump_sum != NULL ? redis_files_name(redis_files_without_log(known), s->dump_sum) : NULL;
	has_data |= earlier_name != NULL && !fs_is_file(earlier_name);
	if (earlier_name != NULL && !has_data)
		copied_from = text_of("%s", store);
	if (has_data && is_own) {
		s->own = text_of("%s", store);
	} else if (has_data) {
		s->other = text_of("%s", store);
		s->others++;
	}
	return ST_OK;
}

static Status
choose(void)
{
	Search s = { 0 };

	append_name = text_of("%s/%s\n", options.append_dir.text, options.append_name.text);
	chosen = usual_name();
	if (path_of(chosen) != NULL || path_of(text_of("%s-%s", chosen, server_id())) != NULL ||
		access(".", R_OK) != 0)
		return ST_OK;
	if (access(options.dump_name.text, R_OK) == 0 && fs_is_file(options.dump_name.text))
		KV_TRY(file_sum(options.dump_name.text, &s.dump_sum));
	KV_TRY(fs_list(".", look_at_store, &s));
	if (s.own == NULL && s.others > 1)
		return status_fail(ST_USAGE,
						   "several directories in %s have taken over these files of Redis, among them %s. "
						   "Rename the one of this server to %s",
						   absolute_path("."), s.other, chosen);
	chosen = s.own != NULL ? s.own : s.other != NULL ? s.other : chosen;
	return ST_OK;
}

Status
store_become_owner(void)
{
	const char *path;
	struct stat dir;

	KV_TRY(choose());
	path = path_of(chosen);
	return geteuid() == 0 && path != NULL && stat(path, &dir) == 0 ? data_owner_become(dir.st_uid, dir.st_gid)
																   : ST_OK;
}

/* ---- a server that is to keep nothing */

bool
store_is_unwanted(void)
{
	return options.save.origin != NULL && options.save.text[0] == '\0' && !options.appendonly.number;
}

bool
store_is_temporary(void)
{
	return store_is_unwanted() && access(".", W_OK) != 0 && access(usual_name(), F_OK) != 0;
}

/*
 * Removes the data directory if it is a temporary one. The removal is retried, because processes that were killed with
 * the launcher may still create a file.
 */
void
store_remove_if_temporary(void)
{
	for (int tries = 1; temporary != NULL && fs_remove_tree(temporary) != ST_OK; tries++) {
		if (tries == REMOVE_TRIES) {
			log_line("%s", status_detail());
			return;
		}
		clock_nap_us(100000);
	}
}

/*
 * Starts a process that removes the temporary data, because test fixtures end their server with SIGKILL. That process
 * waits for the end of a pipe that only the launcher writes.
 */
static Status
start_remover(void)
{
	static const int ignored[] = { SIGTERM, SIGINT, SIGQUIT, SIGHUP, SIGUSR1 };
	bool is_readable;
	int ends[2];
	pid_t child;
	char byte;

	KV_TRY(child_pipe(ends));
	KV_TRY(child_fork(&child));
	KV_TRY(fs_close(ends[child == 0]));
	if (child != 0)
		return ST_OK;
	for (size_t i = 0; i < sizeof ignored / sizeof *ignored; i++)
		proc_signal(ignored[i], SIG_IGN);
	proc_title("remover of temporary data");
	/* Close standard output and error, because their readers wait until all writers have gone. */
	(void) close(STDOUT_FILENO);
	(void) close(STDERR_FILENO);
	while (child_pipe_get(ends[0], &byte, 1) >= 0)
		child_poll(ends, &is_readable, 1, STOP_WAIT_MS);
	store_remove_if_temporary();
	child_exit(EXIT_SUCCESS);
}

/*
 * Creates a temporary folder for the data. /dev/shm is tried, too, because a container with a read-only root often has
 * only that.
 */
static Status
make_temporary(const char **store)
{
	const char *const temp_dirs[] = { getenv("TMPDIR"), "/tmp", "/dev/shm" };

	for (size_t i = 0; i < sizeof temp_dirs / sizeof *temp_dirs && temporary == NULL; i++)
		if (temp_dirs[i] != NULL && temp_dirs[i][0] == '/')
			temporary = mkdtemp(text_of("%s/kvd.XXXXXX", temp_dirs[i]));
	if (temporary == NULL)
		return status_fail_errno(
			ST_IO_ERROR,
			"kvd keeps its data in files, but user %ld can write neither to dir (%s) nor to a "
			"temporary directory. Set TMPDIR",
			fs_my_user(), absolute_path("."));
	*store = text_of("%s/" STORE_PREFIX, temporary);
	return start_remover();
}

/* ---- the lock. NAME.lock names the first server that has used the directory and the latest, and may say STOPPING */

static Status
try_lock(const char *store)
{
	const char *line = owner_line();
	uint64_t size;
	pid_t holder;
	Status st = child_lock_file(text_of("%s.lock", store), &lock_fd, &holder);

	if (st == ST_BUSY)
		return status_fail(st, "process %ld uses %s already: stop it, or give this server another dir",
						   (long) holder, absolute_path(store));
	if (st != ST_OK)
		return status_prefix(
			st, "kvd keeps all data on the disk, so user %ld has to be able to write to dir (%s)",
			fs_my_user(), absolute_path("."));
	KV_TRY(fs_size(lock_fd, &size));
	if (size == 0)
		KV_TRY(fs_pwrite(lock_fd, line, strlen(line), 0));
	KV_TRY(fs_pwrite(lock_fd, line, strlen(line), strlen(line)));
	return size > 2 * strlen(line) ? fs_truncate(lock_fd, 2 * strlen(line)) : ST_OK;
}

void
store_record_stop(void)
{
	if (lock_fd >= 0 && fs_pwrite(lock_fd, STOPPING, strlen(STOPPING), 2 * strlen(owner_line())) != ST_OK)
		log_line("%s", status_detail());
}

bool
store_is_locked(void)
{
	return lock_fd >= 0;
}

void
store_forget_lock(void)
{
	lock_fd = -1;
}

/*
 * Locks `store`, and waits for a holder that is stopping, because a script may start the next server as soon as it has
 * asked the last one to stop. Sets *is_others if the result is BUSY because of a different server.
 */
static Status
lock(const char *store, bool *is_others)
{
	uint64_t began_ms = clock_mono_ms();
	const void *checkpoint = text_checkpoint();
	const char *owners;
	Status st;

	*is_others = false;
	while ((st = try_lock(store)) == ST_BUSY && children_stop_signal() == 0) {
		bool is_stopping;

		KV_TRY(read_owners(store, &owners));
		is_stopping = strstr(owners, STOPPING) != NULL;
		*is_others = !is_stopping && owners[0] != '\0' && strstr(owners, owner_line()) == NULL;
		if (*is_others || clock_mono_ms() - began_ms >= (is_stopping ? STOP_WAIT_MS : OWNER_WAIT_MS))
			break;
		text_release(checkpoint);
		children_await(-1, LOOK_MS);
	}
	return st;
}

const char *
store_own_dump_name(void)
{
	return own_dump_name;
}

const char *
store_name_with_id(const char *name)
{
	const char *ending = strrchr(name, '.');
	int stem = (int) (ending != NULL ? (size_t) (ending - name) : strlen(name));

	return text_of("%.*s-%s%s", stem, name, server_id(), name + stem);
}

/*
 * Chooses a data directory and locks it. A server that finds the usual directory in use gets one of its own, unless its
 * data may be in the usual one.
 */
Status
store_lock(const char **store)
{
	const char *usual = usual_name(), *own = text_of("%s-%s", usual, server_id());
	bool is_others;
	Status st;

	if (strcmp(chosen, usual) != 0) {
		*store = chosen;
		st = lock(chosen, &is_others);
		if (!is_others)
			return st;
	}
	if (store_is_temporary())
		return make_temporary(store);
	if (copied_from != NULL)
		log_line("%s is a copy of the dump of %s, which may have later writes. To use that directory "
				 "instead, stop the server, move %s away, and rename %s to it. " RESET_ADVICE,
				 options.dump_name.text, copied_from, usual, copied_from);
	if (path_of(own) == NULL) {
		*store = usual;
		st = lock(usual, &is_others);
		if (!is_others)
			return st;
		log_line("another server uses %s, so this one keeps its data in %s", usual, own);
	}
	*store = own;
	own_dump_name = store_name_with_id(options.dump_name.text);
	return lock(own, &is_others);
}

/* ---- the lock for a reset */

static Status
check_unlocked(const char *path)
{
	pid_t holder;
	int fd;
	Status st = child_lock_file_to_read(path, &fd, &holder);

	if (st == ST_BUSY)
		return status_fail(st, "process %ld runs a server in %s: stop it first", (long) holder,
						   absolute_path("."));
	return st == ST_OK ? fs_close(fd) : st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Waits briefly until no process locks the file `path`, and longer if the file says that its launcher is stopping.
 * Returns BUSY if it stays locked.
 */
static Status
await_unlocked(const char *path, bool is_launchers)
{
	uint64_t began_ms = clock_mono_ms();
	const void *checkpoint = text_checkpoint();
	const char *owners = "";

	while (check_unlocked(path) == ST_BUSY && children_stop_signal() == 0) {
		if (is_launchers)
			KV_TRY(read_text(path, &owners));
		if (clock_mono_ms() - began_ms >= (strstr(owners, STOPPING) != NULL ? STOP_WAIT_MS : OWNER_WAIT_MS))
			break;
		text_release(checkpoint);
		children_await(-1, LOOK_MS);
	}
	return check_unlocked(path);
}

/*
 * An FsListFn that returns BUSY if a server uses the data directory `name`. A plain kvd -D holds only kvd.lock inside
 * it.
 */
static Status
check_store_is_idle(void *unused, const char *name)
{
	(void) unused;
	if (!begins_with(name, STORE_PREFIX) || fs_is_file(name))
		return ST_OK;
	KV_TRY(await_unlocked(text_of("%s.lock", name), true));
	return await_unlocked(text_of("%s/kvd.lock", name), false);
}

/*
 * A data directory with an unusual name is refused. A start finds it by the files that a reset removes, so it would
 * miss the new one.
 */
Status
store_lock_folder(const char **store)
{
	const char *usual = usual_name(), *own = text_of("%s-%s", usual, server_id());
	bool is_others;

	KV_TRY(fs_list(".", check_store_is_idle, NULL));
	if (strcmp(chosen, usual) != 0)
		return status_fail(
			ST_USAGE,
			"the data of this server is in %s, which was made for another dbfilename. Rename it to %s",
			absolute_path(chosen), usual);
	*store = path_of(own) != NULL ? own : usual;
	if (*store == own)
		own_dump_name = store_name_with_id(options.dump_name.text);
	KV_TRY(lock(*store, &is_others));
	store_record_stop();
	return ST_OK;
}
