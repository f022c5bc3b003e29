/*
 * http_watch.h - what a request for /v1/watch asks for, and the text of its changes.
 *
 * A *watch* sends an HTTP client the changes of a key or a range, which it reads from the log in bounded *pages*.
 * Messages carry a *cursor*, from which the client can resume. A *change* is one atomic write, with an *event* for each
 * key. It may span pages, and a client that resumed in its middle would lose events. So the ChangeWriter keeps state
 * between pages, and gives a cursor only at the end of a change. The *initial* change lists the keys as they are.
 */
#ifndef BACKEND_HTTP_WATCH_H
#define BACKEND_HTTP_WATCH_H

#include "backend/watch.h"
#include "http_scan.h"

/* ---- http_watch_parse.c */

typedef struct HttpWatch {
	/*
	 * This has to be the first member, because the callbacks of options cast to it. It has the watched range, and the
	 * options keys_only and readable.
	 */
	HttpScan range;
	/* The option key=, not decoded. Its data is NULL if a range is watched. */
	Slice key;
	/* The cursor at which the watch begins, or 0 to begin now. */
	uint64_t from;
	bool previous, initial, expand, no_expiry;
	bool one_page;
	uint64_t wait_ms, progress_ms;
} HttpWatch;

/*
 * Parse a request for /v1/watch. Returns BAD_REQUEST for an invalid option, and KEY_TOO_LARGE if a key is too long.
 * Call http_scan_free() for q->range afterwards, also after a failure.
 */
KV_CHECK Status http_watch_parse(const HttpHead *h, HttpWatch *q);

/* ---- http_changes.c. Pure */

/* Writes one message for each change: a line of JSON, alone or as a Server-Sent Event. */
typedef struct ChangeWriter {
	Buf *out;
	bool event_stream, keys_only;
	/* The initial listing of the keys is not complete yet, so the client must not get a cursor. */
	bool owes_initial;
	/* A message has been begun and not closed. `events` counts its events. */
	bool open;
	uint32_t events;
	/* No cursor has been sent yet for the latest change. */
	bool unfinished;
	/* The revision of the latest change, and its wall time in ms. */
	uint64_t revision, time;
} ChangeWriter;

/* An EventVisit that appends one event to the current message. `writer` is a ChangeWriter. */
KV_CHECK Status http_put_event(void *writer, const Event *e);
/* Close the current message after a page of changes. A page without news gives a message only if `progress` is set. */
KV_CHECK Status http_end_page(ChangeWriter *w, const FeedPage *page, bool progress);

#endif
