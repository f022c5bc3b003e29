/*
 * revert_span.h - finds the keys on which the next step of a revert works.
 *
 * A *revert* ("kvctl restore --at") sets a range of keys back to their old versions (backend/revert.h). The range may
 * be large and lie on several shards, each of which has only its own old versions. So the client asks for one bounded
 * step at a time, with a cursor. The step's *span* reaches from the cursor to where the wanted range or this shard's
 * part of it ends. The cursor is a sort key: a position in the order in which keys are stored.
 */
#ifndef BACKEND_REVERT_SPAN_H
#define BACKEND_REVERT_SPAN_H

#include "backend/revert.h"

typedef struct RevertSpan {
	/* The bounds of the span, as internal keys. */
	Buf first, last;
	/* The keys within the span that are to be reverted. */
	KeyRange range;
	/* No key that is to be reverted comes after this span. */
	bool is_last;
} RevertSpan;

/* Sets Revert.next to the first cursor, or leaves it unchanged if the range is empty. */
KV_CHECK Status revert_first_cursor(Revert *r);
/* Sets Revert.next to a cursor for the sort key `sort_key`. */
KV_CHECK Status revert_set_cursor(Revert *r, Slice sort_key);
/*
 * Finds the span for the revert's next step. Returns WRONG_SHARD if another shard has the cursor's key. Returns
 * BAD_REQUEST if the cursor is invalid, or if one version would have to serve several shards. REQUIRES an open read of
 * the present.
 */
KV_CHECK Status revert_span_find(Client *c, const Revert *r, RevertSpan *span);
/*
 * Returns SNAPSHOT_GONE if keys of the span have moved since the past snapshot, or if Revert.at is a version before the
 * first log position. With Revert.shard, no wanted key may have left this shard. REQUIRES that the read of the past is
 * open.
 */
KV_CHECK Status revert_span_check(Client *c, const Revert *r, const RevertSpan *span);
void revert_span_free(RevertSpan *span);

#endif
