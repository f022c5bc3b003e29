/*
 * clock_steps.h - does a time of day still name one state after the server's clocks were set (rule T5)?
 */
#ifndef BACKUP_CLOCK_STEPS_H
#define BACKUP_CLOCK_STEPS_H

#include "backup/target.h"

/* The target was found for wall_ms with this clock offset. USAGE: the time is ambiguous. Sets t->clock_was_set. */
KV_CHECK Status clock_steps_check(const Repo *r, uint64_t wall_ms, int64_t offset, Target *t);

#endif
