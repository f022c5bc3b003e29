/*
 * revert_span.h - where a step of op_revert() works: its cursor, and the keys from there on that this shard has.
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
