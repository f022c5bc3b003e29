/*
 * log_share.h - a rate limit, for each user, on the lines about flushes and range deletions in the server's log.
 *
 * Without it, one client could flood the log. A user's share is LOG_SHARE_LINES lines a minute. Large deletions are
 * logged even beyond it (backend/ops/deletion.c).
 */
#ifndef BACKEND_LOG_SHARE_H
#define BACKEND_LOG_SHARE_H

#include <stdint.h>

#define LOG_SHARE_LINES 30

/* Counts a line of this user, and returns its number within this minute, from 1 on. A few users share a count. */
uint32_t log_share_take(const char *user);

#endif
