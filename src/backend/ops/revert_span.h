/*
 * revert_span.h - finds the keys on which the next step of a revert works.
 *
 * A *revert* ("kvctl restore --at") sets a range of keys back to their old versions (backend/revert.h). The range may
 * be large and lie on several shards, each of which has only its own old versions. So the client asks for one bounded
 * step at a time, with a cursor. The step's *span* reaches from the cursor to where the wanted range or this shard's
 * part of it ends. A *place* is a position in the order in which keys are stored.
 */
#ifndef BACKEND_REVERT_SPAN_H
#define BACKEND_REVERT_SPAN_H

#include "backend/revert.h"

typedef struct RevertSpan {
	Buf first, last; /* internal keys */
	KeyRange range;  /* the wanted keys among these */
	bool is_last;    /* no wanted key comes after it */
} RevertSpan;

/* Sets Revert.next to the first cursor. */
KV_CHECK Status revert_first_cursor(Revert *r);
/* Sets it to this place. */
KV_CHECK Status revert_set_cursor(Revert *r, Slice place);
/* Within a read of now. WRONG_SHARD; BAD_REQUEST: the cursor is none, or a version has to serve several shards. */
KV_CHECK Status revert_span_find(Client *c, const Revert *r, RevertSpan *span);
/* Within the read of the past. SNAPSHOT_GONE: wanted keys have moved since then. */
KV_CHECK Status revert_span_check(Client *c, const Revert *r, const RevertSpan *span);
void revert_span_free(RevertSpan *span);

#endif
