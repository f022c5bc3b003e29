/*
 * space_rate.h - how fast log may be added on a disk that is nearly full, while compaction frees space there.
 *
 * The throttle applies this to the writers of a leader. A follower that catches up applies it to the log that it
 * fetches, which would otherwise fill its disk faster than any writer could.
 */
#ifndef STORAGE_SPACE_RATE_H
#define STORAGE_SPACE_RATE_H

#include <stdint.h>

/* Returns how many bytes a second may be added to the log, or 0 if there is no limit. Any process may call this. */
uint64_t space_rate_now(void);

#endif
