/*
 * moment.h - moments as people write them, for restores and reads of the past. Milliseconds since 1970.
 *
 * Operators type a point in time, or paste it from other output, so many forms are accepted. A local time is ambiguous
 * in the hour in which summer time ends, so the parser returns both *readings*, and the caller decides.
 */
#ifndef COMMON_MOMENT_H
#define COMMON_MOMENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/status.h"

#define MOMENT_TEXT 40

/* "2026-12-18 14:59:07 CET": by the time zone of this process (TZ). */
void moment_text(uint64_t ms, char out[MOMENT_TEXT]);
/* The same with milliseconds, if it has any: for a moment that somebody may give to --time. */
void moment_text_exact(uint64_t ms, char out[MOMENT_TEXT]);
/* "2026-12-18T13:59:07Z": for programs. */
void moment_text_utc(uint64_t ms, char out[MOMENT_TEXT]);
/*
 * "2026-12-18 14:59", also with T between, seconds and a fraction; in the time zone of this process unless Z, UTC or
 * an offset such as +01:00 follows. Or "14:59" for today, "5min ago", "@1798272718", or what date(1) or the functions
 * above print. USAGE says what is expected. The two readings differ only for a local time in the hour that the clocks
 * repeat.
 */
KV_CHECK Status moment_readings(const char *text, uint64_t now_ms, uint64_t *earlier_ms, uint64_t *later_ms);
/* A moment of the recent past: a number is a version, and anything else gives its later reading. USAGE. */
KV_CHECK Status moment_or_version(const char *text, uint64_t now_ms, uint64_t *out, bool *is_time);
/* "20261218T135907Z". As a time it lacks the milliseconds and can lie before its backup, so look it up by name. */
bool moment_is_backup_id(const char *text);

#endif
