/*
 * rejoin.h - what a shard does that was restored, promoted, recovered, copied or emptied, or that has new addresses.
 *
 * Such a shard may have an outdated view, and claim ranges that have moved away. It has to compare that view with
 * those of the other shards first, so that no key is written at two shards.
 *
 * This is the decision alone, without I/O. The mapper, the process that keeps the shard map up to date, collects the
 * facts and carries out the plan, until the plan says REJOIN_SERVE. It may crash anywhere, because each round begins
 * from what is stored. The *original* is the shard from which this one was restored or copied, and which may still run.
 * src/shard/README.md has an example.
 */
#ifndef SHARD_REJOIN_H
#define SHARD_REJOIN_H

#include "shard/coordinator.h"
#include "shard/shared_version.h"

/* Moves that began after a backup have numbers that the restored coordinator does not know. */
#define REJOIN_MOVES_SKIPPED 1000

/*
 * A restored coordinator gives its map a version above all that its original can have given. Any map with a version
 * between these two is therefore a later one of the original. Both 0: no version was skipped.
 */
typedef struct SkippedVersions {
	uint64_t after, before;
} SkippedVersions;

/* What another shard has said. A shard that could not be asked has no answer. */
typedef struct RejoinAnswer {
	Slice name;
	Coordinator map;
	const Ownership *table; /* NULL: an older release does not tell it */
	SharedVersion shared;
	/* Its map shows that this shard has run in another directory (replication/first_start.h). */
	bool shows_loss;
} RejoinAnswer;

typedef enum RejoinOriginal {
	ORIGINAL_ABSENT,
	ORIGINAL_UNSURE, /* something is at one of its addresses, and does not tell what it is */
	ORIGINAL_RUNS
} RejoinOriginal;

typedef struct RejoinFacts {
	const Ownership *table;
	const Coordinator *map;
	SharedVersion shared;
	SkippedVersions skipped;
	bool is_restored;    /* the directory has kvd.restored. Without it, only the addresses are new */
	bool is_empty;       /* the shard has lost its data, and the operator has accepted that */
	bool is_readdressed; /* shard_addresses has a value that has not counted yet */
	bool is_serving;     /* an earlier round of this leader has ended with REJOIN_READ_ONLY */
	/* Feature level 6: a coordinator's map tells whether that shard was restored itself. */
	bool notes_restores;
	RejoinOriginal original;
	const ShardInfo *named; /* by shard_addresses. Their ids mean nothing */
	size_t named_count;
	bool is_separate_set; /* that setting has moved all shards of the backup to other addresses */
	const RejoinAnswer *answer;
	size_t answers;
	uint64_t wall_ms;
} RejoinFacts;

typedef enum RejoinVerdict {
	REJOIN_SERVE,     /* no further answer can change this shard's ranges */
	REJOIN_READ_ONLY, /* an answer is missing, so the shard could have to drop a write */
	REJOIN_WAIT, /* it serves nothing and changes nothing, until `awaited` answers or the original is known */
	REJOIN_AGAIN,   /* an answer changes what it serves: it stops serving, and decides again */
	REJOIN_COPY,    /* its original runs */
	REJOIN_UNLISTED /* it was removed from the set after its backup */
} RejoinVerdict;

/* Zero-initialise; free with rejoin_plan_free(). Unless the shard is to serve, only the first three fields count. */
typedef struct RejoinPlan {
	RejoinVerdict verdict;
	const ShardInfo *awaited;  /* in `map`, or in RejoinFacts.named. NULL: no particular shard */
	const ShardInfo *objector; /* it has continued without a move of this backup, so the wait has no end */
	/* In this order: take the shared state, log the steps of rejoin_next_step(), store `skipped`, and store the map. */
	const RejoinAnswer *shared_from; /* NULL: this shard keeps its own */
	Coordinator map;
	Coordinator
		given; /* only its ranges count: those that other shards have handed to this one, and still keep */
	SkippedVersions skipped;
	bool stores_map;
} RejoinPlan;

/* OUT_OF_MEMORY. */
KV_CHECK Status rejoin_decide(const RejoinFacts *f, RejoinPlan *plan);
void rejoin_plan_free(RejoinPlan *plan);

/*
 * The next step that makes the table agree with the plan. False: it agrees. A range that has left is handed over, but
 * its entries are kept. A range that has arrived is left to the mover (shard/salvage.h).
 */
bool rejoin_next_step(const Ownership *o, const RejoinPlan *plan, bool is_empty, MoveStep *next);

/* Does `a` know a later move of some place than `b`? */
bool rejoin_knows_move(const ShardMap *a, const ShardMap *b);
/* The one order of maps. */
bool rejoin_is_later(const Coordinator *a, const Coordinator *b, SkippedVersions skipped);

#endif
