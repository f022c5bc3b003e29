/*
 * apply_prefetch.h - apply looks ahead in the log, so that the disk reads of many operations overlap.
 */
#ifndef STORAGE_APPLY_PREFETCH_H
#define STORAGE_APPLY_PREFETCH_H

#include "storage/wal.h"

/* REQUIRES APPLY and a pin. `ops` is the rest of the record that is being applied, which ends at `next`. */
void apply_prefetch(Slice ops, Lsn next);
/* REQUIRES APPLY. A piece of the log was applied and published. */
void apply_note_progress(void);

#endif
