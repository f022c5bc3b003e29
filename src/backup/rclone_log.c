/*
 * rclone_log.c - turns what rclone has logged into a message of ours.
 *
 * Backups reach remote storage through the program rclone. When that fails, the cause is somewhere in a log of many
 * lines, but our error has room for one. So this file picks the most telling message, and shortens it in the middle.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/address_secret.h"
#include "port/child.h"
#include "remote_internal.h"

#define TIMESTAMP_LEN                                                                                        \
	20 /* The length of the time that begins a line of rclone's log, such as "2026/12/18 14:59:07 ". */
/*
 * A long message of rclone is cut to this many bytes of its start and of its end, which name the operation and the
 * cause.
 */
#define COMPLAINT_HEAD 70
#define COMPLAINT_TAIL 170

/*
 * Returns the next message in rclone's log, or NULL if none follows. A message begins with its time, and may have
 * several lines.
 */
static char *
next_message(char *text)
{
	for (char *line = text; *line != '\0'; line += strspn(line, "\n")) {
		size_t n = strcspn(line, "\n");

		if (n > TIMESTAMP_LEN && line[4] == '/' && line[13] == ':')
			return line;
		line += n;
	}
	return NULL;
}

/*
 * Returns the last message in rclone's log about a failed file, or else the last message. rclone's summary does not
 * name the file.
 */
static char *
choose_message(char *log)
{
	char *last = log, *of_file = NULL, *next = next_message(log);

	while (next != NULL) {
		last = next + TIMESTAMP_LEN;
		next = next_message(last + strcspn(last, "\n"));
		if (next != NULL)
			next[-1] = '\0';
		if (strncmp(last, "ERROR : ", 8) == 0 && strstr(last + 8, ": Failed to copy: ") != NULL)
			of_file = last;
	}
	return of_file != NULL ? of_file : last;
}

/* Returns the most telling message of rclone's log, on one line and without its level. It overwrites `log`. */
static const char *
complaint_in(char *log)
{
	static const char *const levels[] = { "NOTICE: ", "ERROR : ", "CRITICAL: " };
	char *found = choose_message(log);
	size_t len = 0;

	for (size_t i = 0; i < sizeof levels / sizeof *levels; i++)
		if (strncmp(found, levels[i], strlen(levels[i])) == 0)
			found += strlen(levels[i]);
	for (const char *p = found; *p != '\0'; p++)
		if ((unsigned char) *p > ' ' && *p != 0x7f)
			found[len++] = *p;
		else if (len > 0 && found[len - 1] != ' ')
			found[len++] = ' ';
	found[len > 0 && found[len - 1] == ' ' ? len - 1 : len] = '\0';
	return found;
}

Status
rclone_complain(const Rclone *r, const char *how, const char *if_silent, Buf *log)
{
	char name[sizeof STORE_REMOTE_PREFIX + FS_PATH_MAX];
	const char *text;
	size_t len;

	KV_TRY(buf_append(log, "", 1));
	KV_TRY(remote_hide_secrets(r->object, (char *) log->data));
	text = complaint_in((char *) log->data);
	len = strlen(text);
	if (len <= COMPLAINT_HEAD + COMPLAINT_TAIL)
		(void) status_fail(ST_IO_ERROR, "%s", len > 0 ? text : if_silent);
	else
		(void) status_fail(ST_IO_ERROR, "%.*s ... %s", COMPLAINT_HEAD, text, text + len - COMPLAINT_TAIL);
	snprintf(name, sizeof name, STORE_REMOTE_PREFIX "%s", r->object);
	return status_prefix(ST_IO_ERROR, "rclone %s %s \"%.150s\"", how, r->verb,
						 address_hide(name) + strlen(STORE_REMOTE_PREFIX));
}

Status
rclone_keep_log(const char *dir, Slice log)
{
	const char *name = getenv("RCLONE_LOG_FILE");
	char path[2 * RCLONE_DIR_MAX];
	uint64_t end;
	Status st;
	int fd;

	if (name == NULL || name[0] == '\0' || log.len == 0)
		return ST_OK;
	snprintf(path, sizeof path, "%s/%s", name[0] == '/' ? "" : dir, name + (name[0] == '/'));
	KV_TRY(child_open_append(path, &fd));
	st = store_folder.size(path, &end);
	if (st == ST_OK)
		st = fs_pwrite(fd, log.data, log.len, end);
	KV_TRY(fs_close(fd));
	return st == ST_OK ? st : status_prefix(st, "RCLONE_LOG_FILE");
}
