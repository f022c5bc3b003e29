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

/* Each of these lists is sorted, and its spans neither overlap nor touch. */
typedef enum SpanKind {
	SPANS_RANGES,   /* names: all ranges but single keys */
	SPANS_ACTIVE,   /* names: those of them whose `from` a revision has reached */
	SPANS_ALL,      /* internal keys: everything that is watched */
	SPANS_SINGLES,  /* internal keys: the single keys */
	SPANS_UNWALKED, /* internal keys: what was added since the last walk for deadlines */
	SPAN_KINDS
} SpanKind;

typedef struct Watched Watched;

typedef struct WatchedSet {
	Watched **bucket; /* hash chains */
	uint32_t buckets;
	Watched *newest; /* all of them are linked in the order of their arrival */
	uint32_t count, singles, unplaced;
	uint64_t highest_from;
	uint64_t serial, walked_serial; /* of the newest; of the newest whose deadlines are known */
	Buf spans[SPAN_KINDS];          /* Span[] */
	bool valid[SPAN_KINDS];
	uint64_t active_until; /* SPANS_ACTIVE is valid below this revision */
} WatchedSet;

/* The client's key in an internal key, or the name of a channel. */
Slice changes_given_key(Slice internal);
/* A list lives until the set changes. SPANS_ACTIVE REQUIRES that `revision` never falls; others ignore it. */
KV_CHECK Status watched_spans(WatchedSet *set, SpanKind kind, uint64_t revision, const Span **spans,
							  size_t *n);
/* Index of the first span that ends after the key, which is a keyspace and the rest; n: there is none. */
size_t spans_find(const Span *spans, size_t n, uint8_t space, Slice rest);
/* Does a range, but not a single key, have this internal key at this revision? UINT64_MAX: at any. */
KV_CHECK Status watched_by_range(WatchedSet *set, Slice key, uint64_t revision, bool *has);
/* The same for ranges and single keys. */
KV_CHECK Status watched_has(WatchedSet *set, Slice key, uint64_t revision, bool *has);
/* Is anything watched between these internal keys, as far as SPANS_ALL tells? */
KV_CHECK Status watched_overlaps(WatchedSet *set, Slice start, Slice end, bool *overlaps);
void watched_free(WatchedSet *set);

/* ---- changes_pieces.c: which of them this shard delivers */

typedef struct Piece {
	Cut start;
	uint64_t version; /* 0: the client has named none, and this shard does not deliver the piece */
	bool initial;     /* its initial keys are still to be sent */
	bool closed;      /* it was new and not here at the first page, so this feed never delivers it */
	bool watched;
	PieceState state;
	uint16_t shard;
	uint64_t move;
	Lsn own, gone;     /* HERE: the OWN that brings it, or 0; the GONE that takes it, or NO_POSITION */
	uint64_t own_time; /* the log time at which it left its source */
} Piece;

typedef struct Pieces {
	ARRAY_OF(Piece) list;   /* at least one */
	Buf handovers;          /* the OWN and GONE records below `known`, as far back as they matter */
	Lsn known;              /* the states are as of this snapshot; 0: there are none yet */
	uint64_t ranges_serial; /* WatchedSet.serial of then */
	bool sharded;
	Lsn stop; /* the pass does not read a record from here on: a piece has not arrived yet */
	ARRAY_OF(FeedPiece) reported;
	bool (*disguise)(Cut *start, Cut *end); /* of FeedOptions */
	bool all_databases;                     /* else the pieces are of database 0, as those of a cursor are */
} Pieces;

KV_CHECK Status pieces_open(Pieces *p, const FeedOptions *o);
void pieces_free(Pieces *p);
static inline Piece *
pieces_list(const Pieces *p, size_t *n)
{
	*n = ARRAY_COUNT(p->list);
	return p->list.items;
}
/* The piece with this internal key, which is of KEYSPACE_USER. */
/* NULL: the key is outside of database 0, and no piece begins there. */
const Piece *piece_of(const Pieces *p, Slice key);
/* The end of a piece as an internal key. */
Slice piece_end(const Pieces *p, const Piece *piece, uint8_t buf[1 + CUT_MAX]);
/* Does this shard deliver the piece's change at this position? */
bool piece_delivers(const Piece *piece, Lsn revision);
/* The position from which a piece that is here needs the log. */
Lsn piece_position(const Piece *piece);
/* The same for a cursor. */
Lsn cursor_position(uint64_t cursor);
/* Has the table of ranges changed since pieces_update()? */
bool pieces_stale(const Feed *f);
/* Outside a read: work out which shard has the next change of each piece. SNAPSHOT_GONE. */
KV_CHECK Status pieces_update(Feed *f);
/* Does a piece arrive with the record at this position? *time: when it left its source. */
bool pieces_arrive(const Pieces *p, Lsn record, uint64_t *time);
/* The pass has finished this record. True: a piece has left with it, and pieces_update() is due. */
bool pieces_leave(Feed *f, Lsn record);
/* All changes below this position are delivered. Fill in the page's cursor and pieces. */
KV_CHECK Status pieces_report(Feed *f, Lsn delivered, Lsn applied);
/* For FEED_WHOLE. WRONG_SHARD, CROSS_SHARD, with that piece in the page. */
KV_CHECK Status pieces_check_whole(Feed *f);

/* ---- changes_walk.c: the watched keys of one moment */

typedef struct KeyWalk {
	Lsn at;        /* the snapshot ... */
	uint64_t time; /* ... and its log time */
	SpanKind spans;
	Slice start, end; /* internal keys */
	bool keys_only;
	bool deadlines_only; /* parts without deadlines may be left out */
	Status (*visit)(Feed *f, const Entry *e);
} KeyWalk;

/*
 * Visit the live entries of watched keys, in the order of internal keys. If the page ends first, *next is the key at
 * which the next call goes on. It is empty before the first call and after the last one.
 */
KV_CHECK Status changes_walk(Feed *f, const KeyWalk *w, Buf *next);

/* ---- changes_expiry.c: the next deadlines */

typedef struct Deadline Deadline;

/* Keys expire in the order of their deadlines, then of their internal keys. */
typedef struct ExpiryMark {
	uint64_t deadline;
	Buf key;
} ExpiryMark;

typedef struct Expiry {
	ARRAY_OF(Deadline *)
	heap; /* all that lie after `done` and before `horizon`, and some that are out of date */
	size_t bytes, bytes_max;
	ExpiryMark done, horizon; /* horizon.deadline 0: there is none */
	bool walk_all;            /* the heap is to be filled anew */
	uint64_t walk_serial;     /* WatchedSet.serial when the walk under way began */
	Buf walk_next;
} Expiry;

/* Forget all deadlines. A walk will find those after this log time. */
void expiry_restart(Expiry *x, uint64_t time);
/* No deadline up to this log time is to be reported any more. */
void expiry_set_done(Expiry *x, uint64_t time);
void expiry_free(Expiry *x);
/* A watched key has got this deadline. */
KV_CHECK Status expiry_add(Expiry *x, Slice key, uint64_t deadline);
bool expiry_needs_walk(const Feed *f);
/* Before the operations of the record that the pass stands at: report what expires there. */
KV_CHECK Status expiry_report(Feed *f);
/* The pass has read all there is. Make the next deadline one that holds. */
KV_CHECK Status expiry_prepare(Feed *f);
/* 0: there is none. */
uint64_t expiry_next(const Expiry *x);

/* ---- changes.c: the pass over the log */

/* Where the pass stands. A page may end at any of these points. */
typedef struct Pass {
	Lsn record;           /* 0: it has not begun */
	uint64_t time_before; /* log time before that record */
	bool located;         /* else `record` may be any cursor, and the time is not known */
	ChainSpan chain; /* the last record that it has entered belongs to this chain, which has taken effect */
	bool entered;    /* the rest is valid */
	uint64_t time;   /* of the record */
	Lsn record_end;
	bool expired; /* the record's expiry is reported */
	uint32_t op;  /* the next operation, and where it begins in the body */
	size_t offset;
	Lsn write, revision; /* where the current write begins, and its revision */
	bool took_effect;    /* it is known that the write did */
	bool put_sent;       /* of a put whose deadline is over */
	bool spans_sent;     /* of a range deletion */
	uint8_t range_cause; /* its cause */
	Buf next;            /* where a range deletion, or a piece's initial keys, go on */
} Pass;

struct Feed {
	unsigned flags;
	FeedShards shards;
	size_t page_bytes;
	uint64_t page_ns;
	uint64_t cursor; /* as it was opened. It counts for keys and channels that belong to no piece */
	Lsn needed;      /* FeedOptions.needed; HISTORY_ADMITTED once the cursor has been found above the floor */
	HistoryReader reader;
	WatchedSet watched;
	Pieces pieces;
	Expiry expiry;
	Pass pass;
	bool initial; /* the initial change is not whole yet */
	uint64_t initial_revision;
	bool moved; /* for the next page */
	Lsn awaited;
	Lsn last_revision; /* of the last event */

	/* The page that is being read. */
	FeedPage *page;
	EventVisit visit;
	void *arg;
	size_t bytes;
	uint32_t steps;
	uint64_t until_ns;
	bool page_over; /* the BUSY that is being returned only ends the page */
	Buf previous;   /* the value of an event's previous entry */
};

/* Returns BUSY, which all callers pass on. */
KV_CHECK Status changes_end_page(Feed *f);
/* Count a small piece of work. It ends the page when its time is over. */
KV_CHECK Status changes_step(Feed *f);

/* ---- changes_events.c: operations become events */

/* Is the current write's event for this internal key to be delivered? */
KV_CHECK Status changes_wanted(Feed *f, Slice key, bool *wanted);
/* Deliver an event of the current write, or end the page before it. Its versions are positions. */
KV_CHECK Status changes_deliver(Feed *f, Event *e, Entry *previous);
/* The live entry of a key at a snapshot and a log time, with its value if the feed wants previous values. */
KV_CHECK Status changes_previous(Feed *f, Slice key, Lsn at, uint64_t time, Entry *out);
/* The events of one operation of the current write. If the page ends in it, the next call goes on there. */
KV_CHECK Status changes_of_op(Feed *f, const Op *op, Lsn version);

#endif
