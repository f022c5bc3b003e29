/*
 * shared_bytes.h - bytes that several clients of one process refer to, such as a message for many subscribers.
 *
 * A copy for each client would multiply the memory by their number. The bytes are freed with their last reference.
 */
#ifndef BACKEND_SHARED_BYTES_H
#define BACKEND_SHARED_BYTES_H

#include "common/bytes.h"

typedef struct SharedBytes {
	Buf bytes;
	size_t references;
} SharedBytes;

/* Returns a copy of the bytes with one reference, or NULL if memory is short. */
SharedBytes *shared_bytes_new(Slice bytes);
KV_CHECK Status shared_bytes_append(SharedBytes *s, Slice more);
/* Drops a reference. `s` may be NULL. */
void shared_bytes_release(SharedBytes *s);
/* Returns the bytes of all SharedBytes in this process. */
size_t shared_bytes_total(void);

static inline SharedBytes *
shared_bytes_hold(SharedBytes *s)
{
	s->references++;
	return s;
}

#endif
