/*
 * timepoint.h - choosing the point in time to restore.
 *
 * A user names the point in time of a restore in local time. When daylight saving time ends, an hour occurs twice, so
 * the text has two *readings*. The wrong one would restore other data, so the choice is never silent.
 */
#ifndef BACKUP_TIMEPOINT_H
#define BACKUP_TIMEPOINT_H

#include "common/timepoint.h"

/*
 * Parses the point in time that a user has given in an option (timepoint_ask.c). If the local time occurs twice, it
 * asks at the terminal. Returns USAGE for an invalid text or answer, and if there is no terminal to ask at.
 */
KV_CHECK Status timepoint_ask(const char *text, uint64_t *ms);
/* Names a function that timepoint_ask() calls before its question. */
void timepoint_prepare_question_with(void (*prepare)(void));

#endif
