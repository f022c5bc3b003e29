/*
 * outfile.c - a file that a command writes: the old one stays until the new one is complete.
 *
 * A plain file is written under a name of its own beside the target, synced, and renamed over it; the directory is
 * synced last, since a rename is durable only then (fsync(2)). Links are followed: the link stays, what it points to is
 * replaced. Whatever is no plain file (a device, a FIFO, a descriptor of this process such as /dev/stdout) is written
 * where it is: to replace it would take it away from all other programs.
 *
 * Invariant: while `doomed` is not empty it names our unfinished file, which a signal that ends the program removes.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kvctl.h"

/* The longest chain of symbolic links that is followed, as in Linux (path_resolution(7)). */
#define LINKS_MAX 40
/* How many temporary names are tried. Files of programs that were killed may occupy some. */
#define NAMES_MAX 1000

static char doomed[CTL_PATH_MAX];
static const int endings[] = { SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGPIPE, SIGXFSZ, SIGXCPU };
#define ENDINGS (sizeof endings / sizeof endings[0])
static struct sigaction before[ENDINGS];

/*
 * A signal handler that removes the unfinished file. Because of SA_RESETHAND, the signal that it raises again ends the
 * program as soon as it returns.
 */
static void
remove_and_end(int signo)
{
	if (doomed[0] != '\0')
		(void) unlink(doomed);
	(void) raise(signo);
}

/* Installs remove_and_end(). Signals that are ignored, or that kvctl's shell handles, stay as they are. */
static void
watch_signals(void)
{
	struct sigaction action = { .sa_handler = remove_and_end, .sa_flags = (int) SA_RESETHAND };

	sigfillset(&action.sa_mask);
	for (size_t i = 0; i < ENDINGS; i++)
		if (sigaction(endings[i], NULL, &before[i]) == 0 && before[i].sa_handler == SIG_DFL)
			(void) sigaction(endings[i], &action, NULL);
}

static void
leave_signals(void)
{
	for (size_t i = 0; i < ENDINGS; i++)
		if (before[i].sa_handler == SIG_DFL)
			(void) sigaction(endings[i], &before[i], NULL);
	doomed[0] = '\0';
}

/* Returns the file descriptor that a path such as /dev/stdout or /dev/fd/3 names, or -1 for any other path. */
static int
descriptor_of(const char *path)
{
	static const char *const names[] = { "/dev/stdin", "/dev/stdout", "/dev/stderr" };
	static const char *const dirs[] = { "/dev/fd/", "/proc/self/fd/" };
	uint64_t n;

	for (int i = 0; i < 3; i++)
		if (strcmp(path, names[i]) == 0)
			return i;
	for (int i = 0; i < 2; i++)
		if (strncmp(path, dirs[i], strlen(dirs[i])) == 0 && u64_parse(path + strlen(dirs[i]), &n) == ST_OK &&
			n <= INT32_MAX)
			return (int) n;
	return -1;
}

/* Follows all symbolic links, and puts the resulting path into `target`. *fd is the descriptor that it names, or -1. */
static Status
follow_links(const char *path, char target[CTL_PATH_MAX], int *fd)
{
	char link[CTL_PATH_MAX], next[CTL_PATH_MAX];

	*fd = -1;
	if ((size_t) snprintf(target, CTL_PATH_MAX, "%s", path) >= CTL_PATH_MAX)
		return status_fail(ST_USAGE, "the name of the file is too long");
	for (int i = 0; i < LINKS_MAX; i++) {
		const char *slash = strrchr(target, '/');
		ssize_t n;

		*fd = descriptor_of(target);
		if (*fd >= 0 || (n = readlink(target, link, sizeof link - 1)) < 0)
			/* There is no symbolic link to follow. If the path is unusable, opening it reports that. */
			return ST_OK;
		link[n] = '\0';
		if ((size_t) snprintf(next, sizeof next, "%.*s%s",
							  link[0] == '/' || slash == NULL ? 0 : (int) (slash - target + 1), target,
							  link) >= sizeof next)
			return status_fail(ST_USAGE, "the name that \"%s\" points to is too long", path);
		memcpy(target, next, strlen(next) + 1);
	}
	errno = ELOOP;
	return status_fail_errno(ST_USAGE, "cannot follow the link \"%s\"", path);
}

/*
 * Creates an empty file with an unused name beside the target, and records the name in `doomed`. Returns its
 * descriptor, or -1.
 */
static int
create_beside(const char *target)
{
	const char *slash = strrchr(target, '/');
	int dir = slash != NULL ? (int) (slash - target + 1) : 0;
	sigset_t all, old;
	int fd = -1;

	sigfillset(&all);
	/* Block signals, so that a handler never sees a name in `doomed` that is not our file. */
	sigprocmask(SIG_SETMASK, &all, &old);
	for (int i = 0; i < NAMES_MAX && fd < 0; i++) {
		int n = snprintf(doomed, sizeof doomed, "%s.%ld-%d.tmp", target, (long) getpid(), i);

		if (n < (int) sizeof doomed)
			fd = open(doomed, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
		if (n >= (int) sizeof doomed || (fd < 0 && errno == ENAMETOOLONG)) {
			snprintf(doomed, sizeof doomed, "%.*skvctl.%ld-%d.tmp", dir, target, (long) getpid(), i);
			fd = open(doomed, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
		}
		if (fd < 0 && errno != EEXIST)
			break;
	}
	if (fd < 0)
		doomed[0] = '\0';
	sigprocmask(SIG_SETMASK, &old, NULL);
	return fd;
}

Status
outfile_open(OutFile *o, const char *path)
{
	struct stat info;
	int fd;

	*o = (OutFile){ 0 };
	KV_TRY(follow_links(path, o->target, &fd));
	if (fd >= 0) {
		o->is_stdout = fd == STDOUT_FILENO;
		fd = fcntl(fd, F_DUPFD_CLOEXEC, 3);
	} else if (stat(path, &info) == 0 && !S_ISREG(info.st_mode))
		fd = open(path, O_WRONLY | O_CLOEXEC);
	else {
		o->replaces = true;
		watch_signals();
		fd = create_beside(o->target);
	}
	o->file = fd >= 0 ? fdopen(fd, "w") : NULL;
	if (o->file != NULL)
		return ST_OK;
	(void) status_fail_errno(
		ST_USAGE, o->replaces ? "cannot create a file in the directory of \"%s\"" : "cannot write to \"%s\"",
		path);
	if (fd >= 0)
		close(fd);
	if (o->replaces && doomed[0] != '\0')
		(void) unlink(doomed);
	if (o->replaces)
		leave_signals();
	return ST_USAGE;
}

/*
 * Gives the new file the owner and mode of the one that it replaces. If the group cannot be kept, the group's
 * permissions are dropped.
 */
static void
keep_mode(const OutFile *o)
{
	struct stat info;
	mode_t mode;
	int fd = fileno(o->file);

	if (stat(o->target, &info) != 0)
		return;
	mode = info.st_mode & 0777;
	if (fchown(fd, info.st_uid, info.st_gid) != 0 && fchown(fd, (uid_t) -1, info.st_gid) != 0)
		mode &= 0707;
	/* If this fails, the file keeps its mode 0600. */
	(void) fchmod(fd, mode);
}

/*
 * Syncs the directory of `target`. If that cannot be read, or its file system syncs no directories, this calls sync().
 */
static Status
sync_directory(const char *target)
{
	char dir[CTL_PATH_MAX];
	const char *slash = strrchr(target, '/');
	int fd;
	int bad;

	snprintf(dir, sizeof dir, "%.*s", slash != NULL ? (int) (slash - target + 1) : 1,
			 slash != NULL ? target : ".");
	fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bad = fd < 0 ? EACCES : fsync(fd) != 0 ? errno : 0;
	if (fd >= 0)
		close(fd);
	if (bad == EACCES || bad == EINVAL) {
		sync();
		return ST_OK;
	}
	errno = bad;
	return bad == 0
			   ? ST_OK
			   : status_fail_errno(ST_USAGE,
								   "\"%s\" is written, but a crash may lose it: cannot sync its directory",
								   target);
}

Status
outfile_close(OutFile *o, bool complete)
{
	Status st = ST_OK;

	if (fflush(o->file) != 0)
		st = ST_USAGE;
	if (complete && o->replaces)
		keep_mode(o);
	/* EINVAL, ENOTSUP: pipes, terminals and the like have nothing to sync (fsync(2)). */
	if (st == ST_OK && complete && fsync(fileno(o->file)) != 0 &&
		(o->replaces || (errno != EINVAL && errno != ENOTSUP)))
		st = ST_USAGE;
	if (complete && st != ST_OK)
		(void) status_fail_errno(ST_USAGE, "cannot write \"%s\"", o->target);
	if (fclose(o->file) != 0 && complete && st == ST_OK)
		st = status_fail_errno(ST_USAGE, "cannot write \"%s\"", o->target);
	if (!o->replaces)
		return complete ? st : ST_OK;
	if (complete && st == ST_OK && rename(doomed, o->target) != 0)
		st = status_fail_errno(ST_USAGE, "cannot replace \"%s\" by the new file", o->target);
	if (!complete || st != ST_OK)
		(void) unlink(doomed);
	leave_signals();
	if (!complete)
		/* The caller knows why the output is incomplete, and reports that. */
		return ST_OK;
	KV_TRY(st);
	return sync_directory(o->target);
}
