/*
 * shell_complete.c - TAB in the shell: what the word before the cursor may become, and how it is written there.
 *
 * This is for kvctl's interactive shell. complete.c finds the candidates, but works on plain words. This file splits
 * the unfinished line, which may end inside a quote, and then inserts the candidates' common prefix, or lists them.
 * Keys may have any bytes, so the inserted text is quoted and escaped where the shell would otherwise read another key.
 */
#include <dirent.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "kv_raw.h"
#include "kvctl.h"

/* The most candidates that are listed. */
#define SHOWN_MAX 100

/* The word before the cursor. */
typedef struct Typed {
	/* The offset in the line at which the word begins. */
	size_t start;
	/* The quote character that is still open, or 0 if there is none. */
	char quote;
	/* True if the word has a closed quote, or one that opens in its middle. Such a word is not completed. */
	bool closed;
} Typed;

typedef struct Names {
	/* The escaped candidates as they are listed, one on each line. */
	Buf all;
	/* The first candidate. */
	Buf first;
	/* The length of the prefix of `first` that all candidates share. */
	size_t common;
	size_t n, widest;
	/* True if memory ran out, so that nothing is completed. */
	bool lost;
} Names;

static Typed
last_word(const char *line, size_t len)
{
	Typed t = { 0 };

	for (size_t i = 0; i < len; i++) {
		char c = line[i];

		if (t.quote != 0 && c == t.quote) {
			t.quote = 0;
			t.closed = true;
		} else if (t.quote == 0 && (c == ' ' || c == '\t')) {
			t = (Typed){ .start = i + 1 };
		} else if (t.quote == 0 && (c == '"' || c == '\'')) {
			t.closed |= i > t.start;
			t.quote = c;
		} else if (c == '\\' && t.quote != '\'') {
			i++;
		}
	}
	return t;
}

static void
take(void *arg, kv_bytes name)
{
	Names *names = arg;
	const uint8_t *bytes = name.data;
	size_t same = 0, before = names->all.len;

	if (names->n++ == 0) {
		names->lost = buf_append(&names->first, name.data, name.len) != ST_OK;
		names->common = name.len;
	}
	while (same < name.len && same < names->common && names->first.data[same] == bytes[same])
		same++;
	/* Do not end the common prefix within a UTF-8 character. */
	while (same > 0 && same < name.len && (bytes[same] & 0xc0) == 0x80)
		same--;
	names->common = same;
	if (names->n > SHOWN_MAX)
		return;
	names->lost |=
		escape_text(&names->all, slice_kv(name)) != ST_OK || buf_append(&names->all, "\n", 1) != ST_OK;
	if (names->all.len - before > names->widest)
		names->widest = names->all.len - before;
}

/* Writes the candidates in as many columns as fit into the window. */
static Status
write_list(const Names *names, size_t window, Buf *out)
{
	size_t column = names->widest + 1, at = 0;
	const char *name = (const char *) names->all.data, *end = name + names->all.len;

	for (; name < end; name = strchr(name, '\n') + 1) {
		int len = (int) strcspn(name, "\n");

		if (at > 0 && at + column > window) {
			KV_TRY(buf_append(out, "\n", 1));
			at = 0;
		}
		KV_TRY(buf_printf(out, "%-*.*s", (int) column, len, name));
		at += column;
	}
	if (names->n > SHOWN_MAX)
		KV_TRY(buf_printf(out, "\n... and %zu more", names->n - SHOWN_MAX));
	return buf_append(out, "\n", 2);
}

/* Collects the files whose names begin with `typed`, with a slash after each folder. */
static void
take_files(const char *typed, Names *names)
{
	const char *slash = strrchr(typed, '/');
	const char *begin = slash != NULL ? slash + 1 : typed;
	int folder_len = (int) (begin - typed);
	char path[CTL_PATH_MAX];
	struct dirent **entry = NULL;
	int n;

	snprintf(path, sizeof path, "%.*s", folder_len > 0 ? folder_len : 1, folder_len > 0 ? typed : ".");
	n = scandir(path, &entry, NULL, alphasort);
	for (int i = 0; i < n; i++) {
		const char *name = entry[i]->d_name;
		int len = snprintf(path, sizeof path, "%.*s%s/", folder_len, typed, name);
		struct stat s;

		/* NAME/ is there only if it is a folder. */
		if (strncmp(name, begin, strlen(begin)) == 0 && (name[0] != '.' || begin[0] == '.') &&
			len < (int) sizeof path)
			take(names, (kv_bytes){ path, (size_t) len - (stat(path, &s) != 0) });
		free(entry[i]);
	}
	free(entry);
}

/* Returns true if kvctl's shell would not read these bytes back unchanged without quotes. */
static bool
needs_quotes(const char *s, size_t len)
{
	for (size_t i = 0; i < len; i++)
		if ((unsigned char) s[i] <= ' ' || s[i] == 0x7f || strchr("\"'\\", s[i]) != NULL)
			return true;
	return len == 0 || s[0] == '#' || !utf8_valid(slice_of(s, len));
}

/* Appends the bytes escaped and in double quotes. The closing quote is left out unless `close` is set. */
static Status
append_quoted(Buf *out, const char *s, size_t len, bool close)
{
	const char *quote;

	KV_TRY(buf_append(out, "\"", 1));
	while ((quote = memchr(s, '"', len)) != NULL) {
		KV_TRY(escape_text(out, slice_of(s, (size_t) (quote - s))));
		KV_TRY(buf_append(out, "\\\"", 2));
		len -= (size_t) (quote - s) + 1;
		s = quote + 1;
	}
	KV_TRY(escape_text(out, slice_of(s, len)));
	return close ? buf_append(out, "\"", 1) : ST_OK;
}

/*
 * Computes the text that replaces the typed word: the whole candidate if there is only one, and otherwise their common
 * prefix.
 */
static Status
write_word(const Names *names, const Typed *t, const char *line, size_t len, Completion *out)
{
	const char *text = (const char *) names->first.data;
	bool whole = names->n == 1 && strchr(":/.=", text[names->common - 1]) == NULL;
	/* A word that begins the line with a backslash is a command of the shell. */
	bool meta = t->start == 0 && text[0] == '\\';
	size_t typed = len - t->start;

	if (!meta && (t->quote != 0 || needs_quotes(text, names->common)))
		KV_TRY(append_quoted(&out->text, text, names->common, whole));
	else
		KV_TRY(buf_append(&out->text, text, names->common));
	if (whole)
		KV_TRY(buf_append(&out->text, " ", 1));
	if (out->text.len >= typed && memcmp(out->text.data, line + t->start, typed) == 0) {
		memmove(out->text.data, out->text.data + typed, out->text.len - typed);
		out->text.len -= typed;
	} else {
		for (size_t i = t->start; i < len; i++)
			out->remove += ((unsigned char) line[i] & 0xc0) != 0x80;
	}
	return buf_append(&out->text, "", 1);
}

/*
 * Splits an unfinished line. *w gets the complete words, *typed the word that is being typed, and *name a leading
 * \command.
 */
static Status
split_typed(const char *line, size_t len, const Typed *t, Words *w, Buf *typed, Buf *name)
{
	size_t skip = 0, from = t->start + (t->quote != 0);

	/* A backslash at the start of the line begins a command of the shell, and is not an escape. */
	if (line[0] == '\\' && t->start > 0) {
		skip = strcspn(line, " \t");
		KV_TRY(buf_append(name, line, skip));
	}
	KV_TRY(buf_append(name, "", 1));
	KV_TRY(words_split(w, line + skip, t->start - skip));
	if (t->quote == '"')
		KV_TRY(unescape(typed, line + from, len - from));
	else
		KV_TRY(buf_append(typed, line + from, len - from));
	return buf_append(typed, "", 1);
}

static void
find_names(Ctl *ctl, const Words *w, const Buf *typed, const Buf *name, Names *names)
{
	Ctl asking = *ctl;
	Offers to = { .take = take, .arg = names, .any_key = true };
	kv_bytes *words = calloc(w->n + 2, sizeof *words);
	kv_info info = { 0 };
	int n = 0;

	if (words == NULL)
		return;
	if (name->len > 1)
		words[n++] = (kv_bytes){ name->data, name->len - 1 };
	for (size_t i = 0; i < w->n; i++)
		words[n++] = w->word[i];
	words[n++] = (kv_bytes){ typed->data, typed->len - 1 };
	asking.mute = true;
	asking.database = ctl->shell_database;
	if (ctl->client != NULL) {
		kv_get_info(ctl->client, &info);
		kv_set_timeout(ctl->client, COMPLETE_MS);
	}
	if (n == 1 && typed->len > 1 && typed->data[0] == '\\') {
		const char *meta;

		for (size_t i = 0; (meta = shell_meta_name(i)) != NULL; i++)
			if (strncmp(meta, (const char *) typed->data, typed->len - 1) == 0)
				take(names, kv_str(meta));
	} else if (complete_words(&asking, words, n, &to) == EXIT_ABSENT) {
		take_files((const char *) typed->data, names);
	}
	ctl->client = asking.client;
	if (ctl->client != NULL)
		kv_raw_set_database(ctl->client, 0);
	if (info.timeout_ms > 0)
		kv_set_timeout(ctl->client, info.timeout_ms);
	free(words);
}

void
shell_complete(Ctl *ctl, const char *line, size_t len, Completion *out)
{
	Typed t = last_word(line, len);
	Names names = { 0 };
	Buf typed = { 0 }, name = { 0 };
	Words w = { 0 };
	Status st = ST_OK;

	*out = (Completion){ 0 };
	if (!t.closed && split_typed(line, len, &t, &w, &typed, &name) == ST_OK)
		find_names(ctl, &w, &typed, &name, &names);
	if (names.lost || names.n == 0) {
		/* There is nothing to complete. */
	} else if (names.n == 1 || names.common + 1 > typed.len) {
		st = write_word(&names, &t, line, len, out);
	} else {
		window_size(&ctl->out);
		st = write_list(&names, ctl->out.window > 0 ? ctl->out.window : 80, &out->list);
	}
	if (st != ST_OK)
		completion_free(out);
	buf_free(&names.all);
	buf_free(&names.first);
	buf_free(&typed);
	buf_free(&name);
	words_free(&w);
}

void
completion_free(Completion *c)
{
	buf_free(&c->text);
	buf_free(&c->list);
	*c = (Completion){ 0 };
}
