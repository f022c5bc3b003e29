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

/* ---- scratch_dir.c: its directory */
typedef struct ScratchDir {
	char path[CTL_PATH_MAX]; /* "": there is none */
	int lock;
} ScratchDir;
/*
 * A new directory in `place`, which is made if it is missing. number: of the copies that this process makes there. An
 * exit code, after a message.
 */
int scratch_make(Ctl *ctl, const char *place, size_t number, ScratchDir *out);
void scratch_drop(Ctl *ctl, ScratchDir *d);
/* Removes a directory with all that kvd has made there. */
void scratch_remove(Ctl *ctl, const char *dir);
/* Removes the directories that killed processes have left in `place`. */
void scratch_sweep(Ctl *ctl, const char *place);
/*
 * Between the two calls, signals that would end the program set ctl_interrupted instead, so that it can clean up. The
 * second call then ends it by that signal.
 */
void scratch_defer_signals(void);
void scratch_resume_signals(void);

/* ---- scratch.c: the server */
/* Runs a program of kvd. What it writes to `fd` comes into *said, with a NUL if it succeeds. An exit code. */
int scratch_run(Ctl *ctl, const char *const *argv, int fd, Buf *said);
/*
 * kvd --restore of `root` into `dir`, with more arguments (at most 8, the last one NULL). What it says comes into
 * *said, with a NUL; its failures stand on standard error. An exit code.
 */
int scratch_restore(Ctl *ctl, const char *root, const char *dir, const char *const *more, Buf *said);
/* Start it, for this machine alone. NULL: after a message. *pid is to be given to scratch_stop(), in any case. */
kv_client *scratch_start(Ctl *ctl, const char *dir, pid_t *pid);
void scratch_stop(pid_t pid);

#endif
