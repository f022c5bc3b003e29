/*
 * program.h - runs another program, without a shell, and collects what it prints.
 *
 * Backups use it to run rclone, which reaches remote storage. A full pipe would block such a program.
 *
 * Its input and output are temporary files without names, so several programs can run while nobody attends to them.
 */
#ifndef PORT_PROGRAM_H
#define PORT_PROGRAM_H

#include <sys/types.h>

#include "common/bytes.h"

typedef struct Program {
	pid_t pid; /* 0: none is running */
	int out, err;
} Program;

/* TMPDIR, or /var/tmp: /tmp is often held in memory. */
const char *program_temp_dir(void);
/* Makes a directory for this user alone. `path` ends with XXXXXX, which is replaced. */
KV_CHECK Status program_make_temp_dir(char *path);

/*
 * Looks for argv[0] in PATH, and runs it in `dir`, with temporary files in `temp`. The program ends with this process
 * where the system can do that. NOT_FOUND: there is no such program.
 * variables: added to its environment; a name, then its value, each with its NUL.
 */
KV_CHECK Status program_start(Program *p, const char *const *argv, const char *dir, const char *temp,
							  Slice variables, Slice input);
/* Would program_wait() return at once? */
bool program_has_ended(const Program *p);
/* Appends what it has written to standard error so far. */
KV_CHECK Status program_errors(const Program *p, Buf *err);
/* Appends its standard output and standard error. *code: its exit code, or the negated signal that ended it. */
KV_CHECK Status program_wait(Program *p, Buf *out, Buf *err, int *code);
/* Does nothing if none is running. */
void program_kill(Program *p);
/* Syncs all file systems, for what a program has written to files whose names are not known. */
void program_sync_disks(void);

#endif
