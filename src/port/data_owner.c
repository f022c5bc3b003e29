/*
 * data_owner.c - keeps root from starting a server on another user's data. For kvd and kvctl.
 *
 * Such a server would leave files that the usual user, such as that of the system service, cannot open later. So the
 * start is refused before it changes anything.
 *
 * The directory's owner does not tell who the usual user is: a container may always run as root on a folder of the
 * host's user. Each start writes admin.key, so that file's owner counts. Before the first start, kvd.control's does.
 */
#define _GNU_SOURCE
#include "port/data_owner.h"

#include <grp.h>
#include <stdio.h>
#include <unistd.h>

#include "port/fs.h"

#define PATH_BYTES 4200

Status
data_owner_check(const char *dir)
{
	char path[PATH_BYTES];
	long owner;

	snprintf(path, sizeof path, "%s/admin.key", dir);
	if (!fs_is_file(path))
		snprintf(path, sizeof path, "%s/kvd.control", dir);
	if (fs_my_user() != 0 || !fs_owned_by_another(path, &owner) || fs_new_files_belong_to(dir, owner))
		return ST_OK;
	return status_fail(
		ST_FOREIGN,
		"the data in \"%.200s\" belongs to user %ld, who could not open the files that a server of "
		"root writes. For the service, use systemctl restart kvd. Otherwise run this command "
		"with sudo -u '#%ld', or give the directory to root with chown -R",
		dir, owner, owner);
}

Status
data_owner_become(uid_t user, gid_t group)
{
	if (geteuid() != user && (setgroups(1, &group) != 0 || setgid(group) != 0 || setuid(user) != 0))
		return status_fail_errno(ST_USAGE, "cannot become user %ld, who owns the data directory",
								 (long) user);
	return ST_OK;
}
