/*
 * stop_point.c - holds a process at a named point until a test releases it.
 *
 * A test of a race needs a process to pause at an exact line, which sleeping cannot ensure. The test *arms* the point
 * by creating a file. The process renames that file to show that it has arrived, and waits until the test removes it
 * (ipc/stop_point.h).
 */
#include "ipc/stop_point.h"

#include <stdio.h>

#include "ipc/childsig.h"
#include "port/child.h"
#include "port/fs.h"

#define PATH_BYTES 1024
#define LOOK_MS 2

const char *stop_point_dir;

/*
 * Writes this process's id into the file `held`. Errors are ignored, because a test that has already removed the file
 * does not need the id.
 */
static void
tell_pid(const char *held)
{
	char pid[24];
	int fd, len = snprintf(pid, sizeof pid, "%ld\n", (long) child_self());

	if (fs_open(held, FS_WRITE, &fd) != ST_OK)
		return;
	(void) !fs_pwrite(fd, pid, (size_t) len, 0);
	(void) !fs_close(fd);
}

void
stop_point_wait(const char *name)
{
	char armed[PATH_BYTES], held[PATH_BYTES + sizeof ".held"];

	snprintf(armed, sizeof armed, "%s/%s.%ld", stop_point_dir, name, (long) child_self());
	if (!fs_is_file(armed))
		snprintf(armed, sizeof armed, "%s/%s.any", stop_point_dir, name);
	snprintf(held, sizeof held, "%s.held", armed);
	if (!fs_is_file(armed) || fs_rename(armed, held) != ST_OK)
		return; /* The point is not armed, or no longer. */
	tell_pid(held);
	while (fs_is_file(held)) {
		child_poll(NULL, NULL, 0, LOOK_MS);
		child_end_if_quit();
	}
}

bool
stop_point_skips(const char *name)
{
	char path[PATH_BYTES];

	if (stop_point_dir == NULL)
		return false;
	(void) snprintf(path, sizeof path, "%s/%s.any", stop_point_dir, name);
	return fs_is_file(path);
}
