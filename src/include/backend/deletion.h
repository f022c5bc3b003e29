/*
 * deletion.h - helps an operator to undo a deletion of many keys: FLUSHALL, FLUSHDB, SWAPDB, or that of a range.
 *
 * Such a command may be a mistake. kvd keeps old versions for a while (its *history*), but a large deletion could
 * exceed the history's size limit. So before it is written, the user's permission is checked (permissions_flush()), and
 * the history is told to keep the deleted data. Afterwards the server's log and the audit log get a line with the
 * command that restores it. For OP_DELETE_RANGE, backend/ops.h does all this. A command that deletes its keys one by
 * one calls these functions itself.
 *
 * Any other request that deletes many single keys, such as a script, needs no such permission. But backend/ops.h pins
 * history for it, and logs it in the same way.
 *
 * Each user's lines in the server's log are rate-limited, except for large deletions (backend/log_share.h).
 */
#ifndef BACKEND_DELETION_H
#define BACKEND_DELETION_H

#include "backend/txn.h"

/* A deletion is large if it has at least this number of keys and elements. */
#define DELETION_LARGE_ITEMS 1000
#define DELETION_SEVERAL_DATABASES (-1)

typedef enum DeletionKind {
	DELETES_RANGE,
	DELETES_DATABASE,
	DELETES_ALL,
	DELETES_BY_SWAP,
	/* One request deletes many single keys. */
	DELETES_KEYS
} DeletionKind;

typedef struct BulkDeletion {
	DeletionKind kind;
	/* The database from which keys are deleted. `other` is the second database of SWAPDB. */
	int database, other;
	/* The bounds of a range, as clients name keys; an empty end means no bound. */
	Slice start, end;
	/* The bounds of the range as internal keys, if they are known. */
	Slice first, last;
	/* The encoded DELETE operations, if this deletion is one step through the range. */
	Slice ops;
	/* True if an earlier request with the same session and serial has done the deletion. */
	bool repeated;
} BulkDeletion;

/*
 * Has history keep the internal keys [first, last), which are about to be deleted. The range may span several
 * databases. A read may be open. A pooled client gets NEEDS_BACKEND instead. On a follower, this
 * does nothing.
 */
KV_CHECK Status deletion_prepare(Slice first, Slice last);
/*
 * Logs the deletion, if `outcome` is OK or OUTCOME_UNKNOWN. `version` is that of its write as clients see it, or 0 if
 * that is not known.
 */
void deletion_log(const BulkDeletion *d, Status outcome, uint64_t version);
/*
 * Like deletion_log(), for each OP_DELETE_RANGE among encoded operations. Their record is at or after the log position
 * `since`.
 */
void deletion_log_ops(Slice ops, Status outcome, uint64_t version, Lsn since);
/* Do these encoded operations delete at least DELETION_LARGE_ITEMS single keys, other than for a flush or SWAPDB? */
bool deletion_has_many_keys(Slice ops);
/*
 * Like deletion_prepare(), for the single keys that these operations delete. REQUIRES deletion_has_many_keys(), and a
 * client that is not pooled.
 */
void deletion_prepare_keys(Slice ops);
/* Logs the encoded operations as deletion_log() does, but only if they delete many keys. */
void deletion_log_keys(Slice ops, Status outcome, uint64_t version);
/*
 * A deletion in several writes calls this after each, so that restore --before finds the first one. *first_step is 0 at
 * the beginning. A version of 0 means that the step has written nothing, or that its version is unknown.
 */
void deletion_record_step(uint64_t *first_step, uint64_t version);
/*
 * Call this inside a transaction's body, to have the deletion logged once the transaction is written. `d` must have no
 * `start` and no `end`.
 */
KV_CHECK Status txn_record_deletion(Txn *t, BulkDeletion d);

#endif
