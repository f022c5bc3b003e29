/*
 * text.c - strings, lists of words and log lines.
 */
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/kv_assert.h"
#include "launcher.h"

/* All strings stay reachable from here. */
typedef struct Text {
	struct Text *older;
	char bytes[];
} Text;
static Text *newest;

char *
text_of(const char *format, ...)
{
	va_list args;
	size_t size;
	Text *t;

	va_start(args, format);
	size = (size_t) vsnprintf(NULL, 0, format, args) + 1;
	va_end(args);
	t = malloc(sizeof *t + size);
	if (t == NULL) {
		perror(PROGRAM);
		exit(EXIT_FAILURE);
	}
	va_start(args, format);
	(void) vsnprintf(t->bytes, size, format, args);
	va_end(args);
	t->older = newest;
	newest = t;
	return t->bytes;
}

const char *
hex_of(const void *bytes, size_t len)
{
	const char *text = "";

	for (size_t i = 0; i < len; i++)
		text = text_of("%s%02x", text, ((const uint8_t *) bytes)[i]);
	return text;
}

const char *
absolute_path(const char *path)
{
	char here[PATH_BYTES];

	if (path[0] == '/' || path[0] == '\0')
		return path;
	if (getcwd(here, sizeof here) == NULL) {
		perror(PROGRAM ": cannot find the working directory");
		exit(EXIT_FAILURE);
	}
	return text_of("%s/%s", here, path);
}

void
words_add(Words *w, const char *word)
{
	KV_ASSERT(w->n < WORDS_MAX);
	w->word[w->n++] = word;
	w->word[w->n] = NULL;
}

void
words_set(Words *w, const char *setting, const char *value)
{
	words_add(w, text_of("-c%s=%s", setting, value));
}

/* A log that cannot be written does not stop the server. */
void
log_line(const char *format, ...)
{
	va_list args;

	(void) fputs(PROGRAM ": ", stdout);
	va_start(args, format);
	(void) vprintf(format, args);
	va_end(args);
	(void) putchar('\n');
	(void) fflush(stdout);
}
