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
	/* The options of the watch. options.pieces points into the array `pieces` below. */
	WatchOptions options;
	bool stream;
	/*
	 * The request's timeout as it was sent, where 0 means the default, and a stream's interval between pages without
	 * news.
	 */
	uint32_t deadline_ms, progress_ms;
	/* The watched ranges. Their keys point into the payload. */
	ARRAY_OF(FeedRange) ranges;
	ARRAY_OF(CursorPiece) pieces;
} WatchRequest;

/*
 * Decodes the payload of WATCH. Returns BAD_REQUEST if it is malformed, BATCH_TOO_LARGE for too many ranges or pieces,
 * or OUT_OF_MEMORY. Call watch_request_free() afterwards, also after a failure.
 */
KV_CHECK Status watch_request_decode(Slice payload, WatchRequest *q);
void watch_request_free(WatchRequest *q);

#endif
