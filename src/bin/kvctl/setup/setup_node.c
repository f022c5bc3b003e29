/*
 * setup_node.c - runs programs and commands for the node on this machine (setup_node.h). kvctl.
 *
 * kvctl setup install and promote both start, stop and query a node, which is either the system's service or a
 * directory given with -D. They reuse kvctl's own commands, and capture the output. They may run as root, so steps
 * that write into the data directory run in a child process, as the node's user.
 */
#include "setup_node.h"

#include <pwd.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "port/data_owner.h"

SetupNode
node_of(Ctl *ctl)
{
	SetupNode in = { .ctl = ctl, .dir = ctl->dir != NULL ? ctl->dir : SERVICE_DIR };
	PidFile p;

	in.is_service = ctl->dir == NULL ||
					(strcmp(in.dir, SERVICE_DIR) == 0 && pidfile_read(in.dir, &p) == ST_OK && p.service);
	return in;
}

static Status
await_child(pid_t child, const char *what)
{
	int status = 0;

	if (child < 0 || waitpid(child, &status, 0) < 0)
		return status_fail_errno(ST_USAGE, "cannot run %s", what);
	return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? ST_OK
														 : status_fail(ST_USAGE, "%s has failed", what);
}

static _Noreturn void
become(const char *const *words)
{
	execvp(words[0], (char *const *) (uintptr_t) words);
	perror(words[0]);
	_exit(EXIT_USAGE);
}

Status
node_run_program(const char *const *words)
{
	pid_t child = fflush(NULL) == 0 ? fork() : -1;

	if (child == 0)
		become(words);
	return await_child(child, words[0]);
}

/*
 * Runs a command of kvctl in this process, against the server that `as` names. Its output becomes in->text, with a NUL
 * after it. With as.mute the command prints no failure, so its status is returned unchanged.
 */
Status
node_run_kvctl(SetupNode *in, Ctl as, const char *const *words)
{
	kv_bytes all[WORDS_MAX];
	char *printed = NULL;
	size_t len = 0;
	int n = 0, code;
	Status st;

	as.exe = in->ctl->exe;
	as.out = (Output){ .file = open_memstream(&printed, &len), .format = FORMAT_TSV };
	if (as.out.file == NULL)
		return status_fail_errno(ST_USAGE, "cannot run kvctl %s", words[0]);
	for (; words[n] != NULL; n++)
		all[n] = kv_str(words[n]);
	code = command_run(&as, all, n);
	kv_close(as.client);
	output_free(&as.out);
	if (fclose(as.out.file) == 0 && code == EXIT_DONE)
		st = buf_set(&in->text, slice_of(printed, len + 1));
	else if (as.muted_failure != ST_OK)
		st = as.muted_failure;
	else
		st = status_fail(ST_USAGE, "kvctl %s has failed", words[0]);
	free(printed);
	return st;
}

Status
node_ask(SetupNode *in, const char *const *words)
{
	return node_run_kvctl(in, (Ctl){ .dir = in->dir }, words);
}

/*
 * The step runs in a child process as the node's user, so that root follows no symbolic link of that user, and leaves
 * no file that belongs to root.
 */
Status
node_run_as_owner(SetupNode *in, Status (*step)(SetupNode *in), const char *what)
{
	pid_t child = fflush(NULL) == 0 ? fork() : -1;

	if (child != 0)
		return await_child(child, what);
	if (data_owner_become(in->user, in->group) != ST_OK || step(in) != ST_OK)
		_exit(ctl_fail_hint(in->ctl, ST_USAGE, ""));
	_exit(EXIT_DONE);
}

Status
node_find_owner(SetupNode *in)
{
	const struct passwd *user = in->is_service ? getpwnam(SERVICE) : NULL;
	struct stat dir;

	in->user = geteuid();
	in->group = getegid();
	if (in->user == 0 && stat(in->dir, &dir) == 0) {
		in->user = dir.st_uid;
		in->group = dir.st_gid;
	}
	if (!in->is_service)
		return ST_OK;
	if (access("/run/systemd/system", F_OK) != 0)
		return status_fail(ST_USAGE, "this machine does not run systemd: name a data directory with -D DIR");
	if (geteuid() != 0)
		return status_fail(
			ST_USAGE, "only root may set up the service: use sudo, or name a data directory with -D DIR");
	if (user == NULL)
		return status_fail(
			ST_USAGE,
			"there is no user kvd: install the package, or run systemd-sysusers after make install");
	in->user = user->pw_uid;
	in->group = user->pw_gid;
	return ST_OK;
}

static Status
start_server(SetupNode *in)
{
	return node_ask(in, WORDS("start"));
}

Status
node_start(SetupNode *in)
{
	PidFile p;

	if (pidfile_read(in->dir, &p) != ST_OK)
		KV_TRY(in->is_service ? node_run_program(WORDS("systemctl", "--quiet", "enable", "--now", SERVICE))
							  : node_run_as_owner(in, start_server, "the start"));
	return ST_OK;
}

Status
node_stop(SetupNode *in)
{
	PidFile p;

	if (pidfile_read(in->dir, &p) == ST_OK)
		KV_TRY(in->is_service ? node_run_program(WORDS("systemctl", "stop", SERVICE))
							  : node_ask(in, WORDS("stop")));
	return ST_OK;
}
