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

/* Where and when an operation runs. A transaction does not know the first three fields yet, and leaves them 0. */
typedef struct OpContext {
	/* The version of the new entry. */
	uint64_t version;
	/* The index of the operation in its atomic group. */
	uint64_t distance;
	/* The revision of the atomic group, as clients see it. */
	uint64_t revision;
	/* The log time at which the operation runs. */
	uint64_t now_ms;
	/* If this is true, a write whose deadline has passed leaves its entry instead of a deletion (rule F7). */
	bool keeps_expired;
	/*
	 * The whole string, if op_needs_value() and the old entry is the head of a chunked string. Otherwise this is NULL.
	 */
	const Slice *joined;
} OpContext;

typedef struct OpEffect {
	/* If this is false, the key stays as it is, and `after` is undefined. */
	bool writes;
	/* The key's new entry. Its slices point into the operation, the old entry or `digits`. */
	Entry after;
	/* The result of an increment, or 0 for other operations. */
	int64_t number;
	char digits[INTEGER_TEXT_MAX + 2];
} OpEffect;

/*
 * Computes what an operation does to its key. `before` is the key's live entry with the version that clients see, or
 * NULL if it has none. Its value may be left out unless op_needs_value(). Returns what a client is told: OK, NOT_FOUND,
 * CONDITION_FAILED, WRONG_TYPE, NOT_INTEGER or OUT_OF_RANGE. It sets no error message.
 */
KV_CHECK Status op_effect(const Op *op, const Entry *before, const OpContext *at, OpEffect *out);

#endif
