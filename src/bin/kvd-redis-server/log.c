/*
 * log.c - the log of the launcher and of its children: standard output, a file, and also syslog.
 *
 * kvd-redis-server, the *launcher*, has to log where redis.conf says. It redirects its own standard output there,
 * which kvd and kvctl inherit.
 *
 * With syslog-enabled, standard output is a pipe to one more process, which copies each line to both places.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <syslog.h>
#include <unistd.h>

#include "launcher.h"
#include "port/child.h"
#include "port/proc.h"

static const char *path; /* The path of the log file, or NULL if there is none. */
static bool
	follows_renames; /* The log is a regular file that this process writes, so it is reopened for each line. */
static pid_t copier;

const char *
log_path(void)
{
	return path;
}

static bool
open_as_output(const char *name)
{
	int fd = open(name, O_WRONLY | O_APPEND | O_CREAT, 0644);
	bool is_open = fd >= 0 && dup2(fd, STDOUT_FILENO) >= 0;

	if (fd >= 0)
		/* Standard output keeps the log file open. */
		(void) close(fd);
	return is_open;
}

/*
 * Reopens the log file. Redis does so for each line, so rules for logrotate send no signal. If the open fails, the old
 * file stays in use.
 */
static void
follow_rename(void)
{
	if (follows_renames)
		(void) open_as_output(path);
}

/* If the log is a plain file, kvd gets its name, so that kvd can follow a rename, too. */
Status
log_open(bool in_background, Words *settings)
{
	const char *name = options.logfile.text;
	struct stat file;

	if (name[0] == '\0' && !in_background)
		return ST_OK;
	if (name[0] == '\0')
		name = store_is_temporary() ? "/dev/null" : "kvd-data.log";
	name = absolute_path(name);
	if (!open_as_output(name))
		return status_fail_errno(
			ST_USAGE, "%s: cannot open \"%s\"",
			options.logfile.origin != NULL ? options.logfile.origin : options.daemonize.origin, name);
	path = name;
	follows_renames = lstat(path, &file) == 0 && S_ISREG(file.st_mode);
	if (follows_renames && !options.syslog.number && config_check("log_file", path) == ST_OK)
		words_set(settings, "log_file", path);
	return ST_OK;
}

static int
priority_of(const char *line)
{
	static const char *const levels[] = { " WARNING", " ERROR", " FATAL", " PANIC" };

	for (size_t i = 0; i < sizeof levels / sizeof *levels; i++)
		if (strstr(line, levels[i]) != NULL)
			return LOG_WARNING;
	return LOG_NOTICE;
}

/*
 * Copies each line from the pipe `from` to the log and to syslog. This process ignores the signals that stop the
 * others, so that their last lines arrive.
 */
static _Noreturn void
copy_lines(int from)
{
	static const int facilities[] = { LOG_USER,   LOG_LOCAL0, LOG_LOCAL1, LOG_LOCAL2, LOG_LOCAL3,
									  LOG_LOCAL4, LOG_LOCAL5, LOG_LOCAL6, LOG_LOCAL7 };
	static const int ignored[] = { SIGTERM, SIGINT, SIGQUIT, SIGHUP, SIGUSR1, SIGPIPE };
	FILE *in = fdopen(from, "r");
	char *line = NULL;
	size_t room = 0;

	for (size_t i = 0; i < sizeof ignored / sizeof *ignored; i++)
		proc_signal(ignored[i], SIG_IGN);
	child_unblock_signals();
	proc_title("syslog");
	/* The starter of a daemon may wait until the original standard error is closed. */
	(void) dup2(STDOUT_FILENO, STDERR_FILENO);
	openlog(options.syslog_name.text, LOG_PID, facilities[options.syslog_facility.number]);
	while (in != NULL && getline(&line, &room, in) > 0) {
		follow_rename();
		(void) fputs(line, stdout);
		(void) fflush(stdout);
		syslog(priority_of(line), "%.*s", (int) strcspn(line, "\n"), line);
	}
	child_exit(EXIT_SUCCESS);
}

Status
log_begin_syslog(void)
{
	int ends[2];

	if (!options.syslog.number)
		return ST_OK;
	if (pipe(ends) != 0)
		return status_fail_errno(ST_IO_ERROR, "cannot make a pipe for syslog");
	KV_TRY(child_fork(&copier));
	(void) close(ends[copier == 0]);
	if (copier == 0)
		copy_lines(ends[0]);
	follows_renames = false;
	if (dup2(ends[1], STDOUT_FILENO) < 0 || close(ends[1]) != 0)
		return status_fail_errno(ST_IO_ERROR, "cannot send the log to syslog");
	return ST_OK;
}

/* Writes one line to the launcher's log. A log that cannot be written does not stop the server. */
void
log_line(const char *format, ...)
{
	va_list args;

	follow_rename();
	(void) fputs(PROGRAM ": ", stdout);
	va_start(args, format);
	(void) vprintf(format, args);
	va_end(args);
	(void) putchar('\n');
	(void) fflush(stdout);
}

void
log_end(void)
{
	if (copier == 0)
		return;
	(void) close(STDOUT_FILENO);
	(void) close(STDERR_FILENO); /* In a daemon, standard error is the same pipe. */
	while (waitpid(copier, NULL, 0) < 0 && errno == EINTR)
		continue;
}
