/*
 * text.c - parses the "#!lua" line of a Lua script or library, and computes the digests of scripts. Pure.
 *
 * As in Redis, that line declares a script's flags or a library's name. It is not Lua, so it is cut off before the
 * code is compiled. A digest is the SHA-1 of the text, by which EVALSHA names a script.
 */
#include <strings.h>

#include "common/escape.h"
#include "script/script.h"

#define SHOWN(s) (int) ((s).len < 128 ? (s).len : 128), (const char *) (s).data

static const char *const flag_names[] = { "no-writes", "allow-oom", "allow-stale", "no-cluster",
										  "allow-cross-slot-keys" };
#define FLAGS (sizeof flag_names / sizeof *flag_names)

const char *
script_flag_name(unsigned flag)
{
	for (size_t i = 0; i < FLAGS; i++)
		if (flag == 1U << i)
			return flag_names[i];
	return NULL;
}

unsigned
script_flag_of(Slice name)
{
	for (size_t i = 0; i < FLAGS; i++)
		if (slice_eq(name, slice_str(flag_names[i])))
			return 1U << i;
	return 0;
}

static bool
is_any(uint8_t c, const char *set)
{
	return c != 0 && strchr(set, c) != NULL;
}

/* Takes the next word off `rest`. Returns false if there is none. */
static bool
next_word(Slice *rest, const char *separators, Slice *word)
{
	size_t n = 0;

	while (rest->len > 0 && is_any(rest->data[0], separators))
		*rest = slice_after(*rest, 1);
	while (n < rest->len && !is_any(rest->data[n], separators))
		n++;
	*word = slice_of(rest->data, n);
	*rest = slice_after(*rest, n);
	return n > 0;
}

static Slice
unquoted(Slice s)
{
	bool quoted = s.len >= 2 && is_any(s.data[0], "'\"") && s.data[s.len - 1] == s.data[0];

	return quoted ? slice_of(s.data + 1, s.len - 2) : s;
}

static bool
begins_in_any_case(Slice s, const char *prefix)
{
	return s.len >= strlen(prefix) && strncasecmp((const char *) s.data, prefix, strlen(prefix)) == 0;
}

/*
 * Splits off the first line, and returns false if it has no end. The code keeps the newline, so that errors count lines
 * as the author does.
 */
static bool
cut_line(Slice text, Slice *line, Slice *code)
{
	const uint8_t *end = memchr(text.data, '\n', text.len);

	if (end == NULL)
		return false;
	*line = slice_of(text.data, (size_t) (end - text.data));
	*code = slice_after(text, line->len);
	return true;
}

#define SPACES " \t\r"

Status
script_first_line(Slice text, unsigned *flags, Slice *code)
{
	Slice line, word, name;

	*flags = 0;
	*code = text;
	if (!slice_has_prefix(text, slice_str("#!")))
		return ST_OK;
	if (!cut_line(text, &line, code))
		return status_fail(ST_BAD_REQUEST, "Invalid script shebang");
	if (next_word(&line, SPACES, &word) && !slice_eq(word, slice_str("#!lua")))
		return status_fail(ST_BAD_REQUEST, "Unexpected engine in script shebang: %.*s", SHOWN(word));
	*flags = SCRIPT_HAS_FLAGS;
	while (next_word(&line, SPACES, &word)) {
		if (!slice_has_prefix(word, slice_str("flags=")))
			return status_fail(ST_BAD_REQUEST, "Unknown lua shebang option: %.*s", SHOWN(word));
		for (word = unquoted(slice_after(word, strlen("flags="))); next_word(&word, ",", &name);) {
			if (script_flag_of(name) == 0)
				return status_fail(ST_BAD_REQUEST, "Unexpected flag in script shebang: %.*s", SHOWN(name));
			*flags |= script_flag_of(name);
		}
	}
	return ST_OK;
}

bool
script_is_name(Slice name)
{
	for (size_t i = 0; i < name.len; i++) {
		uint8_t c = name.data[i], letter = c | 0x20;

		if ((letter < 'a' || letter > 'z') && (c < '0' || c > '9') && c != '_')
			return false;
	}
	return name.len > 0 && name.len <= SCRIPT_NAME_MAX;
}

Status
script_library_line(Slice text, Slice *name, Slice *code)
{
	Slice line, engine, word;

	*name = slice_of(NULL, 0);
	if (!slice_has_prefix(text, slice_str("#!")))
		return status_fail(ST_BAD_REQUEST, "Missing library metadata");
	if (!cut_line(text, &line, code) || !next_word(&line, SPACES, &engine))
		return status_fail(ST_BAD_REQUEST, "Invalid library metadata");
	while (next_word(&line, SPACES, &word)) {
		if (!begins_in_any_case(word, "name="))
			return status_fail(ST_BAD_REQUEST, "Invalid metadata value given: %.*s", SHOWN(word));
		if (name->data != NULL)
			return status_fail(ST_BAD_REQUEST,
							   "Invalid metadata value, name argument was given multiple times");
		*name = unquoted(slice_after(word, strlen("name=")));
	}
	if (name->data == NULL)
		return status_fail(ST_BAD_REQUEST, "Library name was not given");
	if (!script_is_name(*name))
		return status_fail(ST_BAD_REQUEST,
						   "Library names can only contain letters, numbers, or underscores(_) "
						   "and must be at least one character long");
	engine = slice_after(engine, 2);
	if (engine.len != 3 || !begins_in_any_case(engine, "lua"))
		return status_fail(ST_BAD_REQUEST, "Engine '%.*s' not found", SHOWN(engine));
	return ST_OK;
}

/* ---- digests */

ScriptDigest
script_digest(Slice text)
{
	ScriptDigest d;

	sha1(text, d.bytes);
	return d;
}

bool
script_digest_parse(Slice digits, ScriptDigest *out)
{
	for (size_t i = 0; i < SHA1_SIZE && digits.len == SCRIPT_DIGITS; i++) {
		int high = hex_digit((char) digits.data[2 * i]), low = hex_digit((char) digits.data[2 * i + 1]);

		if (high < 0 || low < 0)
			return false;
		out->bytes[i] = (uint8_t) (high << 4 | low);
	}
	return digits.len == SCRIPT_DIGITS;
}

void
script_digest_text(const ScriptDigest *d, char out[SCRIPT_DIGITS + 1])
{
	static const char digits[] = "0123456789abcdef";

	for (size_t i = 0; i < SHA1_SIZE; i++) {
		out[2 * i] = digits[d->bytes[i] >> 4];
		out[2 * i + 1] = digits[d->bytes[i] & 15];
	}
	out[SCRIPT_DIGITS] = '\0';
}
