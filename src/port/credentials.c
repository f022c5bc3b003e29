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
#include "port/fs.h"

#define FILE_BYTES_MAX 1048576
#define PATH_BYTES_MAX 4096
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static bool
printable(const char *s, char from)
{
	for (; *s != '\0'; s++)
		if (*s < from || *s > '~')
			return false;
	return true;
}

/*
 * Returns a clause for an error message that names an invisible character in `s`, or "". The text itself may be a
 * secret.
 */
static const char *
invisible_part(const char *s)
{
	static const struct {
		const char *bytes, *words;
	} parts[] = {
		{ "\r", "; this one contains a carriage return (CR): remove it" },
		{ "\n", "; this one contains a newline: remove it" },
		{ "\t", "; this one contains a tab: remove it" },
		{ BYTE_ORDER_MARK, "; this one contains a byte-order mark: remove it" },
		{ "\xc2\xa0", "; this one contains a no-break space: remove it" },
		{ "\xe2\x80\x8b", "; this one contains a zero-width space: remove it" },
	};

	for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
		if (strstr(s, parts[i].bytes) != NULL)
			return parts[i].words;
	return "";
}

Status
credentials_set(Credentials *c, const char *user, const char *password)
{
	if (strlen(user) > CREDENTIALS_USER_MAX || !printable(user, '!'))
		return status_fail(ST_USAGE, "a user's name has at most %d characters, without spaces%s",
						   CREDENTIALS_USER_MAX, invisible_part(user));
	if (strlen(password) > CREDENTIALS_PASSWORD_MAX || !printable(password, ' '))
		return status_fail(ST_USAGE, "a password has at most %d characters, all of them ASCII%s",
						   CREDENTIALS_PASSWORD_MAX, invisible_part(password));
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

Status
credentials_skip_bom(char *text, const char *path)
{
	size_t bom_len = strlen(BYTE_ORDER_MARK);

	if (strncmp(text, "\xff\xfe", 2) == 0 || strncmp(text, "\xfe\xff", 2) == 0)
		return status_fail(ST_USAGE, "\"%s\" is UTF-16 text; save it as UTF-8", path);
	if (strncmp(text, BYTE_ORDER_MARK, bom_len) == 0)
		memmove(text, text + bom_len, strlen(text) - bom_len + 1);
	return ST_OK;
}

/*
 * Reads the password from the first line of a file. The file's owner and mode are not checked, because a container's
 * secrets often belong to another user.
 */
static Status
password_file(const char *path, Credentials *c)
{
	char user[CREDENTIALS_USER_MAX + 1], *text;
	size_t len;
	Status st = fs_read_file(path, FILE_BYTES_MAX, &text, &len);

	if (st != ST_OK)
		return status_prefix(ST_USAGE, "KVD_PASSWORD_FILE");
	st = credentials_skip_bom(text, path);
	text[strcspn(text, "\r\n")] = '\0';
	memcpy(user, c->user, sizeof user);
	if (st == ST_OK)
		st = text[0] != '\0' ? credentials_set(c, user, text)
							 : status_fail(ST_USAGE, "the first line of \"%s\" is empty", path);
	free_secret(text, len);
	return st == ST_OK ? ST_OK : status_prefix(ST_USAGE, "KVD_PASSWORD_FILE");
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
	st = fs_read_file(path, FILE_BYTES_MAX, &text, &len);
	if (st == ST_NOT_FOUND)
		return ST_OK;
	KV_TRY(st);
	memcpy(name, c->user, sizeof name);
	/* A file that cannot be read as text matters only to a client that needs a password from it. */
	st = credentials_skip_bom(text, path);
	if (name[0] == '\0')
		st = ST_OK;
	for (char *line = text; st == ST_OK && line != NULL; line = next) {
		next = strchr(line, '\n');
		if (next != NULL)
			*next++ = '\0';
		line[strcspn(line, "\r")] = '\0';
		if (!line_fits(line, host, port, c, &user, &password))
			continue;
		st = fs_open_to_others(path)
				 ? status_fail(ST_USAGE, "%s has a password, and others may use it: chmod 600 %s", path, path)
				 : credentials_set(c, name[0] != '\0' ? name : user, password);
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
		return password_file(file, c);
	return from_home(host, port, c);
}
