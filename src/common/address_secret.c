/*
 * address_secret.c - finds the secrets of URLs and of rclone's connection strings in any text. Runs in every process.
 *
 * Messages and process titles quote addresses, which may contain a password. A mistyped address is the likeliest to be
 * quoted, so this is a tolerant scanner instead of a parser, and in doubt it hides more (common/address_secret.h).
 * rclone is the program that reaches remote storage for backups.
 */
#include "common/address_secret.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define DIGITS "0123456789"
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define NAME_BYTES LETTERS DIGITS "_.-"
#define SPACES " \t\n"
#define AFTER_WORD                                                                                           \
	"\"'),;:." /* The punctuation that a sentence may put between an address and the next space. */
#define STARS 3

typedef struct Scan {
	const char *at;   /* The position of the scan. The text before it is done, and may have been changed. */
	bool in_remote;   /* The scan is among the options of a connection string of rclone, before its path. */
	const char *from; /* The start of the secret that was found last. The secret ends at `at`. */
	/* The start of the whole text if USER:PASSWORD@HOST counts as a login even without a port, and otherwise NULL. */
	const char *text;
	bool anywhere; /* A login without a port also counts in the middle of a word. */
} Scan;

static bool login_was_typed;

static bool
is_one_of(char c, const char *set)
{
	return c != '\0' && strchr(set, c) != NULL;
}

static bool
is_word(const char *p, size_t len, const char *word)
{
	return len == strlen(word) && strncasecmp(p, word, len) == 0;
}

static const char *
last_of(const char *p, const char *end, char c)
{
	while (end > p)
		if (*--end == c)
			return end;
	return NULL;
}

static const char *
word_end(const char *p)
{
	const char *end = p + strcspn(p, SPACES);

	while (end > p && is_one_of(end[-1], AFTER_WORD))
		end--;
	return end;
}

/*
 * Records [from, end) as the next secret. Returns false if it is empty, or is a placeholder such as PASSWORD in advice.
 */
static bool
found(Scan *s, const char *from, const char *end)
{
	size_t len = (size_t) (end - from);

	s->from = from;
	s->at = end;
	return len > 0 && !slice_eq(slice_of(from, len), slice_str("PASSWORD")) &&
		   !slice_eq(slice_of(from, len), slice_str("VALUE"));
}

/* ---- options */

bool
address_option_is_secret(Slice name)
{
	static const char *const parts[] = { "pass",       "pwd",     "secret", "token", "key",
										 "credential", "sas_url", "sig",    "auth" };
	const char *p = (const char *) name.data;

	/* These two are not secrets: one is a path, and the other a switch. */
	if (is_word(p, name.len, "sslkey") || is_word(p, name.len, "env_auth"))
		return false;
	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
		for (size_t at = 0, len = strlen(parts[i]); at + len <= name.len; at++)
			if (is_word(p + at, len, parts[i]))
				return true;
	return false;
}

/*
 * Returns the end of the quoted value at `p`. Two quotes stand for one, and an unclosed value takes the rest of the
 * text.
 */
static const char *
quoted_end(const char *p)
{
	char quote = *p++;

	for (; *p != '\0'; p++)
		if (*p == quote && *++p != quote)
			break;
	return p;
}

bool
address_next_option(const char **p, AddressOption *out)
{
	size_t len = **p == ',' ? strspn(*p + 1, NAME_BYTES) : 0;
	const char *value;

	if (len == 0)
		return false;
	*out = (AddressOption){ .name = slice_of(*p + 1, len), .has_value = (*p)[len + 1] == '=' };
	*p += len + 1;
	if (!out->has_value)
		return true;
	value = *p + 1;
	*p = is_one_of(*value, "\"'") ? quoted_end(value) : value + strcspn(value, ",:");
	out->value = slice_of(value, (size_t) (*p - value));
	return true;
}

/*
 * Returns the end of an option's value. A value may lack the quotes that its colons and commas need, so it extends to
 * the next option, or to the last colon of the word.
 */
static const char *
value_end(const char *value)
{
	const char *p = is_one_of(*value, "\"'") ? quoted_end(value) : value + strcspn(value, ",:\n");
	const char *end = word_end(p), *colon = last_of(p, end, ':');

	for (; p < end; p++)
		if (*p == ',' && p[1 + strspn(p + 1, NAME_BYTES)] == '=')
			return p;
	return colon != NULL ? colon : end;
}

/* Scans the NAME=VALUE that may follow the separator at s->at. Returns true if the value has to be hidden. */
static bool
take_option(Scan *s)
{
	char before = *s->at++;
	const char *name = s->at + (before == ',' ? strspn(s->at, " ") : 0), *value, *end;
	size_t len = strspn(name, NAME_BYTES);
	bool secret;

	if (len == 0 || name[len] != '=')
		return false;
	value = name + len + 1;
	secret = address_option_is_secret(slice_of(name, len));
	if (before == ',' || s->in_remote) {
		if (!secret && !s->in_remote)
			return false;
		end = value_end(value);
		s->in_remote = *end == ',';
		return found(s, value, end);
	}
	end = value + strcspn(value, "&");
	return secret && before != ';' && found(s, value, end < word_end(value) ? end : word_end(value));
}

/* ---- logins */

static bool
is_port(const char *p)
{
	size_t len = strncasecmp(p, "port", 4) == 0 ? 4 : strspn(p, DIGITS);

	return len <= 5 && (p + len >= word_end(p) || (len > 0 && is_one_of(p[len], ",/?")));
}

/*
 * Scans the part of a URL after its scheme, at `p`, and returns true if it has a secret. With named_user, a single word
 * before the @ is a user's name, and not a password or token.
 */
static bool
take_login(Scan *s, const char *p, bool named_user)
{
	const char *end = word_end(p), *at = last_of(p, end, '@'), *colon = memchr(p, ':', (size_t) (end - p));
	const char *line_end = p + strcspn(p, "\n"), *quote = strstr(p, "\" "), *next = strstr(end, "://"),
			   *later;

	s->at = p;
	if (at != NULL && (colon == NULL || colon > at))
		return !named_user && found(s, p, at);
	if (at != NULL)
		return found(s, colon + 1, at);
	if (colon == NULL || colon > p + strcspn(p, "[/?") || is_port(colon + 1))
		return false;
	/* The password has a space, or the host is missing, or the text was cut. */
	line_end = quote != NULL && quote < line_end ? quote : line_end;
	later = last_of(end, next != NULL && next < line_end ? next : line_end, '@');
	return found(s, colon + 1, later != NULL ? later : end);
}

/*
 * Returns whether the text before `colon` can be a user's name, which begins a word. The end of a path or of a remote
 * is none.
 */
static bool
follows_user(const char *text, const char *colon)
{
	while (colon > text && is_one_of(colon[-1], NAME_BYTES "@+%"))
		colon--;
	return colon == text || is_one_of(colon[-1], SPACES "\"'=,");
}

/*
 * Scans for USER:PASSWORD@HOST:PORT without a scheme. The port distinguishes it from a key such as
 * user:ada@example.com.
 */
static bool
take_bare_login(Scan *s)
{
	const char *from = ++s->at, *at = last_of(from, word_end(from), '@');
	const char *port = at != NULL ? at + 1 + strspn(at + 1, NAME_BYTES) : "";
	bool certain = (*port == ':' && is_one_of(port[1], DIGITS)) || (*port == '[' && port == at + 1);

	if (at == NULL || is_port(from) || memchr(from, ']', (size_t) (at - from)) != NULL)
		return false;
	if (!certain && (s->text == NULL || !(s->anywhere || follows_user(s->text, from - 1))))
		return false;
	return found(s, from, at);
}

/*
 * Scans the word of `len` letters and digits at s->at, which may be a URL's scheme, also with a mistyped "://". Returns
 * true if the URL has a secret.
 */
static bool
take_scheme(Scan *s, size_t len)
{
	static const char *const known[] = {
		"kv", "kvs", "redis", "rediss", "valkey", "valkeys", "http", "https"
	};
	const char *word = s->at, *after = word + len;
	size_t marks = strspn(after, ":/");
	bool url = strncmp(after, "://", 3) == 0;

	s->at = after;
	if (is_word(word, len, "rclone") && marks > 0) {
		s->at += marks;
		s->in_remote = is_one_of(s->at[strspn(s->at, NAME_BYTES)], ",;");
		return false;
	}
	for (size_t i = 0; !url && marks > 0 && i < sizeof known / sizeof *known; i++)
		url = is_word(word, len, known[i]) && (marks > 1 || *after == ':') &&
			  last_of(after, word_end(after), '@') != NULL;
	if (!url)
		return false;
	after += *after == ':';
	return take_login(s, after + strspn(after, "/"), is_word(word, len, "kv") || is_word(word, len, "kvs"));
}

static bool
next_secret(Scan *s)
{
	bool is = false;

	while (!is && *s->at != '\0') {
		size_t len = strspn(s->at, LETTERS DIGITS);

		if (len > 0)
			is = take_scheme(s, len);
		else if (is_one_of(*s->at, ",?&;"))
			is = take_option(s);
		else if (*s->at == ':')
			is = take_bare_login(s);
		else
			s->at++;
	}
	return is;
}

/* ---- hiding the secrets */

static char *
hide(char *text, bool portless)
{
	Scan s = { .at = text, .text = portless ? text : NULL, .anywhere = login_was_typed };

	while (next_secret(&s)) {
		char *from = text + (s.from - text);
		size_t stars = s.at - from < STARS ? (size_t) (s.at - from) : STARS;

		memset(from, '*', stars);
		memmove(from + stars, s.at, strlen(s.at) + 1);
		s.at = from + stars;
	}
	return text;
}

char *
address_hide(char *text)
{
	return hide(text, login_was_typed);
}

bool
address_may_have_secret(const char *text)
{
	return next_secret(&(Scan){ .at = text, .text = text });
}

void
address_remember_typed(const char *word)
{
	if (strnlen(word, STATUS_DETAIL_MAX) < STATUS_DETAIL_MAX && address_may_have_secret(word))
		login_was_typed = true;
}

void
address_forget_typed(void)
{
	login_was_typed = false;
}

const char *
address_shown(const char *text, char *out, size_t size)
{
	snprintf(out, size, "%s", text);
	return hide(out, true);
}

Status
address_hide_in_status(Status st)
{
	char text[STATUS_DETAIL_MAX];

	return st == ST_OK ? st : status_fail(st, "%s", address_shown(status_detail(), text, sizeof text));
}

void
address_blank(char *text)
{
	Scan s = { .at = text };

	while (next_secret(&s))
		memset(text + (s.from - text), 'x', (size_t) (s.at - s.from));
}

bool
address_has_secret(const char *text)
{
	return next_secret(&(Scan){ .at = text });
}
