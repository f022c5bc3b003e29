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

/* Times are log times; 0 means at once. All zeros is a plan for a pass through everything. */
/*
 * The sweeper leaves expired fields to the writers of their hash for so long, because a removal of its own would
 * conflict with their transactions.
 */
#define SWEEP_FIELDS_AFTER_MS 400

static inline uint64_t
sweep_fields_due(uint64_t earliest)
{
	return earliest != UINT64_MAX ? earliest + SWEEP_FIELDS_AFTER_MS : earliest;
}

typedef struct SweepPlan {
	Lsn read;          /* the log below is in the plan; 0: none is */
	uint64_t earliest; /* nothing is due before */
	uint64_t all_due;  /* when a pass has to go through everything */
	KeyTable keys;     /* each with the time when it is due */
	Buf first, end;    /* they cover all range deletions since the last pass; empty: there was none */
	/* Hashes with deadlines of fields. Clients see these, so they do not wait for a pass, which finds them, too. */
	KeyTable hashes;
	uint64_t hashes_due; /* none is due before */
	size_t hashes_left;  /* so many first ones are still to come in this round */
	/* A Bloom filter of the keys that may have parts. Writes of other keys cost no look. */
	uint8_t filter[SWEEP_FILTER_BITS / 8];
	/* A resumed plan has no complete filter. It lists so many more keys that the filter lacks, and then fills it. */
	size_t unfiltered;
	/* Of the pass that is under way */
	uint64_t now;
	size_t guesses; /* so many more keys are listed although the filter lacks them */
	bool range;     /* this stretch is still to come */
	size_t left;    /* ... and the due ones of so many first keys */
	bool overlaps;  /* later stretches may overlap the present one */
	Buf scratch;
} SweepPlan;

/* Forgets everything. The next pass goes through all parts. */
void sweep_plan_reset(SweepPlan *p);
/* Continues where another leader has stopped (sweep_saved.h). */
void sweep_plan_resume(SweepPlan *p, Lsn swept, uint64_t due);
/* After a pass: when something will be due that the later log does not name. 0: the plan cannot be resumed. */
uint64_t sweep_plan_next_deadline(const SweepPlan *p);
/* Takes in the log that was applied since the last call. */
void sweep_plan_follow(SweepPlan *p);
/* The key has to be looked at from this log time on. */
void sweep_plan_add(SweepPlan *p, Slice key, uint64_t due);
/* A pass calls it for each key whose parts it meets. */
void sweep_plan_has_parts(SweepPlan *p, Slice key);

/* Begins a pass through everything, which goes from *start on without an end. OUT_OF_MEMORY. */
KV_CHECK Status sweep_plan_begin_all(SweepPlan *p, Buf *start);
/* Begins a pass over what is listed and due at this applied log time. beside_all: the other pass is under way. */
void sweep_plan_begin(SweepPlan *p, uint64_t now, bool beside_all);
/* Within a read: its next stretch of parts. NOT_FOUND: the pass is over. OUT_OF_MEMORY. */
KV_CHECK Status sweep_plan_next(SweepPlan *p, Buf *start, Buf *end);

/* A field of this hash expires at this log time. */
void sweep_plan_add_hash(SweepPlan *p, Slice key, uint64_t due);
/* Begins a round over the hashes. */
void sweep_plan_begin_hashes(SweepPlan *p);
/* The round's next hash that is due leaves the plan. NOT_FOUND: the round is over. OUT_OF_MEMORY. */
KV_CHECK Status sweep_plan_next_hash(SweepPlan *p, uint64_t now, Buf *key);

#endif
