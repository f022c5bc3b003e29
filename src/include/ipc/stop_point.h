/*
 * stop_point.h - named places at which a test can hold a process (src/test/README.md).
 *
 * KVD_TEST_STOP_POINTS names a directory. A process that comes to the point NAME and finds the file NAME.PID there
 * renames it to NAME.PID.held, and waits until that is removed. Without the variable a point costs one branch.
 */
#ifndef IPC_STOP_POINT_H
#define IPC_STOP_POINT_H

#include <stdbool.h>
#include <stddef.h>

/* The postmaster sets it before it forks. NULL: no process stops. */
extern const char *stop_point_dir;

void stop_point_wait(const char *name);
/* For work that is left out while its process continues: does the file NAME.any exist? */
bool stop_point_skips(const char *name);

static inline void
stop_point(const char *name)
{
	if (stop_point_dir != NULL)
		stop_point_wait(name);
}

#endif
