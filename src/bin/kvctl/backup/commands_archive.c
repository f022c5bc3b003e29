/*
 * commands_archive.c - archive: keeps copying the log of a running server beside its backups.
 *
 * A backup contains the writes up to one point in time. With the log after it, later points can be restored, too. So
 * each *round* fetches the new log, every 10 seconds by default. A *hold* makes the nodes keep the log that is not
 * copied yet, in case this program is away for a while.
 *
 * A backup may take hours, so a process of its own makes it while the rounds continue.
 */
#include <unistd.h>

#include "backup_shards.h"
#include "common/crc32c.h"
#include "port/beside.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"
#include "waiting/ending.h"

/* Options in the order of the command's table. */
enum { NODE, ONCE, EVERY, BACKUP_EVERY, SECRET_FILE };

/* A result in place of an exit code: the server has become a shard, so the archive starts again for all shards. */
#define GROWN (-1)
#define EVERY_MS 10000
#define BACKUP_EVERY_MS 86400000
#define BACKUP_RETRY_NS UINT64_C(3600000000000)
/* A round is overdue this long after the next one should have begun. */
#define OVERDUE_NS UINT64_C(20000000000)
#define HOLD_EVERY_NS UINT64_C(60000000000)
/* The hold also moves when so much log has been copied, which would otherwise take room on every node's disk. */
#define HOLD_EVERY_BYTES (UINT64_C(256) << 10)
#define LAST_ROUND_S 30

static pid_t main_process;
/* Set by SIGTERM. Only one last round follows, and no backup. */
static volatile sig_atomic_t terminated;

typedef struct Archiving {
	Ctl *ctl;
	const BackupTask *task;
	/* What the leader reported in the last round. */
	SourceState state;
	Repo repo;
	Archive archive;
	FetchClient client;
	uint64_t backup_every_ms;
	/* After a backup has failed, the next one does not start before this time. */
	uint64_t no_backup_before_ns;
	Beside backup;
	SourceConnection connection;
	/* The address of the node that `client` is connected to. */
	char source[SOURCE_ADDRESS_MAX];
	/* True if the log is fetched with the user's login, and not as a node. */
	bool uses_login;
	/* `open` is true while `archive` is open. `troubled` is true from a reported failure until a round succeeds. */
	bool open, troubled;
	/* The name under which the cluster knows this archive. */
	char name[64];
	uint64_t held_ns, held_at;
} Archiving;

static Status
back_up_beside(void *arg)
{
	Archiving *g = arg;
	int code = source_own_client(g->ctl, &g->state);

	code = code == KV_OK ? backup_into(g->ctl, g->repo.root, g->task) : ctl_fail(g->ctl, code);
	store_end();
	(void) fflush(NULL);
	return code == EXIT_DONE ? ST_OK : status_fail(ST_IO_ERROR, "the backup has failed");
}

static void
postpone_if_failed(Archiving *g, Status st)
{
	if (st == ST_OK)
		return;
	g->no_backup_before_ns = clock_mono_ns() + BACKUP_RETRY_NS;
	(void) status_prefix(st, "the archive continues, and tries another backup in an hour");
	ctl_warn(g->ctl, status_detail());
}

static void
start_backup(Archiving *g)
{
	/* The child's copy of this connection would make the node keep its log. */
	fetch_client_close(&g->client);
	source_connection_close(&g->connection);
	(void) fflush(NULL);
	postpone_if_failed(g, beside_start(&g->backup, back_up_beside, g));
}

/*
 * Opens the archive, and returns an exit code. A backup is made first if there is none to continue from, if the archive
 * is damaged, or if `again` is set. After SIGTERM, these cases fail instead.
 */
static int
open_archive(Archiving *g, bool again)
{
	Status st = again ? ST_NOT_FOUND : archive_open(&g->archive, &g->repo, false);
	int code;

	if (st == ST_CORRUPT)
		ctl_warn(g->ctl, status_detail());
	if (st == ST_CORRUPT || st == ST_NOT_FOUND) {
		code = terminated ? EXIT_REFUSED : backup_into(g->ctl, g->repo.root, g->task);
		if (code != EXIT_DONE)
			return code;
		st = archive_open(&g->archive, &g->repo, true);
	}
	g->open = st == ST_OK;
	return st == ST_OK ? EXIT_DONE : ctl_fail_hint(g->ctl, KV_USAGE, "");
}

static int
connect_to(Archiving *g, const char *address)
{
	Control self = { .format = 0 };
	int code;

	snprintf(g->source, sizeof g->source, "%s", address);
	memcpy(self.cluster_id, g->archive.log.cluster_id, sizeof self.cluster_id);
	if (!g->uses_login)
		return (int) fetch_client_open(&g->client, address, &self);
	code = source_connection_open(&g->connection, g->ctl->client, address);
	if (code == KV_OK)
		g->client = g->connection.fetch;
	return code;
}

static int
connect_to_node(Archiving *g)
{
	char address[SOURCE_ADDRESS_MAX];
	int code;

	if (fetch_client_is_open(&g->client))
		return KV_OK;
	if (source_node(g->ctl, &g->state, g->task->node, g->task->shard != 0, address) != EXIT_DONE)
		return KV_USAGE;
	code = connect_to(g, address);
	return code != KV_OK && strcmp(g->state.leader, address) != 0 ? connect_to(g, g->state.leader) : code;
}

/* Asks the nodes to keep the log that is not archived yet, in case this program or a node is away. */
static void
renew_hold(Archiving *g)
{
	uint64_t now = clock_mono_ns();
	Hold h;
	int code;

	if (g->held_ns != 0 && now - g->held_ns < HOLD_EVERY_NS &&
		g->archive.log.now.at < g->held_at + HOLD_EVERY_BYTES)
		return;
	h = (Hold){ HOLD_ARCHIVE, g->archive.log.now.at, g->archive.until_ms, slice_str(g->name) };
	code = source_tell(g->ctl, &g->state, g->uses_login, &h);
	/* After a timeout or an unknown outcome, the next round tries again. */
	if (code != KV_TIMEOUT && code != KV_OUTCOME_UNKNOWN) {
		g->held_ns = now;
		g->held_at = g->archive.log.now.at;
	}
	if (code != KV_OK && !g->troubled)
		ctl_warn(g->ctl, status_detail());
}

/* Gives the archive a name that stays the same after a restart, from the host and the folder. */
static void
name_archive(Archiving *g)
{
	char host[40] = "", dir[CTL_PATH_MAX] = "";
	uint32_t sum;

	(void) gethostname(host, sizeof host - 1);
	if (getcwd(dir, sizeof dir) == NULL)
		dir[0] = '\0';
	sum = crc32c(crc32c(0, dir, strlen(dir)), g->repo.root, strlen(g->repo.root));
	snprintf(g->name, sizeof g->name, "%s-%08x", host, sum);
}

/* Fetches from the leader because a follower's log is damaged. The archive stays there until that connection closes. */
static int
fetch_from_leader(Archiving *g, uint64_t now_ms)
{
	int code;

	(void) !status_prefix(ST_CORRUPT, "the node %s cannot give its log, so the leader is asked", g->source);
	ctl_warn(g->ctl, status_detail());
	fetch_client_close(&g->client);
	code = connect_to(g, g->state.leader);
	return code == KV_OK ? (int) archive_fetch(&g->archive, &g->client, g->state.position, now_ms) : code;
}

static int
fetch_all(Archiving *g, kv_client *client)
{
	uint64_t now_ms = clock_wall_ms();
	int code = source_ask(client, &g->state);

	if (code == KV_OK &&
		memcmp(g->state.cluster_id, g->archive.log.cluster_id, sizeof g->state.cluster_id) != 0) {
		(void) !repo_of_another_cluster(g->repo.root);
		return KV_FOREIGN;
	}
	if (code == KV_OK)
		code = connect_to_node(g);
	if (code == KV_OK)
		code = (int) archive_fetch(&g->archive, &g->client, g->state.position, now_ms);
	if (code == ST_CORRUPT && g->task->node == NULL && g->state.leader[0] != '\0' &&
		strcmp(g->source, g->state.leader) != 0)
		code = fetch_from_leader(g, now_ms);
	if (code == KV_OK)
		renew_hold(g);
	else
		fetch_client_close(&g->client);
	return code;
}

/*
 * Archives all log that exists by now. It connects as a node first, and from then on with the user's login if that is
 * refused and kvctl knows no secret.
 */
static int
archive_round(Archiving *g, kv_client *client)
{
	int code = fetch_all(g, client);

	if (g->uses_login || !source_login_may_help(code))
		return code;
	g->uses_login = true;
	return fetch_all(g, client);
}

static int
after_round(Archiving *g, int code)
{
	bool gap = code == ST_NOT_FOUND;

	/* A failure of a remote store is not final, because it may answer again in the next round. */
	if (code == KV_OK || store_failure() != ST_OK ||
		(!gap && code != ST_FOREIGN && code != ST_NO_SPACE && code != ST_IO_ERROR && code != ST_CORRUPT)) {
		if (code != KV_OK && !g->troubled)
			ctl_warn(g->ctl, status_detail());
		g->troubled = code != KV_OK;
		return EXIT_DONE;
	}
	if (!gap)
		return backup_fail(g->ctl, g->repo.root, code);
	ctl_warn(g->ctl, "the server no longer has the log that comes next: the archive has a gap, and continues "
					 "after a new backup");
	/* Stop a running backup: it has the folder's lock, and the new backup reuses its files. */
	beside_end(&g->backup);
	archive_close(&g->archive);
	g->open = false;
	return open_archive(g, true);
}

static Status
is_backup_due(const Archiving *g, bool *due)
{
	uint64_t now = clock_wall_ms();
	Backup b;
	Status st = repo_find(&g->repo, NULL, &b);

	*due = st == ST_OK && now > b.done_ms && now - b.done_ms >= g->backup_every_ms &&
		   clock_mono_ns() >= g->no_backup_before_ns;
	backup_free(&b);
	return st;
}

/* Starts a new backup if one is due, because a restore takes longer the more log follows its backup. */
static int
renew_backup(Archiving *g, bool once)
{
	bool due;
	Status st;

	if (beside_is_running(&g->backup))
		return EXIT_DONE;
	postpone_if_failed(g, beside_wait(&g->backup));
	st = is_backup_due(g, &due);
	/* Refresh the listing, because another process may have made a backup. */
	if (due)
		st = g->repo.store->refresh(g->repo.root);
	if (due && st == ST_OK)
		st = is_backup_due(g, &due);
	if (!once && store_failure() != ST_OK)
		return after_round(g, ST_IO_ERROR);
	if (st != ST_OK)
		return ctl_fail_hint(g->ctl, KV_USAGE, "");
	if (due && once)
		/* backup_into() reports its own failure, and the log is archived in any case. */
		(void) backup_into(g->ctl, g->repo.root, g->task);
	else if (due)
		start_backup(g);
	return EXIT_DONE;
}

/* Returns true if the archived server was alone and has become a shard. Each shard then needs its own folder. */
static bool
has_grown(const Archiving *g, kv_client *client)
{
	kv_shard_map m = { 0 };
	bool grown = g->task->shard == 0 && kv_shards(client, 0, &m) == KV_OK && m.self != 0;

	kv_shards_free(&m);
	return grown;
}

static int
archive_loop(Archiving *g, uint64_t every_ms, bool once)
{
	NetPoll none = { .fd = -1 };
	int code = EXIT_DONE, round;
	kv_client *client = ctl_client(g->ctl, &code);

	if (client == NULL)
		return code;
	code = open_archive(g, false);
	while (code == EXIT_DONE && !ctl_interrupted) {
		uint64_t next_ns = clock_mono_ns() + every_ms * 1000000;

		/* The process of a shard does not renew its key, but is started again instead. */
		if (g->task->shard == 0)
			(void) ctl_renew_key(g->ctl);
		store_resume();
		store_round_due(once ? 0 : next_ns + OVERDUE_NS);
		round = archive_round(g, client);
		store_round_due(0);
		if (once && round != KV_OK && round != ST_NOT_FOUND)
			return backup_fail(g->ctl, g->repo.root, round);
		code = after_round(g, round);
		if (code == EXIT_DONE && round == KV_OK && !terminated)
			code = renew_backup(g, once);
		if (once && round == KV_OK)
			break;
		if (code == EXIT_DONE && has_grown(g, client))
			return GROWN;
		if (code == EXIT_DONE && !once && !ctl_interrupted)
			net_poll(&none, 1, next_ns);
	}
	return code;
}

/* The options of the command, which are the same for all shards. */
typedef struct Wanted {
	bool once;
	uint64_t every_ms, backup_every_ms;
} Wanted;

static int
archive_one(Ctl *ctl, const char *root, const BackupTask *task, void *arg)
{
	const Wanted *w = arg;
	Archiving g = {
		.ctl = ctl, .task = task, .client = { .conn = CONN_NONE }, .backup_every_ms = w->backup_every_ms
	};
	int code;

	/* Makes the folder, or says what is wrong with it, before anything else is done. A backup may be running there. */
	if (repo_open(&g.repo, root) != ST_OK && repo_open_to_write(&g.repo, root) != ST_OK)
		return ctl_fail_hint(ctl, KV_USAGE, "");
	repo_close(&g.repo);
	name_archive(&g);
	code = archive_loop(&g, w->every_ms, w->once);
	beside_end(&g.backup);
	if (g.open)
		archive_close(&g.archive);
	fetch_client_close(&g.client);
	source_connection_close(&g.connection);
	source_state_free(&g.state);
	store_end();
	return code;
}

static int
archive_all(Ctl *ctl, const char *root, BackupTask task, Wanted w)
{
	bool shards = false;
	int code = shards_in_use(ctl, &shards);

	if (code == EXIT_DONE && !shards)
		code = archive_one(ctl, root, &task, &w);
	if (code == GROWN)
		ctl_warn(ctl, "there are several shards now: from here on, each has a folder of its own in this one");
	else if (code != EXIT_DONE || !shards)
		return code;
	return shards_archive(ctl, root, w.once ? 0 : w.every_ms, task, archive_one, &w);
}

/*
 * The first SIGTERM asks for a last round. A second one, the alarm, or a SIGTERM to a child ends the process at once. A
 * signal that ending_is_duplicate() takes for a copy of the first is ignored.
 */
static void
on_term(int signo)
{
	if (getpid() == main_process && ending_is_duplicate(signo))
		return;
	if (terminated || getpid() != main_process) {
		(void) signal(SIGTERM, SIG_DFL);
		(void) raise(SIGTERM);
	}
	terminated = ctl_interrupted = 1;
	(void) alarm(LAST_ROUND_S);
}

/* Archives until SIGTERM. Then it copies what was written since the last round, and dies by that signal. */
static int
archive_until_term(Ctl *ctl, const char *root, BackupTask task, Wanted w)
{
	struct sigaction action = { .sa_handler = on_term, .sa_flags = SA_RESTART }, old_term, old_alarm;
	int code;

	main_process = getpid();
	(void) sigaction(SIGALRM, &action, &old_alarm);
	(void) sigaction(SIGTERM, &action, &old_term);
	code = archive_all(ctl, root, task, w);
	if (terminated) {
		ctl_interrupted = 0;
		w.once = true;
		if (archive_all(ctl, root, task, w) != EXIT_DONE)
			ctl_warn(ctl, "the archive ends without the newest writes");
		(void) fflush(NULL);
		(void) signal(SIGTERM, SIG_DFL);
		(void) raise(SIGTERM);
	}
	(void) sigaction(SIGTERM, &old_term, NULL);
	(void) sigaction(SIGALRM, &old_alarm, NULL);
	return code;
}

int
run_archive(Ctl *ctl, const Args *a)
{
	Wanted w = { .once = a->option[ONCE] != NULL,
				 .every_ms = a->option[EVERY] != NULL ? a->number[EVERY] : EVERY_MS,
				 .backup_every_ms =
					 a->option[BACKUP_EVERY] != NULL ? a->number[BACKUP_EVERY] : BACKUP_EVERY_MS };
	const char *root = a->positional[0].data;
	BackupTask task = { .node = a->option[NODE] };
	int code;

	if (w.every_ms == 0 || w.backup_every_ms == 0)
		return ctl_usage(ctl, "--every and --backup-every must be longer than 0");
	if (source_secret(ctl, a->option[SECRET_FILE]) != ST_OK)
		return ctl_fail_hint(ctl, KV_USAGE, "");
	proc_let_others_first();
	code = backup_check_folder(ctl, root);
	if (code != EXIT_DONE)
		return code;
	return w.once ? archive_all(ctl, root, task, w) : archive_until_term(ctl, root, task, w);
}
