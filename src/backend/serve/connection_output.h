/*
 * connection_output.h - the answers that wait behind a connection's queue of unsent bytes, because some are shared.
 *
 * A large message for many subscribers is in memory only once (backend/shared_bytes.h). Each connection copies a small
 * piece of it whenever its socket has taken the last one.
 */
#ifndef BACKEND_CONNECTION_OUTPUT_H
#define BACKEND_CONNECTION_OUTPUT_H

#include "backend/events.h"
#include "backend/shared_bytes.h"

/* All zero is empty. While it is not empty, the queue of unsent bytes before it is not empty either. */
typedef struct LaterOutput {
	/* A queue of LaterPart. */
	ByteQueue parts;
	size_t bytes;
} LaterOutput;

/* Appends the bytes of `from`, which is empty afterwards. */
KV_CHECK Status output_take_all(ByteQueue *unsent, LaterOutput *later, Buf *from);
/* Appends `bytes`, which lie in `shared`. REQUIRES that there are unsent bytes. */
KV_CHECK Status output_add_shared(LaterOutput *later, SharedBytes *shared, Slice bytes);
/* Works like queue_send(). */
ssize_t output_send(ByteQueue *unsent, LaterOutput *later, Conn *conn);
void output_free(ByteQueue *unsent, LaterOutput *later);

#endif
