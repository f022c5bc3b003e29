/*
 * stop_point.h - named points in the code at which a test can hold a process (src/test/README.md).
 *
 * A test of a race needs a process to pause at an exact line, which sleeping cannot ensure. The test controls that
 * with files in the directory that KVD_TEST_STOP_POINTS names. A process that reaches the point NAME looks for
 * NAME.PID or NAME.any there. It appends ".held" to that file's name to show that it has arrived, and waits until the
 * test removes the file. Without the variable, a point costs one branch.
 */
#ifndef IPC_STOP_POINT_H
#define IPC_STOP_POINT_H

#include <stdbool.h>
#include <stddef.h>

/*
 * The directory in which a test arms stop points, or NULL if no process stops. The postmaster sets it before it forks.
 */
extern const char *stop_point_dir;

void stop_point_wait(const char *name);
/* Returns true if a test has created the file NAME.any, which asks the process to skip the work of that name. */
bool stop_point_skips(const char *name);

static inline void
stop_point(const char *name)
{
	if (stop_point_dir != NULL)
		stop_point_wait(name);
}

#endif
