/*
 * text.c - strings and lists of words.
 *
 * kvd-redis-server builds many short paths, messages and argument lists. So that callers need not free or check each,
 * all are in one list, and a lack of memory exits the program. Code that runs repeatedly takes text_checkpoint() first,
 * and text_release() then frees all that was made since.
 */
#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "common/kv_assert.h"
#include "launcher.h"
#include "port/config_files.h"
#include "port/config_files.h"
#include "port/fs.h"

/* One allocation of room_of(). All of them form a list, newest first. */
typedef struct Text {
	struct Text *older;
	max_align_t bytes[];
} Text;
static Text *newest;

void *
room_of(size_t bytes)
{
	Text *t = calloc(1, sizeof *t + bytes);

	if (t == NULL) {
		perror(PROGRAM);
		exit(EXIT_FAILURE);
	}
	t->older = newest;
	newest = t;
	return t->bytes;
}

char *
text_of(const char *format, ...)
{
	va_list args;
	size_t size;
	char *text;

	KV_ASSERT(format != NULL);
	va_start(args, format);
	size = (size_t) vsnprintf(NULL, 0, format, args) + 1;
	va_end(args);
	text = room_of(size);
	va_start(args, format);
	(void) vsnprintf(text, size, format, args);
	va_end(args);
	return text;
}

const void *
text_checkpoint(void)
{
	return newest;
}

void
text_release(const void *checkpoint)
{
	while (newest != checkpoint) {
		Text *t = newest;

		newest = t->older;
		free(t);
	}
}

const char *
hex_of(const void *bytes, size_t len)
{
	char *text = room_of(2 * len + 1);

	for (size_t i = 0; i < len; i++)
		(void) snprintf(text + 2 * i, 3, "%02x", ((const uint8_t *) bytes)[i]);
	return text;
}

const char *
lower_case(const char *text)
{
	char *lower = text_of("%s", text);

	for (char *p = lower; *p != '\0'; p++)
		*p = (char) tolower((unsigned char) *p);
	return lower;
}

bool
begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

int
index_of_word(const char *list, const char *word)
{
	for (int i = 0; *list != '\0'; i++) {
		size_t len = strcspn(list, " ");

		if (len == strlen(word) && strncasecmp(list, word, len) == 0)
			return i;
		list += len + (list[len] == ' ');
	}
	return -1;
}

Status
read_text(const char *path, const char **text)
{
	char *bytes;
	size_t len;
	Status st = fs_read_file(path, (size_t) CONFIG_FILE_MAX, &bytes, &len);

	*text = "";
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	*text = text_of("%s", bytes);
	free(bytes);
	return ST_OK;
}

Status
read_settings_text(const char *store, const char *file, const char **text)
{
	char path[FS_PATH_MAX];
	Slice read;

	KV_TRY(config_read(store, file, path, &read));
	*text = read.data != NULL ? text_of("%s", (const char *) read.data) : "";
	free((void *) read.data);
	return ST_OK;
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
