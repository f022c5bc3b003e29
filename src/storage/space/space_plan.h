/*
 * space_plan.h - the pure function that divides the disk, with what it is told and what it answers.
 */
#ifndef STORAGE_SPACE_PLAN_H
#define STORAGE_SPACE_PLAN_H

#include "storage/space.h"

/* However short space is, writers may add so many bytes to the log in a second. */
#define SPACE_RATE_MIN 100000
/* A byte of log takes space twice: in the log, and in a table. */
#define LOG_TIMES 2
/* What a claim releases counts as free for at most so long. A copy that has given way is refused for as long. */
#define SPACE_RELEASE_MS 5000
/* After a copy has given way, its member is expected to try again within this time. */
#define SPACE_NEXT_COPY_MS 600000

typedef struct Claim {
	/* It keeps the log from here on, unless this is CLAIM_NO_LOG. */
	Lsn from;
	/*
	 * A copy or a backup still has to send so many bytes of files. A flush, a compaction or a large write has taken
	 * so many, which return or are used when it ends.
	 */
	uint64_t bytes;
} Claim;

typedef enum LinkedFiles { LINKED_NONE, LINKED_VALUES, LINKED_ALL } LinkedFiles;

typedef struct SpaceFacts {
	uint64_t now_ms;
	/* The free bytes of the file system. */
	uint64_t free;
	/* The settings disk_reserve and wal_keep_max, the size of a log file, and that of all spare ones. */
	uint64_t reserve, keep_max, segment, spare_files;
	/* A memtable is flushed at this size, which is small if memtable_flush_size says so. */
	uint64_t flush_size;
	bool flush_size_is_set, keep_max_is_set;
	/* The log's files begin at `first`. Tables have the log below `flushed`, and of a large write up to `in_tables`. */
	Lsn first, flushed, in_tables, written;
	/* The bytes of log that still need space in tables. */
	uint64_t unflushed;
	/* The bytes of tables and value files. */
	uint64_t data;
	/* The sum of all pauses of writers so far. */
	uint64_t paused_ms;
	/* Only a leader can slow the writers. */
	bool leads;
	/* A flush is due, or the compaction worker has work that may free space. */
	bool is_freeing;
	LinkedFiles linked;
	Claim claim[CLAIM_KINDS];
} SpaceFacts;

/* What one plan tells the next about the copies, or the backups, that are under way. */
typedef struct Transfer {
	uint64_t is_under_way;
	/* The most room for writes, and the most bytes that were missing, since it began. */
	int64_t most_room;
	uint64_t most_missing;
	/* How much of that room is gone. So much may return when it ends. */
	uint64_t lost;
	/* It sets aside a share of `budget`, which shrinks as it advances. Both are 0 unless it may slow the writers. */
	uint64_t budget, set_aside;
	/* It gives way until then. This is 0 if it does not. */
	uint64_t gives_way_until_ms;
} Transfer;

/* All fields have 64 bits, so that they can be published one by one. All zeros are the plan before the first. */
typedef struct SpacePlan {
	/* A SpaceLevel. */
	uint64_t level;
	/* One bit for each ClaimKind that has to release what it keeps. */
	uint64_t giving_way;
	/* The bytes a second that writers may add to the log, or 0 for any number. */
	uint64_t write_rate;
	/* The part of the room for writes that is set aside for a copy or a backup, and the rest. */
	uint64_t set_aside, unclaimed;
	/* Space is tight below so much room for writes, and the last claims give way below `last_bytes`. */
	uint64_t tight_bytes, last_bytes;
	int64_t room[ROOM_KINDS];
	/* The log below this position may go. */
	Lsn log_floor;
	/* Writes need `needed` free bytes. `returning` bytes are being released, and count as free. */
	uint64_t free, needed, returning;
	/* The most log for an absent member; the part of the disk that it may take; the log that only it keeps. */
	uint64_t absent_most, absent_share, absent_alone;
	/* Rewriting a table frees nothing now, because a copy or a backup that is waited for has links to all. */
	uint64_t are_tables_pinned;
	/* The bytes that each claim keeps. Those of the log overlap. */
	uint64_t keeps[CLAIM_KINDS];
	/* The ClaimKind that gives way next, or CLAIM_KINDS if writes would be refused next. */
	uint64_t next;

	/* The facts of this plan with which the next one compares its own. */
	uint64_t now_ms, paused_ms, pause_left_ms;
	Lsn first;
	/* When released log was last seen to go. */
	uint64_t released_ms;
	Transfer copy, backup;
	/* Until then, room is set aside for the next attempt of a copy that has given way. */
	uint64_t next_copy_until_ms;
	/* For how long a copy has held the writers near their lowest rate. After too long, none slows them until then. */
	uint64_t held_ms, copy_is_too_slow_until_ms;
} SpacePlan;

static inline uint64_t
claim_bit(ClaimKind kind)
{
	return UINT64_C(1) << kind;
}

SpacePlan space_plan(const SpaceFacts *facts, const SpacePlan *last);
/* Returns SpacePlan.log_floor for claims that are newer than the plan. It needs no fact about the free space. */
Lsn space_plan_log_floor(const SpaceFacts *facts, const SpacePlan *plan);
/* Returns SpacePlan.write_rate for so many unclaimed bytes, if writers are slowed. */
uint64_t space_plan_rate(uint64_t unclaimed, uint64_t tight_bytes);
/* Returns the name that a claim has in the README and in the metrics. */
const char *space_claim_name(ClaimKind kind);

#endif
