/*
 * fetch_internal.h - what the files of fetching share: the order in shared memory, the incoming directory.
 */
#ifndef REPLICATION_FETCH_INTERNAL_H
#define REPLICATION_FETCH_INTERNAL_H

#include <stdatomic.h>

#include "replication/fetch.h"
#include "replication/fetch_client.h"
#include "storage/control.h"
#include "storage/transfer.h"

/* Appended at once: as much as a leader sends at once. */
#define FETCH_PIECE 262144

/* ---- fetch_proof.c */
/* After HELLO, whose answer is `hello`: both sides prove to know the cluster's secret, if there is one. CLOSED. */
KV_CHECK Status fetch_prove(FetchClient *c, const Control *self, Slice hello);

/* ---- fetch.c: the order */
typedef struct FetchJob {
	uint64_t no; /* of the order */
	FetchOrder order;
	bool older_source; /* it has refused FETCH_ASK_NEXT */
	bool tries_log;    /* the order is for tables, but the other node may have the log after all */
	/* For fetch_source.c */
	bool recalled; /* the order's address was replaced by that of an earlier attempt */
	uint64_t patience_ms, failing_ms, received;
} FetchJob;
/* Does the order still stand? */
bool fetch_stands(const FetchJob *job);
/* BUSY, for a job whose order does not stand. */
Status fetch_not_ordered(void);
/* The order is done, unless there is another one by now. */
void fetch_end(const FetchJob *job);
/* Sleep, but not past the end of the order. */
void fetch_nap(const FetchJob *job, uint64_t us);

/* ---- fetch_log.c */
/* One answer to LOG_READ is appended. *done: there is no more. NOT_FOUND: the log here is gone there. */
KV_CHECK Status fetch_log(FetchJob *job, FetchClient *c, bool *done);
/* Append a range of whole records at our end, piece by piece. BUSY: the order does not stand any more. */
KV_CHECK Status fetch_append(const FetchJob *job, Slice records, Lsn at);

/* ---- fetch_snapshot.c */
/* All tables into FETCH_INCOMING, checked and marked complete. CONDITION_FAILED: they hold no more than we have. */
KV_CHECK Status fetch_snapshot(const FetchJob *job, FetchClient *c);

/* ---- fetch_discard.c */
typedef struct FetchSpace {
	uint64_t left;    /* free bytes */
	uint64_t missing; /* bytes that have to be fetched */
	uint64_t own;     /* bytes that discarding this node's data would free */
	uint64_t reserve; /* disk_reserve */
	bool has_discarded;
} FetchSpace;
/* A pure function. */
FetchFit fetch_fit_of(FetchSpace space);
/*
 * NO_SPACE, after a pause, if `missing` bytes do not fit; or the node restarts to discard its data. `linked` bytes of
 * its own files would stay then.
 */
KV_CHECK Status fetch_check_space(const FetchJob *job, FetchClient *c, uint64_t missing, uint64_t linked);
/* At a start, before fetched tables are installed: discard the data if that was decided. */
KV_CHECK Status fetch_discard_at_start(const Control *self);
/* Fetched tables and their log are in place. */
KV_CHECK Status fetch_discard_end(void);

/* ---- fetch_install.c */
/* Durably: this node may lack what it has acknowledged (rule L5). */
KV_CHECK Status fetch_set_recovering(const Control *self);

/* ---- fetch_source.c */
/* The job has begun to copy so many bytes of tables. */
KV_CHECK Status fetch_source_save(const FetchJob *job, uint64_t bytes);
/* Let a new job continue at that node: with its tables, or with its log if they are installed. */
KV_CHECK Status fetch_source_recall(FetchJob *job);
/* After each failure: is it time to turn to the leader? `received` is any number that changes with progress. */
bool fetch_source_is_lost(FetchJob *job, Status failure, uint64_t received);
void fetch_source_forget(void);

/* ---- fetch_stock.c */
typedef struct FetchItem {
	TransferFile file;
	uint64_t place; /* in the list */
	uint64_t asked; /* bytes that are here, or that were asked for */
	bool checked;
	bool own; /* this node has the same file, so the one here is a link to it, unless that was damaged */
} FetchItem;
/* Fill in an item for each of the list's n files, in the order of copying. Remove files that are not in the list. */
KV_CHECK Status fetch_stock_take(const TransferList *list, FetchItem *items, uint64_t n);
/* Then link the files that this node has among its own, so that they need not be fetched. Their check is still due. */
KV_CHECK Status fetch_stock_link_own(FetchItem *items, uint64_t n);
/* The item's file is complete, synced and checked. */
KV_CHECK Status fetch_stock_add(const FetchItem *item);

/* ---- fetch_incoming.c: files of FETCH_INCOMING that are not tables. Format: doc/dev/formats-manifest.md */
typedef struct FetchComplete {
	Lsn flushed;
	uint64_t term, log_time;
	bool repair;
} FetchComplete;
/* Everything is there and synced; after this the next start installs it. */
KV_CHECK Status fetch_mark_complete(const FetchComplete *c, const Control *self);
/* NOT_FOUND, CORRUPT. */
KV_CHECK Status fetch_read_complete(FetchComplete *out, const Control *self);
KV_CHECK Status fetch_write_plan(const TransferPlan *plan);
KV_CHECK Status fetch_read_plan(TransferPlan *out);
/* All of it at once, for good; what takes its time is done under another name, at the next start if need be. */
KV_CHECK Status fetch_remove_incoming(void);
KV_CHECK Status fetch_remove_gone(void);

#endif
