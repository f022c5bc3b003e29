/*
 * elog.c - log lines.
 *
 * Runs in every process. No locks: one line is one write(2) below PIPE_BUF, which pipes and files opened
 * O_APPEND keep whole. The one place in common that makes system calls (see README), so that
 * every room can log. A line that cannot be written is lost: there is nobody left to tell.
 *
 * Control bytes in a message become spaces (text) or escapes (JSON), and bytes that are not
 * UTF-8 become '?': what a client sends can neither start a line nor break a reader of JSON.
 */
#include "common/elog.h"
#include "common/address_secret.h"
#include "common/environment.h"
#include "common/process_local.h"
#include "common/elog_journal.h"

#include <errno.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define LINE_MAX_BYTES 4096   /* PIPE_BUF on Linux: longer writes may be torn */
#define MESSAGE_MAX_BYTES 2048 /* longer messages are cut */

static const char *const level_name[] = { "DEBUG", "INFO", "LOG", "WARNING", "ERROR", "FATAL", "PANIC" };
static const char *const level_priority[] = { "<7>", "<6>", "<6>", "<4>", "<3>", "<2>", "<2>" };

static int log_fd = 2;
static LogLevel log_min = LOG_LEVEL_LOG;
static bool log_json, log_journal;
static void (*before_line)(void);
static CLIENT_STATE const char *process_name = "kvd";

typedef struct Line {
	char text[LINE_MAX_BYTES];
	size_t len; /* <= sizeof text - 1 - room for the closing bytes */
} Line;

#define LINE_ROOM (LINE_MAX_BYTES - 8) /* what is added by line_add; the rest is for "}\n and NUL */

/* The variable is inherited also where the stream is not, so it names the stream's device and inode. */
static bool
is_journal(int fd)
{
	const char *stream = environment_value("JOURNAL_STREAM");
	char own[48];
	struct stat s;

	if (stream == NULL || fstat(fd, &s) != 0)
		return false;
	snprintf(own, sizeof own, "%ju:%ju", (uintmax_t) s.st_dev, (uintmax_t) s.st_ino);
	return strcmp(stream, own) == 0;
}

const char *
elog_journal_prefix(LogLevel level)
{
	return is_journal(STDERR_FILENO) ? level_priority[level] : "";
}

void
elog_setup(int fd, LogLevel min, bool json)
{
	log_fd = fd;
	log_min = min;
	log_json = json;
	log_journal = is_journal(fd);
}

void
elog_settings(LogLevel min, bool json)
{
	elog_setup(log_fd, min, json);
}

void
elog_before_lines(void (*prepare)(void))
{
	before_line = prepare;
}

void
elog_process(const char *name)
{
	process_name = name;
}

/* Length of the UTF-8 sequence at p (RFC 3629), 0 when it is none. */
static size_t
utf8_len(const unsigned char *p)
{
	size_t n = p[0] < 0x80 ? 1 : p[0] < 0xc2 ? 0 : p[0] < 0xe0 ? 2 : p[0] < 0xf0 ? 3 : p[0] < 0xf5 ? 4 : 0;

	for (size_t i = 1; i < n; i++)
		if ((p[i] & 0xc0) != 0x80)
			return 0; /* the closing NUL ends here too */
	if ((p[0] == 0xe0 && p[1] < 0xa0) || (p[0] == 0xed && p[1] > 0x9f) || (p[0] == 0xf0 && p[1] < 0x90) ||
		(p[0] == 0xf4 && p[1] > 0x8f))
		return 0;
	return n;
}

static void
line_add(Line *l, const char *bytes, size_t n)
{
	if (n > LINE_ROOM - l->len)
		return;
	memcpy(l->text + l->len, bytes, n);
	l->len += n;
}

static void
line_add_clean(Line *l, const char *s)
{
	static const char hex[] = "0123456789abcdef";
	const unsigned char *p = (const unsigned char *) s;

	while (*p != '\0') {
		size_t n = utf8_len(p);

		if (n == 0) {
			line_add(l, "?", 1);
			n = 1;
		} else if (*p >= 0x20 && *p != 0x7f && !(log_json && (*p == '"' || *p == '\\'))) {
			line_add(l, (const char *) p, n);
		} else if (!log_json) {
			line_add(l, " ", 1);
		} else if (*p == '"' || *p == '\\') {
			line_add(l, (const char[]){ '\\', (char) *p }, 2);
		} else {
			line_add(l, (const char[]){ '\\', 'u', '0', '0', hex[*p >> 4], hex[*p & 15] }, 6);
		}
		p += n;
	}
}

static void
line_add_text(Line *l, const char *s)
{
	line_add(l, s, strlen(s));
}

/* At least `width` digits. */
static void
line_add_number(Line *l, long n, int width)
{
	char digits[24];
	int at = (int) sizeof digits;

	for (; n > 0 || width > 0 || at == (int) sizeof digits; n /= 10, width--)
		digits[--at] = (char) ('0' + n % 10);
	line_add(l, digits + at, sizeof digits - (size_t) at);
}

static bool
is_leap(int year)
{
	return (year % 4 == 0 && year % 100 != 0) || year % 400 == 0;
}

/* "2026-01-31 12:00:00.123 UTC", or in JSON "2026-01-31T12:00:00.123Z". gmtime_r() may wait for a lock. */
static void
line_add_now(Line *l)
{
	static const char days[] = { 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31 };
	struct timespec now;
	int year = 1970, month = 0, length;
	long day, second;

	clock_gettime(CLOCK_REALTIME, &now);
	day = (long) (now.tv_sec / 86400);
	second = (long) (now.tv_sec % 86400);
	for (; day >= 365 + is_leap(year); year++)
		day -= 365 + is_leap(year);
	for (; day >= (length = days[month] + (month == 1 && is_leap(year))); month++)
		day -= length;
	const struct {
		long n;
		int width;
		const char *then;
	} parts[] = { { year, 4, "-" }, { month + 1, 2, "-" }, { day + 1, 2, log_json ? "T" : " " },
		{ second / 3600, 2, ":" }, { second / 60 % 60, 2, ":" }, { second % 60, 2, "." },
		{ now.tv_nsec / 1000000, 3, log_json ? "Z" : " UTC" } };

	for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
		line_add_number(l, parts[i].n, parts[i].width);
		line_add_text(l, parts[i].then);
	}
}

static void
line_build(Line *l, LogLevel level, const char *message)
{
	l->len = 0;
	line_add_text(l, log_journal ? level_priority[level] : "");
	line_add_text(l, log_json ? "{\"time\":\"" : "");
	line_add_now(l);
	line_add_text(l, log_json ? "\",\"pid\":" : " [");
	line_add_number(l, (long) getpid(), 1);
	line_add_text(l, log_json ? ",\"process\":\"" : "] ");
	line_add_text(l, process_name);
	line_add_text(l, log_json ? "\",\"level\":\"" : " ");
	line_add_text(l, level_name[level]);
	line_add_text(l, log_json ? "\",\"message\":\"" : ":  ");
	line_add_clean(l, message);
	if (log_json) {
		l->text[l->len++] = '"';
		l->text[l->len++] = '}';
	}
	l->text[l->len++] = '\n';
}

void
elog_text(LogLevel level, const char *message)
{
	int saved_errno = errno;
	Line line;
	size_t done = 0;

	if (level < log_min)
		return;
	if (before_line != NULL)
		before_line();
	line_build(&line, level, message);
	while (done < line.len) {
		ssize_t n = write(log_fd, line.text + done, line.len - done);

		if (n > 0)
			done += (size_t) n;
		else if (n == 0 || errno != EINTR)
			break;
	}
	errno = saved_errno;
}

static void KV_PRINTF(2, 0)
elog_v(LogLevel level, const char *fmt, va_list args)
{
	int saved_errno = errno;
	char message[MESSAGE_MAX_BYTES];

	if (level < log_min)
		return;
	vsnprintf(message, sizeof message, fmt, args);
	elog_text(level, address_hide(message));
	errno = saved_errno;
}

void
elog(LogLevel level, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	elog_v(level, fmt, args);
	va_end(args);
}

_Noreturn void
elog_panic(const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	elog_v(LOG_LEVEL_PANIC, fmt, args);
	va_end(args);
	_exit(EXIT_STOP_NODE);
}

_Noreturn void
elog_stop(Status st, const char *fmt, ...)
{
	char text[2 * STATUS_DETAIL_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	if (st == ST_NO_SPACE)
		elog(LOG_LEVEL_FATAL, "%s" ELOG_NO_SPACE_ADVICE, text);
	else
		elog(LOG_LEVEL_PANIC, "%s", text);
	_exit(st == ST_NO_SPACE ? EXIT_GIVE_UP : EXIT_STOP_NODE);
}
