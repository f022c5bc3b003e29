/*
 * copy.h - the requests, pages and progress by which a key range is copied from a source shard to a target. Pure.
 *
 * Clients keep writing during the copy, and each *page* of data shows the source at the moment when it is read. So the
 * copy goes over the range in *passes*. The first brings all keys. Each later one brings what was changed or deleted
 * since the previous one began. The target asks for the pages (command SHARD_READ), and logs each with its progress
 * (storage/shard_copy.h), so it can resume after a crash.
 *
 * In a page, range deletions come before the entries. A pass has the range's keys first, and then the *parts*, the
 * separately stored contents of collections (storage/part_keys.h). There `last` is the key of a part, without its
 * keyspace.
 *
 *	copy_begin(&p, move, keep);                  after WIPE; or what kvstore_shard_progress() says
 *	copy_pass(&p, least);                        another pass: all that lies below `least` will be in it
 *	while (copy_goes_on(&p))
 *		copy_ask(&p, &ask) ... SHARD_READ ... copy_got(&p, &page) ... kvstore_shard_copy(&p, &page)
 *
 * The next page may be asked for before the last one is in the log: copy_ask() depends on copy_got() only.
 */
#ifndef SHARD_COPY_H
#define SHARD_COPY_H

#include "shard/ownership.h"

/*
 * How far the target has copied a moving range. All positions are in the source's log. Zero-initialise it, and free it
 * with copy_free().
 */
typedef struct CopyProgress {
	/* The number of the move, or 0 if there is no copy. */
	uint64_t move;
	/* For the keys that were copied, the target has all changes below this position. */
	uint64_t since;
	/* The target has all range deletions below this position. */
	uint64_t ranges;
	/* `since` gets this value when the current pass ends. It is 0 if no pass is under way. */
	uint64_t begun;
	/* Each page of the current pass has to show the source as of this position or later. This field is not stored. */
	uint64_t least;
	/* The first pass, which copies all keys, has ended. */
	bool copied;
	/* Large strings may arrive in chunks. This is decided before the first page (rule K11). */
	bool chunks;
	/* A new pass was requested, and has no page yet. This field is not stored. */
	bool fresh;
	/* `last` is the key of a part of a collection, and not a user's key. */
	bool in_parts;
	/* The database that `last` belongs to. */
	uint8_t database;
	/*
	 * The current pass has copied everything up to and including this sort key. It is empty if the pass has copied
	 * nothing yet.
	 */
	Buf last;
} CopyProgress;

/* The target's request for one page of a moving range. */
typedef struct CopyAsk {
	/*
	 * The source answers CONDITION_FAILED unless its current OUT step is of exactly this move and attempt. A salvage
	 * sends the attempt ATTEMPT_OVER.
	 */
	uint64_t move, attempt;
	/*
	 * With 0, the page has all existing keys. Otherwise it has only the keys that were changed or deleted from this log
	 * position on.
	 */
	uint64_t since;
	/* The page includes the range deletions from this log position on. */
	uint64_t ranges;
	/* The answering node first waits until it has applied all log below this position. */
	uint64_t least;
	/* The approximate limit for the bytes of operations. One entry is sent even if it is larger. */
	uint32_t most;
	/* How long the node may wait for `least` before it answers TIMEOUT. */
	uint32_t wait_ms;
	/* Large strings travel in chunks. A copy that an older release has begun with whole strings has to go on so. */
	bool chunks;
	/* The target is at feature level 8 or above. Any other would take a lazy sorted set for damage, and is refused. */
	bool lazy_zsets;
	Cut start, end;
	/* The page continues after this sort key. If it is empty, the page begins at the start of the range. */
	Slice last;
	/* `last` is the key of a part of a collection. */
	bool in_parts;
	/* The database that `last` belongs to. */
	uint8_t database;
} CopyAsk;

/* One page of a moving range, as the source has sent it. The slices point into the answer. */
typedef struct CopyPage {
	/* The page shows the source as of this log position. */
	uint64_t at;
	/* All range deletions below this log position are in this page or in earlier ones. */
	uint64_t ranges;
	/* The newest version that the source had given to a key. It becomes `version` of the COPY step. */
	uint64_t version;
	/* The pass continues after `last`. */
	bool more;
	/* `last` is the key of a part of a collection. */
	bool in_parts;
	/* The database that `last` belongs to. */
	uint8_t database;
	/* The number of operations. It may be 0 even if `more` is set. */
	uint32_t count;
	/* The source is busy with its clients, and asks for a pause of this length before the next request. */
	uint32_t rest_us;
	/* The last sort key that the source has examined. It is empty if the source has examined none yet. */
	Slice last;
	/* The operations in the format of the log (storage/op.h): first range deletions, then each key once. */
	Slice ops;
} CopyPage;

/*
 * Resets p for a move of which the target has nothing yet. The source keeps deletions from the log position `keep` on.
 * copy_pass() then begins the first pass.
 */
void copy_begin(CopyProgress *p, uint64_t move, uint64_t keep);
/*
 * Begins a pass whose pages show the source as of the log position `least` or later. A pass that is under way continues
 * instead if it meets that condition, or if it is the first one. Nothing that was copied is lost.
 */
void copy_pass(CopyProgress *p, uint64_t least);
/* Returns true if the pass has another page to ask for, and false if it has ended. */
static inline bool
copy_goes_on(const CopyProgress *p)
{
	return p->fresh || p->begun != 0;
}
/*
 * Fills in the fields of the next request that follow from the progress. ask->last points into p. REQUIRES
 * copy_goes_on().
 */
void copy_ask(const CopyProgress *p, CopyAsk *ask);
/* Advances p to the progress that holds once this page is in the target's log. Fails only with OUT_OF_MEMORY. */
KV_CHECK Status copy_got(CopyProgress *p, const CopyPage *page);
void copy_free(CopyProgress *p);

/*
 * ---- Encoding and decoding (dev/protocol-nodes.md, SHARD_READ; dev/formats-ops.md, "Ranges of a shard"). Decoders
 * return CORRUPT for invalid bytes. Functions that allocate may return OUT_OF_MEMORY.
 */
KV_CHECK Status copy_ask_encode(const CopyAsk *a, Buf *out);
KV_CHECK Status copy_ask_decode(CopyAsk *a, Slice bytes);
/* The size of a page's header in bytes. `last` and the operations follow it. */
#define COPY_PAGE_HEAD 40
void copy_page_head(const CopyPage *p, uint8_t head[COPY_PAGE_HEAD]);
KV_CHECK Status copy_page_decode(CopyPage *p, Slice bytes);
/* Appends the progress without the number of the move, which is part of the key that it is stored under. */
KV_CHECK Status copy_progress_encode(const CopyProgress *p, Buf *out);
KV_CHECK Status copy_progress_decode(CopyProgress *p, Slice bytes);

#endif
