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
 * Appends one page of a moving range to `out`, as copy_page_decode() reads it. Time and bytes are bounded, so a page
 * may have little or nothing, and say that there is more. Any process on any node of the source may call this, outside
 * of a read.
 *
 * Returns CONDITION_FAILED if this attempt is not to copy the range, or if the deletions since the last pass are not
 * kept. Returns TIMEOUT if this node has not applied enough log, or does not know the attempt yet. After a failure the
 * contents of `out` are undefined.
 */
KV_CHECK Status shard_read_page(const CopyAsk *ask, Buf *out);
/* Returns how many bytes the move of shard_paced_move() has to copy because of this write. */
uint64_t shard_copied_bytes(const Op *op);

/*
 * The capacity of CopyBehind, which lists the pages of a move that are logged but not yet awaited, oldest first. A
 * zeroed CopyBehind is empty.
 */
#define COPY_BEHIND_MAX 4
typedef struct CopyBehind {
	RecordId page[COPY_BEHIND_MAX];
	int n;
} CopyBehind;

/*
 * Logs a page of a move on the target's leader, and waits until it is applied. `progress` is what copy_got() made of
 * the page. `step` is the mover's, and this function sets its `kind` and `version`. *position is set to the record's.
 * The page took effect if the table then has the range COMING by this move and attempt, and ownership_version_low(step,
 * *position) is false.
 *
 * Returns BAD_REQUEST if the page is not for this range, and BUSY if there are too many range deletions at once, so
 * that the caller should try again. Otherwise it fails as kvstore_write() does.
 *
 * If `behind` is not NULL, the page is added to it, and the function waits only for older pages: for the previous one
 * if clients write here, too, or else for the one COPY_BEHIND_MAX pages ago. The table then says only that the range
 * was still coming, so the pass has to end with a page that is awaited.
 */
KV_CHECK Status kvstore_shard_copy(uint32_t generation, MoveStep *step, const CopyProgress *progress,
								   const CopyPage *page, int timeout_ms, CopyBehind *behind,
								   uint64_t *position);

/*
 * Returns true if the target of a move has room for the range deletions of one more page. The copy leaves a quarter of
 * the capacity for range deletions to this shard's clients. Earlier range deletions are removed in the background.
 */
bool kvstore_shard_admits(void);

/*
 * Reads how far the copy of this move has come, on its target. out->move is 0 if nothing has been copied. REQUIRES that
 * no read is open.
 */
KV_CHECK Status kvstore_shard_progress(uint64_t move, CopyProgress *out);

#endif
