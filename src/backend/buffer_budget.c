/*
 * buffer_budget.c - adds up the answers that wait in a gateway (backend/buffer_budget.h).
 */
#include "backend/buffer_budget.h"

#include "backend/shared_bytes.h"
#include "common/config_memory.h"
#include "common/integer.h"

/*
 * The budget is this fraction of the memory. Answers may take twice the budget. Requests get half of it, because each
 * is copied twice on its way. The rest is for the connections themselves, and for what malloc() keeps.
 */
#define MEMORY_PART 8
#define KEPT_BYTES 65536

static struct {
	/* The budget in bytes, or 0 if there is none. */
	size_t bytes;
	size_t charged_bytes, stuck_clients;
} budget;

void
buffer_budget_start(void)
{
	budget.bytes = min_u64(config_memory_for_commands(0, 0), SIZE_MAX) / MEMORY_PART;
}

bool
buffer_budget_is_set(void)
{
	return budget.bytes != 0;
}

size_t
buffer_budget_for_requests(void)
{
	return budget.bytes / 2;
}

void
buffer_budget_charge(BufferCharge *charge, BufferCharge now)
{
	budget.charged_bytes = budget.charged_bytes - charge->bytes + now.bytes;
	budget.stuck_clients = budget.stuck_clients - charge->is_stuck + now.is_stuck;
	*charge = now;
}

void
buffer_budget_shrink(Buf *empty)
{
	if (budget.bytes != 0 && empty->cap > KEPT_BYTES)
		buf_free(empty);
}

bool
buffer_budget_has_room(void)
{
	return budget.bytes == 0 || budget.charged_bytes + shared_bytes_total() <= budget.bytes;
}

bool
buffer_budget_is_exhausted(void)
{
	return budget.bytes != 0 && budget.stuck_clients > 0 &&
		   budget.charged_bytes + shared_bytes_total() > 2 * budget.bytes;
}
