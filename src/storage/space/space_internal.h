/*
 * space_internal.h - the account of the disk in shared memory, and what the rest of the engine calls in this folder.
 */
#ifndef STORAGE_SPACE_INTERNAL_H
#define STORAGE_SPACE_INTERNAL_H

#include <stdatomic.h>

#include "space_plan.h"
#include "storage/lsm.h"

#define PLAN_WORDS (sizeof(SpacePlan) / sizeof(uint64_t))

/* A reader may see one field older than another. */
typedef struct SpaceShared {
	/* The WAL writer writes the newest SpacePlan here. */
	_Atomic uint64_t plan[PLAN_WORDS];
	/*
	 * The WAL writer writes these. It checks again when the log ends at check_due_at, which is 0 if that is not known.
	 * The unclaimed room is used up at room_ends_at, unless space returns.
	 */
	_Atomic Lsn check_due_at, room_ends_at;
	/* The WAL writer writes where the log ended at the newest plan. */
	_Atomic Lsn planned_at;
	_Atomic uint64_t full_since_ms;
	/* The WAL writer measures these SpaceFacts for all. */
	_Atomic uint64_t data;
	_Atomic bool keep_max_is_set, leads;

	/* The consensus worker writes the claims of members, and the compaction worker that of archives. */
	_Alignas(64) _Atomic Lsn claimed_log[CLAIM_KINDS];
	/* The consensus worker writes this. */
	_Atomic uint64_t copy_missing;
	/* The backend of the backup that has the most left to copy writes these. */
	_Atomic uint64_t backup_missing, backup_heard_ms;
	_Atomic int backup_slot;
	/* The compaction worker writes these: the bytes that it has borrowed, a LinkedFiles, and whether it has work. */
	_Atomic uint64_t borrowed;
	_Atomic uint32_t linked;
	_Atomic bool is_working;
} SpaceShared;

/* ---- space_claims.c */

void space_shmem_init(void);
/* Gathers the facts that space_plan_log_floor() needs. */
SpaceFacts space_gather_claims(void);
/* Gathers all facts but those about the next flush, and measures the free space. */
KV_CHECK Status space_gather_facts(SpaceFacts *out);
/* Returns the bytes of log that still need space in tables. */
uint64_t space_unflushed(void);

/* ---- space_shown.c */

void space_publish(const SpacePlan *plan);
SpacePlan space_published(void);
/* Returns true if writers are slowed so that the room lasts for a copy or a backup. */
bool space_slows_for_transfer(void);
/* Returns true if a tight disk waits for space that has been released. */
bool space_awaits_release(void);

/* ---- space_check.c, space_flush.c, space_messages.c and log_retire.c: WAL writer */

/* Measures the free space now and then, and publishes a new plan. */
void space_check(uint64_t now_ms);
/* Returns how long the WAL writer may sleep at most, so that the next space_check() comes in time. */
uint32_t space_longest_nap_ms(void);
/* Returns the floor of the log for the claims of this moment. */
Lsn space_log_floor(void);
/* Returns the bytes of log in the frozen memtable that is being flushed or is next, or 0 if there is none. */
uint64_t space_next_flush_bytes(void);
/* Returns true if a flush would now be worth its table on a tight disk. */
bool space_flush_is_worth_it(void);
/* Asks for a flush if this plan needs one. */
void space_ask_for_flush(const SpacePlan *last, const SpacePlan *plan);
/* Logs what has changed between two plans. */
void space_tell(const SpaceFacts *f, const SpacePlan *last, const SpacePlan *plan);

/* ---- space_compaction.c: compaction worker */

/* Sets the room and the space of a compaction's options. */
void space_for_compaction(LsmCompactOptions *options);
/* Returns true if hardly anything has been written lately. */
bool space_is_at_rest(void);
/* Tells whether the worker has just had work to do. */
void space_note_work(bool is_working);
/* Claims what the running compaction has written. Call it between steps and blocks. */
void space_note_compaction(void);

#endif
