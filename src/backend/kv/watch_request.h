/*
 * watch_request.h - the payload of WATCH (doc/dev/protocol-watch.md).
 *
 * With this command of the binary protocol, a client follows the changes of ranges of keys, as a stream or one page at
 * a time. Shards have separate logs, so the cursor from which it resumes has a version for each *piece* of the key
 * space. Keys are not copied, so the payload has to outlive the decoded request.
 */
#ifndef BACKEND_KV_WATCH_REQUEST_H
#define BACKEND_KV_WATCH_REQUEST_H

#include "backend/watch.h"

typedef struct WatchRequest {
	WatchOptions options; /* its pieces are in `pieces` */
	bool stream;
	uint32_t deadline_ms, progress_ms; /* the deadline as it was sent */
	ARRAY_OF(FeedRange) ranges;        /* they point into the payload */
	ARRAY_OF(CursorPiece) pieces;
} WatchRequest;

/* BAD_REQUEST, BATCH_TOO_LARGE, OUT_OF_MEMORY. Free it in any case. */
KV_CHECK Status watch_request_decode(Slice payload, WatchRequest *q);
void watch_request_free(WatchRequest *q);

#endif
