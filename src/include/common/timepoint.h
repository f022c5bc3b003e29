/*
 * timepoint.h - points in time as people write them, for restores and reads of the past, in milliseconds since 1970.
 *
 * Operators type a point in time, or paste it from other output, so many forms are accepted. A local time is ambiguous
 * in the hour in which summer time ends, so the parser returns both *readings*, and the caller decides.
 */
#ifndef COMMON_TIMEPOINT_H
#define COMMON_TIMEPOINT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/status.h"

#define TIMEPOINT_TEXT 40

/* Formats milliseconds since 1970 as "2026-12-18 14:59:07 CET", in the time zone of this process (TZ). */
void timepoint_text(uint64_t ms, char out[TIMEPOINT_TEXT]);
/*
 * Formats a time like timepoint_text(), and adds the milliseconds unless they are 0. Use it for a time that a user may
 * pass to --time.
 */
void timepoint_text_exact(uint64_t ms, char out[TIMEPOINT_TEXT]);
/* Formats milliseconds since 1970 as "2026-12-18T13:59:07Z", for programs to read. */
void timepoint_text_utc(uint64_t ms, char out[TIMEPOINT_TEXT]);
/*
 * Parses a point in time into milliseconds since 1970. It accepts "2026-12-18 14:59", also with a T, seconds and a
 * fraction. That is local time, unless Z, UTC or an offset such as +01:00 follows. It also accepts "14:59" for today,
 * "5min ago", "@1798272718", and the output of date(1) and of timepoint_text(). Returns USAGE for other texts. The two
 * results differ only for a local time in the hour that the clocks repeat.
 */
KV_CHECK Status timepoint_readings(const char *text, uint64_t now_ms, uint64_t *earlier_ms,
								   uint64_t *later_ms);
/*
 * Parses a positive integer as a version, and any other text as a point in time, which sets *is_time. Of an ambiguous
 * local time it takes the later one. Returns USAGE if the text is neither.
 */
KV_CHECK Status timepoint_or_version(const char *text, uint64_t now_ms, uint64_t *out, bool *is_time);
/*
 * Returns whether `text` has the form of a backup's id, such as "20261218T135907Z". Look such a backup up by name: as a
 * time, the id lacks the milliseconds, and can lie before the backup.
 */
bool timepoint_is_backup_id(const char *text);

#endif
