/*
 * watch.h - one Watch stream: its watchers, and the passes over the log that they share.
 *
 * A client of etcd's API has many *watchers* on one stream, each for the changes of a key or a range. The log should
 * not be read once for each, so one reader, a *pass*, serves several.
 *
 * Watchers that have caught up share one pass, or two if only some want previous keys. A watcher that begins in the
 * past has a pass of its own until it has caught up. watch.c answers the requests, and watch_pass.c reads and sends
 * events.
 */
#ifndef BACKEND_ETCD_WATCH_H
#define BACKEND_ETCD_WATCH_H

#include "backend/watch.h"
#include "common/key_table.h"
#include "etcd_internal.h"

#define WATCHERS_MAX 65536                     /* of one connection */
#define WATCHERS_BYTES_MAX ((size_t) 16 << 20) /* of their keys */
#define NO_WATCH_ID (-1)

typedef struct Pass Pass;

typedef struct Watcher {
	int64_t id;
	Keys keys;
	uint64_t next;     /* it wants the changes from here on, as far as its pass has not sent them */
	uint64_t earliest; /* no write that has an event for it begins before this revision */
	uint64_t live;     /* changes from here on came after its creation */
	bool prev_kv, no_put, no_delete, fragment, progress_notify;
	bool quiet; /* it has had no events since the last periodic progress */
	Pass *pass;
	struct Watcher *before, *after; /* in its pass */
	uint8_t bytes[];                /* of `keys` */
} Watcher;

struct Pass {
	Pass *after; /* in the stream */
	Watch *watch;
	unsigned flags;  /* of its feed */
	bool behind;     /* it has more to read without waiting */
	uint64_t sent;   /* all its watchers have the changes below this cursor */
	uint64_t cursor; /* `events` has the whole changes below this one; a part of the next may follow */
	uint64_t passed; /* it has read nothing from here on, so a watcher may join there */
	uint64_t last_write, last_shown; /* PassEvent.revision and .shown of the last event that it has read */
	Watcher *first, *last;
	Watcher *sending; /* the next one to get the events below `cursor`; NULL: all have them */
	ARRAY_OF(struct PassEvent) events;
	Buf bytes; /* theirs */
};

typedef struct WatchState {
	KeyTable watchers; /* by id */
	int64_t next_id;
	Pass *passes;
	bool had_watchers;
	uint32_t notified;  /* watchers with progress_notify */
	uint64_t notify_ns; /* when they are due */
	/* Progress is told once all passes have sent everything below target.applied; they read no further. 0: none is. */
	HistoryNow target;
	bool asked;    /* the client waits for the progress of the whole stream */
	bool notifies; /* the target is the periodic one */
	Lsn awaited;   /* what was asked for waits until this is applied, because a watcher starts there */
} WatchState;

/* ---- watch_pass.c */

/* REQUIRES no read. Give a watcher a pass. It fails as watch_open() and watch_add() do. */
KV_CHECK Status pass_join(WatchState *s, Watcher *w);
/* Watcher.next is exact afterwards. An empty pass stays until passes_tidy(). */
void pass_leave(Watcher *w);
/* The revision up to which the watcher has all its events. */
uint64_t pass_delivered(const Watcher *w);
/* Send what was read; or else read one page, and send that. *failed: the status is that of watch_read(). */
KV_CHECK Status pass_advance(Call *call, const WatchState *s, Pass *p, bool *failed);
/* REQUIRES no read. Join the passes that have caught up, and free the empty ones. */
KV_CHECK Status passes_tidy(WatchState *s);

#endif
