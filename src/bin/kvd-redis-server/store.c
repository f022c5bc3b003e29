/*
 * store.c - chooses, locks and makes the data directory, and imports Redis' files into it.
 *
 * An import fills NAME.importing, which is renamed when it is complete. So NAME never has a part of the data.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/crc32c.h"
#include "launcher.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "port/data_owner.h"
#include "port/fs.h"

#define IMPORTED_FILE "redis-server.imported" /* redis_files_list() at the import */
#define OWNER_WAIT_MS 1000

/* As in Redis, servers with different dumps have different data. */
const char *
store_usual_name(void)
{
	const char *dump = options.dump_name.text;

	return strcmp(dump, "dump.rdb") == 0 || dump[0] == '\0' ? "kvd-data" : text_of("kvd-data-%s", dump);
}

Status
store_become_owner(void)
{
	struct stat dir;

	return geteuid() == 0 && stat(store_usual_name(), &dir) == 0 ? data_owner_become(dir.st_uid, dir.st_gid)
																 : ST_OK;
}

/* A missing file is empty. */
static Status
read_text(const char *path, const char **text)
{
	char *bytes;
	size_t len;
	Status st = fs_read_file(path, (size_t) CONFIG_FILE_MAX, &bytes, &len);

	*text = "";
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	*text = text_of("%s", bytes);
	free(bytes);
	return ST_OK;
}

/* ---- several servers in one folder */

/* Its port, or a checksum of its socket's path. */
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

/* NAME.lock stays open. Its two lines name the first server that has used the directory, and the latest. */
static Status
lock(const char *store)
{
	const char *line = owner_line();
	uint64_t size;
	pid_t holder;
	int fd;
	Status st = child_lock_file(text_of("%s.lock", store), &fd, &holder);

	if (st == ST_BUSY)
		return status_fail(st, "process %ld uses %s already: stop it, or give this server another dir",
						   (long) holder, absolute_path(store));
	if (st != ST_OK)
		return status_prefix(
			st, "kvd keeps all data on the disk, so user %ld has to be able to write to dir (%s)",
			fs_my_user(), absolute_path("."));
	KV_TRY(fs_size(fd, &size));
	return fs_pwrite(fd, line, strlen(line), size == 0 ? 0 : strlen(line));
}

/* A server that finds the usual directory in use gets one of its own, unless its data may be in the usual one. */
Status
store_lock(const char **store)
{
	const char *own = text_of("%s-%s", store_usual_name(), server_id()), *owners = "";
	Status st;

	*store = access(own, F_OK) == 0 ? own : store_usual_name();
	st = lock(*store);
	if (st != ST_BUSY || *store == own)
		return st;
	for (int ms = 0; owners[0] == '\0' && ms < OWNER_WAIT_MS; ms++) {
		clock_nap_us(1000);
		KV_TRY(read_text(text_of("%s.lock", *store), &owners));
	}
	if (owners[0] == '\0' || strstr(owners, owner_line()) != NULL)
		return st;
	log_line("another server uses %s, so this one keeps its data in %s", *store, own);
	*store = own;
	return lock(own);
}

/* ---- a start */

/* No client can reach it, whatever the environment and kvd.conf say. */
static Status
start_private_server(const char *store)
{
	static const char *const closed[] = { "http_port", "redis_port", "etcd_port" };
	Words settings = { 0 };

	words_set(&settings, "listen_addresses", "");
	words_set(&settings, "unix_socket_redis", "");
	for (size_t i = 0; i < sizeof closed / sizeof *closed; i++)
		words_set(&settings, closed[i], "0");
	words_set(&settings, "spare_backends", "0");
	words_set(&settings, "log_level", "warning");
	return server_start(store, &settings);
}

static Status
find_change(const char *store, const char **changed)
{
	const char *before;
	Buf now = { 0 };
	Status st;

	KV_TRY(read_text(text_of("%s/" IMPORTED_FILE, store), &before));
	st = redis_files_list(&now);
	*changed = redis_files_changed(before, slice_buf(&now));
	buf_free(&now);
	return st;
}

static Status
run_import(const char *store, const char *source)
{
	Words command = { { "kvctl", "-D", store, "--timeout", "10min", "import", absolute_path(source) }, 7 };
	Status st;

	log_line("importing %s; the port opens after that", absolute_path(source));
	if (options.skip_unsupported.number)
		words_add(&command, "--skip-unsupported");
	st = children_run(&command);
	if (st == ST_OK) /* so that the next server need not replay the import */
		return children_run(&(Words){ { "kvctl", "-D", store, "--timeout", "10min", "checkpoint" }, 6 });
	return status_prefix(
		st,
		"cannot import %s. Redis' files are unchanged, and the next start tries again. If the log lists keys "
		"that kvd cannot take, --kvd-skip-unsupported yes leaves them out",
		source);
}

static Status
fill(const char *store, const char *source, Slice files)
{
	const char *changed;

	KV_TRY(start_private_server(store));
	if (source != NULL)
		KV_TRY(run_import(store, source));
	KV_TRY(fs_replace_file(text_of("%s/" IMPORTED_FILE, store), files.data, files.len));
	KV_TRY(find_change(store, &changed));
	if (changed != NULL)
		return status_fail(ST_BUSY, "%s has changed during the import: stop Redis, and start again",
						   absolute_path(changed));
	return ST_OK;
}

static Status
import(const char *store, const char *unfinished, Slice files)
{
	const char *source = NULL, *cause;
	Status st;

	KV_TRY(redis_files_choose(&source));
	if (access(store, F_OK) == 0 && fs_rmdir(store) != ST_OK)
		return status_prefix(ST_USAGE, "the import makes %s itself, so move it away", absolute_path(store));
	st = server_stop(fill(unfinished, source, files));
	if (st != ST_OK) {
		cause = text_of("%s", status_detail());
		if (fs_remove_tree(unfinished) != ST_OK)
			log_line("%s", status_detail());
		return status_fail(st, "%s", cause);
	}
	KV_TRY(fs_rename(unfinished, store));
	KV_TRY(fs_sync_dir("."));
	log_line("the import is complete. Redis' files are unchanged, and will not get any new write");
	return ST_OK;
}

static Status
create(const char *store)
{
	const char *unfinished = text_of("%s.importing", store);
	Buf files = { 0 };
	Status st;

	KV_TRY(fs_remove_tree(unfinished));
	st = redis_files_list(&files);
	if (st == ST_OK && files.len > 0)
		st = import(store, unfinished, slice_buf(&files));
	else if (st == ST_OK)
		st = children_run(&(Words){ { "kvd", "-D", store, "--init-only" }, 4 });
	buf_free(&files);
	return st;
}

static Status
check_redis_files(const char *store)
{
	const char *changed;

	KV_TRY(find_change(store, &changed));
	if (changed == NULL)
		return ST_OK;
	return status_fail(
		ST_USAGE,
		"%s is new or has changed since kvd made %s, so each may have writes that the other lacks. To keep "
		"kvd's data, move Redis' files away. To import Redis' data instead, move %s away",
		changed, absolute_path(store), store);
}

/* On kvd's command line these would override CONFIG SET. An unchanged file is not written: the disk may be full. */
static Status
write_settings(const char *store)
{
	const char *path = text_of("%s/" CONFIG_AUTO_FILE, store), *before;
	Buf text = { 0 };
	Status st;

	KV_TRY(read_text(path, &before));
	KV_TRY(config_auto_text(slice_str(before), "cache_counts_as_redis",
							options.maxmemory.number > 0 && options.policy.number ? "on" : NULL, &text));
	st = directives_update_settings(&text);
	if (st == ST_OK && !slice_eq(slice_buf(&text), slice_str(before)))
		st = fs_replace_file(path, text.data, text.len);
	buf_free(&text);
	return st;
}

Status
store_prepare(const char *store)
{
	bool exists;

	KV_TRY(fs_exists(text_of("%s/kvd.control", store), &exists));
	KV_TRY(exists ? check_redis_files(store) : create(store));
	if (apply_is_needed(store)) {
		KV_TRY(start_private_server(store));
		KV_TRY(server_stop(apply_options(store)));
	}
	return write_settings(store);
}
