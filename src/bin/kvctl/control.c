/*
 * control.c - start stop restart reload status: the server as a process.
 *
 * The server runs in a session of its own, its standard output and error appended to DIR/kvd.log. Who lives is told by
 * pidfile_read().
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/config.h"
#include "kvctl.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "port/data_owner.h"
#include "port/log_file.h"
#include "port/net_unix.h"

#define CONTROL_NAME "kvd.control"
#define WAIT_MS 60000          /* for ready, or for the end */
#define POLL_MS 20
#define FORM_MS 3000           /* for the nodes of a new cluster to find each other */
#define DYING_WAIT_MS 1000     /* a dying server holds its lock until the system has given its memory back */
#define LOG_LINES 10           /* of a server that died */
#define LOG_TAIL 8192

static void
pause_ms(int ms)
{
	struct timespec t = { ms / 1000, ms % 1000 * 1000000L };

	nanosleep(&t, NULL);
}

static bool
need_dir(Ctl *ctl)
{
	if (ctl->dir == NULL)
		ctl_usage(ctl, "name the data directory: -D DIR");
	return ctl->dir != NULL;
}

/* Refuses a directory in which no server has ever been, because its name is probably mistyped. */
static bool
need_data_dir(Ctl *ctl)
{
	static const char *const signs[] = { CONTROL_NAME, "kvd.lock" };
	char path[CTL_PATH_MAX];

	if (!need_dir(ctl))
		return false;
	for (size_t i = 0; i < sizeof signs / sizeof *signs; i++) {
		snprintf(path, sizeof path, "%s/%s", ctl->dir, signs[i]);
		/* A later step reports other errors, such as a missing permission. */
		if (access(path, F_OK) == 0 || (errno != ENOENT && errno != ENOTDIR))
			return true;
	}
	(void) status_fail(ST_USAGE, "\"%s\" is no data directory", ctl->dir);
	ctl_fail_hint(ctl, KV_USAGE, "check its name. Only kvctl start makes a new one");
	return false;
}

/* A server of ours that has ended stays a zombie, which looks alive, until it is collected. */
static void
collect_children(void)
{
	while (waitpid(-1, NULL, WNOHANG) > 0)
		;
}

static bool
running(const char *dir, PidFile *p)
{
	collect_children();
	return pidfile_read(dir, p) == ST_OK;
}

/* The kvd beside this program: by the system's own link, else by the path it was called with, else from PATH. */
void
kvd_path(const Ctl *ctl, char *out, size_t size)
{
	char self[CTL_PATH_MAX];
	ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
	char *slash;

	if (n < 0)
		n = snprintf(self, sizeof self, "%s", ctl->exe);
	self[n < (ssize_t) sizeof self ? n : (ssize_t) sizeof self - 1] = '\0';
	slash = strrchr(self, '/');
	if (slash == NULL || (size_t) snprintf(out, size, "%.*s/kvd", (int) (slash - self), self) >= size ||
		access(out, X_OK) != 0)
		snprintf(out, size, "kvd");
}

/* Become kvd. Only returns, by ending the child, when that fails. */
static _Noreturn void
exec_kvd(const char *path, char *const argv[])
{
	execvp(path, argv);
	terminal_printf(stderr, "kvctl: cannot run %s: %s\n", path, strerror(errno));
	_exit(127);
}

#define KVD_ARGS_MAX (7 + 2 * ARGS_LIST_MAX)

/* kvd with the directory, port and settings that were asked for, and one more argument if it is not NULL. */
static void
kvd_args(char *argv[KVD_ARGS_MAX], const Ctl *ctl, const char *kvd, const Args *a, char *more)
{
	int n = 0;

	argv[n++] = (char *) (uintptr_t) kvd;
	argv[n++] = "-D";
	argv[n++] = (char *) (uintptr_t) ctl->dir;
	if (ctl->port != NULL) {
		argv[n++] = "-p";
		argv[n++] = (char *) (uintptr_t) ctl->port;
	}
	for (int i = 0; i < a->listed; i++) {
		argv[n++] = "-c";
		argv[n++] = (char *) (uintptr_t) a->list[i];
	}
	argv[n++] = more;
	if (more != NULL)
		argv[n] = NULL;
}

/*
 * An empty directory must be made a data directory before a log file stands in it. With all settings: some are
 * fixed when it is made.
 */
static int
init_dir(Ctl *ctl, const char *kvd, const Args *a)
{
	char control[CTL_PATH_MAX];
	char *argv[KVD_ARGS_MAX];
	int status;
	pid_t child;

	if ((size_t) snprintf(control, sizeof control, "%s/" CONTROL_NAME, ctl->dir) >= sizeof control)
		return ctl_usage(ctl, "the name of the directory is too long");
	if (access(control, F_OK) == 0)
		return EXIT_DONE;
	kvd_args(argv, ctl, kvd, a, "--init-only");
	fflush(NULL);
	child = fork();
	if (child == 0) {
		if (setenv(DATA_OWNER_STAYS, "1", 1) != 0)
			_exit(ctl_fail(ctl, status_fail_errno(ST_USAGE, "cannot set " DATA_OWNER_STAYS)));
		exec_kvd(kvd, argv);
	}
	while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR)
		;
	if (child < 0) {
		(void) status_fail_errno(ST_USAGE, "cannot start a process");
		return ctl_fail(ctl, ST_USAGE);
	}
	/* Otherwise it has said itself what is wrong. */
	return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? EXIT_DONE : EXIT_REFUSED;
}

static pid_t
spawn(Ctl *ctl, const char *kvd, const Args *a, int log_fd)
{
	char *argv[KVD_ARGS_MAX];
	pid_t child;
	int null;

	kvd_args(argv, ctl, kvd, a, NULL);
	fflush(NULL);
	child = fork();
	if (child != 0)
		return child;
	setsid();
	signal(SIGINT, SIG_DFL);
	signal(SIGPIPE, SIG_DFL);
	null = open("/dev/null", O_RDWR);
	if (null < 0 || dup2(null, 0) < 0 || dup2(log_fd, 1) < 0 || dup2(log_fd, 2) < 0)
		_exit(127);
	exec_kvd(kvd, argv);
}

/* The last lines that the log got since it had `from` bytes. */
static void
show_log(const char *path, off_t from)
{
	char text[LOG_TAIL + 1];
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	off_t size = fd >= 0 ? lseek(fd, 0, SEEK_END) : 0;
	ssize_t n = 0;
	char *p;

	if (size - from > LOG_TAIL)
		from = size - LOG_TAIL;
	if (fd >= 0 && lseek(fd, from, SEEK_SET) >= 0)
		n = read(fd, text, LOG_TAIL);
	if (fd >= 0)
		close(fd);
	if (n <= 0)
		return;
	text[n] = '\0';
	p = text + n;
	for (int lines = 0; p > text && lines <= LOG_LINES; p--)
		if (p[-1] == '\n' && ++lines > LOG_LINES)
			break;
	terminal_printf(stderr, "last lines of %s:\n", path);
	terminal_lines(stderr, p);
}

static uint64_t
wait_time(const Args *a, int option)
{
	return a->option[option] != NULL ? a->number[option] : WAIT_MS;
}

/* For a person who waits: the seconds so far. What is printed next is longer, and takes their place. */
static void
waiting(const Ctl *ctl, uint64_t start_ns, int *shown)
{
	int seconds = (int) ((clock_mono_ns() - start_ns) / 1000000000);

	if (seconds > *shown && ctl->out.tty && !ctl->quiet)
		fprintf(stderr, "%d s ...\r", seconds);
	*shown = seconds;
}

/* A sentence, unless a format was asked for. */
static int
say(Ctl *ctl, const PidFile *p, const char *sentence)
{
	if (ctl->out.format != FORMAT_AUTO)
		output_fact(&ctl->out, "pid", CELL_OF_U64((uint64_t) p->pid), sentence);
	else if (!ctl->quiet)
		terminal_printf(ctl->out.file, "%s\n", sentence);
	return EXIT_DONE;
}

/* behind: "", or more to say. */
static int
show_running(Ctl *ctl, const PidFile *p, const char *what, const char *behind)
{
	char shown[CTL_PATH_MAX + 1024];

	if (net_unix_is_path(p->listen))
		snprintf(shown, sizeof shown, "%s: process %ld, socket %s, data in %s%s", what, p->pid, p->listen, p->dir,
			behind);
	else
		snprintf(shown, sizeof shown, strchr(p->listen, ':') != NULL ? "%s: process %ld, [%s]:%d, data in %s%s"
			: "%s: process %ld, %s:%d, data in %s%s", what, p->pid, p->listen, p->port, p->dir, behind);
	return say(ctl, p, shown);
}

static int
await_ready(Ctl *ctl, pid_t child, const char *log, off_t log_from, uint64_t wait_ms)
{
	uint64_t start = clock_mono_ns(), waits_ns = 0;
	char more[512], what[600];
	int shown = 0;
	PidFile p;

	while (!ctl_interrupted && clock_mono_ns() - start < wait_ms * 1000000) {
		int status;

		if (waitpid(child, &status, WNOHANG) == child) {
			(void) status_fail(ST_INTERNAL, WIFSIGNALED(status) ? "the server was killed by signal %d" :
				"the server ended with exit code %d", WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
			ctl_fail(ctl, ST_INTERNAL);
			show_log(log, log_from);
			return EXIT_REFUSED;
		}
		if (pidfile_read(ctl->dir, &p) != ST_OK || p.pid != (long) child)
			p.state[0] = '\0';
		if (strcmp(p.state, "ready") == 0) {
			leader_await(ctl, &p, more, sizeof more);
			return show_running(ctl, &p, "server is ready", more);
		}
		if (strcmp(p.state, "waiting") == 0 && waits_ns == 0)
			waits_ns = clock_mono_ns();
		if (strcmp(p.state, "waiting") == 0 && clock_mono_ns() - waits_ns >= FORM_MS * UINT64_C(1000000)) {
			waits_for(log, more, sizeof more);
			snprintf(what, sizeof what, "node waits until it belongs to a cluster (%s)", more);
			return show_running(ctl, &p, what, "");
		}
		waiting(ctl, start, &shown);
		pause_ms(POLL_MS);
	}
	(void) status_fail(ST_TIMEOUT, "the server (process %ld) is not ready yet; its log is %s", (long) child, log);
	return ctl_fail(ctl, ST_TIMEOUT);
}

/* Is it being killed? Linux shows a SIGKILL from the moment it is sent until the process is gone. */
static bool
is_doomed(long pid)
{
	unsigned long long pending = 0;
	char path[64], line[256];
	FILE *f;

	snprintf(path, sizeof path, "/proc/%ld/status", pid);
	f = fopen(path, "r");
	if (f == NULL)
		return false;
	while (fgets(line, sizeof line, f) != NULL && sscanf(line, "ShdPnd: %llx", &pending) != 1)
		;
	fclose(f);
	return (pending >> (SIGKILL - 1) & 1) != 0;
}

/*
 * Is a server running, and not about to end? One that was told to stop is waited for as long as one that starts.
 * Processes that a dead one left are kvd's to wait for.
 */
static bool
still_running(const Ctl *ctl, PidFile *p, uint64_t wait_ms)
{
	uint64_t began = clock_mono_ns();

	while (running(ctl->dir, p)) {
		bool ends = strcmp(p->state, "stopping") == 0 || (!p->elsewhere && is_doomed(p->pid));
		uint64_t most_ms = ends ? wait_ms : DYING_WAIT_MS;

		if (ctl_interrupted || clock_mono_ns() - began >= UINT64_C(1000000) * most_ms)
			return true;
		pause_ms(POLL_MS);
	}
	return false;
}

static int
start(Ctl *ctl, const Args *a, uint64_t wait_ms)
{
	char kvd[CTL_PATH_MAX], log[CTL_PATH_MAX];
	struct stat before = { 0 };
	PidFile p;
	pid_t child;
	int fd, code;

	if (still_running(ctl, &p, wait_ms)) {
		if (p.elsewhere)
			(void) status_fail(ST_BUSY, "a server is running in \"%s\" already, in another container", ctl->dir);
		else if (net_unix_is_path(p.listen))
			(void) status_fail(ST_BUSY, "a server is running in \"%s\" already: process %ld, socket %s", ctl->dir,
				p.pid, p.listen);
		else
			(void) status_fail(ST_BUSY, "a server is running in \"%s\" already: process %ld, port %d", ctl->dir,
				p.pid, p.port);
		return ctl_fail(ctl, ST_BUSY);
	}
	kvd_path(ctl, kvd, sizeof kvd);
	code = init_dir(ctl, kvd, a);
	if (code != EXIT_DONE)
		return code;
	if (data_owner_check(ctl->dir) != ST_OK)
		return ctl_fail(ctl, ST_DENIED);
	if ((size_t) snprintf(log, sizeof log, "%s/" LOG_FILE_OF_KVCTL, ctl->dir) >= sizeof log)
		return ctl_usage(ctl, "the name of the directory is too long");
	fd = open(log, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0 || fstat(fd, &before) != 0) {
		(void) status_fail_errno(ST_USAGE, "cannot open %s", log);
		if (fd >= 0)
			close(fd);
		return ctl_fail(ctl, ST_USAGE);
	}
	child = spawn(ctl, kvd, a, fd);
	close(fd);
	if (child < 0) {
		(void) status_fail_errno(ST_USAGE, "cannot start a process");
		return ctl_fail(ctl, ST_USAGE);
	}
	return await_ready(ctl, child, log, before.st_size, wait_ms);
}

/* The server in the directory; false after a message: there is none, or it can't be told (*code). */
static bool
known(Ctl *ctl, PidFile *p, int *code)
{
	Status st;

	collect_children();
	st = pidfile_read(ctl->dir, p);
	if (st != ST_OK)
		ctl_fail(ctl, KV_USAGE);
	*code = st == ST_NOT_FOUND ? EXIT_CONNECT : EXIT_USAGE;
	return st == ST_OK;
}

/* The server that a signal is for. EXIT_DONE, or the code after a message. */
static int
find_server(Ctl *ctl, PidFile *p, const char *instead)
{
	int code;

	if (!known(ctl, p, &code))
		return code;
	if (!p->elsewhere)
		return EXIT_DONE;
	(void) status_fail(ST_BUSY, "the server in \"%s\" runs in another container and cannot be signalled from here",
		ctl->dir);
	return ctl_fail_hint(ctl, ST_BUSY, instead);
}

/* Exit code done when the server has ended. */
static int
stop(Ctl *ctl, const kv_bytes *mode, uint64_t wait_ms)
{
	static const struct { const char *name; int signo; } modes[] = {
		{ "fast", SIGINT }, { "smart", SIGTERM }, { "immediate", SIGQUIT } };
	uint64_t began = clock_mono_ns();
	int shown = 0;
	int m = 0;
	int code;
	PidFile p;

	while (mode != NULL && m < 3 && strcmp(modes[m].name, mode->data) != 0)
		m++;
	if (m == 3)
		return ctl_usage(ctl, "-m %s: expected smart, fast or immediate", (const char *) mode->data);
	code = find_server(ctl, &p, "stop that container, or run kvctl stop in it");
	if (code != EXIT_DONE)
		return code;
	if (kill((pid_t) p.pid, modes[m].signo) != 0 && errno != ESRCH) {
		(void) status_fail_errno(ST_USAGE, "cannot signal process %ld", p.pid);
		return ctl_fail(ctl, ST_USAGE);
	}
	while (!ctl_interrupted && clock_mono_ns() - began < wait_ms * 1000000) {
		PidFile now;

		if (!running(ctl->dir, &now) || now.pid != p.pid)
			return say(ctl, &p, "server has ended");
		waiting(ctl, began, &shown);
		pause_ms(POLL_MS);
	}
	(void) status_fail(ST_TIMEOUT, "the server (process %ld) has not ended yet; %s", p.pid,
		m == 1 ? "it waits for its clients, -m fast does not" : "-m immediate does not wait for anything");
	return ctl_fail(ctl, ST_TIMEOUT);
}

int
run_start(Ctl *ctl, const Args *a)
{
	uint64_t wait_ms = wait_time(a, 0);

	if (!need_dir(ctl))
		return EXIT_USAGE;
	return start(ctl, a, wait_ms);
}

int
run_stop(Ctl *ctl, const Args *a)
{
	uint64_t wait_ms = wait_time(a, 1);

	if (!need_data_dir(ctl))
		return EXIT_USAGE;
	return stop(ctl, a->option[0], wait_ms);
}

/*
 * The settings that the server runs with count on, but where new ones are given: a port for the port, others for all
 * others. `text` is cut up.
 */
static void
keep_settings(const Ctl *ctl, char *text, Args *a)
{
	bool others = a->listed == 0, port = ctl->port == NULL;

	for (int i = 0; i < a->listed; i++)
		port &= strncmp(a->list[i], "port=", 5) != 0;
	for (char *line = text, *end; *line != '\0'; line = end) {
		end = line + strcspn(line, "\n");
		if (*end != '\0')
			*end++ = '\0';
		if ((strncmp(line, "port=", 5) == 0 ? port : others) && a->listed < ARGS_LIST_MAX)
			a->list[a->listed++] = line;
	}
}

/* A server must not be stopped for a start that its settings would refuse. Other failures are left to that start. */
static Status
check_settings(const char *dir, const Args *a)
{
	Status st = ST_OK;

	config_init();
	for (int i = 0; i < a->listed && st == ST_OK; i++)
		st = config_set_command_line(a->list[i]);
	if (st == ST_OK)
		st = config_load(dir, false, NULL);
	config_init();
	return st == ST_BAD_SETTING ? status_fail(ST_USAGE, "%s; the server was not stopped", status_detail()) : ST_OK;
}

/* Asked before the stop: would the new server be what the old one is? */
static Status
check_restart(const char *dir, const PidFile *p)
{
	if (p->service)
		return status_fail(ST_FOREIGN, "the server in \"%s\" is a service, and kvctl would start it without the unit's "
			"settings and protection: use systemctl restart kvd", dir);
	return data_owner_check(dir);
}

int
run_restart(Ctl *ctl, const Args *a)
{
	uint64_t wait_ms = wait_time(a, 0);
	Buf settings = { 0 };
	Args next = *a;
	PidFile p;
	int code = EXIT_DONE;

	if (!need_data_dir(ctl))
		return EXIT_USAGE;
	if (running(ctl->dir, &p)) {
		if (!p.elsewhere && check_restart(ctl->dir, &p) != ST_OK)
			return ctl_fail(ctl, ST_DENIED);
		/* A level that has risen never falls again, so a hold must not end because this shell lacks the variable. */
		if (p.holds_level && setenv("KVD_FEATURE_LEVEL", "hold", 0) != 0)
			return ctl_fail(ctl, status_fail_errno(ST_USAGE, "cannot set KVD_FEATURE_LEVEL"));
		if (pidfile_settings(ctl->dir, &settings) == ST_OK)
			keep_settings(ctl, (char *) settings.data, &next);
		code = check_settings(ctl->dir, &next) == ST_OK ? stop(ctl, a->option[2], wait_ms) : ctl_fail(ctl, KV_USAGE);
	}
	if (code == EXIT_DONE)
		code = start(ctl, &next, wait_ms);
	buf_free(&settings);
	return code;
}

int
run_reload(Ctl *ctl, const Args *a)
{
	uint64_t began = clock_mono_ns();
	PidFile p;
	int code;

	(void) a;
	if (!need_data_dir(ctl))
		return EXIT_USAGE;
	/* SIGHUP ends a process that does not expect it yet, as one that begins to start. */
	do {
		code = find_server(ctl, &p, "ask it over the network: kvctl -h HOST config reload");
		if (code != EXIT_DONE || strcmp(p.state, "starting") != 0)
			break;
		pause_ms(POLL_MS);
	} while (!ctl_interrupted && clock_mono_ns() - began < WAIT_MS * UINT64_C(1000000));
	if (code != EXIT_DONE)
		return code;
	if (strcmp(p.state, "ready") != 0) {
		(void) status_fail(ST_STARTING, "the server in \"%s\" is %s and cannot read its settings now", ctl->dir,
			p.state);
		return ctl_fail_hint(ctl, ST_STARTING, "it reads them when it starts");
	}
	if (kill((pid_t) p.pid, SIGHUP) != 0) {
		(void) status_fail_errno(ST_USAGE, "cannot signal process %ld", p.pid);
		return ctl_fail(ctl, ST_USAGE);
	}
	return say(ctl, &p, "server was told to read its settings again");
}

int
run_status(Ctl *ctl, const Args *a)
{
	static const char *const columns[] = { "state", "pid", "listen", "port", "up_seconds", "directory" };
	uint64_t now = clock_wall_ms() / 1000;
	PidFile p;
	Cell pid;
	int code;

	(void) a;
	if (!need_data_dir(ctl))
		return EXIT_USAGE;
	if (!known(ctl, &p, &code))
		return code;
	pid = CELL_OF_U64((uint64_t) p.pid);
	if (p.elsewhere)
		pid.kind = CELL_NONE;
	output_begin(&ctl->out, 6, columns);
	output_row(&ctl->out, (Cell[]){ CELL_OF_STR(p.state), pid, CELL_OF_STR(p.listen),
		CELL_OF_U64((uint64_t) p.port), CELL_OF_U64(now > p.start_s && p.start_s > 0 ? now - p.start_s : 0),
		CELL_OF_STR(p.dir) });
	output_end(&ctl->out, false);
	fflush(ctl->out.file);
	if (p.elsewhere)
		fputs("kvctl: status: it runs in another container, so its process ID is not known here\n", stderr);
	return EXIT_DONE;
}
