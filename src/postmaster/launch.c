/*
 * launch.c - forking children: one table says what kinds there are.
 *
 * launch_child() runs in the postmaster up to the fork and in the new child from there on. A child, in this
 * order: forgets the postmaster's descriptors (the death pipe's write end first, rule P4), makes sure that it dies
 * with the postmaster, sets its signals, attaches its slot, runs its main function.
 */
#include "backend/backend.h"
#include "backend/pool.h"
#include "backend/pool_shared.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "ipc/childsig.h"
#include "port/child.h"
#include "port/fs.h"
#include "port/proc.h"
#include "postmaster_internal.h"
#include "storage/kvstore.h"

/* There may be a thousand backends, and each open file takes some 300 bytes of the kernel's memory. */
#define BACKEND_SPARE_FDS_MAX 16384

typedef struct ChildKind {
	const char *name;
	void (*run)(void);  /* does not return; NULL: backend_main() */
	bool attaches;      /* to shared memory */
	bool reports;       /* how far the start is; that few wait for clients; whom to interrupt */
} ChildKind;

static const ChildKind kinds[] = {
	[PROC_REPLAY] = { "replay", replay_main, true, true },
	[PROC_CONSENSUS] = { "consensus", consensus_main, true, true },
	[PROC_WALWRITER] = { "walwriter", walwriter_main, true, false },
	[PROC_COMPACTOR] = { "compactor", compactor_main, true, true },
	[PROC_FETCHER] = { "fetcher", fetcher_main, true, false },
	[PROC_CHECKER] = { "checker", checker_main, true, false },
	[PROC_MAPPER] = { "mapper", mapper_main, true, false },
	[PROC_MOVER] = { "mover", mover_main, true, false },
	[PROC_NOTIFIER] = { "notifier", notifier_main, true, false },
	[PROC_REAPER] = { "reaper", reaper_main, true, false },
	[PROC_BACKEND] = { "backend", NULL, true, true },
};

CLIENT_STATE LaunchPipes launch_pipes = { { -1, -1 }, { -1, -1 } };

/* The WAL writer has a socket of each backend. A pool backend works its number out itself, as clients come and go. */
static int
spare_fds(ProcKind kind)
{
	int spare = proc_most_fds() - POOL_OTHER_FDS - (kind == PROC_WALWRITER ? procslot_count() : 0);

	return kind == PROC_BACKEND && spare > BACKEND_SPARE_FDS_MAX ? BACKEND_SPARE_FDS_MAX : spare;
}

Status
launch_make_pipes(void)
{
	KV_TRY(child_pipe(launch_pipes.death));
	KV_TRY(procslot_make_pipes(PROC_PIPE_POOL + pool_backends_most()));
	return child_pipe(launch_pipes.report);
}

const char *
launch_name(ProcKind kind)
{
	return kinds[kind].name;
}

static void
close_quietly(int *fd)
{
	Status st = *fd >= 0 ? fs_close(*fd) : ST_OK;

	if (st != ST_OK)
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
	*fd = -1;
}

static CLIENT_STATE int pool_number = -1; /* of the child that is being forked; -1: it is no pool backend */

static _Noreturn void
run_child(ProcKind kind, int slot, int client_fd, void (*in_child)(void), pid_t parent)
{
	const ChildKind *k = &kinds[kind];
	bool dies_with_parent;

	close_quietly(&launch_pipes.death[1]);
	close_quietly(&launch_pipes.report[0]);
	if (!k->reports)
		close_quietly(&launch_pipes.report[1]);
	dies_with_parent = proc_die_with_parent(parent);
	if (!dies_with_parent && child_parent() != parent)
		child_exit(EXIT_FATAL);
	in_child();
	lock_close_in_child(k->attaches);
	elog_process(k->name);
	proc_title(pool_number >= 0 ? POOL_TITLE : kind == PROC_BACKEND && client_fd < 0 ? BACKEND_SPARE_TITLE : k->name);
	childsig_setup(dies_with_parent ? -1 : launch_pipes.death[0], launch_pipes.report[1],
	               kind == PROC_BACKEND ? CHILDSIG_STOP_BACKEND : CHILDSIG_STOP_WORKER);
	if (k->attaches)
		procslot_attach(slot, kind);
	kvstore_allow_files(spare_fds(kind));
	child_unblock_signals();
	if (kind == PROC_BACKEND && client_fd < 0)
		pages_visit();
	if (kind == PROC_BACKEND)
		proc_give_up_protection(PROC_OOM_FILE); /* its end costs one connection, that of any other all */
	if (pool_number >= 0)
		pool_main(pool_number);
	if (kind == PROC_BACKEND)
		backend_main(client_fd, slot >= shmem_first_reserved());
	k->run();
	child_exit(EXIT_FATAL); /* main functions do not return */
}

Status
launch_child(ProcKind kind, int slot, int client_fd, void (*in_child)(void), pid_t *pid)
{
	pid_t parent = child_self();

	KV_TRY(child_fork(pid));
	if (*pid == 0)
		run_child(kind, slot, client_fd, in_child, parent);
	return ST_OK;
}

Status
launch_pool(int number, int slot, void (*in_child)(void), pid_t *pid)
{
	Status st;

	pool_number = number;
	st = launch_child(PROC_BACKEND, slot, -1, in_child, pid);
	pool_number = -1;
	return st;
}
