/*
 * restore.c - kvd --restore: a backup becomes a new data directory.
 *
 * A half-restored directory must never serve clients. So a *marker* file is written first, and kvd.control, which makes
 * it a data directory, last. The *jump* raises the versions above all that the old cluster may have given to clients,
 * so that a version which a client remembers cannot match a new write.
 *
 * Offline. First all that can be seen without reading tables is checked; then, in this order:
 *   marker; tables copied and checked; tables and log installed; the log replayed into tables; the jump
 *   (jump.c); this node alone in its configuration; kvd.control; marker away.
 * Cut off anywhere, the directory has the marker and no kvd.control: a start is refused, and the same command begins
 * again.
 *
 * The directory gets a new cluster id, so that old nodes which still run do not take it for a member.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "backend/shards.h"
#include "backup/set.h"
#include "backup/target.h"
#include "backup/timepoint.h"
#include "common/address_secret.h"
#include "common/config.h"
#include "common/escape.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "port/fs.h"
#include "port/proc.h"
#include "postmaster_internal.h"
#include "replication/claim.h"
#include "replication/fetch.h"
#include "replication/votefile.h"
#include "storage/cluster_settings.h"
#include "storage/kvstore.h"
#include "storage/linked_copy.h"

#define PIECE 1048576
#define CACHE (16 * MB)

static struct {
	Repo repo;
	Target from;
	/* The contents of the new directory's kvd.control. */
	Control control;
	Lsn jump;
	/* The value of --lsn, or 0 if it was not given. */
	uint64_t below_version;
	/* Print the hash of all contents. */
	bool hash;
	/* The shard is restored by itself, and never meets other shards. */
	bool apart;
	/* Link the backup's files instead of copying them (storage/linked_copy.h). */
	bool links;
	/* The prefix of the keys that will be read from a linked copy. */
	Buf prefix;
} todo;

/* ---- the progress display */

typedef struct Told {
	const char *what;
	uint64_t done, of, told_ns;
	bool shown;
} Told;

static void
tell_begin(Told *t, const char *what, uint64_t of)
{
	*t = (Told){ .what = what, .of = of, .shown = proc_is_terminal(2) };
}

static Status
tell(void *arg, uint64_t bytes)
{
	Told *t = arg;
	uint64_t now;

	t->done += bytes;
	if (!t->shown || (now = clock_mono_ns()) - t->told_ns < UINT64_C(200000000))
		return ST_OK;
	t->told_ns = now;
	fprintf(stderr, "\r%s: %" PRIu64 " of %" PRIu64 " MB\033[K", t->what, t->done >> 20, t->of >> 20);
	return ST_OK;
}

static void
tell_end(const Told *t)
{
	if (t->shown)
		fputs("\r\033[K", stderr);
}

/* ---- before anything is written */

Status
restore_pending(void)
{
	int fd;
	Status st = fs_open(RESTORE_MARKER, FS_READ, &fd);

	if (st == ST_NOT_FOUND)
		return ST_OK;
	KV_TRY(st);
	KV_TRY(fs_close(fd));
	return status_fail(
		ST_BUSY, "a restore into this directory was interrupted or refused: run kvd --restore again, or "
				 "--import-etcd if it was an import, or remove the directory");
}

static Status
check_space(int64_t reserve)
{
	uint64_t left, needed = (todo.links ? 0 : todo.from.backup.bytes) +
							(todo.from.end.at - todo.from.backup.flushed) * 2 + (uint64_t) reserve;

	KV_TRY(fs_free_space(".", &left));
	if (left >= needed)
		return ST_OK;
	return status_fail(ST_NO_SPACE,
					   "the backup does not fit here: %" PRIu64 " MB are free, %" PRIu64 " MB are needed",
					   left >> 20, (needed + 0xfffff) >> 20);
}

static Status
damaged(const char *why)
{
	return status_fail(
		ST_CORRUPT,
		"nothing was restored: %s. Other backups may be intact: kvctl backup FOLDER --list shows "
		"them, --backup ID restores one",
		why);
}

/*
 * Refuses a backup folder that is divided among shards. The error names the options for the last state before there
 * were shards, whose backups may be the only complete ones.
 */
static Status
check_undivided(const char *repo)
{
	char why[STATUS_DETAIL_MAX];
	Buf options = { 0 };
	Status st = repo_undivided(repo);

	if (st != ST_USAGE)
		return st;
	snprintf(why, sizeof why, "%s", status_detail());
	if (repo_advice(repo, &options) == ST_OK && options.len > 0)
		st = status_fail(ST_USAGE, "%s. For the last state from before there were shards, add %.*s", why,
						 (int) options.len, (const char *) options.data);
	else
		st = status_fail(ST_USAGE, "%s", why);
	buf_free(&options);
	return st;
}

Status
restore_check(const char *repo, const Wish *wish)
{
	const Backup *b = &todo.from.backup;
	char timepoint[TIMEPOINT_TEXT], why[STATUS_DETAIL_MAX];
	bool newest = wish->backup == NULL && wish->time_ms == 0 && wish->lsn == 0;
	Status st;

	todo.below_version = wish->lsn;
	todo.apart = wish->apart || wish->anyway;
	KV_TRY(repo_open(&todo.repo, repo));
	todo.links = wish->link_for != NULL && backup_can_link(&todo.repo);
	if (todo.links)
		KV_TRY(unescape(&todo.prefix, wish->link_for, strlen(wish->link_for)));
	if (newest)
		KV_TRY(check_undivided(repo));
	KV_TRY(target_find(&todo.repo, wish, &todo.from));
	/* disk_reserve is not known before the settings are read. */
	KV_TRY(check_space(0));
	timepoint_text_exact(todo.from.until_ms, timepoint);
	printf("restoring everything that was written up to %s, log position %" PRIu64 "\n", timepoint,
		   todo.from.end.at);
	printf("from backup %s, %" PRIu64 " MB in %zu files, and %" PRIu64 " MB of log\n", b->id, b->bytes >> 20,
		   b->nfiles, (todo.from.end.at - b->flushed) >> 20);
	fputs(address_hide(todo.from.remarks), stdout);
	fflush(stdout);
	if (todo.from.clock_was_set)
		fputs("kvd: warning: the server's clocks were set later. This is the state at which they showed "
			  "that time, even if they were wrong\n",
			  stderr);
	if (newest && address_hide_in_status(archive_check_whole(&todo.repo, &todo.from.index, b->end)) != ST_OK)
		fprintf(stderr, "kvd: warning: %s\n", status_detail());
	st = backup_check_frame(&todo.repo, b);
	if (st != ST_CORRUPT)
		return st == ST_OK ? ST_OK : status_prefix(st, "nothing was restored");
	snprintf(why, sizeof why, "%s", status_detail());
	return damaged(why);
}

/* ---- stage 1: files */

/* Copies the backup's files into FETCH_INCOMING and verifies their checksums in the same pass, or only links them. */
static Status
copy_files(void)
{
	BackupProgress progress = { .step = tell };
	Told told;
	Status st;

	tell_begin(&told, "copying", todo.from.backup.bytes);
	progress.arg = &told;
	KV_TRY(fs_mkdir(FETCH_INCOMING));
	st = (todo.links ? backup_link : backup_unpack)(&todo.repo, &todo.from.backup, FETCH_INCOMING, &progress);
	tell_end(&told);
	KV_TRY(st);
	puts(todo.links ? "linked: this directory is only for reading some keys, and needs the backup's files"
					: "copied and checked: every byte is as it was written");
	fflush(stdout);
	return ST_OK;
}

static Status
install_tables(void)
{
	TransferPlan plan;
	TransferList *list;
	Status st;

	KV_TRY(transfer_plan(&plan));
	KV_TRY(transfer_list_read(FETCH_INCOMING, &list));
	st = transfer_install(&plan, list, FETCH_INCOMING);
	transfer_list_free(list);
	KV_TRY(st);
	return fs_remove_dir(FETCH_INCOMING);
}

/*
 * Copies the backup's log records up to the restore point. They are written in batches, so that the log files are not
 * opened for each record.
 */
static Status
import_records(LogChain *chain)
{
	Buf piece = { 0 };
	Lsn at = chain->now.at;
	WalRecord r;
	Slice raw;
	Status st = ST_OK;

	while (st == ST_OK && chain->now.at < todo.from.end.at) {
		st = log_chain_next(chain, &r, &raw);
		if (st == ST_OK)
			st = buf_append_slice(&piece, raw);
		if (st == ST_OK && (piece.len >= PIECE || chain->now.at >= todo.from.end.at)) {
			st = wal_import(&todo.control, at, slice_buf(&piece));
			at += piece.len;
			buf_clear(&piece);
		}
	}
	buf_free(&piece);
	return st;
}

static Status
copy_log(void)
{
	LogChain chain;
	Status st;

	KV_TRY(log_chain_open(&chain, &todo.repo, &todo.from.backup, &todo.from.index));
	st = import_records(&chain);
	log_chain_close(&chain);
	KV_TRY(st);
	return wal_import_end(&todo.control, todo.from.backup.flushed, todo.from.end.at);
}

/* ---- stages that open the engine */

/* Prints the hash of all contents, which is the one that replicas compare at this log position (rule C7). */
static Status
tell_hash(void)
{
	uint64_t hash, entries;

	KV_TRY(kvstore_hash_all(&hash, &entries));
	printf("contents: hash %016" PRIx64 ", %" PRIu64 " entries\n", hash, entries);
	fflush(stdout);
	return ST_OK;
}

static Status
check_replayed(void)
{
	if (kvstore_applied() != todo.from.end.at)
		return status_fail(ST_CORRUPT, "the log ends at %" PRIu64 " instead of %" PRIu64, kvstore_applied(),
						   todo.from.end.at);
	return todo.hash ? tell_hash() : ST_OK;
}

/*
 * Refuses --lsn if the restored shard's versions are not log positions, which only the restored store knows. A drill is
 * exempt, because it does mean a position.
 */
static Status
check_versions(void)
{
	Lsn last = todo.from.end.at - 1;

	if (todo.below_version == 0 || todo.hash || shard_version(last) == last)
		return ST_OK;
	return status_fail(ST_USAGE,
					   "this shard had received keys by then, so its versions are no log positions, and "
					   "--lsn cannot find one. Use --time, with the time that kvctl history shows");
}

/* Begins a new log at the raised position. If the data belongs to a cluster, this node becomes its only member. */
static Status
begin_again(void *arg)
{
	MembershipAt now, before;
	WalRecovery log;
	Vote vote;
	bool has_settings;
	Status st;

	(void) arg;
	KV_TRY(votefile_read(todo.control.node_incarnation, &vote));
	KV_TRY(shmem_create(&todo.control));
	procslot_attach(PROC_REPLAY, PROC_REPLAY);
	KV_TRY(wal_restart_without(todo.jump));
	KV_TRY(kvstore_open());
	KV_TRY(check_versions());
	/* Settings that need a restart hold from the first start on. */
	KV_TRY(cluster_settings_save(&has_settings));
	if (todo.links)
		KV_TRY(linked_copy_verify(slice_buf(&todo.prefix)));
	if (todo.apart && shard_number() != 0)
		KV_TRY(initdir_make_marker(SHARDS_APART_FILE));
	if (shard_number() != 0)
		KV_TRY(initdir_make_marker(CLAIM_RESTORED_FILE));
	KV_TRY(kvstore_recover(false));
	kvstore_recovered(&log);
	st = membership_at_start(&now, &before);
	return st == ST_NOT_FOUND ? ST_OK
		   : st != ST_OK      ? st
							  : alone_begin(&todo.control, &log, &vote, &now.members);
}

/* ---- the whole restore */

static Status
make_control(void)
{
	uint64_t now = clock_wall_ms(),
			 since = now > todo.from.backup.done_ms ? (now - todo.from.backup.done_ms) / 1000 : 0;
	uint64_t segment = todo.from.backup.control.wal_segment_size;
	const ArchiveIndex *x = &todo.from.index;
	Backup newest;
	Lsn known;

	KV_TRY(control_make(&todo.control, (uint32_t) segment));
	todo.control.crc_seed = todo.from.backup.control.crc_seed;
	KV_TRY(repo_find(&todo.repo, NULL, &newest));
	known = x->n > 0 && x->files[x->n - 1].end > newest.end ? x->files[x->n - 1].end : newest.end;
	backup_free(&newest);
	return jump_target(&todo.control, known, since, &todo.jump);
}

const char *
restore_start_options(void)
{
	static char text[80];
	ConfigItem port;

	config_item(config_find("port"), &port);
	if (port.source != SOURCE_COMMAND_LINE)
		return "";
	snprintf(text, sizeof text, " -p %d  # to keep this port, set it in kvd.conf", (int) config.port);
	return text;
}

/*
 * Prints the operator's next steps. kvctl setup brings the settings, starts the node and has the others join, so it
 * leaves fewer steps.
 */
static void
tell_what_next(const char *shown)
{
	bool by_setup;

	printf("restored into %s, as a new cluster of one node.\n", shown);
	if (fs_exists(CONFIG_SETUP_DIR, &by_setup) != ST_OK || !by_setup)
		printf(
			"  start it:         kvctl start -D %s%s\n"
			"  look at the data: kvctl -D %s count; kvctl -D %s get KEY\n"
			"  settings:         a backup has only the cluster's. Compare %s/kvd.conf with the old server's "
			"(port, addresses)\n"
			"  other nodes:      they join with empty directories: kvctl cluster add (doc/backup.md)\n",
			shown, restore_start_options(), shown, shown, shown);
	/* A shard takes the users of the others, and the backup folder of its set continues. */
	if (todo.apart || !fs_is_file(CLAIM_RESTORED_FILE))
		printf(
			"  users:            passwords and permissions are as they were then, so repeat later changes\n"
			"  backups:          name a new folder now, also in cron jobs and archive services: the old one "
			"takes none of this cluster\n");
	printf("Stop the old server before clients use this one: from now on the two differ.\n");
}

static void
tell_about_shard(void)
{
	int fd;

	if (todo.apart)
		return;
	if (fs_open(CLAIM_RESTORED_FILE, FS_READ, &fd) != ST_OK || fs_close(fd) != ST_OK) {
		if (todo.from.backup.shard > FIRST_SHARD)
			printf("warning: this server was no shard at that moment, so it has none of the shards' keys. "
				   "Start the others without it.\n");
		else
			printf(
				"If it got shards after that moment, stop them, too: this server has all keys again. To keep "
				"them, start it and run kvctl shard rejoin before any client connects (doc/recovery.md).\n");
		return;
	}
	printf("This is one of several shards. It serves nothing while its original runs, and replaces an "
		   "original that has stopped.\n"
		   "It takes writes once the other shards have answered. If their users and limits are newer, they "
		   "apply. If you restore all shards, repeat later changes of passwords and permissions.\n"
		   "  all shards restored:       give backup jobs and archive services a new folder, because the old "
		   "one "
		   "refuses them\n"
		   "  only to look at it:        restore it with --apart\n"
		   "  all shards on other hosts: set shard_addresses on each (doc/reference/shard-recovery.md)\n");
}

static Status
remove_old_marker(const char *name)
{
	Status st = fs_unlink(name);

	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
run_engine_stages(void)
{
	if (todo.hash || todo.from.end.at > todo.from.backup.flushed)
		KV_TRY(jump_replay(&todo.control, check_replayed));
	KV_TRY(jump_tables(&todo.control, todo.jump));
	return jump_stage("beginning a new log", begin_again, NULL);
}

/*
 * Returns the failure of the engine, or a better one that names the damaged file of the backup. The engine knows a
 * linked file only by its new name, so the backup's checksums are verified to find it.
 */
static Status
blame_linked_file(Status failure)
{
	char why[STATUS_DETAIL_MAX];

	if (!todo.links || (failure != ST_CORRUPT && failure != ST_INTERNAL))
		return failure;
	snprintf(why, sizeof why, "%s", status_detail());
	KV_TRY(backup_check_files(&todo.repo, &todo.from.backup));
	return status_fail(failure, "%s", why);
}

static Status
restore_all(void)
{
	/* A large cache takes time to allocate, and no block is read twice. */
	if (config.block_cache_size > CACHE)
		config.block_cache_size = CACHE;
	KV_TRY(check_space(config.disk_reserve));
	KV_TRY(make_control());
	KV_TRY(initdir_make_marker(RESTORE_MARKER));
	KV_TRY(initdir_sweep());
	/* An interrupted restore may have left these files. */
	KV_TRY(remove_old_marker(CONFIG_CLUSTER_FILE));
	KV_TRY(remove_old_marker(SHARDS_APART_FILE));
	KV_TRY(todo.links ? initdir_make_marker(LINKED_COPY_FILE) : remove_old_marker(LINKED_COPY_FILE));
	KV_TRY(copy_files());
	KV_TRY(config_write_sample_file("."));
	KV_TRY(votefile_create(todo.control.node_incarnation));
	KV_TRY(kvstore_create(&todo.control));
	KV_TRY(install_tables());
	KV_TRY(copy_log());
	KV_TRY(blame_linked_file(run_engine_stages()));
	KV_TRY(fs_sync_dir("."));
	/* A table cannot be given to the owner while its downloaded file is a second link to it. */
	store_end();
	/* The service that will use the directory may not run as root. */
	KV_TRY(fs_give_to_owner("."));
	KV_TRY(control_write(&todo.control));
	return fs_give_to_owner(".");
}

Status
restore_do(const char *shown, bool hash)
{
	char why[STATUS_DETAIL_MAX];
	/* A remote store has failed to deliver a file. */
	bool unread;
	Status st;

	todo.hash = hash;
	st = restore_all();
	snprintf(why, sizeof why, "%s", status_detail());
	unread = store_failure() != ST_OK;
	store_end();
	if (st == ST_OK) {
		/* If this fails, only the marker is left, and the first start removes it. */
		if (initdir_tidy() != ST_OK)
			fprintf(stderr, "kvd: %s\n", status_detail());
		tell_what_next(shown);
		tell_about_shard();
		return ST_OK;
	}
	/* The marker stays, so that no server starts in the directory without its data. */
	if (st == ST_CORRUPT && initdir_sweep() == ST_OK)
		return damaged(why);
	if (st == ST_USAGE && initdir_sweep() == ST_OK)
		return status_fail(st, "nothing was restored: %s", why);
	if (unread && initdir_sweep() == ST_OK)
		return status_fail(st, "nothing was restored: %s. Once the cause is gone, run the same command again",
						   why);
	return status_fail(
		st,
		"%s. %s is incomplete, and no server starts there. Once the cause is gone, run the same "
		"command again",
		why, shown);
}
