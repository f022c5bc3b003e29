/*
 * watch.h - what the files of a watch share. The wire format is in doc/dev/protocol-watch.md.
 *
 * A *watch* gives a program each change of some keys once, also across lost connections and moves between shards. Each
 * shard sends *pages* of changes, and counts versions by itself. So the *cursor*, from which the watch resumes, has a
 * version for each *piece* of the range. The bounds of pieces are sort keys, as in the shard map.
 *
 *	watch.c          the calls of kv.h: pages become whole changes
 *	watch_streams.c  which shards are asked, and the wait for their pages
 *	watch_connection.c     one stream: the connection to one shard, and what its failures mean
 *	watch_cursor.c   the pieces of the cursor, and which shard is asked for each     pure
 *	watch_page.c     the bytes of a page                                             pure
 */
#ifndef LIBKV_WATCH_H
#define LIBKV_WATCH_H

#include "common/shard_map.h"
#include "libkv_internal.h"
#include "port/net_group.h"

/*
 * A watch's cursor divides the watched keys into ranges, each with a version of its own. This is the maximum length, in
 * bytes, of a sort key at which such a range begins or ends.
 */
#define WATCH_SORT_KEY_MAX 64

/* ---- watch_page.c. Slices point into the payload. */

typedef struct Page {
	uint64_t cursor, time_ms;
	uint8_t flags;
	uint32_t changes_left, piece_count;
	Reader changes;
	Slice pieces;
} Page;

typedef struct PageChange {
	uint64_t revision, time_ms;
	Slice items;
} PageChange;

typedef struct PagePiece {
	uint64_t version, move;
	uint16_t shard;
	/* The state of the piece, a ProtoPieceState. */
	uint8_t state;
	/* The sort keys that bound the piece. An empty `end` means that there is no upper bound. */
	Slice start, end;
} PagePiece;

/*
 * Parse a page of a watch. Returns PROTOCOL if it is malformed. All lengths are checked here, so that
 * page_take_change() and page_take_piece() cannot fail.
 */
KV_CHECK Status page_parse(Slice payload, Page *out);
/* Take the next change off a parsed page. REQUIRES p->changes_left > 0. */
PageChange page_take_change(Page *p);
/* Read the next piece of a parsed page. `r` is a reader of Page.pieces. */
PagePiece page_take_piece(Reader *r);
/*
 * Decode the items of a change into out->count and out->events, which then point into `items` and `memory`. Returns
 * PROTOCOL if the items are malformed, or OUT_OF_MEMORY.
 */
KV_CHECK Status page_decode_events(Slice items, Buf *memory, kv_change *out);

/* ---- watch_cursor.c */

/* One part of a watch's cursor. It covers the sort keys from `start` up to the next piece's start. */
typedef struct Piece {
	/* The version from which the watch resumes for these keys, or 0 if it is not known yet. */
	uint64_t version;
	/* The number of the newest move between shards that is known to concern the piece. */
	uint64_t move;
	/* The last move that a shard has reported as later than `version`, or 0 if there is none. */
	uint64_t earlier;
	/* The shard that is asked for the piece, or 0 if there is no shard map. */
	uint16_t shard;
	/* The initial listing of the piece's keys has not been delivered yet. */
	bool owes_initial;
	/* The piece was handed on to `shard`, or that shard has had it before. */
	bool expected;
	/* `shard` does not have the piece, and has named no better shard. */
	bool lost;
	/* `shard` needs a new request. streams_plan() clears this flag. */
	bool reassigned;
	uint8_t start_len, start[WATCH_SORT_KEY_MAX];
} Piece;

/*
 * The position of a watch, as an array of Piece. The first piece starts at the lowest sort key. All other starts lie
 * between `low` and `high`, so each piece contains watched keys.
 */
typedef struct Cursor {
	ARRAY_OF(Piece) pieces;
	/* The bounds of the watched sort keys. An empty `high` means that there is no upper bound. */
	Buf low, high;
	/* If the cursor was given as a single version, this is that version. Otherwise it is 0. */
	uint64_t bare;
	/* The shard that has served the version `bare`, or 0 if none has yet. */
	uint16_t bare_shard;
} Cursor;

static inline Piece *
cursor_pieces(const Cursor *c, size_t *n)
{
	*n = ARRAY_COUNT(c->pieces);
	return c->pieces.items;
}

/*
 * Does the piece still lack a version or its initial keys? A shard serves such a piece only if it owns the piece when
 * the request arrives.
 */
static inline bool
piece_is_new(const Piece *p)
{
	return p->version == 0 || p->owes_initial;
}

/*
 * Parse the text of a cursor, where NULL or "" means now. Returns USAGE if it is malformed. Call cursor_free()
 * afterwards, also after a failure.
 */
KV_CHECK Status cursor_parse(Cursor *c, const char *text, bool initial);
void cursor_free(Cursor *c);
/* Replace `out` by the cursor's text and a NUL. The text is empty while piece_is_new() holds for any piece. */
KV_CHECK Status cursor_format(const Cursor *c, Buf *out);
/* Returns the first piece that lacks a version or its initial keys, or NULL if there is none. */
const Piece *cursor_first_new(const Cursor *c);
/*
 * Append the cursor's pieces to a WATCH request, and set *count. If one version covers all keys, nothing is appended,
 * *count is 0, and *version has it. Returns OUT_OF_RANGE if there are too many pieces.
 */
KV_CHECK Status cursor_encode(const Cursor *c, Buf *out, uint32_t *count, uint64_t *version);
/*
 * Set the cursor's bounds from the watched keys, once it is known whether keys are hashed. Pieces outside are dropped.
 */
KV_CHECK Status cursor_set_bounds(Cursor *c, Placement placement, const Range *keys);
/*
 * Use the shard map to choose a shard for each piece that is lost, or whose shard is not in the map. A piece that knows
 * of a newer move than the map keeps its shard.
 */
KV_CHECK Status cursor_assign(Cursor *c, const ShardMap *map);
/*
 * Check a page before it is delivered. Returns CROSS_SHARD if the cursor was a single version, and a second shard now
 * takes that version for one of its own.
 */
KV_CHECK Status cursor_check_page(Cursor *c, uint16_t shard, const Page *page);
/* Advance the cursor after the changes of this shard's page below the version `bound` have been delivered. */
KV_CHECK Status cursor_advance(Cursor *c, uint16_t shard, const Page *page, uint64_t bound);
/*
 * Advance the cursor after a whole page has been delivered. *advanced is set if a version has risen, or initial keys
 * are complete. Returns SNAPSHOT_GONE if no shard has the changes from a piece's version on.
 */
KV_CHECK Status cursor_finish_page(Cursor *c, uint16_t shard, const Page *page, bool *advanced);

/* ---- watch_connection.c */

typedef struct Stream {
	/* The shard that this stream asks, or 0 if the server has no shard map. */
	uint16_t shard;
	/* The handle for the shard's nodes, or NULL while their addresses are unknown. For shard 0, it is kv_watch.seed. */
	kv_client *client;
	bool knows_cluster;
	uint8_t cluster_id[16];
	/* The id of the WATCH request whose pages are accepted, or 0 if a new request is needed. */
	uint32_t request;
	/* The number of WATCH requests that the stream has sent. */
	uint64_t requests;
	uint64_t heard_ns;
	/* The stream is not given up as silent before this monotonic time. */
	uint64_t spared_ns;

	/* The items received so far of a change that spans several pages. */
	Buf fragments;
	bool unfinished;
	/* The unfinished change is the initial listing of keys, which only a page of that listing can end. */
	bool initial;
	/* The revision and the time of the unfinished change. */
	uint64_t revision, time_ms;

	/*
	 * The monotonic time since which no node serves the stream, or at which that was last reported to the program. It
	 * is 0 while a node serves it.
	 */
	uint64_t down_ns;
	/* No new connection or request is tried before this monotonic time. */
	uint64_t retry_ns;
	int pause_ms;
	/* The stream's last failure. */
	Status failure;
	char failure_text[STATUS_DETAIL_MAX];
	/*
	 * A bit for each host that cannot serve this cursor, though another host might. It is cleared when the cursor
	 * advances.
	 */
	uint32_t refused_hosts;
	uint64_t refused_ns;
	Status refusal;
	char refusal_text[STATUS_DETAIL_MAX];
} Stream;

/* From its next connection on, the handle asks the nodes of this shard. */
KV_CHECK Status watch_set_hosts(kv_client *c, const ShardInfo *shard);
/*
 * Open the handle for the stream's shard, or update its addresses. Returns CANNOT_CONNECT if the map lacks the shard.
 */
KV_CHECK Status stream_locate(Stream *s, const kv_client *seed);
/* Connect the stream if necessary, trying each host once. Returns FOREIGN if the host belongs to another cluster. */
KV_CHECK Status stream_connect(Stream *s);
/* Sends WATCH with this payload. */
KV_CHECK Status stream_request(Stream *s, Slice payload);
/* From now on the pages of the last request are dropped. */
void stream_forget_request(Stream *s);
void stream_disconnect(Stream *s);
/*
 * Take the next page that has arrived, and set *have if there is one. The page is valid until the stream receives again
 * or disconnects.
 */
KV_CHECK Status stream_take_page(Stream *s, Page *page, bool *have);
void stream_advanced(Stream *s);
/* Disconnect the stream after the failure `st`. Returns ST_OK if it will try again. Any other status ends the watch. */
KV_CHECK Status stream_failed(Stream *s, Status st);
void stream_free(Stream *s);

/* ---- watch_streams.c */

struct kv_watch {
	/* A handle for the program's own hosts, which also has the shard map. Without a map, it carries the only stream. */
	kv_client *seed;
	Range keys;
	/* A bit for each database in which `keys` is watched. */
	uint16_t databases;
	/* Only the key keys.start is watched. */
	bool single;
	/* These are sent in each WATCH request. */
	uint32_t flags, progress_ms, page_bytes;
	Cursor cursor;
	/* One stream for each shard. A stream that is no longer needed stays, so that its cluster's id is remembered. */
	ARRAY_OF(Stream) streams;
	/* A counter by which the streams are served in rotation. */
	size_t rotation;
	/* The monotonic time at which the shard map is to be read again, or 0 if it need not be. */
	uint64_t map_ns;
	unsigned map_tries;

	/* The stream whose page is being delivered, or NULL. */
	Stream *current;
	Page page;
	/* The changes of the current page below this version have been delivered. It is 0 if none has been. */
	uint64_t delivered;
	kv_change change;
	/* The memory to which `change` points: its events, and its items if they came in several pages. */
	Buf events, joined;

	Buf request, cursor_text;
	NetGroup group;
	/* The descriptor of kv_watch_fd() has been made readable, and stays so until it is armed again. */
	bool group_readable;
	Status ended;
	char ended_text[STATUS_DETAIL_MAX];
};

/* Give each piece of the cursor a stream, and drop the requests that are out of date. */
KV_CHECK Status streams_plan(kv_watch *w);
/* Handles a stream's failure as stream_failed() does, and also has the shard map read again soon. */
KV_CHECK Status streams_fail(kv_watch *w, Stream *s, Status st);
/*
 * Wait until a stream has a page (w->current), the deadline passes, or a signal comes. *polled is set once the sockets
 * have been polled, which happens at least once before giving up.
 */
KV_CHECK Status streams_await_page(kv_watch *w, uint64_t deadline_ns, bool *polled);
/*
 * Returns a stream that no node has served for the handle's timeout, or NULL. With NULL, *due_ns is the earliest time
 * at which there may be one.
 */
Stream *streams_unserved(const kv_watch *w, uint64_t *due_ns);
/* Returns the failure that keeps the watch from beginning. */
KV_CHECK Status streams_why_unserved(const kv_watch *w);
/* Makes kv_watch_fd() readable at once, or else when there is work. */
void streams_arm_group(kv_watch *w, bool at_once);
void streams_free(kv_watch *w);

#endif
