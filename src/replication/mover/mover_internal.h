/*
 * mover_internal.h - what the files of the mover share. All of it is the mover process's own memory.
 *
 * The mover brings a range of keys here from another shard, the *source*, while clients use it. It asks for the data in
 * *pages*. Each *step* of the handover is a log record, so a move can resume after a crash. To *salvage* is to get a
 * range that this shard lost in a restore or promotion from a former owner that still keeps a copy.
 */
#ifndef REPLICATION_MOVER_INTERNAL_H
#define REPLICATION_MOVER_INTERNAL_H

#include "shard/copy.h"
#include "shard/mover.h"
#include "shard/salvage.h"

/* ---- source.c: the shard that has the range. One connection */
/* From now on it is this one. */
void source_choose(uint16_t shard);
/* Have its leader log a step; what the range is then. A failure may have come after it was done: ask again. */
KV_CHECK Status source_step(const MoveStep *s, MoverView *view);
/* A page of the copy, from any of its nodes; valid until the next call of this file but source_ask_ahead(). */
KV_CHECK Status source_page(const CopyAsk *ask, CopyPage *page);
/* source_page() will be called for this next: the source may begin. Nothing is promised. */
void source_ask_ahead(const CopyAsk *ask);
/* How long to rest before the next page: as long as the last one took, if the source is busy. */
uint64_t source_rest_us(void);
void source_leave(void);
/*
 * Was its wall time within a second of this shard's? now: at the last step; else at any step of this move. The time
 * that the answer was on its way is in its favour.
 */
bool source_time_agrees(bool now);
/* How many clients its leader serves; as of the last step. */
uint32_t source_clients(void);

/* ---- salvage.c */
/*
 * Decides the first part of a salvaged range, and lowers range->end to that part. *keeper has a copy of it. If that is
 * 0, no shard has one, and this shard serves the part now. BUSY: a shard has to answer first.
 */
KV_CHECK Status salvage_find(uint32_t generation, MoveStep *range, uint16_t *keeper);

/* ---- welcome.c: clients come with a range */
typedef struct Welcome { /* zero: none is prepared */
	int turns;
} Welcome;
/*
 * Does a backend wait for each client that may come from the source, as far as there can be? If not, more are being
 * started: ask again after *nap_us.
 */
bool welcome_ready(Welcome *w, uint64_t *nap_us);

#endif
