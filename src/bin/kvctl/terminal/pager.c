/*
 * pager.c - results that are longer than the window go through a pager, as psql's do.
 *
 * PAGER names it; without one it is less -S, if there is a less. An empty PAGER, or cat, means none: then the result
 * runs through, and wide tables are cut to the window (fe_utils/output_table.c).
 */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "kvctl.h"
#include "shell/paste.h"

#define DEFAULT_PAGER "less"
/* The exit code of /bin/sh when there is no such program. */
#define NOT_FOUND 127

static pid_t child;
/* The actions of SIGPIPE and SIGINT from before the pager started. */
static struct sigaction broken_pipe, interrupt;

void
window_size(Output *o)
{
	o->window = o->window_lines = 0;
	if (!o->tty)
		return;
#ifdef TIOCGWINSZ
	struct winsize size;

	if (ioctl(fileno(o->file), TIOCGWINSZ, &size) == 0) {
		o->window = size.ws_col;
		o->window_lines = size.ws_row;
	}
#else
	const char *columns = getenv("COLUMNS"), *lines = getenv("LINES");

	if (columns != NULL && lines != NULL) {
		o->window = strtoul(columns, NULL, 10);
		o->window_lines = strtoul(lines, NULL, 10);
	}
#endif
}

static bool
in_path(const char *program)
{
	const char *dir = getenv("PATH");
	char path[CTL_PATH_MAX];

	while (dir != NULL && *dir != '\0') {
		size_t len = strcspn(dir, ":");

		if ((size_t) snprintf(path, sizeof path, "%.*s/%s", (int) len, dir, program) < sizeof path &&
			access(path, X_OK) == 0)
			return true;
		dir += len + (dir[len] == ':');
	}
	return false;
}

/* Returns the pager's command line, or NULL if no pager is wanted or none is installed. */
static const char *
pager_command(void)
{
	const char *pager = getenv("PAGER"), *term = getenv("TERM");
	char program[64];

	if (term == NULL || strcmp(term, "dumb") == 0)
		return NULL;
	if (pager == NULL)
		return in_path(DEFAULT_PAGER) ? DEFAULT_PAGER : NULL;
	/* If the first word is a plain name, check that the program exists. A missing one would swallow the result. */
	snprintf(program, sizeof program, "%.*s", (int) strcspn(pager, " \t"), pager);
	if (program[0] == '\0' || strcmp(pager, "cat") == 0 ||
		(strpbrk(program, "/=$\"'") == NULL && !in_path(program)))
		return NULL;
	return pager;
}

static _Noreturn void
become_pager(const char *command, bool wrap, const int *pipe_fds)
{
	struct sigaction normal = { .sa_handler = SIG_DFL };

	sigaction(SIGPIPE, &normal, NULL);
	/*
	 * Tell less not to wrap tables, and to assume UTF-8 if no locale is set. The user's own settings take precedence.
	 */
	if (!wrap)
		setenv("LESS", "-S", 0);
	if (getenv("LC_ALL") == NULL && getenv("LC_CTYPE") == NULL && getenv("LANG") == NULL)
		setenv("LESSCHARSET", "utf-8", 0);
	if (dup2(pipe_fds[0], STDIN_FILENO) >= 0) {
		close(pipe_fds[0]);
		close(pipe_fds[1]);
		execl("/bin/sh", "sh", "-c", command, (char *) NULL);
	}
	_exit(NOT_FOUND);
}

/*
 * Keeps kvctl alive while the pager runs. Leaving the pager early ends only the result, and Ctrl-C is left to the pager
 * or to the handler of kvctl's shell.
 */
static void
signals_for_pager(void)
{
	struct sigaction ignore = { .sa_handler = SIG_IGN };

	sigaction(SIGPIPE, &ignore, &broken_pipe);
	sigaction(SIGINT, NULL, &interrupt);
	if (interrupt.sa_handler == SIG_DFL)
		sigaction(SIGINT, &ignore, NULL);
}

FILE *
pager_open(bool wrap)
{
	const char *command = pager_command();
	int fds[2];
	FILE *f;

	/* A pager would take pasted lines for its own commands. */
	if (command == NULL || !isatty(STDIN_FILENO) || paste_is_waiting() || pipe(fds) != 0)
		return NULL;
	fflush(NULL);
	child = fork();
	if (child == 0)
		become_pager(command, wrap, fds);
	close(fds[0]);
	f = child > 0 ? fdopen(fds[1], "w") : NULL;
	if (f == NULL)
		close(fds[1]);
	else
		signals_for_pager();
	return f;
}

void
pager_close(FILE *f)
{
	int status = 0;

	fclose(f); /* This fails if the user has left the pager early, which is no error. */
	while (waitpid(child, &status, 0) < 0 && errno == EINTR)
		;
	sigaction(SIGPIPE, &broken_pipe, NULL);
	sigaction(SIGINT, &interrupt, NULL);
	if (WIFEXITED(status) && WEXITSTATUS(status) == NOT_FOUND)
		fprintf(stderr, "the result was not shown: the program that PAGER names cannot be run\n");
}
