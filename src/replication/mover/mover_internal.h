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

/* ---- source.c: requests to the shard from which a range is moving, over one connection */
/* Directs all further requests to the shard with this id. */
void source_choose(uint16_t shard);
/*
 * Has the source's leader log a step, and gets the range's state afterwards. A failed request may have taken effect,
 * and can be repeated.
 */
KV_CHECK Status source_step(const MoveStep *s, MoverView *view);
/*
 * Gets a page of the range from any node of the source. The page is valid until the next call of a source_ function
 * other than source_ask_ahead().
 */
KV_CHECK Status source_page(const CopyAsk *ask, CopyPage *page);
/*
 * Sends the request that source_page() will be called with next, so that the source can begin early. Failures are
 * ignored.
 */
void source_ask_ahead(const CopyAsk *ask);
/*
 * Returns how many microseconds to pause before the next page. If the source is busy, that is about as long as the last
 * page took.
 */
uint64_t source_rest_us(void);
void source_leave(void);
/*
 * Was the source's wall time within a second of this shard's? With `now`, only the last step counts, and otherwise any
 * step of this move. The round trip is not counted as a difference.
 */
bool source_time_agrees(bool now);
/* Returns how many clients the source's leader served at the last step. */
uint32_t source_clients(void);

/* ---- salvage.c */
/*
 * Looks for a copy of the first part of a range that this shard has lost, and lowers range->end to that part. *keeper
 * gets the shard that has the copy. If it is 0, no shard has one, and this shard now serves the part without it.
 * Returns BUSY if another shard has to answer first.
 */
KV_CHECK Status salvage_find(uint32_t generation, MoveStep *range, uint16_t *keeper);

/* ---- welcome.c: spare backends for the clients that come with a range */
/*
 * The state of starting spare backends for the clients that come with a range. Zero-initialise it at the start of a
 * move.
 */
typedef struct Welcome {
	int iterations;
} Welcome;
/*
 * Returns true if a spare backend waits for each client that may come from the source, or if no more can be started.
 * Otherwise it has more started, and should be called again after *nap_us.
 */
bool welcome_ready(Welcome *w, uint64_t *nap_us);

#endif
