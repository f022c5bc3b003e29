/*
 * log_file.c - opening the log again, in every process for itself.
 *
 * Log rotation renames the file of the server's messages. Each process has its own descriptor of it, and would
 * continue to write to the old file.
 *
 * The postmaster names the file before it forks. Descriptors are replaced in one step (dup2), so a line goes into the
 * old file or the new one, whenever the signal comes. Rules for logrotate that were written for Redis send no signal,
 * so a process also checks before each line that the name still leads to its file.
 */
#include "port/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/elog.h"
#include "port/child.h"
#include "port/fs.h"

#define NAME_MAX_BYTES 256 /* The longest path of the log file, as for the setting log_file. */

static char name[NAME_MAX_BYTES]; /* The path by which the log is reopened, or "" if it has none. */
static int log_fd = STDERR_FILENO;
static bool printed_too; /* Standard output is the log file, too. */
static bool errors_too;  /* Standard error is the log file, too. */
static struct stat seen; /* The file that had the log's name at the last log_file_was_replaced(). */

static bool
same_file(int fd, const struct stat *as)
{
	struct stat s;

	return fstat(fd, &s) == 0 && s.st_dev == as->st_dev && s.st_ino == as->st_ino;
}

/*
 * Reopens the log if its name no longer leads to the open file. A new file gets the permissions of the old one, so that
 * the same users can read it.
 */
static void
follow_name(void)
{
	struct stat s;
	bool exists = stat(name, &s) == 0;

	if (exists ? same_file(log_fd, &s) : errno != ENOENT || fstat(log_fd, &s) != 0)
		return;
	if (log_file_reopen() == 0 && !exists)
		/* If this fails, the file keeps its mode 0600. */
		(void) fchmod(log_fd, s.st_mode & 0666);
}

bool
log_file_was_replaced(void)
{
	struct stat before = seen, now;

	if (name[0] == '\0' || stat(name, &now) != 0 || !S_ISREG(now.st_mode))
		return false;
	seen = now;
	return now.st_dev != before.st_dev || now.st_ino != before.st_ino;
}

Status
log_file_open(const char *path, int *fd)
{
	struct stat s;

	*fd = STDERR_FILENO;
	if (path[0] != '\0') {
		KV_TRY(child_open_append(path, fd));
		snprintf(name, sizeof name, "%s", path);
	} else if (stat(LOG_FILE_OF_KVCTL, &s) == 0 && same_file(STDERR_FILENO, &s)) {
		snprintf(name, sizeof name, "%s", LOG_FILE_OF_KVCTL);
		printed_too = same_file(STDOUT_FILENO, &s);
	}
	log_fd = *fd;
	if (name[0] != '\0' && fstat(log_fd, &seen) == 0 && S_ISREG(seen.st_mode)) {
		errors_too = same_file(STDERR_FILENO, &seen);
		elog_before_lines(follow_name);
	}
	return ST_OK;
}

int
log_file_reopen(void)
{
	int saved = errno, err = 0, fd;

	if (name[0] == '\0')
		return 0;
	fd = open(name, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0 || dup2(fd, log_fd) < 0 || (printed_too && dup2(fd, STDOUT_FILENO) < 0) ||
		(errors_too && dup2(fd, STDERR_FILENO) < 0))
		err = errno;
	if (fd >= 0)
		/* The result is ignored, because nothing was written through the descriptor. */
		(void) close(fd);
	if (log_fd > STDERR_FILENO)
		(void) fcntl(log_fd, F_SETFD, FD_CLOEXEC);
	errno = saved;
	return err;
}

void
log_file_on_signal(int signo)
{
	(void) signo;
	(void) log_file_reopen();
}

static const char *
folder_of(const char *path, char room[NAME_MAX_BYTES])
{
	snprintf(room, NAME_MAX_BYTES, "%s", path);
	return dirname(room);
}

Status
log_file_check(const char *path)
{
	char room[NAME_MAX_BYTES];
	struct stat s;

	if (path[0] == '\0')
		return ST_OK;
	if (stat(path, &s) == 0 && S_ISDIR(s.st_mode))
		errno = EISDIR;
	else if (access(path, W_OK) == 0 || (errno == ENOENT && access(folder_of(path, room), W_OK | X_OK) == 0))
		return ST_OK;
	return status_fail_errno(ST_IO_ERROR, "cannot write to %s", path);
}

/*
 * Syncs the file, and also its folder, because any earlier line may have created it. A pipe or a terminal has nothing
 * to sync.
 */
static Status
make_durable(const char *path, int fd)
{
	char room[NAME_MAX_BYTES];
	struct stat s;

	if (fstat(fd, &s) == 0 && !S_ISREG(s.st_mode))
		return ST_OK;
	if (fsync(fd) != 0)
		return status_fail_errno(ST_IO_ERROR, "cannot sync %s", path);
	return fs_sync_dir(folder_of(path, room));
}

Status
log_file_append(const char *path, Slice line, bool durable)
{
	Status st = ST_OK;
	ssize_t n;
	int fd;

	KV_TRY(child_open_append(path, &fd));
	do
		n = write(fd, line.data, line.len);
	while (n < 0 && errno == EINTR);
	if (n != (ssize_t) line.len)
		st = n < 0 ? status_fail_errno(ST_IO_ERROR, "cannot write to %s", path)
				   : status_fail(ST_NO_SPACE, "%s took only a part of a line", path);
	else if (durable)
		st = make_durable(path, fd);
	if (close(fd) != 0 && st == ST_OK)
		st = status_fail_errno(ST_IO_ERROR, "cannot write to %s", path);
	return st;
}
