/*
 * space_rate.h - how fast log may be added on a disk that is nearly full, while compaction frees space there.
 *
 * The throttle applies this to the writers of a leader. A follower that catches up applies it to the log that it
 * fetches, which would otherwise fill its disk faster than any writer could.
 */
#ifndef STORAGE_SPACE_RATE_H
#define STORAGE_SPACE_RATE_H

#include <stdint.h>

/* Any process. The result is in bytes a second, and 0 if there is no limit. */
uint64_t space_rate_now(void);

#endif
