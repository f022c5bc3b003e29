/*
 * log_share.h - each user's share of the lines that clients can cause in the server's log.
 */
#ifndef BACKEND_LOG_SHARE_H
#define BACKEND_LOG_SHARE_H

#include <stdint.h>

#define LOG_SHARE_LINES 30

/* Counts a line of this user, and returns its number within this minute, from 1 on. A few users share a count. */
uint32_t log_share_take(const char *user);

#endif
