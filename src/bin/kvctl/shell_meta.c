/*
 * shell_meta.c - the \commands of the shell: one table gives names, help, completion and handlers.
 */
#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "common/duration.h"
#include "kvctl.h"

#define WATCH_MS 2000
#define WATCH_LEAST_MS 10
#define WATCH_MOST_MS 86400000

/* The last line that was a command, for \watch. */
static char *last_line;

typedef struct Meta {
	const char *name, *arguments, *help;
	int (*run)(Ctl *ctl, const char *argument); /* NULL: none was given */
} Meta;

static int
meta_timing(Ctl *ctl, const char *argument)
{
	ctl->timing = argument != NULL ? strcmp(argument, "on") == 0 : !ctl->timing;
	printf("timing is %s\n", ctl->timing ? "on" : "off");
	return EXIT_DONE;
}

static int
meta_format(Ctl *ctl, const char *argument)
{
	if (argument != NULL && format_parse(argument, &ctl->out.format) != ST_OK)
		return ctl_usage(ctl, "%s", status_detail());
	printf("format is %s\n", format_name(ctl->out.format));
	return EXIT_DONE;
}

static int
meta_expanded(Ctl *ctl, const char *argument)
{
	ctl->out.expanded = argument != NULL ? strcmp(argument, "on") == 0 : !ctl->out.expanded;
	printf("expanded display is %s\n", ctl->out.expanded ? "on" : "off");
	return EXIT_DONE;
}

static int
meta_watch(Ctl *ctl, const char *argument)
{
	uint64_t ms = WATCH_MS;
	char *line;
	int code = EXIT_DONE;

	if (argument != NULL && duration_parse(slice_str(argument), DURATION_BARE_SECONDS, &ms) != ST_OK)
		return ctl_usage(ctl, "\\watch: %s", status_detail());
	if (ms < WATCH_LEAST_MS || ms > WATCH_MOST_MS)
		return ctl_usage(ctl, "\\watch takes seconds, or a time with a unit, from 10ms to 24h");
	if (last_line == NULL)
		return ctl_usage(ctl, "\\watch repeats the last command; there is none yet");
	line = strdup(last_line);
	if (line == NULL)
		return ctl_usage(ctl, "out of memory");
	ctl->out.page = NULL; /* nobody could leave it as fast */
	while (code < EXIT_USAGE && !ctl_interrupted) {
		struct timespec t = { (time_t) (ms / 1000), (long) (ms % 1000) * 1000000 };
		time_t now = time(NULL);
		char stamp[32] = "";
		struct tm tm;

		if (localtime_r(&now, &tm) != NULL)
			strftime(stamp, sizeof stamp, "%Y-%m-%d %H:%M:%S", &tm);
		terminal_printf(ctl->out.file, "-- %s: %s\n", stamp, line);
		code = shell_line(ctl, line, strlen(line));
		if (code < EXIT_USAGE && !ctl_interrupted)
			nanosleep(&t, NULL);
	}
	free(line);
	ctl->out.page = pager_open;
	return code;
}

static int
meta_include(Ctl *ctl, const char *argument)
{
	if (argument == NULL)
		return ctl_usage(ctl, "name a file: \\i FILE");
	return shell_script(ctl, argument);
}

bool
shell_output_close(Ctl *ctl)
{
	if (fclose(ctl->out.file) == 0)
		return true;
	fprintf(stderr, "the file that \\o named could not be written completely: %s\n", strerror(errno));
	return false;
}

static int
meta_output(Ctl *ctl, const char *argument)
{
	FILE *f = stdout;
	int code = EXIT_DONE;

	if (argument != NULL && (f = fopen(argument, "w")) == NULL) {
		(void) status_fail_errno(ST_USAGE, "cannot create \"%s\"", argument);
		return ctl_fail(ctl, KV_USAGE);
	}
	if (ctl->out.file != stdout && !shell_output_close(ctl))
		code = EXIT_USAGE;
	ctl->out.file = f;
	ctl->out.tty = isatty(fileno(f));
	return code;
}

static int
meta_conninfo(Ctl *ctl, const char *argument)
{
	static const char *const roles[] = { "none", "leader", "follower", "learner" };
	kv_info i;
	int code;

	(void) argument;
	if (ctl_client(ctl, &code) == NULL)
		return code;
	kv_get_info(ctl->client, &i);
	if (!i.connected) {
		printf("not connected; the next command tries %s:%u\n", i.host, i.port);
		return EXIT_DONE;
	}
	terminal_printf(stdout, "connected to %s:%u: kvd %s, role %s, term %llu, cluster ", i.host, i.port,
		i.server_version, i.role >= 0 && i.role < 4 ? roles[i.role] : "?", (unsigned long long) i.term);
	for (size_t k = 0; k < sizeof i.cluster_id; k++)
		printf("%02x", i.cluster_id[k]);
	printf("\nlargest key %u, value %u bytes; time limit %d ms\n", i.key_max, i.value_max, i.timeout_ms);
	return EXIT_DONE;
}

static int
meta_help(Ctl *ctl, const char *argument)
{
	const Command *c = argument != NULL ? command_find(argument) : NULL;

	if (argument != NULL && c == NULL)
		return ctl_usage(ctl, "there is no command \"%s\"", argument);
	if (c != NULL)
		command_help(stdout, c);
	else
		command_list(stdout);
	return EXIT_DONE;
}

static int
meta_list(Ctl *ctl, const char *argument)
{
	(void) ctl;
	(void) argument;
	shell_meta_help(stdout);
	return EXIT_DONE;
}

static int
meta_quit(Ctl *ctl, const char *argument)
{
	(void) argument;
	ctl->quit = true;
	return EXIT_DONE;
}

static const Meta table[] = {
	{ "\\?", "", "this list", meta_list },
	{ "\\conninfo", "", "show which server the shell is connected to", meta_conninfo },
	{ "\\format", "[FORMAT]", "how to print results: auto, " OUTPUT_FORMATS, meta_format },
	{ "\\help", "[COMMAND]", "list the commands, or explain one", meta_help },
	{ "\\i", "FILE", "run the commands of a file", meta_include },
	{ "\\o", "[FILE]", "write results to FILE; without FILE, to the terminal again", meta_output },
	{ "\\q", "", "leave the shell", meta_quit },
	{ "\\timing", "[on|off]", "show how long each command takes", meta_timing },
	{ "\\watch", "[SECONDS]", "repeat the last command until Ctrl-C", meta_watch },
	{ "\\x", "[on|off]", "print each field of a table on its own line, and in full", meta_expanded },
};

void
shell_meta_help(FILE *f)
{
	fputs("shell:\n", f);
	for (size_t i = 0; i < sizeof table / sizeof table[0]; i++)
		fprintf(f, "  %-10s %-10s %s\n", table[i].name, table[i].arguments, table[i].help);
	fputs("Write a word with spaces or special bytes in quotes: \"a b\" and \"\\x00\\n\" (with C escapes), or\n"
		"'C:\\as\\it\\is' (without). # begins a comment.\n", f);
}

void
shell_remember(const char *line, size_t len)
{
	char *copy = strndup(line, len);

	if (copy == NULL)
		return; /* \watch repeats the one before */
	free(last_line);
	last_line = copy;
}

int
shell_meta(Ctl *ctl, const char *line, size_t len)
{
	size_t name_len = 0;
	int code = EXIT_USAGE;
	Words w;

	while (name_len < len && line[name_len] != ' ' && line[name_len] != '\t' && line[name_len] != '\r')
		name_len++;
	if (!shell_split(ctl, &w, line + name_len, len - name_len))
		; /* the message was printed */
	else if (w.n > 1)
		ctl_usage(ctl, "%.*s takes at most one argument", (int) name_len, line);
	else {
		const Meta *m = NULL;

		for (size_t i = 0; i < sizeof table / sizeof table[0]; i++)
			if (strlen(table[i].name) == name_len && memcmp(table[i].name, line, name_len) == 0)
				m = &table[i];
		code = m != NULL ? m->run(ctl, w.n > 0 ? w.word[0].data : NULL)
			: ctl_usage(ctl, "unknown command %.*s; \\? lists them", (int) name_len, line);
	}
	words_free(&w);
	return code;
}

const char *
shell_meta_name(size_t i)
{
	return i < sizeof table / sizeof table[0] ? table[i].name : NULL;
}
