/*
 * fetch.h - a follower that is far behind fetches by itself: committed log from the leader's files, or
 * tables.
 *
 * The consensus worker orders, the fetcher process (one auxiliary child) does it, as a client of the
 * leader's client port: LOG_READ, SNAPSHOT_OPEN and SNAPSHOT_READ (doc/dev/protocol-nodes.md). Only committed log is
 * fetched, which never changes, so a change of leader does no harm. Shared memory; who writes what:
 * fetch.c.
 *
 * Appending to a follower's log is done by one process at a time: the fetcher while an order stands, else
 * the consensus worker. The order's number, checked under the lock APPEND, decides.
 */
#ifndef REPLICATION_FETCH_H
#define REPLICATION_FETCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/status.h"
#include "replication/membership.h"
#include "replication/raft.h"
#include "storage/control.h"

size_t fetch_shmem_size(void);
void fetch_shmem_init(void *mem);

/* ---- consensus worker */
typedef struct FetchOrder {
	char address[MEMBERSHIP_ADDRESS_MAX + 1]; /* client address of the node to fetch from */
	char direct_address[MEMBERSHIP_ADDRESS_MAX + 1]; /* tried in turn with that one, unless "" */
	Lsn from;          /* our log ends here, equal to the leader's below */
	Lsn until;         /* what the leader had committed; it may have more by then */
	bool snapshot;     /* tables first: the log at `from` is gone there */
	bool repair;       /* with snapshot: they replace ours even if these hold more (rule C7). VOTE_RECOVERING is set */
	bool stalled;      /* with snapshot: copy nothing, but find out whether they would fit in place of ours (C18) */
} FetchOrder;
/*
 * Replaces an order that stands. A piece that was appended for that one is still to be had, and must be
 * taken.
 */
void fetch_order(const FetchOrder *o);
/*
 * After it returns nothing of an order is appended any more; what was appended before and not yet taken
 * fetch_piece() still gives. Cheap when there is none.
 */
void fetch_stop(void);
/* Is there an order that has not ended? */
bool fetch_active(void);
/*
 * A piece has been appended: pos .. end, its TERM records, its CONFIG record's body and place if it holds
 * one. The fetcher appends no other until fetch_taken(). False: none.
 */
typedef struct FetchPiece {
	Lsn pos, end;
	uint32_t nterms;
	RaftTerm terms[RAFT_APPEND_TERMS];
	bool has_config;
	Lsn config_start, config_end;
	Membership config;
} FetchPiece;
bool fetch_piece(FetchPiece *out);
void fetch_taken(void);

/* How far the fetcher is with the order that stands. */
typedef struct FetchProgress {
	Lsn flushed;          /* the tables that it copies end here; 0: it copies none */
	uint64_t done, total; /* their bytes */
	bool of_log;          /* it copies log */
	bool wants_tables;    /* it copies tables, or tries to */
} FetchProgress;
FetchProgress fetch_progress(void);
/* This node is in step, so a later copy is a new one. */
void fetch_caught_up(void);

/* Where the leader's tables fit on this node's disk (rule C18). */
typedef enum FetchFit {
	FETCH_FITS,         /* beside its own, or that is not known yet */
	FETCH_FITS_INSTEAD, /* only in place of its own tables and log */
	FETCH_FITS_NOT
} FetchFit;
/* What the fetcher has found last. */
FetchFit fetch_fit(void);
/* This node no longer needs tables. */
void fetch_forget_fit(void);
/* While this is allowed and the tables fit only instead, the fetcher restarts the node to discard its data. */
void fetch_allow_discard(bool allowed, bool needs_order);

/* ---- fetcher process */
/*
 * One turn: a request and what it brings, or a whole snapshot; ends the process (EXIT_INSTALL) when that is
 * complete.
 */
KV_CHECK Status fetch_step(uint64_t *nap_us);

/* ---- start: replay process, before kvstore_open() */
/*
 * Tables that were fetched whole take the place of what is here (rule C5). *did. Can be cut off anywhere
 * and done again. Also removes what readers of our own tables left in FETCH_SNAPSHOTS.
 */
#define FETCH_INCOMING "incoming"
KV_CHECK Status fetch_install(bool *did);
/* Any process, after fetch_install(): has this node discarded its data, and not installed other tables yet? */
bool fetch_has_discarded(void);

/*
 * kvd --check: was a start cut off between the switch to fetched tables and the end of step 4? Then *flushed is where
 * they end, *term of the record that ends there, 0 for a repair, which keeps no log. *flushed 0: no. Else as the next
 * start would fail.
 */
KV_CHECK Status fetch_cut_off(const Control *self, Lsn *flushed, uint64_t *term);

#endif
