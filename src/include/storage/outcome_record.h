/*
 * outcome_record.h - OP_OUTCOME_RECORD, which says to which request a record belongs, and what its answers are.
 *
 * A node that has forwarded a write may lose the answer in a failover. Sending it again blindly could apply it twice.
 * So it has the leader search the log for the outcome records of that request (backend/outcome_log.h), which are
 * committed or lost with the write. A *fence* keeps a delayed copy of the request from entering the log after that
 * search.
 *
 * An outcome record is the last operation of its log record, and has no effect: apply, watchers and transactions skip
 * it. Its value is the request id, followed by entries (doc/dev/formats-ops.md).
 */
#ifndef STORAGE_OUTCOME_RECORD_H
#define STORAGE_OUTCOME_RECORD_H

#include "storage/op.h"
#include "storage/wal.h"

#define REQUEST_ID_BYTES 16
/* The number of fences that request_fence() has. The first two bytes of a request id choose one. */
#define REQUEST_FENCES 1024

/* Identifies one try of a forwarded request or pipeline. A repetition has a new id. */
typedef struct RequestId {
	uint8_t bytes[REQUEST_ID_BYTES];
	/*
	 * A position that was committed before the try was sent, so the try's records come later. It is 0 if the try has no
	 * id.
	 */
	Lsn since;
} RequestId;

/* The kinds of entries in an outcome record. These numbers are on disk, so never renumber them. */
typedef enum OutcomeEntryKind {
	/* The entry has the answers of earlier requests, which have no operation in this record. */
	OUTCOME_ENTRY_EARLIER = 1,
	/* The next operations of the record belong to one request, whose outcome apply decides. */
	OUTCOME_ENTRY_WRITE = 2,
	/* Like OUTCOME_ENTRY_WRITE, but each of the operations is an atomic group of its own. */
	OUTCOME_ENTRY_WRITE_APART = 3,
	/* The entry has the answers that are valid if the whole record has taken effect. */
	OUTCOME_ENTRY_TRANSACTION = 4,
	/* Like OUTCOME_ENTRY_TRANSACTION, but the answers were too large to keep below LEVEL_ANSWER_PIECES. */
	OUTCOME_ENTRY_TOO_LARGE = 5,
	/* Requests may have effects that this log does not show. */
	OUTCOME_ENTRY_UNKNOWN = 6,
	/* The entry begins the answers of a transaction whose record follows. It replaces those of an earlier attempt. */
	OUTCOME_ENTRY_FIRST_PIECE = 7,
	OUTCOME_ENTRY_NEXT_PIECE = 8,
	/* Like OUTCOME_ENTRY_TRANSACTION, but the answers are in the pieces before it. */
	OUTCOME_ENTRY_AFTER_PIECES = 9
} OutcomeEntryKind;

typedef struct OutcomeEntry {
	OutcomeEntryKind kind;
	/* The offset in the pipeline at which the last request that this entry covers ends. */
	uint32_t end;
	/* For a write, the number of its operations. */
	uint32_t ops;
	/* For a write, a number that tells the protocol which form the answer has. */
	uint64_t tag;
	/* The answers, for OUTCOME_ENTRY_EARLIER and OUTCOME_ENTRY_TRANSACTION, or a piece of them. */
	Slice answers;
} OutcomeEntry;

/*
 * These three functions build an OP_OUTCOME_RECORD: the first replaces `op` by its beginning, the second appends an
 * entry, and the third ends it. `is_alone` says that the log record has no other operation.
 */
KV_CHECK Status outcome_record_begin(Buf *op, const RequestId *id, bool is_alone);
KV_CHECK Status outcome_record_put_entry(Buf *entries, const OutcomeEntry *e);
void outcome_record_end(Buf *op);

bool outcome_record_is_sound(const Op *op);
/*
 * Returns false if the log record has no outcome record with this request id. Otherwise it sets *ops to the record's
 * other operations, and *entries to the encoded entries.
 */
bool outcome_record_find(const WalRecord *record, const RequestId *id, Slice *ops, Slice *entries);
/* Decodes the next entry of an outcome record. Returns CORRUPT if the entry is malformed. */
KV_CHECK Status outcome_record_take_entry(Reader *entries, OutcomeEntry *out);

/*
 * Returns the fence of a request id. The log refuses the writes of a try whose RequestId.since is not above its fence
 * (rule N2). Tries share the fences, which are in shared memory. Any backend of the leader may raise one.
 */
_Atomic uint64_t *request_fence(const RequestId *id);

#endif
