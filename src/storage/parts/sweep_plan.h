/*
 * sweep_plan.h - the keys at which the garbage collector of collections has to look. Private to its process.
 *
 * Deleting a large collection leaves its elements, the *parts*, for a garbage collector, the sweeper. It should not
 * have to read all collections to find them. A *staged build* writes parts before a key refers to them.
 *
 * Parts die only when their key is written, deleted with a range, or expires, and when a staged build ends. So the plan
 * follows the log, and lists those keys. If the list may be incomplete, the sweeper has to scan all parts (rule K8).
 * That happens on a new leader without saved progress, when a range moves between shards, when unread log was recycled,
 * and when the list overflows.
 */
#ifndef STORAGE_SWEEP_PLAN_H
#define STORAGE_SWEEP_PLAN_H

#include "common/key_table.h"
#include "storage/wal.h"

#define SWEEP_NEVER UINT64_MAX
#define SWEEP_FILTER_BITS ((size_t) 1 << 22)

/* The times in this header are log times, and 0 means at once. A zeroed SweepPlan asks for a pass through all parts. */
/*
 * The sweeper leaves expired fields to the writers of their hash for this long, because a removal of its own would
 * conflict with their transactions.
 */
#define SWEEP_FIELDS_AFTER_MS 400

static inline uint64_t
sweep_fields_due(uint64_t earliest)
{
	return earliest != UINT64_MAX ? earliest + SWEEP_FIELDS_AFTER_MS : earliest;
}

typedef struct SweepPlan {
	/* The plan includes the log below this position. It is 0 if no log was read yet. */
	Lsn read;
	/* Nothing in the plan is due before this log time. */
	uint64_t earliest;
	/* The log time at which a pass through all parts is due. */
	uint64_t all_due;
	/* The keys whose parts have to be checked, each with the log time when that is due. */
	KeyTable keys;
	/* One range that covers all range deletions since the last pass. Both are empty if there was none. */
	Buf first, end;
	/*
	 * The hashes whose fields have deadlines. Clients see fields expire, so these hashes do not wait for a pass,
	 * although a pass finds them, too.
	 */
	KeyTable hashes;
	/* No hash is due before this log time. */
	uint64_t hashes_due;
	/* The number of entries at the front of `hashes` that the current round has yet to visit. */
	size_t hashes_left;
	/* A Bloom filter of the keys that may have parts. Writes of other keys need no check. */
	uint8_t filter[SWEEP_FILTER_BITS / 8];
	/*
	 * A resumed plan has no complete filter. It lists this many more keys that the filter lacks, and then asks for a
	 * full pass to fill the filter.
	 */
	size_t unfiltered;
	/* The log time of the current pass. The fields from here on belong to that pass. */
	uint64_t now;
	/* How many more deleted keys may be listed although the filter lacks them. */
	size_t guesses;
	/* True if the range [first, end) is still to be visited. */
	bool range;
	/* The number of entries at the front of `keys` that are still to be visited, if they are due. */
	size_t left;
	/* True if later ranges of this pass may overlap the current one. */
	bool overlaps;
	/* The prefix of the last part whose key sweep_plan_follow() has added. The next parts mostly have the same. */
	Buf added;
	Buf scratch;
} SweepPlan;

/* Forgets everything. The next pass goes through all parts. */
void sweep_plan_reset(SweepPlan *p);
/* Continues the plan from the progress that another leader has saved (sweep_saved.h). */
void sweep_plan_resume(SweepPlan *p, Lsn swept, uint64_t due);
/*
 * Returns the log time at which work becomes due that the later log does not name, or 0 if the plan cannot be resumed.
 * Call this after a pass.
 */
uint64_t sweep_plan_next_deadline(const SweepPlan *p);
/* Adds the keys from the log that was applied since the last call. */
void sweep_plan_follow(SweepPlan *p);
/* Lists a key whose parts have to be checked from the log time `due` on. */
void sweep_plan_add(SweepPlan *p, Slice key, uint64_t due);
/* Adds a key to the filter of keys that may have parts. A pass calls this for each key whose parts it meets. */
void sweep_plan_has_parts(SweepPlan *p, Slice key);

/* Begins a pass through all parts, and sets *start to its first key. May return OUT_OF_MEMORY. */
KV_CHECK Status sweep_plan_begin_all(SweepPlan *p, Buf *start);
/*
 * Begins a pass over the listed keys that are due at this applied log time. `beside_all` says that a pass through all
 * parts is under way, too.
 */
void sweep_plan_begin(SweepPlan *p, uint64_t now, bool beside_all);
/*
 * Sets [start, end) to the next range of parts that the pass has to check. Returns NOT_FOUND if the pass is over, or
 * OUT_OF_MEMORY. REQUIRES an open read.
 */
KV_CHECK Status sweep_plan_next(SweepPlan *p, Buf *start, Buf *end);

/* Lists a hash from which an expired field has to be removed at the log time `due`. */
void sweep_plan_add_hash(SweepPlan *p, Slice key, uint64_t due);
/* Begins a round over the listed hashes with expiring fields. */
void sweep_plan_begin_hashes(SweepPlan *p);
/*
 * Removes the round's next due hash from the plan, and copies its key. Returns NOT_FOUND if the round is over, or
 * OUT_OF_MEMORY.
 */
KV_CHECK Status sweep_plan_next_hash(SweepPlan *p, uint64_t now, Buf *key);

#endif
