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
	Slice start, end; /* an empty end means none */
} DeletedNames;

/* A range that leaves its slot covers keys of any name, whatever its bounds are. */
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
