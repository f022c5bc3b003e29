/*
 * shell_meta.c - the \commands of the shell: one table gives names, help, completion and handlers.
 */
#include <errno.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include "common/duration.h"
#include "keys/redis_batch.h"
#include "kv_raw.h"
#include "kvctl.h"
#include "shell/members.h"
#include "shell/redis_session.h"

#define WATCH_MS 2000
#define WATCH_LEAST_MS 10
#define WATCH_MOST_MS 86400000

/* The last line that was a command, for \watch. */
static char *last_line;

typedef struct Meta {
	const char *name, *arguments, *help;
	int (*run)(Ctl *ctl, const char *argument); /* NULL: none was given */
	Tab tab;
	bool is_step; /* if it fails or is interrupted, an open transaction fails */
	bool moves;   /* it chooses the server or the database of later commands */
} Meta;

/* Without an argument it toggles. False after a message. */
static bool
set_switch(Ctl *ctl, const char *name, const char *argument, bool *is_on)
{
	static const char *const words[] = { "off", "on", "false", "true", "no", "yes", "0", "1" };

	if (argument == NULL) {
		*is_on = !*is_on;
		return true;
	}
	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
		if (strcasecmp(argument, words[i]) == 0) {
			*is_on = i % 2 == 1;
			return true;
		}
	ctl_usage(ctl, "%s takes on or off, not \"%.80s\"", name, argument);
	return false;
}

static int
meta_timeout(Ctl *ctl, const char *argument)
{
	bool is_default = argument != NULL && strcasecmp(argument, "default") == 0;
	kv_info info = { 0 };

	if (is_default) {
		ctl->timeout_ms = 0;
		ctl->has_default_timeout = true;
	} else if (argument != NULL && !options_set_timeout(ctl, argument))
		return EXIT_USAGE;
	if (argument != NULL && ctl->client != NULL)
		kv_set_timeout(ctl->client, (int) ctl->timeout_ms);
	info.timeout_ms = (int) ctl->timeout_ms;
	if (ctl->client != NULL)
		kv_get_info(ctl->client, &info);
	if (ctl_has_time_limit(ctl))
		printf("time limit is %gs\n", info.timeout_ms / 1000.0);
	else
		printf("time limit is the default: %ds, but a Redis command may take longer while the server works\n",
			CTL_TIMEOUT_MS / 1000);
	return EXIT_DONE;
}

static int
meta_timing(Ctl *ctl, const char *argument)
{
	if (!set_switch(ctl, "\\timing", argument, &ctl->timing))
		return EXIT_USAGE;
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
	if (!set_switch(ctl, "\\x", argument, &ctl->out.expanded))
		return EXIT_USAGE;
	printf("expanded display is %s\n", ctl->out.expanded ? "on" : "off");
	return EXIT_DONE;
}

static int
meta_watch(Ctl *ctl, const char *argument)
{
	uint64_t ms = WATCH_MS;
	char *line;
	int code = EXIT_DONE;

	if (argument != NULL && arg_duration(ctl, "\\watch", argument, ARG_DURATION, &ms) != EXIT_DONE)
		return EXIT_USAGE;
	if (ms < WATCH_LEAST_MS || ms > WATCH_MOST_MS)
		return ctl_usage(ctl, "\\watch takes a time from 10ms to 24h");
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
	if (redis_session_is_queueing())
		return ctl_usage(ctl, "\\i does not work after multi: type exec or discard first");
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
	if (ctl_is_interactive(ctl) && kv_raw_named_host(ctl->client, &i))
		terminal_printf(stdout, "commands about one node, such as config and stats, go to %s:%u\n", i.host, i.port);
	return EXIT_DONE;
}

static int
meta_connect(Ctl *ctl, const char *argument)
{
	kv_info i;
	int code;

	if (argument == NULL)
		return meta_conninfo(ctl, NULL);
	if (redis_session_refuse_move(ctl))
		return EXIT_USAGE;
	code = ctl->txn == NULL ? named_node_switch(ctl, argument)
		: ctl_usage(ctl, "a transaction stays at its server: end it before \\c");
	if (code == EXIT_DONE && ctl_is_interactive(ctl)) {
		kv_get_info(ctl->client, &i);
		terminal_printf(stdout, "connected to %s:%u, kvd %s\n", i.host, i.port, i.server_version);
		members_forget();
	}
	return code;
}

int
shell_use_database(Ctl *ctl, const char *number)
{
	const kv_bytes word = kv_str(number);
	int database = 0, code = EXIT_USAGE;

	if (ctl->txn != NULL)
		return ctl_usage(ctl, "a transaction stays in its database: type commit or rollback first");
	if (redis_session_refuse_move(ctl))
		return EXIT_USAGE;
	if (!database_option(ctl, &word, &database) || ctl_client(ctl, &code) == NULL)
		return code;
	if (check_database(ctl->client, database) != ST_OK)
		return ctl_fail(ctl, KV_USAGE);
	ctl->shell_database = database;
	return EXIT_DONE;
}

static int
meta_database(Ctl *ctl, const char *argument)
{
	if (argument != NULL)
		return shell_use_database(ctl, argument);
	printf("database is %d\n", ctl->shell_database);
	return EXIT_DONE;
}

static int
meta_help(Ctl *ctl, const char *argument)
{
	if (argument == NULL)
		command_list(stdout);
	else if (!command_explain(ctl, stdout, argument))
		return ctl_usage(ctl, "there is no command \"%s\"", argument);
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

#define ON_OFF { TAB_CHOICES, "on off" }

static const Meta table[] = {
	{ "\\?", "", "this list", meta_list, .tab.kind = TAB_NOTHING },
	{ "\\c", "[SERVER]", "connect to HOST:PORT, HOST, PORT or a URI", meta_connect, .is_step = true, .moves = true },
	{ "\\conninfo", "", "show which server the shell is connected to", meta_conninfo, .tab.kind = TAB_NOTHING },
	{ "\\db", "[N]", "use this database, 0 to 15", meta_database, .is_step = true, .moves = true },
	{ "\\format", "[FORMAT]", "how to print results: auto, " OUTPUT_FORMATS, meta_format,
	  .tab = { TAB_CHOICES, "auto table json csv tsv raw" } },
	{ "\\help", "[COMMAND]", "list the commands, or explain one", meta_help, .tab.kind = TAB_COMMANDS },
	{ "\\i", "FILE", "run the commands of a file", meta_include, .tab.kind = TAB_FILES, .is_step = true },
	{ "\\o", "[FILE]", "write results to FILE; without FILE, to the terminal again", meta_output,
	  .tab.kind = TAB_FILES },
	{ "\\q", "", "leave the shell", meta_quit, .tab.kind = TAB_NOTHING },
	{ "\\timeout", "[TIME]", "how long a command may take, such as 60s, or default", meta_timeout,
	  .tab = { TAB_CHOICES, "default" } },
	{ "\\timing", "[on|off]", "show how long each command takes", meta_timing, .tab = ON_OFF },
	{ "\\watch", "[TIME]", "repeat the last command until Ctrl-C", meta_watch, .tab.kind = TAB_NOTHING },
	{ "\\x", "[on|off]", "print each field of a table on its own line, and in full", meta_expanded, .tab = ON_OFF },
};

void
shell_meta_help(FILE *f)
{
	fputs("shell:\n", f);
	for (size_t i = 0; i < sizeof table / sizeof table[0]; i++)
		fprintf(f, "  %-10s %-10s %s\n", table[i].name, table[i].arguments, table[i].help);
	fputs("Write a word with spaces or special bytes in quotes: \"a b\" and \"\\x00\\n\" (with C escapes), or\n"
		"'C:\\as\\it\\is' (without). A # and a space begin a comment. An open quote continues on the next line.\n"
		"On a terminal, Redis commands such as hset run as they are, and help hset explains one. So do multi,\n"
		"blpop, subscribe and monitor; Ctrl-C ends a wait.\n", f);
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

static const Meta *
find_meta(Slice name)
{
	for (size_t i = 0; i < sizeof table / sizeof table[0]; i++)
		if (slice_eq(slice_str(table[i].name), name))
			return &table[i];
	return NULL;
}

const Tab *
shell_meta_tab(const char *name)
{
	const Meta *m = find_meta(slice_str(name));

	return m != NULL ? &m->tab : NULL;
}

static int
run_meta(Ctl *ctl, const Meta *m, const Words *w)
{
	kv_bytes argument = w->n > 0 ? w->word[0] : (kv_bytes){ NULL, 0 };
	Buf file_name = { 0 };
	int code = w->n > 0 && m->tab.kind == TAB_FILES ? arg_file(ctl, &argument, &file_name) : EXIT_DONE;

	if (code == EXIT_DONE)
		code = m->run(ctl, argument.data);
	buf_free(&file_name);
	return code;
}

int
shell_meta(Ctl *ctl, const char *line, size_t len)
{
	size_t name_len = 0;
	int code = EXIT_USAGE;
	const Meta *m;
	Words w;

	while (name_len < len && line[name_len] != ' ' && line[name_len] != '\t' && line[name_len] != '\r')
		name_len++;
	m = find_meta(slice_of(line, name_len));
	if (!shell_split(ctl, &w, line + name_len, len - name_len))
		; /* the message was printed */
	else if (w.n > 1)
		ctl_usage(ctl, "%.*s takes at most one argument", (int) name_len, line);
	else if (m == NULL)
		ctl_usage(ctl, "unknown command %.*s; \\? lists them", (int) name_len, line);
	else if (w.n > 0 && m->arguments[0] == '\0')
		ctl_usage(ctl, "%s takes no argument", m->name);
	else
		code = run_meta(ctl, m, &w);
	/* An unknown one may be a mistyped \i. */
	if ((m != NULL ? m->is_step : ctl_is_interactive(ctl)) && (code >= EXIT_USAGE || ctl_interrupted)) {
		txn_step_failed(ctl);
		redis_session_step_failed(ctl);
	}
	/* Even with --keep-going, the rest of a script must not run at the wrong server or in the wrong database. */
	if (m != NULL && m->moves && code != EXIT_DONE && ctl->keep_going && !ctl_is_interactive(ctl))
		ctl->quit = true;
	words_free(&w);
	return code;
}

const char *
shell_meta_name(size_t i)
{
	return i < sizeof table / sizeof table[0] ? table[i].name : NULL;
}
