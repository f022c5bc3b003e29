/*
 * buffer_budget.h - bounds the memory of all requests and answers that pass through a gateway.
 *
 * A gateway often cannot write temporary files, and its clients choose how much they send and ask for at once. So when
 * memory is short, it reads more slowly: from its clients (serve/connection_intake.c), and from the nodes. A process
 * that has set no budget always has room.
 */
#ifndef BACKEND_BUFFER_BUDGET_H
#define BACKEND_BUFFER_BUDGET_H

#include "common/bytes.h"

/* What one connection or exchange counts for. All zero is nothing. */
typedef struct BufferCharge {
	/* The bytes of its answers that have come and are not sent yet. */
	size_t bytes;
	/* True if more of them would come, but its client does not read. */
	bool is_stuck;
} BufferCharge;

/* Derives the budget from the process's memory limit. */
void buffer_budget_start(void);
bool buffer_budget_is_set(void);
/* Returns the bytes that the large requests of all clients may take together. */
size_t buffer_budget_for_requests(void);
/* Replaces a charge. */
void buffer_budget_charge(BufferCharge *charge, BufferCharge now);
/* Frees an empty buffer if it is large, because the budget does not count its pages. */
void buffer_budget_shrink(Buf *empty);
/* Returns true if answers may be held back until they are whole, and if clients may have long queues. */
bool buffer_budget_has_room(void);
/* Returns true if no further answer may be received, until the clients that do not read have read or are closed. */
bool buffer_budget_is_exhausted(void);

#endif
