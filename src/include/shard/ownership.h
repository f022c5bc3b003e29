/*
 * ownership.h - which key ranges one shard owns, and how a range passes from one shard to another. Pure.
 *
 * At most one shard may serve a key, but the shard map can be outdated. So each shard decides by its own replicated
 * table of ranges. The table changes by *steps*, which are operations in the shard's log. A step is checked against the
 * table when it is applied, and does nothing if it does not fit. So it may come late or twice, and all replicas agree.
 *
 * A move takes a range from a source S to a target T, and has a number that only rises. Each restart of it is a new
 * *attempt*, named by the log position of its COMING at T. The step GONE at S is the commit point:
 *
 *   at S   OWNED --OUT--> OWNED --FREEZE--> LEAVING --GONE--> GONE --LOSE--> NONE
 *                           ^------BACK-------'
 *   at T   NONE, GONE --COMING--> COMING --OWN--> OWNED
 *                                   '--FORGET--> NONE
 *
 * A *place* is a position in the order of keys, which begins with the slot if keys are hashed. The table covers all
 * places without gaps. Adjacent ranges in the same state are merged, unless they are part of a move.
 */
#ifndef SHARD_OWNERSHIP_H
#define SHARD_OWNERSHIP_H

#include "common/shard_map.h"

/* Most ranges of one shard. 32 shards have 370 together when slots move in runs. */
#define OWNERSHIP_RANGES_MAX 1024
/* Most times that versions were raised: once a move at most, and only if the source was ahead. */
#define OWNERSHIP_BASES_MAX 1024
/* The attempt of a move that is over here: no other one is newer. */
#define ATTEMPT_OVER UINT64_MAX

/* Stored: never renumber. */
typedef enum RangeState {
	RANGE_NONE = 0,    /* not here; not known where, the map tells */
	RANGE_OWNED = 1,   /* served */
	RANGE_LEAVING = 2, /* reads are served, writes wait for a moment */
	RANGE_GONE = 3,    /* `other` has it; 0: the map tells who */
	RANGE_COMING = 4   /* copied from `other`, seen by nobody */
} RangeState;

typedef struct OwnedRange {
	Cut start; /* up to the next range's start */
	RangeState state;
	uint16_t other;   /* LEAVING, GONE: the target; COMING: the source; else 0 */
	uint64_t move;    /* the newest that concerned it */
	uint64_t attempt; /* of that move, the newest that counts; ATTEMPT_OVER */
	uint64_t freeze;  /* LEAVING: position of the FREEZE */
	uint64_t keep;    /* from here on deletions stay in tables, since a target copies them; 0: as usual */
	uint64_t ranges;  /* the same of range deletions, which the target gets sooner: never below `keep` */
	/* GONE: the version and the log time at which it left, which the target's OWN repeats; 0: not known */
	uint64_t gone_version, gone_time;
	bool rising;  /* COMING: a higher base of versions is announced */
	bool dropped; /* GONE: its entries are deleted */
} OwnedRange;

/* Versions at positions from `from` on are the position plus `add`. */
typedef struct VersionBase {
	uint64_t from, add;
} VersionBase;

typedef struct Ownership {
	uint16_t self; /* this shard's id */
	Placement placement;
	uint32_t n;     /* ranges, at least one */
	uint32_t bases; /* ascending; none: versions are positions */
	uint64_t gones; /* ranges that this shard has given away since its history began */
	OwnedRange range[OWNERSHIP_RANGES_MAX];
	VersionBase base[OWNERSHIP_BASES_MAX];
} Ownership;

static inline bool
range_is_here(const OwnedRange *r)
{
	return r->state == RANGE_OWNED || r->state == RANGE_LEAVING;
}

/* The range has gone, but this shard still has its entries as of the handover (shard/salvage.h). */
static inline bool
range_is_kept(const OwnedRange *r)
{
	return r->state == RANGE_GONE && !r->dropped;
}

/*
 * The range is this shard's, but the shard went back to a time before the range arrived. With `other` 0, the entries
 * here are scrap. With this shard's own id, they are the range as this shard had it earlier.
 */
static inline bool
range_is_salvaged(const Ownership *o, const OwnedRange *r)
{
	return r->state == RANGE_COMING && (r->other == 0 || r->other == o->self);
}

/* Where range number i ends. The end of the last one is empty. */
static inline Cut
ownership_end(const Ownership *o, uint32_t i)
{
	return i + 1 < o->n ? o->range[i + 1].start : (Cut){ 0 };
}

/* Stored in the log: never renumber. */
typedef enum StepKind {
	STEP_COMING = 1, /* T: not T's, and last moved before; or COMING by this move: a new attempt begins */
	STEP_OUT = 2,    /* S: a newer attempt than S knows may copy; ends an older one's freeze */
	STEP_WIPE = 3,   /* T: delete what an older attempt has copied */
	STEP_COPY = 4,   /* T: entries and progress */
	/* T: its versions will be raised. From level 7, any shard, with ATTEMPT_OVER: also BASE. */
	STEP_NEWBASE = 5,
	STEP_BASE = 6,    /* T: from the next position on they are above `version` */
	STEP_KEEP = 7,    /* S: deletions below `position` need not be kept any more */
	STEP_FREEZE = 8,  /* S: writes wait */
	STEP_BACK = 9,    /* S: they go on; names the freeze in `position` */
	STEP_GONE = 10,   /* S: the range is T's; names the freeze in `position` */
	STEP_OWN = 11,    /* T: serves it */
	STEP_DROP = 12,   /* S: delete what is gone */
	STEP_END = 13,    /* S: the move is cancelled, or over; if it is GONE already, that stays */
	STEP_FORGET = 14, /* T: delete what was copied; the move is over here */
	STEP_LOSE = 15,   /* S: no longer say where it went: the map does */
	/* S: the target has the range deletions below `position`: they need not be kept any more. */
	STEP_PASSED = 16,
	STEP_PACE = 17 /* S: for a moment, clients write to the range at most `position` bytes a second */
} StepKind;
#define STEP_KIND_MAX STEP_PACE

typedef struct MoveStep {
	StepKind kind;
	uint16_t other; /* the other side's id: OUT, COMING */
	uint64_t move;
	uint64_t attempt;
	uint64_t position; /* KEEP, BACK, GONE, PASSED, PACE */
	uint64_t version;  /* WIPE, COPY, BASE, OWN: this record's version has to be above it */
	uint64_t time;     /* OWN: log time here is at least this, so what has expired there stays gone */
	Cut start, end;
} MoveStep;

/* A shard that has all places (of a hashed or ordered set), or none of them. */
void ownership_init(Ownership *o, uint16_t self, Placement placement, bool all);
/* Take or give a range at the founding, before anything is stored. False: too many ranges. */
bool ownership_assign(Ownership *o, const Cut *start, const Cut *end, bool owned, uint16_t other);

/*
 * Judge the step of a record at `position` and carry it out on the table. False: it does not hold, and nothing has
 * changed. What it does to entries is the caller's.
 */
bool ownership_step(Ownership *o, const MoveStep *s, uint64_t position);
/* After a GONE that held, at feature level 3: count it, and keep its version and log time. */
void ownership_note_gone(Ownership *o, const MoveStep *s, uint64_t position, uint64_t time);
/* Does the record of a step with `version` have too low a version? Then it did not hold, and the base has to rise. */
bool ownership_version_low(const Ownership *o, const MoveStep *s, uint64_t position);

/* Version of what is written at a position, as clients see it. */
uint64_t ownership_version(const Ownership *o, uint64_t position);
/* The same by a list of bases, ascending. */
uint64_t version_of_position(const VersionBase *base, uint32_t n, uint64_t position);
/* The other way: the last position whose version is not above this one. */
uint64_t position_of_version(const VersionBase *base, uint32_t n, uint64_t version);

/* Index of the range with this place (common/shard_map.h). */
uint32_t ownership_find(const Ownership *o, Slice prefix, Slice key);

/* Index of the last range that starts at or before the cut. */
uint32_t ownership_at(const Ownership *o, const Cut *c);
/* The range with the place `start`. It lowers *end to the end of that range. */
const OwnedRange *ownership_piece(const Ownership *o, const Cut *start, Cut *end);
/* Does some range wait for a copy from another shard? See range_is_salvaged(). */
bool ownership_has_salvaged(const Ownership *o);
/* How many ranges this shard has, including one that is leaving. */
uint32_t ownership_count_own(const Ownership *o);

typedef enum OwnershipVerdict { OWNERSHIP_HERE, OWNERSHIP_WAIT, OWNERSHIP_ELSEWHERE } OwnershipVerdict;
/*
 * May a write (or read) that touches ranges first to last be served? ELSEWHERE if any of them is not here: nothing is
 * cut in silence. *wrong: the first such range.
 */
OwnershipVerdict ownership_verdict(const Ownership *o, uint32_t first, uint32_t last, bool write,
								   uint32_t *wrong);

/* As it is stored under a key of the system (doc/dev/formats-ops.md). OUT_OF_MEMORY. */
KV_CHECK Status ownership_encode(const Ownership *o, Buf *out);
/* The same in format 1, which every release reads: without what ownership_note_gone() keeps. */
KV_CHECK Status ownership_encode_ranges(const Ownership *o, Buf *out);
/* CORRUPT: o is as after ownership_init() with nothing. */
KV_CHECK Status ownership_decode(Ownership *o, Slice bytes);
/* A step as the value of its operation; OUT_OF_MEMORY. What follows it there is the caller's. */
KV_CHECK Status move_step_encode(const MoveStep *s, Buf *out);
/* *used: its bytes. CORRUPT. */
KV_CHECK Status move_step_decode(MoveStep *s, Slice bytes, size_t *used);

#endif
