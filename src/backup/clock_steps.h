/*
 * clock_steps.h - does a time of day still name one state after the server's clocks were set (rule T5: a clock step
 * becomes an offset)?
 *
 * If the clocks were set back, one time of day occurs twice in the log, and a restore to it might give the wrong data.
 * So such a time is refused. The *clock offset* is the difference between the log's time, which never goes back, and
 * the wall clock. The *target* is the backup and log position that were chosen (backup/target.h).
 */
#ifndef BACKUP_CLOCK_STEPS_H
#define BACKUP_CLOCK_STEPS_H

#include "backup/target.h"

/*
 * Returns USAGE if the server's clocks showed wall_ms twice, which makes a restore to that time ambiguous. `t` was
 * found for wall_ms with the clock offset `offset`. It may set t->clock_was_set.
 */
KV_CHECK Status clock_steps_check(const Repo *r, uint64_t wall_ms, int64_t offset, Target *t);

#endif
