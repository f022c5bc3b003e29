/*
 * changes.h - the ordered events of watched keys, for the watches and subscriptions of all protocols.
 *
 * Writers queue nothing for watchers. Each watcher has a private *feed*, which reads the log from a position, its
 * *cursor*. A logged operation may have failed its condition, so the feed asks the store what took effect. Expiry is
 * not logged, so the feed also tracks the next deadlines of its keys.
 *
 * Events come in *pages*. Between two pages, a feed holds no snapshot, lock or log, so a slow watcher blocks nobody.
 * Backends use it through backend/watch.h, which adds permissions and waiting.
 *
 * All versions, revisions and cursors here are those that clients see (storage/shard_head.h).
 */
#ifndef STORAGE_CHANGES_H
#define STORAGE_CHANGES_H

#include "shard/ownership.h"
#include "storage/entry.h"

/* On the wire: never renumber. */
typedef enum EventKind {
	EVENT_PUT = 1,
	EVENT_DELETE = 2,
	EVENT_EXPIRE = 3,
	EVENT_RANGE = 4, /* all keys of [key, end) were deleted */
	EVENT_MESSAGE = 5
} EventKind;

/* Of EVENT_DELETE. On the wire: never renumber. */
typedef enum DeleteReason { REASON_DELETED = 0, REASON_LEASE_ENDED = 1 } DeleteReason;

/* It lives only while the function runs that it is given to. */
typedef struct Event {
	EventKind kind;
	DeleteReason reason;
	uint8_t cause; /* cause_of() its operation (storage/message.h); 0 for expiry and for initial keys */
	uint8_t space; /* keyspace, or the space of a channel */
	/* The events of one write are one change. When all of them are delivered, revision + 1 is a cursor. */
	uint64_t revision, time;
	/* Of its change in this page; so a change that continues from the last page has a second one. */
	bool first;
	Slice key; /* as clients name it; RANGE: the start; MESSAGE: the channel's name */
	Slice end; /* RANGE; empty: to the last key */
	/*
	 * All kinds have a version; that of EXPIRE is the revision. PUT has value, deadline and attributes, MESSAGE the
	 * payload as its value, EXPIRE the deadline that has passed. entry.key is the internal key, but empty for RANGE.
	 */
	Entry entry;
	const Entry *previous; /* what was live before; NULL: nothing, or FEED_PREVIOUS is not set */
} Event;

typedef Status (*EventVisit)(void *arg, const Event *e);

enum {
	FEED_PREVIOUS = 1,
	FEED_KEYS_ONLY = 2, /* entries have empty values, also previous ones. Messages keep their payload */
	/*
	 * A range deletion gives an EVENT_DELETE for each key that was live. That happens without this flag, too, for a
	 * watched single key, and where keys are hashed for the deletion of all keys of a shard.
	 */
	FEED_EXPAND = 4,
	FEED_NEVER_EXPAND = 8, /* a range deletion that touches anything watched gives one EVENT_RANGE, not cut */
	FEED_INITIAL = 16,     /* begin with all keys as of the cursor, as one change of EVENT_PUTs */
	FEED_NO_EXPIRY = 32,
	/* The reader discards EVENT_PUTs, so they may lack their values and previous entries. */
	FEED_BARE_PUTS = 128,
	/* A typed entry has its head as its value, even with FEED_KEYS_ONLY. Else that is empty. */
	FEED_HEADS = 64
};

#define FEED_RANGES_MAX 65536
#define FEED_PIECES_MAX 4096

/* Keys as clients name them, without a slot; or names of channels. Ranges may overlap: each event comes once. */
typedef struct FeedRange {
	uint8_t space;    /* a keyspace of users or a ChannelSpace; 0: KEYSPACE_USER */
	Slice start, end; /* [start, end) */
	bool single;      /* only the key `start` */
	bool unbounded;   /* to the last key */
	uint64_t from;    /* changes below this cursor are left out; 0: none are */
	uint64_t filter;  /* as in an Interest (storage/wait.h); not with `single`. What it excludes may come */
} FeedRange;

/* With several shards a cursor has pieces. Each reaches to the next one's start; the first start is empty. */
typedef struct CursorPiece {
	Cut start;        /* a place (common/shard_map.h) */
	uint64_t version; /* 0: from now */
	bool no_initial;  /* FEED_INITIAL does not apply to it */
} CursorPiece;

/* Which shard has the next change of a piece. On the wire: never renumber. */
typedef enum PieceState {
	PIECE_HERE = 0,
	PIECE_HANDED_ON = 1, /* this shard has delivered it up to `version`, where `move` took it to `shard` */
	PIECE_EARLIER = 2,   /* its version is from before `move` brought it here from `shard` */
	PIECE_ELSEWHERE = 3, /* `move` took it to `shard`; 0: the map tells */
	PIECE_COMING = 4     /* `move` is about to bring it here from `shard` */
} PieceState;

typedef struct FeedPiece {
	Cut start, end;
	uint64_t version, move;
	uint16_t shard;
	PieceState state;
} FeedPiece;

/* What one page came to. */
typedef struct FeedPage {
	uint64_t cursor;   /* all changes below it are delivered; with pieces, of those that are here */
	uint64_t time;     /* log time there, or a moment later; 0: this node has not reached the cursor */
	uint64_t revision; /* of the change that `fragment` is about */
	uint32_t events;
	bool fragment; /* the last change continues in the next page */
	bool initial;  /* the page is the initial change, or a fragment of it, and may have no event */
	bool more;     /* there is more to read without waiting */
	bool moved;    /* the state of a piece has changed since the last page */
	/* Set by watch_read(): it has events, ends a fragment, is initial or has moved. Else it is progress. */
	bool news;
	/* Where this server is one of several shards: the pieces that hold watched keys, ascending. */
	bool sharded;
	const FeedPiece *pieces;
	uint32_t npieces;
} FeedPage;

typedef struct Feed Feed;

/* Which keys does a feed deliver where keys are divided among shards? See WatchShards (backend/watch.h). */
typedef enum FeedShards { FEED_WHOLE, FEED_PIECES, FEED_OWN } FeedShards;

typedef struct FeedOptions {
	unsigned flags;
	uint64_t cursor;           /* 0: what is applied now */
	const CursorPiece *pieces; /* in place of `cursor` */
	uint32_t npieces;
	size_t page_bytes;
	uint64_t page_ns;      /* a page ends after so long; 0: 50 ms */
	size_t deadline_bytes; /* memory for the next deadlines */
	FeedShards shards;
	/*
	 * Not 0, without shards: the reader needs only the changes from this version on. The feed begins before it, at
	 * `cursor`, as far as the node has that log, even if COMPACT has passed it. So that version's write is whole.
	 */
	uint64_t needed;
	/* Changes the bounds of a piece to those that the reader may see. False: none of it is left. May be NULL. */
	bool (*disguise)(Cut *start, Cut *end);
} FeedOptions;

/* BAD_REQUEST: the pieces are not in order. OUT_OF_MEMORY. */
KV_CHECK Status changes_open(const FeedOptions *o, Feed **out);
void changes_close(Feed *f);

/* A range, and the internal keys [first, last) that contain its keys. */
typedef Status (*RangeVisit)(void *arg, const FeedRange *r, Slice first, Slice last);
/* Ranges are counted. `added` (may be NULL) is called for one that is new, `removed` for one that goes. */
KV_CHECK Status changes_add(Feed *f, const FeedRange *r, RangeVisit added, void *arg);
KV_CHECK Status changes_remove(Feed *f, const FeedRange *r, RangeVisit removed, void *arg);
KV_CHECK Status changes_each_range(const Feed *f, RangeVisit visit, void *arg);
uint32_t changes_ranges(const Feed *f);

/*
 * Read the next page, of log below `until`, which is a value of kvstore_applied(). REQUIRES no read. `skip` (may be
 * NULL) is wait_skip() (storage/wait.h), for a caller that has interests in all ranges and in changes_due().
 * SNAPSHOT_GONE: the cursor is too old. WRONG_SHARD, CROSS_SHARD: with FEED_WHOLE; page->pieces is then the first piece
 * that is not here, and the call may be repeated. After any other failure the feed can only be closed.
 */
KV_CHECK Status changes_read(Feed *f, uint64_t until, bool (*skip)(uint64_t *position), EventVisit visit,
							 void *arg, FeedPage *page);
/* After a page: the log time at which a watched key may expire; 0: none does. */
uint64_t changes_due(const Feed *f);
/* Between pages: move over log as changes_read() does, but read nothing. */
void changes_skip(Feed *f, bool (*skip)(uint64_t *position));
/* Between pages: skipped log may have given deadlines to keys that matter from now on. The feed looks for them. */
void changes_find_deadlines(Feed *f);
/* After a page: the position that has to be applied before the feed goes on; 0: there is none. */
uint64_t changes_awaited(const Feed *f);
/* After a page: the highest cursor that this shard is to deliver from. */
uint64_t changes_highest(const Feed *f);

#endif
