/*
 * beside.c - one piece of work in a process of its own.
 *
 * A backup or a restore runs some of its steps in parallel with its main work, in a forked child (port/beside.h). If
 * such a step fails, the parent has to report why, but an exit code cannot carry a message. So the child leaves its
 * Status and the error's text in a page of shared memory.
 *
 * For tools and offline commands.
 */
#include "port/beside.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>

#include "common/kv_assert.h"
#include "port/child.h"
#include "port/proc.h"
#include "port/program.h"

typedef struct BesideOutcome {
	Status status;
	char words[STATUS_DETAIL_MAX];
} BesideOutcome;

Status
beside_start(Beside *b, Status (*work)(void *arg), void *arg)
{
	pid_t parent = child_self();
	void *page;

	KV_ASSERT(b->pid == 0);
	if (b->shared == NULL) {
		KV_TRY(proc_shm_map(sizeof *b->shared, &page));
		b->shared = page;
	}
	KV_TRY(child_fork(&b->pid));
	if (b->pid != 0)
		return ST_OK;
	child_unblock_signals();
	proc_never_outlive(parent);
	b->shared->status = work(arg);
	snprintf(b->shared->words, sizeof b->shared->words, "%s", status_detail());
	child_exit(0);
}

/* Waits for the child, and returns its status as waitpid() gives it, or -1 if that fails. */
static int
reap(Beside *b)
{
	int end = -1;

	while (waitpid(b->pid, &end, 0) < 0 && errno == EINTR)
		;
	b->pid = 0;
	return end;
}

bool
beside_is_running(const Beside *b)
{
	return b->pid != 0 && !program_has_ended(&(Program){ .pid = b->pid });
}

Status
beside_wait(Beside *b)
{
	if (b->pid == 0)
		return ST_OK;
	if (reap(b) != 0)
		return status_fail(ST_INTERNAL, "a helper process was killed");
	return b->shared->status == ST_OK ? ST_OK : status_fail(b->shared->status, "%s", b->shared->words);
}

void
beside_end(Beside *b)
{
	if (b->pid != 0) {
		child_signal(b->pid, SIGKILL);
		(void) reap(b);
	}
	if (b->shared != NULL)
		proc_shm_unmap(b->shared, sizeof *b->shared);
	b->shared = NULL;
}
