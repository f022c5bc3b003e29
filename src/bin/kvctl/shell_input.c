/*
 * shell_input.c - a line from a person.
 *
 * WITH_LIBEDIT: editing, completion with TAB, history in ~/.kvctl_history (mode 0600; a line that begins with
 * a blank is not kept). Without: plain lines.
 *
 * A line is what was typed, or it is refused with a message.
 */
#include <errno.h>
#include <locale.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/select.h>
#include <strings.h>
#include <termios.h>
#include <unistd.h>
#include <wchar.h>

#include "common/address_secret.h"
#include "keys/redis_rows.h"
#include "kvctl.h"
#include "shell/history_file.h"
#include "shell/key_stream.h"
#include "shell/paste.h"
#include "terminal/question.h"

#define TTY_LINE_MAX 4096 /* with its end, when the terminal collects lines: termios(3), canonical mode */

void
input_locale(void)
{
	setlocale(LC_CTYPE, "");
	/*
	 * Containers, and what cron starts, have none: only ASCII would be characters then (mbrtowc(3)). One of single
	 * bytes on a terminal of UTF-8 would lose bytes that it takes for controls.
	 */
	if (MB_CUR_MAX == 1)
		setlocale(LC_CTYPE, "C.UTF-8");
}

/* A line that is not run. Returns it empty, as after Ctrl-C. */
static char *
refuse_line(char *line, const char *why)
{
	fprintf(stderr, "%s; nothing was done\n", why);
	if (line != NULL)
		line[0] = '\0';
	return line;
}

/* So many bytes of the line under way were read too far. */
static size_t ahead_len;
/* The line under way continues a quote. */
static bool is_in_quote;
static KeyStream keys_read;

void
input_drop_waiting(const char *reason)
{
	ahead_len = 0;
	if (paste_is_guarded())
		paste_drop(reason);
}

/* Enter sends LF from now on, and these local modes are on. The editor turns both off again. */
static void
cook_terminal(tcflag_t local_modes)
{
	struct termios modes;

	if (!paste_is_guarded() || tcgetattr(STDIN_FILENO, &modes) != 0)
		return;
	modes.c_lflag |= local_modes;
	modes.c_iflag |= ICRNL;
	/* Only a terminal that is gone refuses this, and the next read reports that. */
	(void) tcsetattr(STDIN_FILENO, TCSANOW, &modes);
}

void
input_prepare_question(void)
{
	input_drop_waiting("it must not answer this question");
	/* The terminal collects lines, so that a person can correct an answer. */
	cook_terminal(ICANON);
}

void
input_translate_enter(void)
{
	cook_terminal(0);
}

/* While something is read SIGINT is blocked, except in wait_for_input(): this is the mask there. */
static sigset_t waiting_mask;

/* Until there is something to read; false: Ctrl-C came, now or since the line was begun. meanwhile may be NULL. */
static bool
wait_for_input_while(void (*meanwhile)(void *arg), void *arg)
{
	const struct timespec second = { .tv_sec = 1 };

	while (!ctl_interrupted) {
		fd_set in;
		int n;

		FD_ZERO(&in);
		FD_SET(STDIN_FILENO, &in);
		n = pselect(STDIN_FILENO + 1, &in, NULL, NULL, meanwhile != NULL ? &second : NULL, &waiting_mask);
		if (n > 0 || (n < 0 && errno != EINTR))
			return true;
		if (n == 0 && meanwhile != NULL)
			meanwhile(arg);
	}
	return false;
}

static bool
wait_for_input(void)
{
	return wait_for_input_while(NULL, NULL);
}

/* SIGINT, blocked from here on but in wait_for_input(): one that comes just before the wait is not missed. */
static void
block_interrupts(void)
{
	sigset_t interrupt;

	sigemptyset(&interrupt);
	sigaddset(&interrupt, SIGINT);
	sigprocmask(SIG_BLOCK, &interrupt, &waiting_mask);
}

bool
input_yes(const char *question)
{
	return input_yes_while(question, NULL, NULL);
}

static bool
is_either(const char *answer, const char *letter, const char *word)
{
	return strcasecmp(answer, letter) == 0 || strcasecmp(answer, word) == 0;
}

/* On a command line, a script may type the answer ahead. Any other line there is the beginning of a paste. */
static bool
ask_on(FILE *terminal, const char *question, void (*meanwhile)(void *arg), void *arg)
{
	char answer[8] = "", c = '\0';
	size_t len = 0;

	input_prepare_question();
	terminal_printf(terminal, "%s [y/N] ", question);
	fflush(terminal);
	block_interrupts();
	while (c != '\n' && wait_for_input_while(meanwhile, arg) && read(STDIN_FILENO, &c, 1) == 1)
		if (strchr(" \r\n", c) == NULL && len + 1 < sizeof answer)
			answer[len++] = c;
	sigprocmask(SIG_SETMASK, &waiting_mask, NULL);
	if (c != '\n') {
		fputc('\n', terminal);
		return false;
	}
	if (is_either(answer, "y", "yes"))
		return true;
	if (len > 0 && !is_either(answer, "n", "no"))
		paste_drop("the line before it was no answer");
	return false;
}

bool
input_yes_while(const char *question, void (*meanwhile)(void *arg), void *arg)
{
	return ask_on(stdout, question, meanwhile, arg);
}

bool
input_yes_on(FILE *terminal, const char *question)
{
	return ask_on(terminal, question, NULL, NULL);
}

bool
input_word(const char *question, char *out, size_t size)
{
	size_t n = 0;
	char c = '\0';

	input_prepare_question();
	terminal_lines(stderr, question);
	block_interrupts();
	while (c != '\n' && wait_for_input() && read(STDIN_FILENO, &c, 1) == 1)
		if (c != '\n' && c != '\r' && n < size)
			out[n++] = c;
	sigprocmask(SIG_SETMASK, &waiting_mask, NULL);
	out[n < size ? n : 0] = '\0';
	return c == '\n' && n < size;
}

#ifdef WITH_LIBEDIT
static unsigned char ahead[32]; /* the bytes that ahead_len counts */
#include <histedit.h>

#define HISTORY_LINES 2000

static EditLine *editor;
static History *history_list;
static char prompt_text[300];
static Ctl *shell;

static char *
give_prompt(EditLine *e)
{
	(void) e;
	return prompt_text;
}

/* Of the line under way: a byte that is no character was typed, which libedit can't hold. */
static bool byte_lost;

/* 1, or as read(2). */
static ssize_t
next_byte(char *out)
{
	if (ahead_len == 0)
		return wait_for_input() ? read(STDIN_FILENO, out, 1) : -1;
	*out = (char) ahead[0];
	memmove(ahead, ahead + 1, --ahead_len);
	return 1;
}

/* One character. Ctrl-C ends the line: libedit's own reader would go on waiting. */
static int
next_char(wchar_t *out)
{
	mbstate_t state;
	char bytes[16];
	size_t have = 0;

	for (;;) {
		ssize_t n = next_byte(bytes + have);
		size_t used;

		if (n <= 0)
			return (int) n;
		have++;
		memset(&state, 0, sizeof state);
		used = mbrtowc(out, bytes, have, &state);
		if (used != (size_t) -2 || have == sizeof bytes) {
			/* Keys of 0x80 to 0x9f are commands of the editor, or nothing. */
			if (used != (size_t) -1 && used != (size_t) -2 && (*out < 0x80 || *out >= 0xa0))
				return 1;
			/* What broke a character off begins the next one: it may be the end of the line. */
			if (have > 1 && used == (size_t) -1) {
				memmove(ahead + 1, ahead, ahead_len++);
				ahead[0] = (unsigned char) bytes[have - 1];
			}
			byte_lost = true;
			*out = L'?';
			return 1;
		}
	}
}

/* TAB in text that was pasted is a part of it: more comes right behind. */
static bool
is_pasted(void)
{
	return ahead_len > 0 || paste_has_input(0);
}

/* Returns the byte that is `i` places ahead, or -1 if it has not come yet. */
static int
peek_byte(size_t i)
{
	/* One place stays free for next_char(). */
	for (; ahead_len <= i; ahead_len++)
		if (ahead_len + 1 == sizeof ahead || !paste_has_input(0) || read(STDIN_FILENO, ahead + ahead_len, 1) != 1)
			return -1;
	return ahead[i];
}

/*
 * Gives libedit its next character. It would obey a pasted control character as a key, and so change the value. Such a
 * character is shown as "?" instead, and its line is refused.
 */
static int
read_char(EditLine *e, wchar_t *out)
{
	KeyVerdict verdict;

	(void) e;
	do {
		int n = next_char(out);

		if (n <= 0)
			return n;
		verdict = key_stream_take(&keys_read, *out, is_pasted(), peek_byte);
	} while (verdict == KEY_SKIPPED);
	if (verdict == KEY_PASTED)
		*out = L'?';
	return 1;
}

static unsigned char
complete(EditLine *e, int ch)
{
	const LineInfo *info = el_line(e);
	size_t len = (size_t) (info->cursor - info->buffer);
	unsigned char result = CC_ERROR;
	Completion c;

	(void) ch;
	if (is_in_quote || is_pasted())
		return el_insertstr(e, "\t") == 0 ? CC_REFRESH : CC_ERROR;
	shell_complete(shell, info->buffer, len, &c);
	if (c.text.data != NULL) {
		if (c.remove > 0)
			el_deletestr(e, (int) c.remove);
		if (el_insertstr(e, (char *) c.text.data) == 0)
			result = CC_REFRESH;
	} else if (c.list.data != NULL) {
		printf("\n%s", (char *) c.list.data);
		result = CC_REDISPLAY;
	}
	completion_free(&c);
	return result;
}

static void
open_history(void)
{
	const char *path;
	HistEvent event;

	history_list = history_init();
	if (history_list == NULL)
		return;
	history(history_list, &event, H_SETSIZE, HISTORY_LINES);
	history(history_list, &event, H_SETUNIQUE, 1);
	el_set(editor, EL_HIST, history, history_list);
	path = history_file_open();
	if (path != NULL)
		history(history_list, &event, H_LOAD, path);
}

/* Those that libedit would take for text. */
static const struct { const char *sequence, *does; } keys[] = {
	{ "^I", "kvctl-complete" },
	{ "\\e[1;5D", "ed-prev-word" }, /* Ctrl and arrows */
	{ "\\e[1;5C", "em-next-word" },
	{ "\\e[5~", "ed-search-prev-history" }, /* Page up: lines that begin like this one */
	{ "\\e[6~", "ed-search-next-history" },
};

void
input_open(Ctl *ctl)
{
	shell = ctl;
	editor = el_init("kvctl", stdin, stdout, stderr);
	if (editor == NULL)
		return;
	el_set(editor, EL_PROMPT, give_prompt);
	el_set(editor, EL_EDITOR, "emacs");
	el_set(editor, EL_GETCFN, read_char);
	el_set(editor, EL_ADDFN, "kvctl-complete", "complete a command", complete);
	for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
		el_set(editor, EL_BIND, keys[i].sequence, keys[i].does, NULL);
	el_source(editor, NULL);
	/* Lines may be pasted while a command runs. A terminal that collects lines would cut a long one. */
	el_set(editor, EL_SETTY, "-x", "-icanon", NULL);
	/* A terminal that turns CR into LF would make two line ends of a pasted CR LF. */
	el_set(editor, EL_SETTY, "-x", "-icrnl", NULL);
	el_set(editor, EL_SETTY, "-d", "-icrnl", "-inlcr", NULL);
	open_history();
}

/*
 * Gives the terminal to the editor. Returns true if a waiting line may be cut: the terminal has collected lines, as
 * after a question or Ctrl-Z, and is full.
 */
static bool
take_terminal(void)
{
	struct termios modes;
	bool has_collected = tcgetattr(STDIN_FILENO, &modes) == 0 && (modes.c_lflag & ICANON) != 0;
	int waiting = 0;

	el_set(editor, EL_PREP_TERM, 1);
	return has_collected && ioctl(STDIN_FILENO, FIONREAD, &waiting) == 0 && waiting >= TTY_LINE_MAX - 1;
}

/* Returns false if the line is refused. */
static bool
edited_line(const char *prompt, char **line)
{
	bool may_be_cut = take_terminal();
	struct termios modes;
	const char *text;
	int n = 0;

	snprintf(prompt_text, sizeof prompt_text, "%s", prompt);
	block_interrupts();
	byte_lost = false;
	key_stream_begin_line(&keys_read, is_in_quote, tcgetattr(STDIN_FILENO, &modes) == 0 ? modes.c_cc[VERASE] : -1);
	el_resize(editor); /* the window may have another size by now */
	text = el_gets(editor, &n);
	sigprocmask(SIG_SETMASK, &waiting_mask, NULL);
	if (text == NULL || n <= 0) {
		putchar('\n');
		*line = ctl_interrupted ? strdup("") : NULL;
		return !byte_lost;
	}
	*line = strndup(text, text[n - 1] == '\n' ? (size_t) n - 1 : (size_t) n);
	if (byte_lost)
		*line = refuse_line(*line,
			"you typed a byte that is not a character in this locale; write it as \"\\xHH\"");
	else if (keys_read.has_pasted_control)
		*line = refuse_line(*line, "a control character was pasted, shown as ?; write it as \"\\xHH\", "
			"or take the value from a file: put KEY --file PATH");
	else if (may_be_cut && n >= TTY_LINE_MAX)
		*line = refuse_line(*line, "the terminal may have cut this line, which came before the prompt; paste it again");
	else
		return true;
	return false;
}

void
input_remember(const char *line)
{
	HistEvent event;

	if (history_list == NULL || line[0] == ' ' || line[0] == '\0' || address_has_secret(line) ||
		redis_line_has_secret(line))
		return;
	if (history(history_list, &event, H_FIRST) == 0 && strcmp(event.str, line) == 0)
		return;
	history(history_list, &event, H_ENTER, line);
	history_file_append(line);
}

void
input_close(void)
{
	if (history_list != NULL)
		history_end(history_list);
	if (editor != NULL)
		el_end(editor);
}

#else

void
input_open(Ctl *ctl)
{
	(void) ctl;
}

void
input_remember(const char *line)
{
	(void) line;
}

void
input_close(void)
{
}

#endif

bool
input_line(const char *prompt, char **line)
{
	size_t size = 0;
	ssize_t n;

#ifdef WITH_LIBEDIT
	if (editor != NULL)
		return edited_line(prompt, line);
#endif
	*line = NULL;
	fputs(prompt, stdout);
	fflush(stdout);
	n = getline(line, &size, stdin);
	if (n >= TTY_LINE_MAX) {
		refuse_line(*line, "the terminal cuts lines of this length; take the value from a file: put KEY --file PATH");
		return false;
	}
	if (n > 0) {
		(*line)[strcspn(*line, "\n")] = '\0';
		return true;
	}
	putchar('\n');
	if (ctl_interrupted) {
		clearerr(stdin);
		if (*line != NULL)
			(*line)[0] = '\0';
		return true;
	}
	free(*line);
	*line = NULL;
	return true;
}

bool
input_quoted_line(const char *prompt, char **line, const char **joint)
{
	bool is_accepted;

	is_in_quote = true;
	is_accepted = input_line(prompt, line);
	is_in_quote = false;
	*joint = keys_read.follows_crlf ? "\r\n" : "\n";
	return is_accepted;
}
