/*
 * json_budget.c - counts the steps and the memory of one command on JSON documents (types/json_value.h). Pure.
 *
 * The limit of steps grows with the documents, so a path that reads each byte a few dozen times always passes. It does
 * not depend on time, so a command gets the same answer on a busy node.
 */
#include "types/json_value.h"

#include "common/integer.h"

#define STEPS_FREE ((uint64_t) 1 << 26)
#define STEPS_PER_BYTE 64
/* Below this size, a buffer grows without asking JsonBudget.check(). */
#define GROWTH_UNCHECKED ((size_t) 1 << 16)

uint64_t
json_steps_for(size_t bytes)
{
	return STEPS_FREE + (uint64_t) bytes * STEPS_PER_BYTE;
}

Status
json_budget_check(JsonBudget *b)
{
	uint64_t steps = b->steps - b->checked_steps;

	b->checked_steps = b->steps;
	if (b->steps_max != 0 && b->steps > b->steps_max)
		return status_fail(ST_BATCH_TOO_LARGE, "the path needs too much work on this document: use fewer of "
											   "'..', wildcards, unions and filters");
	return b->check != nullptr ? b->check(b, steps) : ST_OK;
}

Status
json_reserve(JsonBudget *b, Buf *buf, size_t more)
{
	size_t before = buf->cap, growth;
	Status st;

	if (more <= buf->cap - buf->len)
		return ST_OK;
	growth = (size_t) max_u64(before, more);
	b->memory += growth;
	st = growth >= GROWTH_UNCHECKED ? json_budget_check(b) : ST_OK;
	b->memory -= growth;
	if (st == ST_OK)
		st = buf_reserve(buf, more);
	b->memory += buf->cap - before;
	return st;
}

Status
json_append(JsonBudget *b, Buf *buf, Slice s)
{
	KV_TRY(json_reserve(b, buf, s.len));
	KV_TRY(buf_append_slice(buf, s));
	/* Copying is much quicker than reading. */
	return json_spend(b, 1 + s.len / 8);
}

void
json_release(JsonBudget *b, Buf *buf)
{
	b->memory -= (size_t) min_u64(b->memory, buf->cap);
	buf_free(buf);
}
