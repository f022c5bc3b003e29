/*
 * scratch.h - a server that exists for a while: a restored one to look at or to copy from, or that of a trial.
 *
 * kvctl restore, backup --drill and trial need a kvd that they can use without touching the real one. So they run a
 * *scratch* server in a temporary directory. That directory contains the user's data, so it is removed also after a
 * signal, or by a later command if kvctl was killed.
 */
#ifndef SCRATCH_H
#define SCRATCH_H

#include "kvctl.h"

/* ---- scratch_dir.c: the temporary directory */
typedef struct ScratchDir {
	/* The path of the directory. It is empty if there is none. */
	char path[CTL_PATH_MAX];
	int lock;
} ScratchDir;

typedef ARRAY_OF(ScratchDir) ScratchDirArray;
/*
 * Creates a temporary directory in the folder `parent`, which is made if it is missing. `number` tells apart the
 * directories that this process makes there. Returns an exit code, after printing any failure.
 */
int scratch_make(Ctl *ctl, const char *parent, size_t number, ScratchDir *out);
void scratch_drop(Ctl *ctl, ScratchDir *d);
/* Removes a directory with all that kvd has made there. */
void scratch_remove(Ctl *ctl, const char *dir);
/* Removes the directories that killed processes have left in `parent`. */
void scratch_sweep(Ctl *ctl, const char *parent);
/*
 * Between these two calls, signals that would end the program set ctl_interrupted instead, so that it can clean up.
 * scratch_resume_signals() then ends the program by that signal.
 */
void scratch_defer_signals(void);
void scratch_resume_signals(void);

/* ---- scratch.c: the server */
/*
 * Runs one of kvd's programs, and returns an exit code. What it writes to the descriptor `fd` is appended to *said,
 * with a NUL if it succeeds.
 */
int scratch_run(Ctl *ctl, const char *const *argv, int fd, Buf *said);
/*
 * Runs kvd --restore of the backups in `root` into `dir`, and returns an exit code. `more` has at most 8 further
 * arguments, the last of which is NULL. kvd's output goes to *said, with a NUL, and its failures to standard error.
 */
int scratch_restore(Ctl *ctl, const char *root, const char *dir, const char *const *more, Buf *said);
/*
 * Starts a kvd in `dir` that listens only on loopback, and returns a client of it, or NULL after printing the failure.
 * Pass *pid to scratch_stop() in any case.
 */
kv_client *scratch_start(Ctl *ctl, const char *dir, pid_t *pid);
void scratch_stop(pid_t pid);

#endif
