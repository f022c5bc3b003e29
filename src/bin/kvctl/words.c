/*
 * words.c - a line into words; numbers, times and sizes in text.
 *
 * Pure functions.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "kvctl.h"

static bool
is_blank(char c)
{
	return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static size_t
blanks_at(const char *p, const char *end)
{
	const char *start = p;

	while (p < end && is_blank(*p))
		p++;
	return (size_t) (p - start);
}

static const char escape_doubt[] =
	"outside of quotes \\ begins an escape; write '...' to keep the \\, \"...\" for the escape";
static const char quote_doubt[] =
	"quotes within a word would be left out; write '...' around all of it to keep them";
static const char hash_doubt[] =
	"this may be data or a comment; write '...' around data, or a space after the # of a comment";
static const char end_doubt[] =
	"a line does not end with ; here; leave it out, or write '...' to keep it in the word";
static const char separator_doubt[] =
	"a ; does not separate commands here; give each its own line, or write '...' to keep it in the word";

/* Does a command follow a ; of this word, as in "del a; del b" or "del a;del b"? REQUIRES that more words follow. */
static bool
separates_commands(const char *start, const char *end)
{
	const char *name = end;
	char text[16];

	while (name > start && name[-1] != ';')
		name--;
	snprintf(text, sizeof text, "%.*s", (int) (end - name), name);
	return name > start && (name == end || command_find(text) != NULL);
}

/* Is there a carriage return with text after it? */
static bool
has_inner_cr(const char *p, const char *until, const char *end)
{
	const char *cr = memchr(p, '\r', (size_t) (until - p));

	return cr != NULL && cr + blanks_at(cr, end) < end;
}

/* Quotes may be around a whole word, or around the value of an option, as in --start="a b". */
static bool
may_open_quote(const char *begin, const char *at)
{
	return at == begin || (at - begin > 3 && begin[0] == '-' && begin[1] == '-' &&
		memchr(begin, '=', (size_t) (at - begin)) == at - 1);
}

/* Append the word that begins at *p; moves *p behind it. */
static Status
one_word(Buf *memory, const char **p, const char *end, const char **doubt, char *open_quote)
{
	const char *begin = *p;

	while (*p < end && !is_blank(**p)) {
		const char *start = *p;
		char quote = **p;

		if (quote == '\'' || quote == '"') {
			const char *q = start + 1;

			if (!may_open_quote(begin, start) && *doubt == NULL)
				*doubt = quote_doubt;
			while (q < end && *q != quote)
				q += quote == '"' && *q == '\\' && q + 1 < end ? 2 : 1;
			if (q >= end && *doubt == NULL)
				*open_quote = quote;
			if (q >= end)
				return status_fail(ST_USAGE, "the closing %c is missing", quote);
			KV_TRY(quote == '"' ? unescape(memory, start + 1, (size_t) (q - start - 1))
				: buf_append(memory, start + 1, (size_t) (q - start - 1)));
			*p = q + 1;
			if (*p < end && !is_blank(**p) && *doubt == NULL)
				*doubt = quote_doubt;
			continue;
		}
		while (*p < end && !is_blank(**p) && **p != '\'' && **p != '"')
			*p += **p == '\\' && *p + 1 < end ? 2 : 1;
		if (memchr(start, '\\', (size_t) (*p - start)) != NULL)
			*doubt = escape_doubt;
		KV_TRY(buf_append(memory, start, (size_t) (*p - start)));
	}
	return ST_OK;
}

Status
words_split(Words *w, const char *line, size_t len)
{
	const char *p = line;
	const char *end = line + len;
	size_t at;

	*w = (Words){ 0 };
	/* Escapes never make text longer, so the words need at most the line and a NUL for each. */
	KV_TRY(buf_reserve(&w->memory, len * 2 + 1));
	for (;;) {
		const char *start;
		const char *doubt = NULL;

		start = p;
		p += blanks_at(p, end);
		w->has_inner_cr |= has_inner_cr(start, p < end && *p == '#' ? end : p, end);
		if (p > line && p < end && *p == '#' && (p + 1 == end || !is_blank(p[1])) && w->doubt == NULL) {
			w->doubtful = (kv_bytes){ p, (size_t) (end - p) };
			w->doubt = hash_doubt;
		}
		if (p >= end || *p == '#')
			return ST_OK;
		if (w->n == w->cap) {
			size_t cap = w->cap * 2 + 16;
			kv_bytes *word = realloc(w->word, cap * sizeof *word);

			if (word == NULL)
				return status_fail(ST_OUT_OF_MEMORY, "out of memory for %zu words", cap);
			w->word = word;
			w->cap = cap;
		}
		at = w->memory.len;
		start = p;
		KV_TRY(one_word(&w->memory, &p, end, &doubt, &w->open_quote));
		w->has_star |= memchr(start, '*', (size_t) (p - start)) != NULL;
		if (p - start > 1 && p[-1] == ';' && p + blanks_at(p, end) == end)
			doubt = end_doubt;
		else if (p + blanks_at(p, end) < end && separates_commands(start, p))
			doubt = separator_doubt;
		if (doubt != NULL && w->doubt == NULL) {
			w->doubtful = (kv_bytes){ start, (size_t) (p - start) };
			w->doubt = doubt;
		}
		w->word[w->n++] = (kv_bytes){ w->memory.data + at, w->memory.len - at };
		KV_TRY(buf_append(&w->memory, "", 1));
	}
}

void
words_free(Words *w)
{
	free(w->word);
	buf_free(&w->memory);
	*w = (Words){ 0 };
}

Status
u64_parse(const char *text, uint64_t *out)
{
	char *end;

	errno = 0;
	*out = text[0] >= '0' && text[0] <= '9' ? strtoull(text, &end, 10) : 0;
	if (text[0] < '0' || text[0] > '9' || *end != '\0' || errno != 0)
		return status_fail(ST_USAGE, "\"%s\" is not a number from 0 to %" PRIu64, text, UINT64_MAX);
	return ST_OK;
}

Status
i64_parse(const char *text, int64_t *out)
{
	const char *digits = text[0] == '-' || text[0] == '+' ? text + 1 : text;
	char *end;

	errno = 0;
	*out = digits[0] >= '0' && digits[0] <= '9' ? strtoll(text, &end, 10) : 0;
	if (digits[0] < '0' || digits[0] > '9' || *end != '\0' || errno != 0)
		return status_fail(ST_USAGE, "\"%s\" is not a number from %" PRId64 " to %" PRId64, text, INT64_MIN, INT64_MAX);
	return ST_OK;
}

void
size_text(double bytes, char *out, size_t size)
{
	static const char *const units[] = { "B", "kB", "MB", "GB", "TB" };
	int i = 0;

	while (bytes >= 1024 && i < 4) {
		bytes /= 1024;
		i++;
	}
	snprintf(out, size, i == 0 ? "%.0f %s" : "%.1f %s", bytes, units[i]);
}

void
duration_text(uint64_t ns, char *out, size_t size)
{
	uint64_t s = ns / 1000000000;

	if (ns < 1000000)
		snprintf(out, size, "%.1f us", (double) ns / 1e3);
	else if (ns < 1000000000)
		snprintf(out, size, "%.3f ms", (double) ns / 1e6);
	else if (s < 60)
		snprintf(out, size, "%.3f s", (double) ns / 1e9);
	else if (s < 3600)
		snprintf(out, size, "%" PRIu64 ":%02" PRIu64, s / 60, s % 60);
	else if (s < 86400)
		snprintf(out, size, "%" PRIu64 ":%02" PRIu64 ":%02" PRIu64, s / 3600, s / 60 % 60, s % 60);
	else
		snprintf(out, size, "%" PRIu64 " d %" PRIu64 ":%02" PRIu64, s / 86400, s / 3600 % 24, s / 60 % 60);
}

bool
words_contain(const char *list, const char *word)
{
	while (*list != '\0') {
		size_t len = strcspn(list, " ");

		if (strlen(word) == len && memcmp(list, word, len) == 0)
			return true;
		list += len + (list[len] == ' ');
	}
	return false;
}

Status
words_put_for_sh(Buf *out, const char *text)
{
	const char *quote = text[strcspn(text, " \t\n!\"#$&'()*;<>?[\\]^`{|}~")] != '\0' ? "'" : "";

	KV_TRY(buf_append_slice(out, slice_str(quote)));
	for (; *text != '\0'; text++)
		KV_TRY(buf_append_slice(out, *text == '\'' ? slice_str("'\\''") : slice_of(text, 1)));
	return buf_append_slice(out, slice_str(quote));
}
