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
	/* The process id of the program, or 0 if it is not running. */
	pid_t pid;
	int out, err;
} Program;

/*
 * Returns the folder for temporary files: TMPDIR, or else /var/tmp if it is writable, because /tmp is often held in
 * memory.
 */
const char *program_temp_dir(void);
/* Creates a directory that only this user can access. `path` has to end with XXXXXX, which is replaced. */
KV_CHECK Status program_make_temp_dir(char *path);

/*
 * Starts argv[0], found through PATH, in the directory `dir`, with `input` as its standard input. Its output goes to
 * temporary files in `temp`. `variables` is added to its environment, and has names and values alternately, each with
 * its NUL. The program exits with this process where the system can do that. Returns NOT_FOUND if there is no such
 * program.
 */
KV_CHECK Status program_start(Program *p, const char *const *argv, const char *dir, const char *temp,
							  Slice variables, Slice input);
/* Returns whether the program has exited, so that program_wait() would not block. */
bool program_has_ended(const Program *p);
/* Appends to `err` all that the program has written to its standard error so far. */
KV_CHECK Status program_errors(const Program *p, Buf *err);
/*
 * Waits for the program to exit, and appends its standard output to `out` and its standard error to `err`. *code
 * becomes its exit code, or the negated number of the signal that killed it.
 */
KV_CHECK Status program_wait(Program *p, Buf *out, Buf *err, int *code);
/* Kills the program and waits for it. It does nothing if none is running. */
void program_kill(Program *p);
/* Syncs all file systems, for what a program has written to files whose names are not known. */
void program_sync_disks(void);

#endif
