/*
 * timepoint_ask.c - a local time in the hour that the clocks repeat: which of the two is meant?
 *
 * When daylight saving time ends, the time of a restore can have two meanings, and the wrong one restores other data. A
 * person at a terminal is asked. A script cannot answer, so it is refused.
 *
 * Runs in kvd --restore and in kvctl, before they change anything.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "backup/timepoint.h"
#include "port/clock.h"

static void (*prepare_question)(void);

void
timepoint_prepare_question_with(void (*prepare)(void))
{
	prepare_question = prepare;
}

Status
timepoint_ask(const char *text, uint64_t *ms)
{
	char first[TIMEPOINT_TEXT], second[TIMEPOINT_TEXT], answer[16];
	uint64_t earlier;

	KV_TRY(timepoint_readings(text, clock_wall_ms(), &earlier, ms));
	if (earlier == *ms)
		return ST_OK;
	timepoint_text(earlier, first);
	timepoint_text(*ms, second);
	if (!isatty(STDIN_FILENO) || !isatty(STDERR_FILENO))
		return status_fail(ST_USAGE, "the clocks show %s twice: write '%s' or '%s'", text, first, second);
	if (prepare_question != NULL)
		prepare_question();
	fprintf(stderr,
			"The clocks show %s twice:\n  1  %s (the earlier one)\n  2  %s\nWhich do you mean? [1/2] ", text,
			first, second);
	if (fgets(answer, sizeof answer, stdin) == NULL ||
		(strcmp(answer, "1\n") != 0 && strcmp(answer, "2\n") != 0))
		return status_fail(ST_USAGE, "no time was chosen; write '%s' or '%s'", first, second);
	if (answer[0] == '1')
		*ms = earlier;
	return ST_OK;
}
