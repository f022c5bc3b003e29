/*
 * chain_internal.h - the chain that is being applied or inserted, in shared memory.
 *
 * A *chain* is one atomic write that is too large for one log record, and so spans several (storage/chain.h). Different
 * processes insert it, apply it and write it to tables, so its state is shared. Its entries go into memtables of their
 * own. They become visible together, or are dropped if the chain is *void*: interrupted, or failed in a condition.
 */
#ifndef STORAGE_CHAIN_INTERNAL_H
#define STORAGE_CHAIN_INTERNAL_H

#include <stdatomic.h>

#include "storage/chain.h"
#include "storage/submit.h"

typedef enum ChainStage {
	CHAIN_NONE,
	/* The chain's records are being applied into memtables of their own. */
	CHAIN_OPEN,
	/* The chain is complete or void, and its last memtable has to be frozen. */
	CHAIN_ENDED,
	/* The compaction worker installs or drops the chain's entries, and then moves `applied`. */
	CHAIN_FLUSHING
} ChainStage;

typedef struct ChainShared {
	/* The holder of the APPLY lock writes the fields from here to has_spilled. Any process may read the atomic ones. */
	_Atomic ChainStage stage;
	_Atomic bool is_void;
	/* The result of kvstore_taken(), while that is beyond `applied`. */
	_Atomic Lsn taken;
	_Atomic uint64_t completed, voided;
	/* The chain's positions. From CHAIN_ENDED on, the end is where `applied` will move to. */
	ChainSpan span;
	/* The log time and the revision that are published when `applied` moves past the chain. */
	uint64_t time;
	Lsn revision;
	/* The number of changes of users' keys in the chain so far. */
	uint64_t changes;
	/* True if the chain has filled a memtable. */
	bool has_spilled;

	/* The process that inserts a chain writes the next four fields. */
	/* The monotonic time at which that process last ran. */
	_Atomic uint64_t alive_ms;
	/*
	 * No chain may begin to hold the log before this monotonic time. Writers of chains that wait for the log raise it.
	 */
	_Atomic uint64_t next_ms;
	/*
	 * Two positions, each combined with its generation. Between them the log has records of one chain, but not its last
	 * record.
	 */
	_Atomic uint64_t unseen_from, unseen_until;

	/*
	 * True while apply waits for a flush that has found no space. The compaction worker writes it, and the end of the
	 * chain clears it.
	 */
	_Atomic bool lacks_space;
	/* The compaction worker has written or dropped the memtables of chains up to this position. */
	_Atomic Lsn spilled;

	/*
	 * The end of the log at the start. A chain that continues beyond it is void. The replay process writes this on a
	 * node without peers.
	 */
	_Atomic Lsn log_end_at_start;
	/*
	 * The size of the file that reserves disk space, and the start of the chain that it is for. chain_reserve_space()
	 * writes both, and releasing the space clears the size.
	 */
	_Atomic uint64_t reserved;
	_Atomic Lsn reserved_for;

	/*
	 * The followers' disk room for deletions and for other writes. The consensus worker writes both in
	 * chain_set_followers_room().
	 */
	_Atomic uint64_t followers_room, followers_room_for_writes;
} ChainShared;

/* ---- chain_apply.c. The first three REQUIRE APPLY, and that nothing waits for apply_publish(). */

/* Begins applying a chain, before its first record. Returns BUSY if no memtable is free. */
KV_CHECK Status chain_open(ChainSpan span);
/* Ends the open chain, which has no record from `at` on. Returns BUSY if it takes effect, or is dropped, only later. */
KV_CHECK Status chain_end(Lsn at);
/* After chain_end() has returned BUSY, call this instead of applying a record. It always returns BUSY. */
KV_CHECK Status chain_await_flush(void);
/*
 * Moves `applied` past the chain. The compaction worker calls this when the chain's last memtable has left the
 * superversion.
 */
void chain_flushed(void);
/*
 * Returns true, and marks the open chain as void, if the log ahead of apply interrupts it. The compaction worker calls
 * this when a memtable of the chain finds no space.
 */
bool chain_is_void_ahead(void);

/* ---- chain_submit.c */

/* Does the work of kvstore_submit() for a Submission with a chain. After a failure, the inserted records are void. */
KV_CHECK Status chain_submit(const Submission *s, RecordId *out);
/*
 * Ends a chain whose writer has failed or does not run. `dead_slot` is the slot of a process that has just ended, or
 * -1. The WAL writer calls this.
 */
void chain_supervise(int dead_slot);

/* ---- chain_space.c */

/* Returns the position below which the log needs no more disk space for tables. */
Lsn chain_written_out(void);
/*
 * Allocates the disk space that the chain still needs, so that no other program can take it (rule V9). A leader calls
 * this before the last record.
 */
KV_CHECK Status chain_reserve_space(ChainSpan span, uint64_t extra);
/* Frees the disk space that chain_reserve_space() has allocated. Returns false if none was reserved. */
bool chain_release_space(void);
/* Frees the reserved disk space that a crash has left behind. The start calls this. */
KV_CHECK Status chain_release_space_at_start(void);
/*
 * Reserves a chain's disk space on a follower. Releases reserved space once the chain has ended, or if the log needs
 * it. The WAL writer calls this.
 */
void chain_supervise_space(void);
/*
 * Returns NO_SPACE if the disk cannot take the log up to `end`, its tables, and `extra` bytes. With spares_reserve, the
 * room that only deletions may use does not count.
 */
KV_CHECK Status chain_check_own_space(Lsn end, uint64_t extra, bool spares_reserve);
KV_CHECK Status chain_check_followers_space(Lsn end, uint64_t extra, bool only_deletes);

#endif
