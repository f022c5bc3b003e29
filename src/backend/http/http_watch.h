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
	HttpScan range; /* comes first. Of it the bounds, keys_only and readable are used */
	Slice key;      /* as it was sent; data NULL: a range is watched */
	uint64_t from;  /* 0: now */
	bool previous, initial, expand, no_expiry;
	bool one_page;
	uint64_t wait_ms, progress_ms;
} HttpWatch;

/* Understand the request. BAD_REQUEST, KEY_TOO_LARGE. Whatever comes of it, call http_scan_free() for its range. */
KV_CHECK Status http_watch_parse(const HttpHead *h, HttpWatch *q);

/* ---- http_changes.c. Pure */

/* Writes one message for each change: a line of JSON, alone or as a Server-Sent Event. */
typedef struct ChangeWriter {
	Buf *out;
	bool event_stream, keys_only;
	bool owes_initial; /* the initial change is not whole yet, so no cursor may be given */
	bool open;         /* a message is begun, and has `events` so far */
	uint32_t events;
	bool unfinished;         /* the last change has had no cursor yet */
	uint64_t revision, time; /* of the last change */
} ChangeWriter;

/* EventVisit, with a ChangeWriter. */
KV_CHECK Status http_put_event(void *writer, const Event *e);
/* After each page. If the page has nothing to say, it gives a message only with `progress`. */
KV_CHECK Status http_end_page(ChangeWriter *w, const FeedPage *page, bool progress);

#endif
