/*
 * op_effect.h - what one operation does to one key (storage/op.h has the rules).
 *
 * Writes are logged as operations, such as an increment or a conditional put, and get their results when the log is
 * applied. Transactions need those results earlier: for their own writes, and for logged ones that are not applied yet.
 * All must agree, so all call this pure function of the operation and the key's previous entry. The caller handles
 * leases, range deletions, the sessions that detect retries, and the size limit of a record.
 */
#ifndef STORAGE_OP_EFFECT_H
#define STORAGE_OP_EFFECT_H

#include "common/integer.h"
#include "storage/op.h"

/* Where and when the operation runs. A transaction does not know the first three yet, and leaves them 0. */
typedef struct OpContext {
	uint64_t version;   /* of the new entry */
	uint64_t distance;  /* the place of the operation in its group */
	uint64_t revision;  /* of the group, as clients see it */
	uint64_t now_ms;    /* log time */
	bool keeps_expired; /* a deadline that is over leaves the entry, not a deletion (rule F7) */
	/* If op_needs_value() and the old entry is the head of a string in chunks: that string. Otherwise NULL. */
	const Slice *joined;
} OpContext;

typedef struct OpEffect {
	bool writes;    /* false: the key stays as it is, and `after` is undefined */
	Entry after;    /* its slices point into the operation, the old entry or `digits` */
	int64_t number; /* the result of an increment; else 0 */
	char digits[INTEGER_TEXT_MAX + 2];
} OpEffect;

/*
 * `before` is the key's live entry with the version that clients see, or NULL if it has none. Its value may be left out
 * unless op_needs_value(). Returns what a client is told: OK, NOT_FOUND, CONDITION_FAILED, WRONG_TYPE, NOT_INTEGER or
 * OUT_OF_RANGE. It sets no text.
 */
KV_CHECK Status op_effect(const Op *op, const Entry *before, const OpContext *at, OpEffect *out);

#endif
