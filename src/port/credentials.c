/*
 * credentials.c - a client's user and password: from the environment, or from a file that only its owner may read.
 *
 * A password on a command line is visible to other users of the machine. So the clients also look in variables and in
 * ~/.kvpass, which can have a password for each server.
 *
 * A line of the file: HOST:PORT:USER:PASSWORD. Each of the first three may be *, an IPv6 address stands in brackets.
 * Empty lines and those that begin with # do not count. The first line that fits does.
 */
#include "port/credentials.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/environment.h"
#include "common/sha256.h"
#include "common/text.h"
#include "port/fs.h"

#define FILE_BYTES_MAX 1048576
#define PATH_BYTES_MAX 4096
/* The longest character of any encoding that has a byte-order mark. */
#define CHARACTER_BYTES_MAX 4

static bool
printable(const char *s, char from)
{
	for (; *s != '\0'; s++)
		if (*s < from || *s > '~')
			return false;
	return true;
}

const char *
credentials_invisible_part(Slice s)
{
	static const struct {
		const char *bytes, *words;
	} parts[] = {
		{ "\r", "; this one contains a carriage return (CR): remove it" },
		{ "\n", "; this one contains a newline: remove it" },
		{ "\t", "; this one contains a tab: remove it" },
		{ TEXT_MARK, "; this one contains a byte-order mark: remove it" },
		{ "\xc2\xa0", "; this one contains a no-break space: remove it" },
		{ "\xe2\x80\x8b", "; this one contains a zero-width space: remove it" },
	};

	for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
		for (size_t at = 0; at < s.len; at++)
			if (slice_has_prefix(slice_after(s, at), slice_str(parts[i].bytes)))
				return parts[i].words;
	return "";
}

Status
credentials_set(Credentials *c, const char *user, const char *password)
{
	if (strlen(user) > CREDENTIALS_USER_MAX || !printable(user, '!'))
		return status_fail(ST_USAGE, "a user's name has at most %d characters, without spaces%s",
						   CREDENTIALS_USER_MAX, credentials_invisible_part(slice_str(user)));
	if (strlen(password) > CREDENTIALS_PASSWORD_MAX || !printable(password, ' '))
		return status_fail(ST_USAGE, "a password has at most %d characters, all of them ASCII%s",
						   CREDENTIALS_PASSWORD_MAX, credentials_invisible_part(slice_str(password)));
	secret_wipe(c, sizeof *c);
	memcpy(c->user, user, strlen(user) + 1);
	memcpy(c->password, password, strlen(password) + 1);
	return ST_OK;
}

/* ---- files */

static void
free_secret(char *text, size_t len)
{
	secret_wipe(text, len);
	free(text);
}

/* Nobody sees a space at either end of a password in a file, so it is probably not meant. */
static Status
check_ends(const char *password, const char *path)
{
	if (password[0] != ' ' && !slice_has_suffix(slice_str(password), slice_str(" ")))
		return ST_OK;
	return status_fail(
		ST_USAGE,
		"the password in \"%s\" %s with a space: remove it. To log in with a password that has "
		"such a space, put it into KVD_PASSWORD",
		path, password[0] == ' ' ? "begins" : "ends");
}

/*
 * Reads the text of the first line, or `max` bytes of it. It takes one byte at a time, because the rest of standard
 * input may be for somebody else. `line` has room for max + TEXT_ROOM(CHARACTER_BYTES_MAX) bytes.
 */
static Status
read_first_line(FILE *file, const char *name, size_t max, char *line)
{
	TextDecoder decoder = { 0 };
	uint8_t bytes[CHARACTER_BYTES_MAX];
	size_t waiting = 0, len = 0;
	Status st = ST_OK;

	for (int c = 0; st == ST_OK && c != EOF && len < max && decoder.lfs == 0;) {
		Slice rest;
		size_t added;

		c = getc(file);
		if (c != EOF)
			bytes[waiting++] = (uint8_t) c;
		rest = slice_of(bytes, waiting);
		st = text_decode(&decoder, &rest, c == EOF || waiting == sizeof bytes, line + len, &added);
		len += added;
		waiting = rest.len;
		memmove(bytes, rest.data, waiting);
	}
	line[len] = '\0';
	line[strcspn(line, "\r\n")] = '\0';
	if (ferror(file))
		st = status_fail_errno(ST_USAGE, "cannot read the password in \"%s\"", name);
	else if (st != ST_OK)
		st = text_fail(&decoder, name);
	text_end(&decoder);
	return st;
}

Status
credentials_read_password(const char *path, Credentials *c)
{
	char line[sizeof c->password + TEXT_ROOM(CHARACTER_BYTES_MAX)], user[sizeof c->user];
	const char *name = path != NULL ? path : "stdin";
	FILE *file = path != NULL ? fopen(path, "re") : stdin;
	Status st;

	if (file == NULL)
		return status_fail_errno(ST_USAGE, "cannot open \"%s\"", name);
	/* A buffer of the C library would keep a copy of the password. */
	if (path != NULL)
		(void) setvbuf(file, NULL, _IONBF, 0);
	st = read_first_line(file, name, sizeof c->password, line);
	if (path != NULL)
		(void) fclose(file);
	memcpy(user, c->user, sizeof user);
	if (st == ST_OK)
		st = line[0] != '\0' ? check_ends(line, name)
							 : status_fail(ST_USAGE, "the first line of \"%s\" is empty", name);
	if (st == ST_OK)
		st = credentials_set(c, user, line);
	secret_wipe(line, sizeof line);
	return st;
}

/* Cuts the next field off *line and returns it. A field ends at a colon outside of brackets. */
static char *
field(char **line)
{
	char *at = *line, *end = at;

	if (*end == '[')
		end += strcspn(end, "]");
	end += strcspn(end, ":");
	*line = *end == ':' ? end + 1 : end;
	*end = '\0';
	return at;
}

static bool
fits(const char *field, const char *wanted)
{
	return strcmp(field, "*") == 0 || strcmp(field, wanted) == 0;
}

static bool
host_fits(char *name, const char *host)
{
	size_t len = strlen(name);

	if (len > 1 && name[0] == '[' && name[len - 1] == ']') {
		name[len - 1] = '\0';
		name++;
	}
	return fits(name, host);
}

/*
 * Returns whether this line of ~/.kvpass has a password for the host, the port `at`, and any user in *c. It splits the
 * line in place.
 */
static bool
line_fits(char *line, const char *host, uint16_t at, const Credentials *c, char **user, char **password)
{
	char port[8], *name, *number;

	snprintf(port, sizeof port, "%u", (unsigned) at);
	if (line[0] == '#' || line[0] == '\0')
		return false;
	name = field(&line);
	number = field(&line);
	*user = field(&line);
	*password = line;
	if (!host_fits(name, host) || !fits(number, port) || line[0] == '\0')
		return false;
	return c->user[0] != '\0' ? fits(*user, c->user) : strcmp(*user, "*") != 0;
}

static Status
from_home(const char *host, uint16_t port, Credentials *c)
{
	const char *home = getenv("HOME");
	char path[PATH_BYTES_MAX], name[CREDENTIALS_USER_MAX + 1], *text, *next, *user, *password;
	size_t len;
	Status st;

	if (home == NULL || (size_t) snprintf(path, sizeof path, "%s/.kvpass", home) >= sizeof path)
		return ST_OK;
	st = fs_read_text(path, FILE_BYTES_MAX, &text, &len);
	if (st == ST_NOT_FOUND)
		return ST_OK;
	KV_TRY(st);
	memcpy(name, c->user, sizeof name);
	for (char *line = text; st == ST_OK && line != NULL; line = next) {
		next = strpbrk(line, "\r\n");
		if (next != NULL)
			*next++ = '\0';
		if (!line_fits(line, host, port, c, &user, &password))
			continue;
		st = fs_open_to_others(path)
				 ? status_fail(ST_USAGE, "%s has a password, and others may use it: chmod 600 %s", path, path)
				 : check_ends(password, path);
		if (st == ST_OK)
			st = credentials_set(c, name[0] != '\0' ? name : user, password);
		break;
	}
	free_secret(text, len);
	return st;
}

Status
credentials_find(const char *host, uint16_t port, Credentials *c)
{
	const char *user = environment_value("KVD_USER"), *password = environment_value("KVD_PASSWORD");
	const char *file = environment_value("KVD_PASSWORD_FILE");

	if (c->password[0] != '\0')
		return ST_OK;
	if (c->user[0] == '\0' && user != NULL && credentials_set(c, user, "") != ST_OK)
		return status_prefix(ST_USAGE, "environment variable KVD_USER");
	if (c->user[0] != '\0' && password != NULL && password[0] != '\0') {
		char name[CREDENTIALS_USER_MAX + 1];

		memcpy(name, c->user, sizeof name);
		return credentials_set(c, name, password) == ST_OK
				   ? ST_OK
				   : status_prefix(ST_USAGE, "environment variable KVD_PASSWORD");
	}
	if (c->user[0] != '\0' && file != NULL && file[0] != '\0')
		return credentials_read_password(file, c) == ST_OK ? ST_OK
														   : status_prefix(ST_USAGE, "KVD_PASSWORD_FILE");
	return from_home(host, port, c);
}
