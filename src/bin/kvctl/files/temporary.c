/*
 * temporary.c - a file without a name. load and import copy a pipe into one if they have to check all of it first.
 */
#include <stdlib.h>

#include "files.h"
#include "port/fs.h"

Status
temporary_file(int *fd)
{
	const char *folder = getenv("TMPDIR");
	char path[CTL_PATH_MAX];

	(void) snprintf(path, sizeof path, "%.3000s/kvctl-pipe.XXXXXX",
					folder != NULL && folder[0] != '\0' ? folder : "/tmp");
	*fd = mkstemp(path);
	if (*fd < 0)
		return status_fail_errno(ST_USAGE, "name a file instead, or set TMPDIR: cannot make %s", path);
	return fs_unlink(path);
}
