/*
 * shell.c - many commands, from a person or a script.
 *
 * Ctrl-C: the handler notes it and cancels the call under way; the command ends, the shell goes on.
 */
#include <ctype.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "backup/timepoint.h"
#include "common/nearest.h"
#include "keys/redis_rows.h"
#include "kv_raw.h"
#include "kvctl.h"
#include "port/clock.h"
#include "shell/members.h"
#include "shell/paste.h"
#include "shell/redis_session.h"

#define PROMPT_SIZE 700
#define DEPTH_MAX 16 /* of \i within \i: more is a script that reads itself */

static kv_client *volatile cancel_client;

void
shell_cancel_at(kv_client *client)
{
	cancel_client = client;
}

static void
on_interrupt(int signo)
{
	(void) signo;
	ctl_interrupted = 1;
	if (cancel_client != NULL)
		kv_cancel(cancel_client);
}

static void
catch_interrupts(void)
{
	struct sigaction action = { .sa_handler = on_interrupt };

	/* Without SA_RESTART: waiting for input or for the server ends. */
	sigemptyset(&action.sa_mask);
	sigaction(SIGINT, &action, NULL);
}

/* A command, with its time. */
static int
timed_command(Ctl *ctl, Words *w)
{
	uint64_t start = clock_mono_ns();
	char took[32];
	int code = command_run(ctl, w->word, (int) w->n);

	if (ctl->timing) {
		duration_text(clock_mono_ns() - start, took, sizeof took);
		fprintf(ctl->out.file, "time: %s\n", took);
	}
	return code;
}

bool
shell_split(Ctl *ctl, Words *w, const char *line, size_t len)
{
	if (words_split(w, line, len) != ST_OK) {
		ctl_usage(ctl, "%s", status_detail());
		return false;
	}
	if (w->has_inner_cr)
		ctl_usage(ctl, "a carriage return is within this line; end each line with a line feed, and write \"\\r\" "
			"in a value");
	else if (w->doubt != NULL)
		ctl_usage(ctl, "%.*s: %s", (int) (w->doubtful.len < 80 ? w->doubtful.len : 80),
			(const char *) w->doubtful.data, w->doubt);
	return !w->has_inner_cr && w->doubt == NULL;
}

/* SQL's way to begin. Here, start is the command that starts a server. */
static bool
is_start_transaction(const Words *w)
{
	return w->n >= 2 && strcasecmp(w->word[0].data, "start") == 0 && strncasecmp(w->word[1].data, "tran", 4) == 0;
}

/* Copies the first word in small letters, without a ; at its end. False: the line has no word. */
static bool
lower_first_word(const Words *w, char name[16])
{
	if (w->n == 0)
		return false;
	snprintf(name, 16, "%.*s", (int) strcspn(w->word[0].data, ";"), (const char *) w->word[0].data);
	for (char *c = name; *c != '\0'; c++)
		*c = (char) tolower((unsigned char) *c);
	return true;
}

/* Such as "MULTI;" or "mutli". */
static bool
was_meant_as_multi(const Words *w)
{
	Nearest nearest = { 0 };
	char name[16];

	if (!lower_first_word(w, name))
		return false;
	if (name[0] == 'm' && name[1] == 'u')
		nearest_consider(&nearest, name, "multi");
	return nearest.name != NULL || (redis_row_of_line(w)->flags & ROW_BEGINS) != 0;
}

/* Such as "BEGIN;", "begin work" or "begn". */
static bool
was_meant_to_begin(const Words *w)
{
	Nearest nearest = { 0 };
	char name[16];

	if (!lower_first_word(w, name))
		return false;
	if (name[0] == 'b') /* "login" is near, too */
		nearest_consider(&nearest, name, "begin");
	return nearest.name != NULL || is_start_transaction(w);
}

static void
line_failed(Ctl *ctl, const Words *w)
{
	bool may_begin = ctl->txn == NULL && !redis_session_is_queueing() && ctl_is_interactive(ctl);

	/* Steps that are typed without a look at the screen must not run one by one, so they meet a failed transaction. */
	if (may_begin && was_meant_to_begin(w))
		(void) run_begin(ctl, NULL);
	else if (may_begin && was_meant_as_multi(w))
		redis_session_begin_failed();
	txn_step_failed(ctl);
	redis_session_step_failed(ctl);
}

int
shell_line(Ctl *ctl, const char *line, size_t len)
{
	Words w;
	int code = EXIT_DONE;

	while (len > 0 && (*line == ' ' || *line == '\t')) {
		line++;
		len--;
	}
	/* ctl_interrupted is not cleared here: whoever repeats lines must see what came between two of them. */
	ctl->command = NULL;
	if (len > 0 && *line == '\\')
		return shell_meta(ctl, line, len);
	if (!shell_split(ctl, &w, line, len))
		code = EXIT_USAGE;
	else if (w.n > 0 && (strcasecmp(w.word[0].data, "quit") == 0 || strcasecmp(w.word[0].data, "exit") == 0))
		ctl->quit = true;
	else if (is_start_transaction(&w))
		code = ctl_usage(ctl, "to start a transaction, type begin");
	else if (w.n > 0) {
		cancel_client = ctl->client;
		shell_remember(line, len);
		ctl->has_escaped_stars = !w.has_star;
		code = timed_command(ctl, &w);
		cancel_client = NULL;
	}
	if (code >= EXIT_USAGE || (ctl->was_declined && ctl_is_interactive(ctl) && ctl->txn == NULL))
		line_failed(ctl, &w);
	words_free(&w);
	return code;
}

/*
 * Is this line a whole script whose lines end with CR alone? As one line, it may be a single comment. In a script that
 * has a line feed, a CR within a line is refused.
 */
static bool
has_cr_line_ends(const Lines *lines, const char *line, size_t len)
{
	bool has_line_feed = line + len < (const char *) lines->buf.data + lines->at;
	bool has;
	Words w;

	if (lines->number != 1 || has_line_feed)
		return false;
	has = words_split(&w, line, len) == ST_OK && w.has_inner_cr && (w.n == 0 || line[len - 1] == '\r');
	words_free(&w);
	return has;
}

static bool
script_continues(const Ctl *ctl, int code)
{
	return !ctl->quit && !ctl_interrupted && (code < EXIT_USAGE || ctl->keep_going);
}

static int
run_cr_lines(Ctl *ctl, const char *text, size_t len)
{
	int code = EXIT_DONE;

	for (size_t at = 0; at < len && script_continues(ctl, code); ctl->line++) {
		const char *cr = memchr(text + at, '\r', len - at);
		size_t end = cr != NULL ? (size_t) (cr - text) : len;
		int one = shell_line(ctl, text + at, end - at);

		code = one > code ? one : code;
		at = end + 1;
	}
	return code;
}

/* The quote with which the last word of a line begins, if it is not closed; else 0. */
static char
find_open_quote(const char *line, size_t len)
{
	const char *end = line + len;
	Words w;
	char quote = '\0';

	while (line < end && (*line == ' ' || *line == '\t'))
		line++;
	if (line < end && *line == '\\')
		while (line < end && *line != ' ' && *line != '\t')
			line++;
	if (words_split(&w, line, (size_t) (end - line)) != ST_OK)
		quote = w.open_quote;
	words_free(&w);
	return quote;
}

/*
 * Extends a script's line until its quotes are closed, as read_command() does for a person. The result may be in
 * `joined`. At the end of the script the quote stays open, so that the command is refused.
 */
static Status
join_quoted_lines(Lines *lines, Buf *joined, const char **line, size_t *len)
{
	char quote = find_open_quote(*line, *len);

	if (quote == '\0')
		return ST_OK;
	KV_TRY(buf_set(joined, slice_of(*line, *len)));
	while (quote != '\0') {
		KV_TRY(lines_next(lines, line, len));
		if (*line == NULL)
			break;
		KV_TRY(buf_append(joined, "\n", 1));
		KV_TRY(buf_append(joined, *line, *len));
		if (memchr(*line, quote, *len) != NULL)
			quote = find_open_quote((const char *) joined->data, joined->len);
	}
	*line = (const char *) joined->data;
	*len = joined->len;
	return ST_OK;
}

/* Codes of 2 and more are errors; 1 is an answer (key absent, condition false) and does not stop a script. */
static int
run_lines(Ctl *ctl, int fd)
{
	Lines lines = { .fd = fd };
	Buf joined = { 0 };
	int code = EXIT_DONE;

	while (script_continues(ctl, code)) {
		const char *line;
		size_t len;
		int one;

		if (lines_next(&lines, &line, &len) != ST_OK) {
			ctl->line = lines.number;
			code = ctl_fail(ctl, KV_USAGE);
			break;
		}
		if (line == NULL)
			break;
		ctl->line = lines.number;
		if (has_cr_line_ends(&lines, line, len))
			one = run_cr_lines(ctl, line, len);
		else if (join_quoted_lines(&lines, &joined, &line, &len) == ST_OK)
			one = shell_line(ctl, line, len);
		else {
			ctl->line = lines.number;
			one = ctl_fail(ctl, KV_USAGE);
		}
		if (one > code)
			code = one;
	}
	lines_free(&lines);
	buf_free(&joined);
	return code;
}

int
shell_script(Ctl *ctl, const char *path)
{
	bool is_stdin = strcmp(path, "-") == 0;
	bool shell = ctl->shell;
	const char *source = ctl->source;
	unsigned long line = ctl->line;
	int fd = STDIN_FILENO;
	int code;

	if (ctl->depth == DEPTH_MAX)
		return ctl_usage(ctl, "scripts within scripts are nested too deep (%d)", DEPTH_MAX);
	if (!is_stdin && (fd = open(path, O_RDONLY | O_CLOEXEC)) < 0) {
		(void) status_fail_errno(ST_USAGE, "cannot open \"%s\"", path);
		return ctl_fail(ctl, KV_USAGE);
	}
	if (ctl->depth++ == 0)
		catch_interrupts();
	ctl->shell = ctl->out.session = true;
	ctl->source = is_stdin ? "stdin" : path;
	code = run_lines(ctl, fd);
	ctl->shell = shell;
	ctl->source = source;
	ctl->line = line;
	if (--ctl->depth == 0 && txn_leave(ctl) > code)
		code = EXIT_USAGE;
	if (ctl->depth == 0)
		txn_explain_exit(ctl, code);
	if (!is_stdin)
		close(fd);
	return code;
}

static void
prompt(Ctl *ctl, char *out, size_t size)
{
	static const char *const txn[] = { [TXN_NONE] = "", [TXN_OPEN] = " transaction",
		[TXN_FAILED] = " failed transaction" };
	char database[16] = "", detour[300];
	int selected = redis_session_is_queueing() ? redis_session_database() : ctl->shell_database;
	kv_info info;

	if (ctl->client == NULL) {
		snprintf(out, size, "kvctl not connected> ");
		return;
	}
	(void) kv_raw_named_host(ctl->client, &info);
	if (selected != 0)
		snprintf(database, sizeof database, "[%d]", selected);
	members_describe_detour(ctl, detour, sizeof detour);
	snprintf(out, size, strchr(info.host, ':') != NULL ? "[%s]:%u%s%s%s%s> " : "%s:%u%s%s%s%s> ", info.host, info.port,
		database, info.connected ? detour : " not connected", txn[ctl->txn_state], redis_session_prompt());
}

static void
greet(Ctl *ctl)
{
	kv_info info;
	int code;

	printf("kvctl %s; help lists the commands, \\? the \\commands, \\q ends\n", KVD_VERSION);
	ctl->administers = true; /* a person may have come to find out why the server is full */
	if (ctl_client(ctl, &code) == NULL)
		return;
	if (kv_reconnect(ctl->client) != KV_OK) {
		ctl_fail(ctl, KV_CANNOT_CONNECT);
		return;
	}
	kv_get_info(ctl->client, &info);
	terminal_printf(stdout, "connected to %s:%u, kvd %s\n", info.host, info.port, info.server_version);
}

/*
 * Reads lines until all quotes are closed. *line and the result are those of input_line(). At the end of input the
 * quote stays open, so that the command is refused.
 */
static bool
read_command(const char *first_prompt, char **line)
{
	bool is_accepted = input_line(first_prompt, line);
	char quote;

	while (is_accepted && *line != NULL && (quote = find_open_quote(*line, strlen(*line))) != '\0') {
		char text[PROMPT_SIZE + 4], *next, *both;
		const char *joint;
		size_t size;

		snprintf(text, sizeof text, "%.*s%c> ", (int) strlen(first_prompt) - 2, first_prompt, quote);
		is_accepted = input_quoted_line(text, &next, &joint);
		if (next == NULL && !ctl_interrupted)
			break;
		size = strlen(*line) + (next != NULL ? strlen(next) : 0) + strlen(joint) + 1;
		both = is_accepted && !ctl_interrupted ? malloc(size) : NULL;
		if (both != NULL) {
			snprintf(both, size, "%s%s%s", *line, joint, next != NULL ? next : "");
			free(*line);
			*line = both;
		} else {
			(*line)[0] = '\0';
			is_accepted = is_accepted && ctl_interrupted;
		}
		free(next);
	}
	return is_accepted;
}

/* A line may rely on the one before it, as a deletion relies on the \c before it. An absent key is an answer. */
static void
run_typed(Ctl *ctl, const char *line, bool is_accepted)
{
	int code = EXIT_USAGE;

	ctl->was_declined = false;
	if (is_accepted) {
		input_remember(line);
		code = shell_line(ctl, line, strlen(line));
	} else {
		txn_step_failed(ctl);
		redis_session_step_failed(ctl);
	}
	if (code >= EXIT_USAGE || ctl->was_declined)
		input_drop_waiting("the line before it did not take effect");
}

int
shell_run(Ctl *ctl)
{
	char text[PROMPT_SIZE];
	char *line;

	ctl->shell = ctl->out.session = true;
	ctl->depth = 1;
	ctl->out.whole = "\\x";
	catch_interrupts();
	paste_guard_begin();
	timepoint_prepare_question_with(input_prepare_question);
	greet(ctl);
	input_open(ctl);
	while (!ctl->quit) {
		bool is_accepted;

		members_follow(ctl);
		prompt(ctl, text, sizeof text);
		ctl_interrupted = 0;
		is_accepted = read_command(text, &line);
		if (line == NULL)
			break;
		run_typed(ctl, line, is_accepted);
		free(line);
	}
	input_close();
	txn_leave(ctl);
	redis_session_leave(ctl);
	return EXIT_DONE;
}
