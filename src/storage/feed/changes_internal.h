/*
 * changes_internal.h - what the files of the feed share (storage/changes.h). All of it is private to one process.
 *
 * A *feed* turns the log into the events of one watcher, so writers need not record anything for it. The feed has to
 * know which keys are watched, when they expire, and which of them this shard delivers. A *span* is a range of keys,
 * and a *revision* is the version of a write.
 *
 * A *name* is a key as clients give it, after its keyspace byte. It equals the internal key unless keys are hashed.
 */
#ifndef STORAGE_CHANGES_INTERNAL_H
#define STORAGE_CHANGES_INTERNAL_H

#include "history/history_internal.h"
#include "storage/chain.h"
#include "storage/changes.h"

#define NO_POSITION UINT64_MAX

/* ---- changes_ranges.c: which keys are watched */

typedef struct Span {
	Slice start, end;
} Span;

typedef ARRAY_OF(Span) SpanArray;

/* The lists of key ranges that a WatchedSet derives. Each is sorted, and its spans neither overlap nor touch. */
typedef enum SpanKind {
	/* All watched ranges except single keys, as clients' keys after a keyspace byte. */
	SPANS_RANGES,
	/* The spans of SPANS_RANGES whose FeedRange.from the current revision has reached. */
	SPANS_ACTIVE,
	/* Everything that is watched, as internal keys. */
	SPANS_ALL,
	/* The watched single keys, as internal keys. */
	SPANS_SINGLES,
	/* What was added since the last scan for deadlines, as internal keys. */
	SPANS_UNWALKED,
	SPAN_KINDS
} SpanKind;

typedef struct Watched Watched;

typedef struct WatchedSet {
	/* A hash table of the watched ranges, with a chain in each bucket. */
	Watched **bucket;
	uint32_t buckets;
	/* The head of a list of all watched ranges, in the order of their arrival. */
	Watched *newest;
	uint32_t count, singles, without_index;
	uint64_t highest_from;
	/* The serial numbers of the newest range, and of the newest range whose deadlines are known. */
	uint64_t serial, walked_serial;
	/* An array of Span for each SpanKind. */
	SpanArray spans[SPAN_KINDS];
	bool valid[SPAN_KINDS];
	/* The list SPANS_ACTIVE is valid for the revisions in [active_from, active_until). */
	uint64_t active_from, active_until;
} WatchedSet;

/* Returns the client's key within an internal key, or the name of a channel. */
Slice changes_given_key(Slice internal);
/*
 * Sets *spans and *n to one of the sorted lists, which is valid until the set changes. SPANS_ACTIVE REQUIRES that
 * `revision` never falls, and the other kinds ignore it.
 */
KV_CHECK Status watched_spans(WatchedSet *set, SpanKind kind, uint64_t revision, const Span **spans,
							  size_t *n);
/* Returns the index of the first span that ends after the key made of `space` and `rest`, or `n` if there is none. */
size_t spans_find(const Span *spans, size_t n, uint8_t space, Slice rest);
/*
 * Sets *has to whether a watched range contains this internal key at this revision. Single keys do not count.
 * UINT64_MAX stands for any revision.
 */
KV_CHECK Status watched_by_range(WatchedSet *set, Slice key, uint64_t revision, bool *has);
/* Works like watched_by_range(), but watched single keys count, too. */
KV_CHECK Status watched_has(WatchedSet *set, Slice key, uint64_t revision, bool *has);
/* Sets *overlaps to whether anything between these internal keys is watched, as far as SPANS_ALL tells. */
KV_CHECK Status watched_overlaps(WatchedSet *set, Slice start, Slice end, bool *overlaps);
void watched_free(WatchedSet *set);

/* ---- changes_pieces.c: which of them this shard delivers */

typedef struct Piece {
	Cut start;
	/* The piece's cursor. It is 0 if the client has named none, and this shard does not deliver the piece. */
	uint64_t version;
	/* True if the piece's initial keys are still to be sent. */
	bool initial;
	/* True if the piece was new and on another shard at the first page, so that this feed never delivers it. */
	bool closed;
	bool watched;
	PieceState state;
	uint16_t shard;
	uint64_t move;
	/*
	 * For PIECE_HERE, the positions of the OWN record that brings the piece, or 0, and of the GONE record that takes it
	 * away, or NO_POSITION.
	 */
	Lsn own, gone;
	/* The log time at which the piece left the shard that it came from. */
	uint64_t own_time;
} Piece;

typedef struct Pieces {
	/* The pieces in key order. There is at least one. */
	ARRAY_OF(Piece) list;
	/* The OWN and GONE records below `known`, as far back as they matter. */
	ARRAY_OF(struct Handover) handovers;
	/* The snapshot as of which the pieces' states were found, or 0 if they were not found yet. */
	Lsn known;
	/* The value of WatchedSet.serial when the states were found. */
	uint64_t ranges_serial;
	bool sharded;
	/* The feed reads no record from this position on, because a piece has not arrived yet. */
	Lsn stop;
	ARRAY_OF(FeedPiece) reported;
	/* The feed's FeedOptions.disguise callback. */
	bool (*disguise)(Cut *start, Cut *end);
	/* If this is false, the pieces cover only database 0, as those of a client's cursor do. */
	bool all_databases;
} Pieces;

KV_CHECK Status pieces_open(Pieces *p, const FeedOptions *o);
void pieces_free(Pieces *p);
static inline Piece *
pieces_list(const Pieces *p, size_t *n)
{
	*n = ARRAY_COUNT(p->list);
	return p->list.items;
}
/* Returns the piece that contains this internal key. */
/* The result is NULL if the key is outside of database 0, and no piece begins outside of it. */
const Piece *piece_of(const Pieces *p, Slice key);
/* Returns the end of a piece as an internal key. */
Slice piece_end(const Pieces *p, const Piece *piece, uint8_t buf[1 + CUT_MAX]);
/* Returns true if this shard delivers the piece's change at the log position `revision`. */
bool piece_delivers(const Piece *piece, Lsn revision);
/* Returns the position from which a piece that is on this shard needs the log. */
Lsn piece_position(const Piece *piece);
/* Returns the position from which a client's cursor needs the log. */
Lsn cursor_position(uint64_t cursor);
/* Returns true if the shard's table of ranges, or the watched set, has changed so that pieces_update() is due. */
bool pieces_stale(const Feed *f);
/*
 * Finds which shard has the next change of each piece. Returns SNAPSHOT_GONE if the cursor is too old. REQUIRES that no
 * read is open.
 */
KV_CHECK Status pieces_update(Feed *f);
/*
 * Returns true if a watched piece arrives with the record at this position, and sets *time to when it left its source.
 */
bool pieces_arrive(const Pieces *p, Lsn record, uint64_t *time);
/*
 * Call this when the feed has finished a record. Returns true if a piece has left with it, so pieces_update() is due.
 */
bool pieces_leave(Feed *f, Lsn record);
/* Fills in the page's cursor and pieces, given that all changes below the position `delivered` are delivered. */
KV_CHECK Status pieces_report(Feed *f, Lsn delivered, Lsn applied);
/*
 * Checks for FEED_WHOLE that all watched pieces are here. Returns WRONG_SHARD if they are on one other shard, and
 * CROSS_SHARD if they are on several. The page then has the first piece that is not here.
 */
KV_CHECK Status pieces_check_whole(Feed *f);

/* ---- changes_walk.c: the watched keys in one snapshot */

typedef struct KeyWalk {
	/* The snapshot that is scanned. */
	Lsn at;
	/* The log time of that snapshot. */
	uint64_t time;
	SpanKind spans;
	/* The bounds of the scan, as internal keys. */
	Slice start, end;
	bool keys_only;
	/* If this is true, data without deadlines may be left out. */
	bool deadlines_only;
	Status (*visit)(Feed *f, const Entry *e);
} KeyWalk;

/*
 * Visits the live entries of watched keys, in the order of internal keys. If the page ends first, *next is the key at
 * which the next call continues. *next is empty before the first call and after the last one.
 */
KV_CHECK Status changes_walk(Feed *f, const KeyWalk *w, Buf *next);

/* ---- changes_expiry.c: the next deadlines */

typedef struct Deadline Deadline;

/* A position in the order in which keys expire: by deadline, and then by internal key. */
typedef struct ExpiryPosition {
	uint64_t deadline;
	Buf key;
} ExpiryPosition;

typedef struct Expiry {
	/* A min-heap of all deadlines after `done` and before `horizon`, and of some that are out of date. */
	ARRAY_OF(Deadline *) heap;
	size_t bytes, bytes_max;
	/* Expiry is reported up to `done`. The heap lacks the deadlines from `horizon` on, unless horizon.deadline is 0. */
	ExpiryPosition done, horizon;
	/* True if the heap has to be filled again from all watched keys. */
	bool walk_all;
	/* The value of WatchedSet.serial when the current scan for deadlines began. */
	uint64_t walk_serial;
	Buf walk_next;
} Expiry;

/* Forgets all deadlines. A scan will find those after this log time. */
void expiry_restart(Expiry *x, uint64_t time);
/* Marks all deadlines up to this log time as reported. */
void expiry_set_done(Expiry *x, uint64_t time);
void expiry_free(Expiry *x);
/* Remembers a new deadline of a watched key, so that its expiry is reported. */
KV_CHECK Status expiry_add(Expiry *x, Slice key, uint64_t deadline);
bool expiry_needs_walk(const Feed *f);
/* Reports the keys that expire at the feed's current record. Call this before the record's operations. */
KV_CHECK Status expiry_report(Feed *f);
/* Drops outdated deadlines until the next one is valid. Call this when the feed has read all of the log. */
KV_CHECK Status expiry_prepare(Feed *f);
/* Returns the log time at which the next watched key may expire, or 0 if there is none. */
uint64_t expiry_next(const Expiry *x);

/* ---- changes.c: the pass over the log */

/* The position of a feed in the log. A page may end at any point that these fields can describe. */
typedef struct Pass {
	/* The start of the current record, or 0 if the feed has not begun to read. */
	Lsn record;
	/* The log time before the current record. */
	uint64_t time_before;
	/* If this is false, `record` may be any cursor and need not start a record, and the log time is not known. */
	bool located;
	/* The chain of the record that was entered last, if it belongs to one that has taken effect. */
	ChainSpan chain;
	/* True if the feed has begun the current record. Only then are the following fields valid. */
	bool entered;
	/* The log time of the current record. */
	uint64_t time;
	Lsn record_end;
	/* True once the keys that expire at the current record are reported. */
	bool expired;
	/* The index of the next operation. `offset` is where it begins in the record's body. */
	uint32_t op;
	size_t offset;
	/* The position at which the current write begins, and its revision. */
	Lsn write, revision;
	/* True if the current write is known to have taken effect. */
	bool took_effect;
	/* True once the EVENT_PUT of a put whose deadline had already passed is delivered. */
	bool put_sent;
	/* True once the EVENT_RANGEs of the current range deletion are delivered. */
	bool spans_sent;
	/* The Cause of the current range deletion. */
	uint8_t range_cause;
	/* The key at which a range deletion, or a piece's initial keys, continue. */
	Buf next;
} Pass;

struct Feed {
	unsigned flags;
	FeedShards shards;
	size_t page_bytes;
	uint64_t page_ns;
	/* The cursor with which the feed was opened. It applies to keys and channels that belong to no piece. */
	uint64_t cursor;
	/* This is FeedOptions.needed, or HISTORY_ADMITTED once the cursor was found within the kept history. */
	Lsn needed;
	HistoryReader reader;
	WatchedSet watched;
	Pieces pieces;
	Expiry expiry;
	Pass pass;
	/* True until all initial keys are delivered. */
	bool initial;
	uint64_t initial_revision;
	/* The value of FeedPage.moved for the next page. */
	bool moved;
	Lsn awaited;
	/* The revision of the last event, as a log position. */
	Lsn last_revision;

	/* The page that is being read. */
	FeedPage *page;
	EventVisit visit;
	void *arg;
	size_t bytes;
	uint32_t steps;
	uint64_t until_ns;
	/* True if the BUSY that is being returned only ends the page, and is no failure. */
	bool page_over;
	/* The memory for the value of an event's previous entry. */
	Buf previous;
};

/* Ends the current page. Returns BUSY, which all callers pass up to changes_read(). */
KV_CHECK Status changes_end_page(Feed *f);
/* Counts a small piece of work, and ends the page with BUSY when its time is over. */
KV_CHECK Status changes_step(Feed *f);

/* ---- changes_events.c: operations become events */

/* Sets *wanted to whether the watcher gets the current write's event for this internal key. */
KV_CHECK Status changes_wanted(Feed *f, Slice key, bool *wanted);
/*
 * Delivers an event of the current write, or ends the page before it with BUSY. The entries' versions are log
 * positions.
 */
KV_CHECK Status changes_deliver(Feed *f, Event *e, Entry *previous);
/* Reads the live entry of a key at a snapshot and a log time. It has its value if the feed wants previous values. */
KV_CHECK Status changes_previous(Feed *f, Slice key, Lsn at, uint64_t time, Entry *out);
/*
 * Delivers the events of one operation of the current write. If the page ends among them, the next call continues
 * there.
 */
KV_CHECK Status changes_of_op(Feed *f, const Op *op, Lsn version);

#endif
