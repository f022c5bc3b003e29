/*
 * connection_output.c - sends a connection's own and shared answers in their order (connection_output.h).
 */
#include "connection_output.h"

#include "common/integer.h"

#define PIECE_BYTES 32768
/* Other connections get their turn after this many bytes. */
#define AT_ONCE_BYTES (1 << 20)

typedef struct LaterPart {
	SharedBytes *shared;
	/* The bytes of `shared` that are left. */
	Slice rest;
} LaterPart;

static LaterPart *
first_part(const LaterOutput *later)
{
	return (LaterPart *) (void *) (later->parts.bytes.data + later->parts.at);
}

static void
drop_first_part(LaterOutput *later)
{
	later->bytes -= first_part(later)->rest.len;
	shared_bytes_release(first_part(later)->shared);
	queue_drop(&later->parts, sizeof(LaterPart));
}

Status
output_add_shared(LaterOutput *later, SharedBytes *shared, Slice bytes)
{
	if (bytes.len == 0)
		return ST_OK;
	KV_TRY(buf_append(&later->parts.bytes, &(LaterPart){ shared, bytes }, sizeof(LaterPart)));
	(void) shared_bytes_hold(shared);
	later->bytes += bytes.len;
	return ST_OK;
}

Status
output_take_all(ByteQueue *unsent, LaterOutput *later, Buf *from)
{
	SharedBytes *copy;
	Status st;

	if (later->bytes == 0)
		return queue_take_all(unsent, from);
	copy = shared_bytes_new(slice_buf(from));
	if (copy == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the answers of a client");
	st = output_add_shared(later, copy, slice_buf(&copy->bytes));
	shared_bytes_release(copy);
	buf_clear(from);
	return st;
}

/* Moves the next piece into the queue of unsent bytes, which is empty. */
static Status
take_piece(ByteQueue *unsent, LaterOutput *later)
{
	while (later->bytes > 0 && unsent->bytes.len < PIECE_BYTES) {
		LaterPart *first = first_part(later);
		size_t n = min_u64(first->rest.len, PIECE_BYTES - unsent->bytes.len);

		KV_TRY(buf_append(&unsent->bytes, first->rest.data, n));
		first->rest = slice_after(first->rest, n);
		later->bytes -= n;
		if (first->rest.len == 0)
			drop_first_part(later);
	}
	return ST_OK;
}

ssize_t
output_send(ByteQueue *unsent, LaterOutput *later, Conn *conn)
{
	ssize_t total = 0;

	do {
		ssize_t sent = queue_send(unsent, conn);

		if (sent < 0)
			return -1;
		total += sent;
		if (unsent->bytes.len > 0 || later->bytes == 0)
			break;
		if (take_piece(unsent, later) != ST_OK)
			return -1;
	} while (total < AT_ONCE_BYTES);
	return total;
}

void
output_free(ByteQueue *unsent, LaterOutput *later)
{
	while (later->bytes > 0)
		drop_first_part(later);
	buf_free(&later->parts.bytes);
	buf_free(&unsent->bytes);
	*later = (LaterOutput){ 0 };
	*unsent = (ByteQueue){ 0 };
}
