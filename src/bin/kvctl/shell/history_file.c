/*
 * history_file.c - appends to the shell's history, and keeps it short (history_file.h). kvctl.
 *
 * libedit can only write the whole file. Its format is a header, and then one command a line with octal escapes. A
 * shell locks the file while it changes it.
 */
#include "history_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kvctl.h"

#define HEADER "_HiStOrY_V2_\n"
#define HEADER_LEN (sizeof HEADER - 1)
/* A history file above this size is cut to its newest BYTES_MAX / 2 bytes. */
#define BYTES_MAX ((off_t) 1 << 20)

/* The path of the history file. It is empty if no history is kept. */
static char path[CTL_PATH_MAX];

/* Rewrites the file with the header and its newest whole lines. Returns false, with errno set, if that fails. */
static bool
rewrite(int fd, off_t size)
{
	size_t len = (size_t) (size > BYTES_MAX ? BYTES_MAX / 2 : size), skipped = 0;
	char *text = malloc(len + 1);
	bool is_done = text != NULL && pread(fd, text, len, size - (off_t) len) == (ssize_t) len;

	while (is_done && size > BYTES_MAX && skipped < len && text[skipped++] != '\n')
		;
	is_done = is_done && ftruncate(fd, 0) == 0 && write(fd, HEADER, HEADER_LEN) == (ssize_t) HEADER_LEN &&
			  write(fd, text + skipped, len - skipped) == (ssize_t) (len - skipped);
	free(text);
	return is_done;
}

static bool
append_locked(int fd, Slice text)
{
	struct flock whole = { .l_type = F_WRLCK, .l_whence = SEEK_SET };
	char header[HEADER_LEN];
	struct stat s;
	bool has_header;

	/* Some file systems have no locks, and appending works without one. */
	(void) fcntl(fd, F_SETLKW, &whole);
	if (fstat(fd, &s) != 0 || fchmod(fd, 0600) != 0)
		return false;
	has_header =
		pread(fd, header, HEADER_LEN, 0) == (ssize_t) HEADER_LEN && memcmp(header, HEADER, HEADER_LEN) == 0;
	if ((!has_header || s.st_size > BYTES_MAX) && !rewrite(fd, s.st_size))
		return false;
	return text.len == 0 || write(fd, text.data, text.len) == (ssize_t) text.len;
}

/*
 * Appends to the history file. A symbolic link or a device is left alone, because users who want no history link the
 * file to /dev/null.
 */
static void
append(Slice text)
{
	struct stat s;
	int fd;

	if (lstat(path, &s) == 0 && !S_ISREG(s.st_mode)) {
		path[0] = '\0';
		return;
	}
	fd = open(path, O_RDWR | O_APPEND | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
	/* A short write sets no errno, so report it as a full disk. */
	errno = fd < 0 ? errno : ENOSPC;
	if (fd < 0 || !append_locked(fd, text)) {
		terminal_printf(stderr, "history is not kept: %s: %s\n", path, strerror(errno));
		path[0] = '\0';
	}
	if (fd >= 0)
		(void) close(fd);
}

const char *
history_file_open(void)
{
	const char *home = getenv("HOME");

	if (home == NULL || (size_t) snprintf(path, sizeof path, "%s/.kvctl_history", home) >= sizeof path)
		path[0] = '\0';
	else
		append(slice_str(""));
	return path[0] != '\0' ? path : NULL;
}

static Status
encode(const char *line, Buf *out)
{
	for (const unsigned char *c = (const unsigned char *) line; *c != '\0'; c++)
		KV_TRY(*c <= ' ' || *c == '\\' || *c == 0x7f ? buf_printf(out, "\\%03o", *c) : buf_append(out, c, 1));
	return buf_append(out, "\n", 1);
}

void
history_file_append(const char *line)
{
	Buf text = { 0 };

	if (path[0] == '\0')
		return;
	if (encode(line, &text) == ST_OK)
		append(slice_buf(&text));
	else
		terminal_printf(stderr, "this line is not kept in the history: %s\n", status_detail());
	buf_free(&text);
}
