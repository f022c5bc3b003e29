/*
 * trace.c - makes and passes on the ids of requests (backend/trace.h). A backend.
 *
 * A forwarded request may appear in the slow logs of several nodes. It carries one id and a count of its hops, so that
 * an operator can match those entries. An id is only made when a request is forwarded or logged.
 */
#include "backend/trace.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/coding.h"
#include "common/hash.h"
#include "port/clock.h"

#define KEEP_NS (500 * MS_NS)

/* Gives the trace a new id. An id only has to differ from the others in the logs. It is no secret. */
static void
make_id(Trace *t, uint64_t now_ns)
{
	t->id = hash_mix(now_ns ^ hash_mix((uintptr_t) t)) | 1;
	t->made_ns = now_ns;
}

void
trace_use(Trace *t)
{
	if (t->id == 0)
		make_id(t, clock_mono_ns());
	t->is_used = true;
}

void
trace_record_node(Trace *t, const char *address)
{
	size_t len = strnlen(address, sizeof t->to - 1);

	memcpy(t->to, address, len);
	t->to[len] = '\0';
}

void
trace_forward(Trace *t, const char *address, uint8_t out[TRACE_BYTES])
{
	if (t->id == 0 ||
		(t->hop == 0 && !t->is_used && t->to[0] == '\0' && clock_mono_ns() > t->made_ns + KEEP_NS))
		make_id(t, clock_mono_ns());
	trace_record_node(t, address);
	put_u64(out, t->id);
	out[8] = (uint8_t) (t->hop + (t->hop < UINT8_MAX));
}

void
trace_take(Trace *t, Slice told)
{
	t->id = told.len >= TRACE_BYTES ? get_u64(told.data) : 0;
	t->hop = told.len >= TRACE_BYTES ? told.data[8] : 0;
	t->to[0] = '\0';
}

const char *
trace_text(uint64_t id, char out[TRACE_TEXT])
{
	snprintf(out, TRACE_TEXT, "%016" PRIx64, id);
	return out;
}
