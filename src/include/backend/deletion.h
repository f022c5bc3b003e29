/*
 * deletion.h - helps an operator to undo a deletion of many keys: FLUSHALL, FLUSHDB, SWAPDB, or that of a range.
 *
 * Such a command may be a mistake. kvd keeps old versions for a while (its *history*), but a large deletion could
 * exceed the history's size limit. So before it is written, the user's permission is checked (rights_flush()), and the
 * history is told to keep the deleted data. Afterwards the server's log and the audit log get a line with the command
 * that restores it. For OP_DELETE_RANGE, backend/ops.h does all this. A command that deletes its keys one by one calls
 * these functions itself.
 *
 * Each user's lines in the server's log are rate-limited, except for large deletions (backend/log_share.h).
 */
#ifndef BACKEND_DELETION_H
#define BACKEND_DELETION_H

#include "backend/txn.h"

typedef enum DeletionKind { DELETES_RANGE, DELETES_DATABASE, DELETES_ALL, DELETES_BY_SWAP } DeletionKind;

typedef struct BulkDeletion {
	DeletionKind kind;
	int database, other; /* SWAPDB has two */
	Slice start, end;    /* of a range, as clients name keys; an empty end means none */
	Slice first, last;   /* the same as internal keys, if they are known */
	Slice ops;           /* the DELETEs, if it is one step through that range */
	bool repeated;       /* an earlier request with the same stamp has done it */
} BulkDeletion;

/* [first, last) of internal keys is about to be deleted. It may span several databases. Within a read or outside. */
void deletion_prepare(Slice first, Slice last);
/* Logs it, if `outcome` is OK or OUTCOME_UNKNOWN. version: of its write, as clients see it; 0: not known. */
void deletion_log(const BulkDeletion *d, Status outcome, uint64_t version);
/* The same for each OP_DELETE_RANGE among encoded operations. Their record is not before the position `since`. */
void deletion_log_ops(Slice ops, Status outcome, uint64_t version, Lsn since);
/* Inside of a body: log this once the transaction is written. It has no `start` and no `end`. */
KV_CHECK Status txn_note_deletion(Txn *t, BulkDeletion d);

#endif
