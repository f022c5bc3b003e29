/*
 * watch.h - a client follows the changes of some keys or channels. All protocols use this.
 *
 * Changes are read from the node's stored history, a bounded *page* at a time. Each page ends with a *cursor*, a
 * position in the replicated log. So a client reads at its own pace, and can resume at another node.
 *
 *   watch_open(&o, &w); watch_add(w, &range) ...;
 *   for (;;) {
 *       watch_read(c, w, put_event, arg, &page);      put_event() appends to Client.out
 *       end the page; send it if page.news is set, or if progress is due
 *       watch_wait(c, w, deadline_ns, true, &woken);  it does not sleep while page.more is set
 *   }
 *   watch_close(w);                                   on errors, too
 *
 * A protocol that serves other requests meanwhile calls watch_read() from Protocol.put_due(), and sleeps by itself
 * (backend/sleep.h). A backend may have several watches.
 *
 * A watch runs on the node that its client has asked, leader or follower. It is never forwarded. It delivers each
 * committed change from its cursor on, once and in order, or it fails. After a failure only watch_floor() and
 * watch_close() are allowed; the client resumes from the cursor of the last page. Events that were given to the
 * visitor by a call that fails are to be taken back.
 */
#ifndef BACKEND_WATCH_H
#define BACKEND_WATCH_H

#include "backend/client.h"
#include "storage/changes.h"

typedef struct Watch Watch;

/* What happens where keys are divided among shards. Channels are in every shard. */
typedef enum WatchShards {
	/*
	 * All watched keys must be on this shard, or the watch fails with WRONG_SHARD (op_wrong_shard()) or CROSS_SHARD.
	 * When the keys move away, one page has FeedPage.moved and the cursor for the next shard, and the next call fails
	 * that way.
	 */
	WATCH_WHOLE = FEED_WHOLE,
	/* The client follows FeedPage.pieces from shard to shard (doc/dev/protocol.md). */
	WATCH_PIECES = FEED_PIECES,
	/* The watch covers the keys that this shard has at each moment. FeedPage.moved says that this set has changed. */
	WATCH_OWN = FEED_OWN
} WatchShards;

/* How a watch checks permissions. In each case it checks them again before the first page after users have changed. */
typedef enum WatchPermissions {
	/* The client must be allowed to read all ranges. */
	WATCH_ALL_OR_DENIED,
	/* Events that the client may not read are left out, and range events are cut. */
	WATCH_ALLOWED_ONLY,
	/* The visitor checks each event with permissions_key(); the permissions are up to date there. */
	WATCH_UNCHECKED
} WatchPermissions;

typedef struct WatchOptions {
	/* The options of the watch's feed, as FEED_* bits. */
	unsigned flags;
	/* The cursor at which the watch begins. With 0, it begins at what this node has applied now. */
	uint64_t cursor;
	/* With WATCH_PIECES, these pieces replace `cursor`. The watch copies them. */
	const CursorPiece *pieces;
	uint32_t npieces;
	/*
	 * The approximate size of a page's keys and values, or 0 for PROTO_PAGE_DEFAULT. A larger event gets a page of its
	 * own.
	 */
	size_t page_bytes;
	WatchShards shards;
	WatchPermissions permissions;
	/* A leader waits for a cursor that it has not reached, as a follower does, instead of returning BAD_REQUEST. */
	bool future;
	/* If this is not 0, the watch needs only the changes from this version on (FeedOptions.needed). */
	uint64_t needed;
} WatchOptions;

/*
 * Opens a watch without ranges. Returns BUSY if the cluster does not keep history yet, BAD_REQUEST for invalid options,
 * or OUT_OF_MEMORY. REQUIRES that no read is open.
 */
KV_CHECK Status watch_open(const WatchOptions *o, Watch **out);
/* Frees a watch. `w` may be NULL. Protocol.end() has to close all watches of its client. */
void watch_close(Watch *w);

/*
 * Add a range, at any time but inside a visitor; its bytes are copied. After the first page, a range begins at
 * FeedRange.from, or with 0 at what this node has applied now; it never begins below the last page's cursor. Ranges are
 * counted: one that was added twice stays until it is removed twice.
 * Returns BAD_REQUEST or KEY_TOO_LARGE for an invalid range, BATCH_TOO_LARGE beyond FEED_RANGES_MAX ranges, and DENIED
 * or LOGIN_NEEDED if the client lacks the permission.
 */
KV_CHECK Status watch_add(Watch *w, const FeedRange *r);
/*
 * Removes a range that watch_add() has added. FeedRange.from is not compared. Does nothing if there is no such range.
 */
void watch_remove(Watch *w, const FeedRange *r);

/*
 * Reads one page, without sleeping: at most page_bytes, or 50 ms of work. It ends the open read first, and waiting
 * writes must have been committed. `visit` runs under a pin, so it must not send, wait or read the store.
 *
 * Returns SNAPSHOT_GONE if the cursor is too old, and BAD_REQUEST if it is in the future. Returns DENIED or
 * LOGIN_NEEDED if the client lacks the permission, and WRONG_SHARD, CROSS_SHARD or STARTING if this shard does not
 * serve the keys. Returns NOT_LEADER if this node has had no leader for three election timeouts.
 */
KV_CHECK Status watch_read(Client *c, Watch *w, EventVisit visit, void *arg, FeedPage *page);
/*
 * A barrier: the next pages, up to the first one without FeedPage.more, have all changes that this node has applied.
 * Otherwise a page may end a moment earlier, where the notifier stands.
 */
void watch_catch_up(Watch *w);
/* Like watch_catch_up() for one page, which has no change at or after `position`, a value of kvstore_applied(). */
void watch_catch_up_to(Watch *w, uint64_t position);
/*
 * The caller will not read for a while, but the backend sleeps for other reasons. Until the next page, the expiry of a
 * watched key does not end these sleeps.
 */
void watch_suspend(Watch *w);
/*
 * Send Client.out. Then sleep until there may be something to read, the deadline passes, or, with until_input, the
 * client sends more. *woken and failures are those of client_sleep().
 */
KV_CHECK Status watch_wait(Client *c, Watch *w, uint64_t deadline_ns, bool until_input, unsigned *woken);
/* Like watch_wait(), for a request that parks instead of sleeping. Returns PARKED. */
Status watch_park(Client *c, const Watch *w, uint64_t deadline_ns);

/* Returns the lowest cursor that this node serves, which a client needs after SNAPSHOT_GONE. */
uint64_t watch_floor(void);

#endif
