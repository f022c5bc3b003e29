/*
 * store.c - makes the data directory, imports Redis' files into it, and prepares it for each start.
 *
 * An import fills NAME.importing, which is renamed when it is complete. So NAME never has a part of the data.
 */
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/integer.h"
#include "launcher.h"
#include "port/config_files.h"
#include "port/fs.h"

/* A shorter import is over before a probe gives up, and a client that waits for the port would only get LOADING. */
#define LONG_IMPORT_BYTES (4 * MB)
/* An import flushes after this part of its files' size, or after so much log. The log is its only other space. */
#define IMPORT_FLUSH_PART 4
#define IMPORT_FLUSH_LEAST (4 * MB)
#define IMPORT_FLUSH_MOST (256 * MB)

/* Whatever the environment and kvd.conf say. */
static Status
start_without_other_protocols(const char *store, Words settings)
{
	static const char *const closed[] = { "http_port", "redis_port", "etcd_port" };

	for (size_t i = 0; i < sizeof closed / sizeof *closed; i++)
		words_set(&settings, closed[i], "0");
	words_set(&settings, "spare_backends", "0");
	words_set(&settings, "log_level", "warning");
	return server_start(store, &settings);
}

static Status
start_private_server(const char *store, Words settings)
{
	words_set(&settings, "listen_addresses", "");
	words_set(&settings, "unix_socket_redis", "");
	return start_without_other_protocols(store, settings);
}

Status
store_choose_defaults(const char *store, Words *settings)
{
	bool is_old;

	KV_TRY(store_is_old(store, &is_old));
	if (!is_old)
		words_set(settings, "small_defaults", "on");
	return ST_OK;
}

Status
store_start_private_server(const char *store)
{
	Words settings = { 0 };

	KV_TRY(store_choose_defaults(store, &settings));
	return start_private_server(store, settings);
}

/* Nobody reads the past of an import, so its server keeps none. */
static Words
with_import_settings(Words settings, const char *files)
{
	uint64_t flush =
		min_u64(max_u64(redis_files_bytes(files) / IMPORT_FLUSH_PART, IMPORT_FLUSH_LEAST), IMPORT_FLUSH_MOST);

	words_set(&settings, "small_defaults", "on");
	words_set(&settings, "history_max_size", "1MB");
	words_set(&settings, "snapshot_retention", "1s");
	words_set(&settings, "memtable_flush_size", text_of("%" PRIu64 "B", flush));
	return settings;
}

/* Like a Redis that loads, it takes logins and INFO. So the passwords have to be there first. */
static Status
start_loading_server(const char *store, const Words *settings, const char *files)
{
	if (accounts_need_applying(store)) {
		KV_TRY(start_private_server(store, with_import_settings((Words){ 0 }, files)));
		KV_TRY(server_stop(apply_only_accounts(store)));
	}
	launcher->is_loading = true;
	return start_without_other_protocols(store, with_import_settings(*settings, files));
}

static Status
run_import(const char *store, const char *source)
{
	Words command = { { "kvctl", "-D", store, "--timeout", "10min", "import", absolute_path(source) }, 7 };
	Status st;

	log_line("importing %s; %s", absolute_path(source),
			 launcher->is_loading ? "clients get LOADING meanwhile" : "the port opens after that");
	if (options.skip_unsupported.number)
		words_add(&command, "--skip-unsupported");
	if (!options.checks_sum.number)
		words_add(&command, "--ignore-checksum");
	if (options.appendonly.number && !options.takes_truncated.number)
		words_add(&command, "--refuse-truncated");
	if (options.appendonly.number && options.corrupt_tail.number > 0)
		words_add(&command, text_of("--corrupt-tail=%" PRId64 "B", options.corrupt_tail.number));
	st = children_run(&command);
	if (st == ST_OK) /* so that the next server need not replay the import */
		return children_run(&(Words){ { "kvctl", "-D", store, "--timeout", "10min", "checkpoint" }, 6 });
	return status_prefix(st, "cannot import %s. Redis' files are unchanged, and the next start tries again",
						 source);
}

Status
store_is_old(const char *store, bool *is_old)
{
	const char *made;

	KV_TRY(mark_read(store, MARK_MADE, &made));
	*is_old = made[0] == '\0' || strncmp(made, "0.4 ", strlen("0.4 ")) == 0;
	return ST_OK;
}

static Status
note_origin(const char *store, const char *version, const char *files)
{
	return mark_write(store, MARK_MADE, text_of("%s %s\n", version, redis_files_servers(files)));
}

static Status
fill(const char *store, const char *source, const char *files, const Words *settings)
{
	const char *now, *changed;

	KV_TRY(source != NULL && redis_files_bytes(files) >= LONG_IMPORT_BYTES
			   ? start_loading_server(store, settings, files)
			   : start_private_server(store, with_import_settings((Words){ 0 }, files)));
	if (source != NULL)
		KV_TRY(run_import(store, source));
	KV_TRY(mark_write(store, MARK_KNOWN_FILES, files));
	KV_TRY(note_origin(store, KVD_VERSION, files));
	KV_TRY(redis_files_list(&now));
	changed = redis_files_changed(files, now);
	if (changed != NULL)
		return status_fail(ST_BUSY, "%s has changed during the import: stop Redis, and start again",
						   absolute_path(changed));
	return ST_OK;
}

static Status
import(const char *store, const char *source, const char *files, const Words *settings)
{
	const char *unfinished = text_of("%s.importing", store), *cause;
	Status st;

	if (access(store, F_OK) == 0 && fs_rmdir(store) != ST_OK)
		return status_prefix(ST_USAGE, "the import makes %s itself, so move it away", absolute_path(store));
	st = server_stop(fill(unfinished, source, files, settings));
	launcher->is_loading = false;
	if (st != ST_OK) {
		cause = text_of("%s", status_detail());
		if (fs_remove_tree(unfinished) != ST_OK)
			log_line("%s", status_detail());
		return status_fail(st, "%s", cause);
	}
	KV_TRY(fs_rename(unfinished, store));
	KV_TRY(fs_sync_dir(dirname(text_of("%s", store))));
	log_line("the import is complete, and Redis' files are unchanged%s",
			 redis_files_have_log(files)
				 ? ". Its append-only files get no further writes, so back up the dump"
				 : "");
	return ST_OK;
}

/* *has_dump: the store has the data of the dump, or there is none of either. */
static Status
create(const char *store, const Words *settings, bool *has_dump)
{
	const char *files, *source = NULL;

	KV_TRY(fs_remove_tree(text_of("%s.importing", store)));
	KV_TRY(redis_files_list(&files));
	if (files[0] != '\0')
		KV_TRY(redis_files_choose(&source));
	*has_dump = files[0] == '\0' || source == options.dump_name.text;
	if (files[0] != '\0')
		return import(store, source, files, settings);
	KV_TRY(children_run(&(Words){ { "kvd", "-D", store, "--init-only", "-c", "small_defaults=on" }, 6 }));
	return note_origin(store, KVD_VERSION, files);
}

static Status
check_redis_files(const char *store, const char *files)
{
	const char *known, *changed;

	KV_TRY(mark_read(store, MARK_KNOWN_FILES, &known));
	changed = redis_files_changed(known, files);
	if (changed == NULL)
		return ST_OK;
	return status_fail(
		ST_USAGE,
		"%s is new or has changed since kvd last saw it, so it and %s may each have writes that the "
		"other lacks. To keep kvd's data, move Redis' files away. To import Redis' data instead, or "
		"a dump that you have put back, move %s away",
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
	st = directives_update_settings(store, &text);
	if (st == ST_OK && !slice_eq(slice_buf(&text), slice_str(before)))
		st = fs_replace_file(path, text.data, text.len);
	buf_free(&text);
	return st;
}

/*
 * Two servers would replace each other's dumps. The second one imports the common dump if it has none, as Redis does.
 */
static void
take_own_dump_name(void)
{
	const char *name = store_own_dump_name();

	if (name == NULL || options.dump_name.text == name)
		return;
	log_line("another server has the name %s, so the dump of this one is %s", options.dump_name.text, name);
	options.dump_name.text = options.dump_name.shown = name;
}

/* These only serve later starts, so a full disk does not stop this one. */
static void
update_marks(const char *store, const char *files)
{
	if ((!mark_exists(store, MARK_MADE) && note_origin(store, "0.4", files) != ST_OK) ||
		store_note_append_name(store) != ST_OK || dump_job_tidy(store) != ST_OK)
		log_line("%s", status_detail());
}

Status
store_prepare(const char *store, const Words *settings)
{
	const char *files;
	bool exists, is_old, is_fresh = false;

	KV_TRY(fs_exists(text_of("%s/kvd.control", store), &exists));
	if (store_own_dump_name() != NULL && (exists || fs_is_file(store_own_dump_name())))
		take_own_dump_name();
	KV_TRY(directives_publish());
	if (!exists)
		KV_TRY(create(store, settings, &is_fresh));
	take_own_dump_name();
	KV_TRY(redis_files_list(&files));
	KV_TRY(check_redis_files(store, files));
	update_marks(store, files);
	KV_TRY(dump_file_check(store, files, is_fresh));
	KV_TRY(store_is_old(store, &is_old));
	if (is_old)
		log_line("kvd 0.4 has made this data directory, so it keeps its longer history, unless kvd.conf has "
				 "small_defaults = on");
	if (apply_is_needed(store)) {
		KV_TRY(store_start_private_server(store));
		KV_TRY(server_stop(apply_options(store)));
	}
	return write_settings(store);
}
