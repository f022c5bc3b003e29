/*
 * outcome_record.h - the operation NOTE, which says whose request a record belongs to, and what its answers are.
 *
 * A node that has forwarded a write may lose the answer in a failover. Sending it again blindly could apply it twice.
 * So it has the leader search the log for the notes of that request (backend/outcome_log.h), which are committed or
 * lost with the write. A *fence* keeps a delayed copy of the request from entering the log after that search.
 *
 * A note is the last operation of its record, and has no effect: apply, watchers and transactions skip it. Its value is
 * the request id, followed by entries (doc/dev/formats-ops.md).
 */
#ifndef STORAGE_OUTCOME_RECORD_H
#define STORAGE_OUTCOME_RECORD_H

#include "storage/op.h"
#include "storage/wal.h"

#define REQUEST_ID_BYTES 16
/* The first two bytes of an id choose one of so many fences. */
#define REQUEST_FENCES 1024

/* One try of a request, or of a pipeline. A repetition has a new id. */
typedef struct RequestId {
	uint8_t bytes[REQUEST_ID_BYTES];
	/* This position was committed before the try was sent, so its records come later. 0: the try has no id. */
	Lsn since;
} RequestId;

/* These numbers are on disk: never renumber. */
typedef enum OutcomeEntryKind {
	OUTCOME_ENTRY_EARLIER = 1, /* the answers of earlier requests, which have no part in this record */
	OUTCOME_ENTRY_WRITE =
		2, /* a request has the next operations of the record, and apply decides its outcome */
	OUTCOME_ENTRY_WRITE_APART = 3, /* the same, but each of these operations is a group of its own */
	OUTCOME_ENTRY_TRANSACTION = 4, /* the answers that apply if the whole record has taken effect */
	OUTCOME_ENTRY_TOO_LARGE = 5,   /* the same, but the answers were too large to keep */
	OUTCOME_ENTRY_UNKNOWN = 6      /* requests may have effects that this log does not tell */
} OutcomeEntryKind;

typedef struct OutcomeEntry {
	OutcomeEntryKind kind;
	uint32_t end;  /* the last request that it is about ends at this byte of the pipeline */
	uint32_t ops;  /* of a write */
	uint64_t tag;  /* of a write: the protocol knows the form of the answer by it */
	Slice answers; /* of OUTCOME_ENTRY_EARLIER and OUTCOME_ENTRY_TRANSACTION */
} OutcomeEntry;

/* Replace `op` with the beginning of a note, append entries, and end it. is_alone: its record has nothing else. */
KV_CHECK Status outcome_record_begin(Buf *op, const RequestId *id, bool is_alone);
KV_CHECK Status outcome_record_put_entry(Buf *entries, const OutcomeEntry *e);
void outcome_record_end(Buf *op);

bool outcome_record_is_sound(const Op *op);
/* False: the record has no note with this id. Otherwise *ops gets its other operations. */
bool outcome_record_find(const WalRecord *record, const RequestId *id, Slice *ops, Slice *entries);
/* Fails with CORRUPT. */
KV_CHECK Status outcome_record_take_entry(Reader *entries, OutcomeEntry *out);

/*
 * The log refuses the writes of a try whose RequestId.since is not above its fence (rule N2). Tries share the fences,
 * which are in shared memory. Any backend of the leader may raise one.
 */
_Atomic uint64_t *request_fence(const RequestId *id);

#endif
