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
	CHAIN_OPEN,    /* its records go into memtables of their own */
	CHAIN_ENDED,   /* it is complete or void, and its last memtable has to be frozen */
	CHAIN_FLUSHING /* the compaction worker installs or drops its entries, and then moves `applied` */
} ChainStage;

typedef struct ChainShared {
	/* The holder of APPLY writes these. Anyone may read the atomic ones. */
	_Atomic ChainStage stage;
	_Atomic bool is_void;
	_Atomic Lsn taken; /* kvstore_taken(), if it is beyond `applied` */
	_Atomic uint64_t completed, voided;
	ChainSpan span; /* from CHAIN_ENDED on, its end is where `applied` will move to */
	uint64_t time;  /* the log time and the revision that will be published then */
	Lsn revision;
	uint64_t changes; /* of users' keys, so far */
	bool has_spilled; /* it has filled a memtable */

	/* The process that inserts a chain writes these. */
	_Atomic uint64_t alive_ms; /* when it last ran, by the monotonic clock */
	/* No chain holds the log before this time. Writers that wait for it raise this. */
	_Atomic uint64_t next_ms;
	/* Positions with their generation. Between them the log has records of one chain, and not its last one. */
	_Atomic uint64_t unseen_from, unseen_until;

	/* Apply waits for a flush that has found no space. The compactor writes it, and the end of the chain clears it. */
	_Atomic bool lacks_space;
	/* The compactor has written or dropped the memtables of chains up to here. */
	_Atomic Lsn spilled;

	/* The replay process writes this on a node without peers: a chain that continues beyond it is void. */
	_Atomic Lsn log_end_at_start;
	/* chain_reserve_space() writes the file's size and the chain's start. Releasing clears the size. */
	_Atomic uint64_t reserved;
	_Atomic Lsn reserved_for;

	_Atomic uint64_t own_room; /* WAL writer: chain_own_room() */
	/* The consensus worker writes these in chain_set_followers_room(). */
	_Atomic uint64_t followers_room, followers_room_for_writes;
} ChainShared;

/* ---- chain_apply.c. The first three REQUIRE APPLY, and that nothing waits for apply_publish(). */

/* Before the first record. BUSY: no memtable is free. */
KV_CHECK Status chain_open(ChainSpan span);
/* The chain has no record from `at` on. BUSY: it takes effect, or is dropped, later. */
KV_CHECK Status chain_end(Lsn at);
/* After that BUSY, instead of applying a record. It always returns BUSY. */
KV_CHECK Status chain_await_flush(void);
/* Compaction worker: the chain's last memtable has left the superversion. */
void chain_flushed(void);
/* Compaction worker, when a memtable of an open chain finds no space: does the log ahead of apply make it void? */
bool chain_turns_out_void(void);

/* ---- chain_submit.c */

/* kvstore_submit() for a Submission with a chain. After a failure, the records that it has inserted are void. */
KV_CHECK Status chain_submit(const Submission *s, RecordId *out);
/* WAL writer: end a chain whose writer has failed or does not run. dead_slot: one that has just ended, or -1. */
void chain_supervise(int dead_slot);

/* ---- chain_space.c */

/* The log below this position needs no more space for tables. */
Lsn chain_written_out(void);
/* The free bytes of the disk, with those that are reserved for a chain. */
KV_CHECK Status chain_free_space(uint64_t *left);
/* Before the last record: take the space that the chain still needs, so that no other program can (rule V9). */
KV_CHECK Status chain_reserve_space(ChainSpan span, uint64_t extra);
/* Give that space to whoever needs it now. False: none was reserved. */
bool chain_release_space(void);
/* A start gives back what a crash has left reserved. */
KV_CHECK Status chain_release_space_at_start(void);
/* WAL writer: reserve the space on a follower. Release it once the chain has ended, or if the log needs it. */
void chain_supervise_space(void);
/* WAL writer: so many bytes are free. */
void chain_note_free_space(uint64_t left);
/* NO_SPACE: the disk cannot take the log up to `end`, its tables, and `extra` bytes. */
KV_CHECK Status chain_check_own_space(Lsn end, uint64_t extra);
KV_CHECK Status chain_check_followers_space(Lsn end, uint64_t extra, bool only_deletes);

#endif
