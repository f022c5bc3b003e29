/*
 * log_share.h - limits how many lines each user's bulk deletions add to the server's message log.
 *
 * FLUSHDB, FLUSHALL and range deletions are reported there, so that an operator can trace and undo a mistake. But a
 * client that sends them in a loop would flood that log. So each user gets LOG_SHARE_LINES lines a minute, and does not
 * use up those of all others. Large deletions are reported even beyond that (backend/ops/deletion.c).
 */
#ifndef BACKEND_LOG_SHARE_H
#define BACKEND_LOG_SHARE_H

#include <stdint.h>

#define LOG_SHARE_LINES 30

/* Counts a line of this user, and returns its number within this minute, from 1 on. A few users share a count. */
uint32_t log_share_take(const char *user);

#endif
