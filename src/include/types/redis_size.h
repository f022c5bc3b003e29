/*
 * redis_size.h - a lower bound of the memory that Redis needs for the elements of a collection. Pure.
 *
 * A *cache*, a key prefix that evicts keys at a size limit, can count this instead of the stored bytes, so that a limit
 * that was chosen for Redis still suffices. A large collection is stored as a *head* under its key, and *parts* under
 * keys of their own.
 *
 * The bound of a collection is that of its head plus those of its parts. None exceeds the stored bytes.
 */
#ifndef TYPES_REDIS_SIZE_H
#define TYPES_REDIS_SIZE_H

#include "types/parts.h"

/* Returns the least memory that Redis needs for the elements in a head. That is 0 for a collection with parts. */
size_t redis_size_of_head(Slice head);
/* Does redis_size_of_part() need the bytes of this kind of part? If not, it looks only at the value's length. */
bool redis_size_needs_value(PartKind kind);
size_t redis_size_of_part(PartKind kind, Slice name, Slice value);

#endif
