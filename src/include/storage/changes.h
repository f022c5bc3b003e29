/*
 * changes.h - the ordered events of watched keys, for the watches and subscriptions of all protocols.
 *
 * Writers queue nothing for watchers. Each watcher has a private *feed*, which reads the log from a position, its
 * *cursor*. A logged operation may have failed its condition, so the feed asks the store what took effect. Expiry is
 * not logged, so the feed also tracks the next deadlines of its keys.
 *
 * Events come in *pages*. Between two pages, a feed holds no snapshot, lock or log, so a slow watcher blocks no other
 * process. Backends use it through backend/watch.h, which adds permissions and waiting.
 *
 * All versions, revisions and cursors here are those that clients see (storage/shard_head.h).
 */
#ifndef STORAGE_CHANGES_H
#define STORAGE_CHANGES_H

#include "shard/ownership.h"
#include "storage/entry.h"

/* The kinds of events that a watcher gets. The numbers are sent to clients: never renumber. */
typedef enum EventKind {
	EVENT_PUT = 1,
	EVENT_DELETE = 2,
	EVENT_EXPIRE = 3,
	/* All keys of [key, end) were deleted. */
	EVENT_RANGE = 4,
	EVENT_MESSAGE = 5
} EventKind;

/* Why an EVENT_DELETE happened. The numbers are sent to clients: never renumber. */
typedef enum DeleteReason { REASON_DELETED = 0, REASON_LEASE_ENDED = 1 } DeleteReason;

/* One event for a watcher. It is valid only during the call of the EventVisit that gets it. */
typedef struct Event {
	EventKind kind;
	DeleteReason reason;
	/* The cause_of() the event's operation (storage/message.h). It is 0 for expiry and for initial keys. */
	uint8_t cause;
	/* Four bits for the notifications that its receiver may not get. Only resp_keyspace.c gives them a meaning. */
	uint8_t withheld;
	/* The keyspace of the key, or the ChannelSpace of a message. */
	uint8_t space;
	/*
	 * The revision and the log time of the write. All events of one write form one change. Once they are all delivered,
	 * revision + 1 is a cursor.
	 */
	uint64_t revision, time;
	/* True for the first event of its change in this page. A change that spans pages has such an event in each. */
	bool first;
	/* The key as clients name it. For EVENT_RANGE this is the start, and for EVENT_MESSAGE the channel's name. */
	Slice key;
	/* The end of an EVENT_RANGE. If it is empty, the range includes the last key. */
	Slice end;
	/*
	 * Every kind of event has entry.version, which for EVENT_EXPIRE is the revision. EVENT_PUT also has value, deadline
	 * and attributes. EVENT_MESSAGE has its payload as the value, and EVENT_EXPIRE the deadline that has passed.
	 * entry.key is the internal key, but is empty for EVENT_RANGE.
	 */
	Entry entry;
	/* The key's live entry before the event. It is NULL if there was none, or if FEED_PREVIOUS is not set. */
	const Entry *previous;
} Event;

typedef Status (*EventVisit)(void *arg, const Event *e);

enum {
	FEED_PREVIOUS = 1,
	/* Entries have empty values, and so do previous entries. Messages keep their payload. */
	FEED_KEYS_ONLY = 2,
	/*
	 * A range deletion gives an EVENT_DELETE for each key that was live. Even without this flag, it does so for a
	 * watched single key, and for the deletion of all keys of a shard whose keys are hashed.
	 */
	FEED_EXPAND = 4,
	/* A range deletion that touches anything watched gives one EVENT_RANGE with its full bounds. */
	FEED_NEVER_EXPAND = 8,
	/* The feed begins with all keys as of the cursor, as one change of EVENT_PUTs. */
	FEED_INITIAL = 16,
	FEED_NO_EXPIRY = 32,
	/* The reader discards EVENT_PUTs, so they may lack their values and previous entries. */
	FEED_BARE_PUTS = 128,
	/*
	 * A collection's entry has its head as its value, even with FEED_KEYS_ONLY. Without this flag the value is empty.
	 */
	FEED_HEADS = 64
};

#define FEED_RANGES_MAX 65536
#define FEED_PIECES_MAX 4096
/* A page ends when its search for deadlines has scanned this many keys. */
#define FEED_SCAN_STEP 4096

/*
 * A watched range of keys as clients name them, without a hash slot, or of channel names. Ranges may overlap, and each
 * event still comes once.
 */
typedef struct FeedRange {
	/* The keyspace of a database, or a ChannelSpace. The value 0 stands for KEYSPACE_USER. */
	uint8_t space;
	/* The range is [start, end). */
	Slice start, end;
	/* If this is true, only the key `start` is watched. */
	bool single;
	/* If this is true, the range has no end. */
	bool unbounded;
	/* Changes below this cursor are left out. With 0, no change is left out. */
	uint64_t from;
	/*
	 * A filter as in Interest (storage/wait.h), which must not be combined with `single`. Events that it excludes may
	 * still come.
	 */
	uint64_t filter;
} FeedRange;

/*
 * With several shards, a cursor has a version for each piece of the key space. A piece reaches to the start of the next
 * one, and the first start is empty.
 */
typedef struct CursorPiece {
	/* The sort key at which the piece begins (common/shard_map.h). */
	Cut start;
	/* The version from which the piece's changes are wanted, or 0 for the changes from now on. */
	uint64_t version;
	/* If this is true, FEED_INITIAL does not apply to this piece. */
	bool no_initial;
} CursorPiece;

/*
 * Says which shard has the next change of a cursor's piece. The names in backquotes are fields of FeedPiece. The
 * numbers are sent to clients: never renumber.
 */
typedef enum PieceState {
	PIECE_HERE = 0,
	/* This shard has delivered the piece up to `version`, where `move` took it to `shard`. */
	PIECE_HANDED_ON = 1,
	/* The piece's version is from before `move` brought it here from `shard`. */
	PIECE_EARLIER = 2,
	/* The move `move` took the piece to `shard`. If that is 0, the map of shards tells where it is. */
	PIECE_ELSEWHERE = 3,
	/* The move `move` is about to bring the piece here from `shard`. */
	PIECE_COMING = 4
} PieceState;

typedef struct FeedPiece {
	Cut start, end;
	uint64_t version, move;
	uint16_t shard;
	PieceState state;
} FeedPiece;

/* The result of reading one page of a feed. */
typedef struct FeedPage {
	/* All changes below this cursor are delivered. With several shards, this covers only the pieces that are here. */
	uint64_t cursor;
	/* The log time at the cursor, or slightly later. It is 0 if this node has not reached the cursor. */
	uint64_t time;
	/* The revision of the change to which `fragment` refers. */
	uint64_t revision;
	uint32_t events;
	/* The number of stored keys that the feed has scanned for this page. */
	uint32_t scanned;
	/* True if the last change continues in the next page. */
	bool fragment;
	/* True if the page has the initial keys, or a fragment of them. It may then have no event. */
	bool initial;
	/* True if there is more to read without waiting. */
	bool more;
	/* True if the state of a piece has changed since the last page. */
	bool moved;
	/*
	 * watch_read() sets this if the page has events, ends a fragment, is initial or has `moved` set. Otherwise the page
	 * only reports progress.
	 */
	bool news;
	/*
	 * True if this server is one of several shards. `pieces` then lists the pieces with watched keys, in ascending
	 * order.
	 */
	bool sharded;
	const FeedPiece *pieces;
	uint32_t npieces;
} FeedPage;

typedef struct Feed Feed;

/* Says which keys a feed delivers where keys are divided among shards. See WatchShards (backend/watch.h). */
typedef enum FeedShards { FEED_WHOLE, FEED_PIECES, FEED_OWN } FeedShards;

typedef struct FeedOptions {
	unsigned flags;
	/* The cursor at which the feed begins, or 0 for what is applied now. */
	uint64_t cursor;
	/* A cursor with a version for each piece, which replaces `cursor` if npieces is not 0. */
	const CursorPiece *pieces;
	uint32_t npieces;
	size_t page_bytes;
	/* The time after which a page ends. The value 0 stands for 50 ms. */
	uint64_t page_ns;
	/* The memory that the feed may use for the next deadlines of its keys. */
	size_t deadline_bytes;
	FeedShards shards;
	/*
	 * If this is not 0, the reader needs only the changes from this version on. That works only without shards. The
	 * feed still begins at `cursor`, as far as the node has that log, even if COMPACT has passed it. So the write that
	 * has this version is delivered whole.
	 */
	uint64_t needed;
	/*
	 * Changes the bounds of a piece to those that the reader may see, and returns false if nothing of the piece is
	 * left. This may be NULL.
	 */
	bool (*disguise)(Cut *start, Cut *end);
} FeedOptions;

/*
 * Opens a feed. Returns BAD_REQUEST if the cursor's pieces are not in order, BATCH_TOO_LARGE if they are too many, or
 * OUT_OF_MEMORY.
 */
KV_CHECK Status changes_open(const FeedOptions *o, Feed **out);
void changes_close(Feed *f);

/* A visitor that gets a watched range, and the internal keys [first, last) that contain the range's keys. */
typedef Status (*RangeVisit)(void *arg, const FeedRange *r, Slice first, Slice last);
/*
 * Add a watched range and remove one. Ranges are reference-counted: `added` is called when a range is new, and
 * `removed` when its last reference goes. Both may be NULL.
 */
KV_CHECK Status changes_add(Feed *f, const FeedRange *r, RangeVisit added, void *arg);
KV_CHECK Status changes_remove(Feed *f, const FeedRange *r, RangeVisit removed, void *arg);
KV_CHECK Status changes_each_range(const Feed *f, RangeVisit visit, void *arg);
uint32_t changes_ranges(const Feed *f);

/*
 * Reads the next page of events from the log below `until`, which is a value of kvstore_applied(). REQUIRES that no
 * read is open. `skip` is NULL, or wait_skip() (storage/wait.h) if the caller has interests in all ranges and in the
 * time changes_due().
 *
 * Returns SNAPSHOT_GONE if the cursor is too old. With FEED_WHOLE, it returns WRONG_SHARD or CROSS_SHARD if watched
 * keys are on another shard. page->pieces is then the first piece that is not here, and the call may be repeated. After
 * any other failure the feed can only be closed.
 */
KV_CHECK Status changes_read(Feed *f, uint64_t until, bool (*skip)(uint64_t *position), EventVisit visit,
							 void *arg, FeedPage *page);
/* Returns the log time at which the next watched key may expire, or 0 if there is none. Call this after a page. */
uint64_t changes_due(const Feed *f);
/*
 * Moves the feed over the log that `skip` allows, as changes_read() does, but reads nothing. Call this between pages.
 */
void changes_skip(Feed *f, bool (*skip)(uint64_t *position));
/*
 * Makes the feed search for its keys' deadlines again, because skipped log may have set deadlines that matter from now
 * on. Call this between pages.
 */
void changes_find_deadlines(Feed *f);
/*
 * Visits an EVENT_EXPIRE with the present deadline of each of these keys, unless it has none or had expired at the
 * cursor. A name is a database's keyspace byte and a client's key. Returns SNAPSHOT_GONE if the cursor is too old.
 * REQUIRES that no read is open.
 */
KV_CHECK Status changes_each_deadline(uint64_t cursor, const SliceArray *names, EventVisit visit, void *arg);
/* Returns the position that has to be applied before the feed can continue, or 0. Call this after a page. */
uint64_t changes_awaited(const Feed *f);
/* Returns the highest cursor from which this shard has to deliver any watched keys. Call this after a page. */
uint64_t changes_highest(const Feed *f);

#endif
