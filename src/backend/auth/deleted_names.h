/*
 * deleted_names.h - turns the bounds of a range deletion back into keys as clients name them.
 *
 * Permissions and the audit log go by clients' key names. A deletion has internal keys as its bounds, which begin
 * with the keyspace and, where keys are hashed, the hash slot (backend/key.h).
 */
#ifndef BACKEND_DELETED_NAMES_H
#define BACKEND_DELETED_NAMES_H

#include "backend/key.h"
#include "storage/op.h"

typedef struct DeletedNames {
	/* The bounds of the deleted range, as clients name keys. An empty `end` means that the range has no upper bound. */
	Slice start, end;
} DeletedNames;

/*
 * Returns the bounds of a range deletion as clients name keys. Where keys are hashed, a range that leaves its hash slot
 * covers keys of any name, so both bounds are then empty.
 */
static inline DeletedNames
deleted_names(const Op *op)
{
	size_t before = op_key_before();
	DeletedNames names = { 0 };

	if (shard_is_hashed() &&
		(op->key.len < before || !slice_has_prefix(op->value, slice_of(op->key.data, before))))
		return names;
	if (op->key.len > before)
		names.start = op_key_given(op->key);
	if (op->value.len > before)
		names.end = op_key_given(op->value);
	return names;
}

#endif
