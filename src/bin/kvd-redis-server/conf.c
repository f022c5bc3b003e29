/*
 * conf.c - splits redis-server's arguments and files into directives.
 *
 * kvd-redis-server has to start from an unchanged redis.conf and command line. So this file follows Redis' rules for
 * quotes, escapes and included files. A *directive* is a name with its values, such as "port 6380". directives.c gives
 * it its meaning.
 */
#include <ctype.h>
#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <strings.h>

#include "common/escape.h"
#include "common/text.h"
#include "launcher.h"

#define BLANKS " \t\r\n\v\f"
#define INCLUDE_DEPTH_MAX 16

static char first_file[PATH_BYTES];

const char *
conf_first_file(void)
{
	return first_file;
}

/* Reads one character inside quotes, which may be written as an escape, and advances *at. */
static char
take_quoted(const char **at, char quote)
{
	static const char letters[] = "nrtba", meanings[] = "\n\r\t\b\a";
	const char *p = *at, *letter;

	if (p[0] != '\\' || p[1] == '\0' || (quote == '\'' && p[1] != '\''))
		return *(*at)++;
	if (p[1] == 'x' && hex_digit(p[2]) >= 0 && hex_digit(p[3]) >= 0) {
		*at += 4;
		return (char) (hex_digit(p[2]) * 16 + hex_digit(p[3]));
	}
	*at += 2;
	letter = strchr(letters, p[1]);
	return (char) (letter != NULL ? meanings[letter - letters] : p[1]);
}

/* Copies the word at *at to `out`, and advances *at. A quote may open inside a word, but its closing ends the word. */
static Status
take_word(const char **at, char *out)
{
	size_t n = strcspn(*at, BLANKS "\"'");
	char quote = (*at)[n];

	memcpy(out, *at, n);
	*at += n;
	if (quote == '"' || quote == '\'') {
		for (++*at; **at != quote; n++) {
			if (**at == '\0')
				return status_fail(ST_USAGE, "a quote is not closed");
			out[n] = take_quoted(at, quote);
			if (out[n] == '\0')
				return status_fail(ST_USAGE, "a value cannot contain a zero byte");
		}
		++*at;
		if (**at != '\0' && !isspace((unsigned char) **at))
			return status_fail(ST_USAGE, "a space has to follow a closing quote");
	}
	out[n] = '\0';
	return ST_OK;
}

static Status
add_word(Words *w, const char *word)
{
	if (w->n == WORDS_MAX)
		return status_fail(ST_USAGE, "a directive has at most %d words", WORDS_MAX);
	words_add(w, word);
	return ST_OK;
}

Status
conf_split(const char *line, Words *w)
{
	for (line += strspn(line, BLANKS); *line != '\0'; line += strspn(line, BLANKS)) {
		char *word = text_of("%s", line);

		KV_TRY(take_word(&line, word));
		KV_TRY(add_word(w, word));
	}
	return ST_OK;
}

static Status
take_line(const char *line, const char *file, int number)
{
	Words w = { 0 };

	if (line[strspn(line, BLANKS)] == '#')
		return ST_OK;
	if (conf_split(line, &w) != ST_OK)
		return status_prefix(ST_USAGE, "%s:%d", file, number);
	return w.n > 0 ? directive_take(&w, text_of("%s:%d", file, number)) : ST_OK;
}

static Status
take_lines(char *text, const char *name)
{
	for (int number = 1; text != NULL; number++) {
		char *end = strchr(text, '\n');

		if (end != NULL)
			*end++ = '\0';
		KV_TRY(take_line(text, name, number));
		text = end;
	}
	return ST_OK;
}

static Status
read_to_end(FILE *in, const char *name, Buf *bytes)
{
	while (!feof(in) && !ferror(in)) {
		KV_TRY(buf_reserve(bytes, BUFSIZ));
		bytes->len += fread(bytes->data + bytes->len, 1, BUFSIZ, in);
	}
	return ferror(in) ? status_fail_errno(ST_USAGE, "cannot read \"%s\"", name) : ST_OK;
}

static Status
read_stream(FILE *in, const char *name)
{
	Buf bytes = { 0 }, text = { 0 };
	Status st = read_to_end(in, name, &bytes);

	if (st == ST_OK)
		st = buf_reserve(&text, TEXT_ROOM(bytes.len));
	if (st == ST_OK)
		st = text_decode_file(slice_buf(&bytes), name, (char *) text.data, &text.len);
	if (st == ST_OK)
		st = take_lines((char *) text.data, name);
	buf_free(&bytes);
	buf_free(&text);
	return st;
}

static Status
read_file(const char *path)
{
	static int depth;
	FILE *in;
	Status st;

	if (depth == INCLUDE_DEPTH_MAX)
		return status_fail(ST_USAGE, "more than %d files include each other", INCLUDE_DEPTH_MAX);
	in = fopen(path, "r");
	if (in == NULL)
		return status_fail_errno(ST_USAGE, "cannot open \"%s\"", path);
	depth++;
	st = read_stream(in, path);
	depth--;
	(void) fclose(in);
	return st;
}

/* The error callback of glob(). A missing folder is accepted, but an unreadable one might have the password's file. */
static int
is_unreadable(const char *path, int error)
{
	(void) path;
	return error != ENOENT;
}

Status
conf_include(const char *pattern)
{
	glob_t found = { 0 };
	Status st = ST_OK;
	int code;

	if (strpbrk(pattern, "*?[") == NULL)
		return read_file(pattern);
	code = glob(absolute_path(pattern), 0, is_unreadable, &found);
	if (code != 0 && code != GLOB_NOMATCH)
		st = status_fail_errno(ST_USAGE, "cannot list \"%s\"", pattern);
	for (size_t i = 0; st == ST_OK && i < found.gl_pathc; i++)
		st = read_file(found.gl_pathv[i]);
	globfree(&found);
	return st;
}

static bool
is_option(const char *argument)
{
	return strncmp(argument, "--", 2) == 0;
}

/*
 * Takes the option at argv[*i] with its values as a directive, and advances *i. As in Redis, "--port 1" may be one
 * argument, and a first value may begin with dashes, except that of --save.
 */
static Status
take_option(int argc, char **argv, int *i)
{
	const char *origin = text_of("command line, argument %d", *i);
	Words w = { 0 };

	if (is_option(argv[*i]) && conf_split(argv[*i] + 2, &w) != ST_OK)
		return status_prefix(ST_USAGE, "%s", origin);
	if (w.n == 0)
		return status_fail(ST_USAGE, "%s: expected --NAME; only the first argument may be a file", origin);
	for (++*i; *i < argc; ++*i) {
		if (is_option(argv[*i]) && (w.n > 1 || strcasecmp(w.word[0], "save") == 0))
			break;
		KV_TRY(add_word(&w, text_of("%s", argv[*i])));
	}
	return directive_take(&w, origin);
}

Status
conf_read_arguments(int argc, char **argv)
{
	int i = 1;

	if (argc > 1 && argv[1][0] != '-') {
		(void) snprintf(first_file, sizeof first_file, "%s", absolute_path(argv[1]));
		KV_TRY(conf_include(argv[i++]));
	}
	if (i < argc && strcmp(argv[i], "-") == 0) {
		i++;
		KV_TRY(read_stream(stdin, "standard input"));
	} else if (i < argc && strcmp(argv[argc - 1], "-") == 0) {
		argc--;
		KV_TRY(read_stream(stdin, "standard input"));
	}
	while (i < argc)
		KV_TRY(take_option(argc, argv, &i));
	return ST_OK;
}
