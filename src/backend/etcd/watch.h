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

/* The most watchers that one connection may have. */
#define WATCHERS_MAX 65536
/* The most bytes that the keys of one connection's watchers may have together. */
#define WATCHERS_BYTES_MAX ((size_t) 16 << 20)
#define NO_WATCH_ID (-1)

typedef struct Pass Pass;

typedef struct Watcher {
	int64_t id;
	Keys keys;
	/* The watcher wants the changes from this revision on, except those that its pass has already sent. */
	uint64_t next;
	/* No write that has an event for this watcher begins before this revision. */
	uint64_t earliest;
	/* The changes from this revision on happened after the watcher was created. */
	uint64_t live;
	bool prev_kv, no_put, no_delete, fragment, progress_notify;
	/* The watcher has had no events since the last periodic progress notification. */
	bool quiet;
	Pass *pass;
	/* The neighbours in the list of the watchers that share `pass`. */
	struct Watcher *before, *after;
	/* The memory to which `keys` points. */
	uint8_t bytes[];
} Watcher;

struct Pass {
	/* The next pass of the same stream. */
	Pass *after;
	Watch *watch;
	/* The FEED_ flags with which the pass reads the log. */
	unsigned flags;
	/* The pass has more to read without waiting. */
	bool behind;
	/* All watchers of the pass have been sent the changes below this revision. */
	uint64_t sent;
	/* `events` has the complete changes below this revision. A part of the next change may follow them. */
	uint64_t cursor;
	/* The pass has read nothing from this revision on, so a watcher that starts here or later may join it. */
	uint64_t passed;
	/* PassEvent.revision and PassEvent.shown of the last event that the pass has read. */
	uint64_t last_write, last_shown;
	Watcher *first, *last;
	/* The next watcher to be sent the events below `cursor`, or NULL if all have them. */
	Watcher *sending;
	ARRAY_OF(struct PassEvent) events;
	/* The keys and the encoded fields of `events`. */
	Buf bytes;
};

typedef struct WatchState {
	/* The watchers of the stream, by their id. */
	KeyTable watchers;
	int64_t next_id;
	Pass *passes;
	bool had_watchers;
	/* The number of watchers that have progress_notify. */
	uint32_t notified;
	/* The monotonic time at which the next periodic progress notification is due. */
	uint64_t notify_ns;
	/*
	 * The point for which progress is being prepared. The passes read no further, and progress is sent once all have
	 * sent everything below target.applied. That is 0 while no progress is under way.
	 */
	HistoryNow target;
	/* The client has asked for the progress of the whole stream, and waits for it. */
	bool asked;
	/* `target` is for the periodic progress notification. */
	bool notifies;
	/* If this is not 0, requested progress waits until this position is applied, because a watcher starts there. */
	Lsn awaited;
} WatchState;

/* ---- watch_pass.c */

/*
 * Add a watcher to a suitable pass over the log, or open a new one. It fails as watch_open() and watch_add() do.
 * REQUIRES that no read is open.
 */
KV_CHECK Status pass_join(WatchState *s, Watcher *w);
/*
 * Remove a watcher from its pass, and set w->next to the first revision that it still lacks. An empty pass stays until
 * passes_tidy().
 */
void pass_leave(Watcher *w);
/* Returns the revision up to which the watcher has been sent all its events. */
uint64_t pass_delivered(const Watcher *w);
/*
 * Send the events that the pass has read, after reading one more page if none are waiting. *failed is set if a failure
 * came from reading the page.
 */
KV_CHECK Status pass_advance(Call *call, const WatchState *s, Pass *p, bool *failed);
/* Merge the passes that have caught up, and free the empty ones. REQUIRES that no read is open. */
KV_CHECK Status passes_tidy(WatchState *s);

#endif
