/*
 * fs_access.c - may this process use a file that is there, and if not, whose is it?
 *
 * A command that root has run in a data directory may leave files that the server's user cannot open. "Permission
 * denied" would not explain that, so these checks name the owner. This file also hands such files back to the
 * directory's owner, and finds keys that others can read.
 *
 * It takes no locks. The checks only serve the messages: the later open() decides.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "port/fs.h"

Status
fs_may_use(const char *path, bool write)
{
	struct stat st;
	int err;

	if (access(path, write ? R_OK | W_OK : R_OK) == 0 || errno == ENOENT)
		return ST_OK;
	err = errno;
	if (err == EACCES && stat(path, &st) == 0 && st.st_uid != geteuid())
		return status_fail(ST_FOREIGN, "\"%s\" belongs to %s%lu, and this process runs as user %lu", path,
						   st.st_uid == 0 ? "root, user " : "user ", (unsigned long) st.st_uid,
						   (unsigned long) geteuid());
	errno = err;
	return status_fail_errno(ST_IO_ERROR, write ? "cannot write \"%s\"" : "cannot read \"%s\"", path);
}

bool
fs_owned_by_another(const char *path, long *owner)
{
	struct stat st;

	if (stat(path, &st) != 0 || st.st_uid == geteuid())
		return false;
	*owner = (long) st.st_uid;
	return true;
}

bool
fs_new_files_belong_to(const char *dir, long user)
{
	char path[PATH_MAX];
	struct stat st;
	bool belongs;
	int fd;

	if ((size_t) snprintf(path, sizeof path, "%s/owner.XXXXXX", dir) >= sizeof path ||
		(fd = mkstemp(path)) < 0)
		return false;
	belongs = fstat(fd, &st) == 0 && (long) st.st_uid == user;
	/* The result is ignored, because nothing was written through the descriptor. */
	close(fd);
	return unlink(path) == 0 && belongs;
}

/*
 * Returns true if other users can access the key file. A key that root owns may be readable by its group, as Debian
 * arranges with ssl-cert.
 */
bool
fs_key_is_open(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 &&
		   (st.st_mode & (st.st_uid == 0 ? S_IWGRP | S_IXGRP | S_IRWXO : S_IRWXG | S_IRWXO)) != 0;
}

bool
fs_make_private_dir(const char *path)
{
	struct stat dir;

	return (mkdir(path, 0700) == 0 || errno == EEXIST) && lstat(path, &dir) == 0 && S_ISDIR(dir.st_mode) &&
		   dir.st_uid == geteuid() && (dir.st_mode & (S_IRWXG | S_IRWXO)) == 0;
}

bool
fs_is_read_only(const char *path)
{
	struct statvfs v;

	return statvfs(path, &v) == 0 && (v.f_flag & ST_RDONLY) != 0;
}

bool
fs_open_to_others(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 && (st.st_mode & (S_IRWXG | S_IRWXO)) != 0;
}

long
fs_my_user(void)
{
	return (long) geteuid();
}

/*
 * Gives the entries of the open directory `fd` to `owner`, with `below` also those of its subdirectories, and closes
 * `fd`. The owner may change names meanwhile, so no symbolic link is followed, and files with several hard links are
 * skipped.
 */
static Status
give_all(int fd, const struct stat *owner, bool below)
{
	DIR *dir = fdopendir(fd);
	struct dirent *e;
	struct stat st;
	Status s = ST_OK;

	if (dir == NULL) {
		/* The result is ignored, because nothing was written through the descriptor. */
		close(fd);
		return status_fail_errno(ST_IO_ERROR, "cannot read a directory");
	}
	while (s == ST_OK && (e = readdir(dir)) != NULL) {
		if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0 ||
			fstatat(fd, e->d_name, &st, AT_SYMLINK_NOFOLLOW) != 0 ||
			(!S_ISDIR(st.st_mode) && st.st_nlink != 1))
			continue;
		/* Change the owner only if it differs, because some mounts refuse any chown. */
		if ((st.st_uid != owner->st_uid || st.st_gid != owner->st_gid) &&
			fchownat(fd, e->d_name, owner->st_uid, owner->st_gid, AT_SYMLINK_NOFOLLOW) != 0)
			s = status_fail_errno(ST_IO_ERROR, "cannot give \"%s\" to user %lu", e->d_name,
								  (unsigned long) owner->st_uid);
		else if (below && S_ISDIR(st.st_mode)) {
			int inner = openat(fd, e->d_name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

			s = inner < 0 ? status_fail_errno(ST_IO_ERROR, "cannot open directory \"%s\"", e->d_name)
						  : give_all(inner, owner, false);
		}
	}
	closedir(dir);
	return s;
}

Status
fs_give_to_owner(const char *path)
{
	struct stat st;
	Status s;
	int fd;

	if (geteuid() != 0)
		return ST_OK;
	fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return status_fail_errno(ST_IO_ERROR, "cannot open directory \"%s\"", path);
	s = fstat(fd, &st) == 0 ? ST_OK : status_fail_errno(ST_IO_ERROR, "cannot look at directory \"%s\"", path);
	if (s == ST_OK && st.st_uid != 0)
		return give_all(fd, &st, true);
	/* The result is ignored, because nothing was written through the descriptor. */
	close(fd);
	return s;
}
