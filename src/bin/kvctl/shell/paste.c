/*
 * paste.c - leaves out the input that is already waiting at the shell's terminal (paste.h). kvctl.
 *
 * tcflush() would not do. It cannot count the lines, and a terminal holds only a few kilobytes, so the rest of a long
 * paste arrives afterwards. This file reads until the terminal has been quiet for a moment.
 */
#include "paste.h"

#include <poll.h>
#include <stdio.h>
#include <termios.h>
#include <unistd.h>

/* The wait for the first byte of waiting input. A terminal may deliver a paste line by line. */
#define FIRST_BYTE_MS 30
/* A paste has ended when no input has come for this time. */
#define QUIET_MS 300

static bool is_guarding;

void
paste_guard_begin(void)
{
	is_guarding = true;
}

bool
paste_has_input(int wait_ms)
{
	struct pollfd input = { .fd = STDIN_FILENO, .events = POLLIN };

	return poll(&input, 1, wait_ms) > 0 && (input.revents & POLLIN) != 0;
}

bool
paste_is_guarded(void)
{
	return is_guarding;
}

bool
paste_is_waiting(void)
{
	return is_guarding && paste_has_input(0);
}

/*
 * Reads the waiting input, and returns the number of its lines. Empty lines do not count, but an unfinished last one
 * does.
 */
static unsigned long
read_and_count_lines(void)
{
	unsigned long lines = 0;
	bool is_in_line = false;
	char bytes[4096];
	ssize_t n;

	for (int wait_ms = FIRST_BYTE_MS;
		 paste_has_input(wait_ms) && (n = read(STDIN_FILENO, bytes, sizeof bytes)) > 0; wait_ms = QUIET_MS)
		for (ssize_t i = 0; i < n; i++) {
			bool is_end = bytes[i] == '\n' || bytes[i] == '\r';

			lines += !is_end && !is_in_line;
			is_in_line = !is_end;
		}
	return lines;
}

void
paste_drop(const char *reason)
{
	struct termios before, bytewise;
	unsigned long lines;

	if (tcgetattr(STDIN_FILENO, &before) != 0)
		return;
	/* A terminal that collects lines would keep back a last line without its end. */
	bytewise = before;
	bytewise.c_lflag &= ~(tcflag_t) (ICANON | ECHO);
	bytewise.c_cc[VMIN] = 1;
	bytewise.c_cc[VTIME] = 0;
	/* If this fails, whole lines are still read. */
	(void) tcsetattr(STDIN_FILENO, TCSANOW, &bytewise);
	lines = read_and_count_lines();
	(void) tcsetattr(STDIN_FILENO, TCSANOW, &before);
	if (lines == 0)
		return;
	(void) fflush(stdout);
	(void) fprintf(stderr, "left out %lu line%s of waiting input, because %s\n", lines, lines == 1 ? "" : "s",
				   reason);
}
