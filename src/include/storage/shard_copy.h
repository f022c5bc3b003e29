/*
 * shard_copy.h - the data of a range that moves: read at its source, put into its target's log.
 *
 * A range of keys moves from one shard to another in *pages*. The target logs each page together with its progress, so
 * that the copy resumes after a crash or a failover.
 *
 * shard/copy.h defines the pages and their order. A *step* is a logged operation that advances the move, and the step
 * COPY carries a page. The progress is a replicated system key of the target. It stays until the target owns the range
 * (OWN), gives the move up (FORGET), or deletes its copy to begin again.
 */
#ifndef STORAGE_SHARD_COPY_H
#define STORAGE_SHARD_COPY_H

#include "shard/copy.h"
#include "storage/op.h"
#include "storage/kvstore.h"
#include "storage/submit.h"

/*
 * Source, any node, any process without a read under way: append a page, as copy_page_decode() reads it. Bounded in
 * time and bytes, so a page may bring little of what there is, or nothing, and say that there is more.
 * CONDITION_FAILED: the range is not to be copied by this attempt, or deletions since then are not kept. TIMEOUT: this
 * node has not applied so much, or not heard of the attempt yet. What is in `out` after a failure is scratch.
 */
KV_CHECK Status shard_read_page(const CopyAsk *ask, Buf *out);
/* How much the move of shard_paced_move() has to copy because of this write. */
uint64_t shard_copied_bytes(const Op *op);

/* Pages that are in the log, and nobody has waited for, oldest first. Zero: there is none. */
#define COPY_BEHIND_MAX 4
typedef struct CopyBehind {
	RecordId page[COPY_BEHIND_MAX];
	int n;
} CopyBehind;

/*
 * Target, on its leader: put a page into the log with `progress`, which copy_got() made of it, and wait until that is
 * applied. step: as the mover has it; this sets `kind` and `version`. *position: of the record. Whether it held, the
 * table says then: it did if the range is COMING by this move and attempt, and not ownership_version_low(step,
 * *position). BAD_REQUEST: the page is not for this range. BUSY: too many range deletions at once, try again. Else as
 * kvstore_write().
 * behind not NULL: it notes this page there, and waits only for older ones: for the one before if clients write here,
 * too, else for the one COPY_BEHIND_MAX pages ago. Then the table says only that the range was still coming; the pass
 * has to end with a page that is waited for.
 */
KV_CHECK Status kvstore_shard_copy(uint32_t generation, MoveStep *step, const CopyProgress *progress,
								   const CopyPage *page, int timeout_ms, CopyBehind *behind,
								   uint64_t *position);

/*
 * Target: is there room for the range deletions of one more page? The copy leaves a quarter of what there can be to
 * clients of this shard. They are worked off meanwhile.
 */
bool kvstore_shard_admits(void);

/* Target, without a read under way: how far the copy of this move is. Nothing is here: out->move is 0. */
KV_CHECK Status kvstore_shard_progress(uint64_t move, CopyProgress *out);

#endif
