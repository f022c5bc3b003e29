/*
 * watch.h - what the files of a watch share. The wire format is in doc/dev/protocol-watch.md.
 *
 * A *watch* gives a program each change of some keys once, also across lost connections and moves between shards. Each
 * shard sends *pages* of changes, and counts versions by itself. So the *cursor*, from which the watch resumes, has a
 * version for each *piece* of the range. A *place* is a key's position in the map of shards.
 *
 *	watch.c          the calls of kv.h: pages become whole changes
 *	watch_streams.c  which shards are asked, and the wait for their pages
 *	watch_link.c     one stream: the connection to one shard, and what its failures mean
 *	watch_cursor.c   the pieces of the cursor, and which shard is asked for each     pure
 *	watch_page.c     the bytes of a page                                             pure
 */
#ifndef LIBKV_WATCH_H
#define LIBKV_WATCH_H

#include "common/shard_map.h"
#include "libkv_internal.h"
#include "port/net_group.h"

#define WATCH_PLACE_MAX 64 /* bytes of a bound between two pieces */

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
	uint8_t state;    /* ProtoPieceState */
	Slice start, end; /* an empty end: none */
} PagePiece;

/* Checks all lengths, so that the next two functions cannot fail. PROTOCOL. */
KV_CHECK Status page_parse(Slice payload, Page *out);
/* REQUIRES changes_left > 0. */
PageChange page_take_change(Page *p);
/* `r` reads Page.pieces. */
PagePiece page_take_piece(Reader *r);
/* Fills count and events of `out`, which then points into `items` and `memory`. PROTOCOL, OUT_OF_MEMORY. */
KV_CHECK Status page_decode_events(Slice items, Buf *memory, kv_change *out);

/* ---- watch_cursor.c */

/* The places from `start` up to the next piece's start. */
typedef struct Piece {
	uint64_t version;  /* 0: not known yet */
	uint64_t move;     /* the newest one that is known to concern it */
	uint64_t earlier;  /* the last move that a shard named as later than this version; 0: none */
	uint16_t shard;    /* that is asked for it; 0 without a map */
	bool owes_initial; /* its initial keys are not delivered yet */
	bool expected;     /* it was handed on to that shard, or that shard has had it */
	bool lost;         /* that shard does not have it, and has named no better one */
	bool reassigned;   /* that shard needs a new request; streams_plan() clears this */
	uint8_t start_len, start[WATCH_PLACE_MAX];
} Piece;

/* The first piece starts at the first place. All other starts lie inside (low, high), so each piece is watched. */
typedef struct Cursor {
	Buf pieces;
	Buf low, high;       /* the watched places; an empty high: no end */
	uint64_t bare;       /* the version, if the text was a single one; otherwise 0 */
	uint16_t bare_shard; /* that has served this version; 0: none yet */
} Cursor;

static inline Piece *
cursor_pieces(const Cursor *c, size_t *n)
{
	*n = c->pieces.len / sizeof(Piece);
	return (Piece *) (void *) c->pieces.data;
}

/* A shard delivers such a piece only if it has it when the request comes. */
static inline bool
piece_is_new(const Piece *p)
{
	return p->version == 0 || p->owes_initial;
}

/* text: NULL or "" for now. USAGE. Free with cursor_free(), after failures too. */
KV_CHECK Status cursor_parse(Cursor *c, const char *text, bool initial);
void cursor_free(Cursor *c);
/* Replaces `out` by the text and a NUL. The text is empty while a piece is new. */
KV_CHECK Status cursor_format(const Cursor *c, Buf *out);
/* NULL: none is new. */
const Piece *cursor_first_new(const Cursor *c);
/* Appends the pieces of a request. With *count 0 there are none, and *version is the cursor. OUT_OF_RANGE. */
KV_CHECK Status cursor_encode(const Cursor *c, Buf *out, uint32_t *count, uint64_t *version);
/* Notes which places the keys have, once the placement is known. */
KV_CHECK Status cursor_set_places(Cursor *c, Placement placement, const Range *keys);
/* Assigns pieces by the map if they are lost, or their shard is not in it, unless they know of a newer move. */
KV_CHECK Status cursor_assign(Cursor *c, const ShardMap *map);
/* Before a page is delivered. CROSS_SHARD: a second shard takes the bare version for one of its own. */
KV_CHECK Status cursor_check_page(Cursor *c, uint16_t shard, const Page *page);
/* The changes of this shard's page below `bound` are delivered. */
KV_CHECK Status cursor_advance(Cursor *c, uint16_t shard, const Page *page, uint64_t bound);
/*
 * All of the page is delivered. *advanced is set if a version has risen or initial keys are complete. SNAPSHOT_GONE: no
 * shard has a piece's version.
 */
KV_CHECK Status cursor_finish_page(Cursor *c, uint16_t shard, const Page *page, bool *advanced);

/* ---- watch_link.c */

typedef struct Stream {
	uint16_t shard;    /* 0: the server has no map */
	kv_client *client; /* of shard 0: the watch's own; NULL: the shard's addresses are not known */
	bool knows_cluster;
	uint8_t cluster_id[16];
	uint32_t request;  /* id of the WATCH whose pages count; 0: it needs a new one */
	uint64_t requests; /* how many it has sent */
	uint64_t heard_ns;
	uint64_t spared_ns; /* its silence does not count before this */

	Buf fragments; /* the items of an unfinished change */
	bool unfinished;
	bool initial;               /* that is the initial change, which only a page of it can end */
	uint64_t revision, time_ms; /* of that change */

	uint64_t down_ns;  /* since when no node serves it, or when that was last reported; 0: one does */
	uint64_t retry_ns; /* no attempt before */
	int pause_ms;
	Status failure; /* the last one */
	char failure_text[STATUS_DETAIL_MAX];
	/* Hosts that cannot serve this cursor, though another one might. Cleared when the cursor advances. */
	uint32_t refused_hosts;
	uint64_t refused_ns;
	Status refusal;
	char refusal_text[STATUS_DETAIL_MAX];
} Stream;

/* From its next connection on, the handle asks the nodes of this shard. */
KV_CHECK Status watch_set_hosts(kv_client *c, const ShardInfo *shard);
/* Makes the client of a shard, or gives it new addresses. CANNOT_CONNECT: the map does not have the shard. */
KV_CHECK Status stream_locate(Stream *s, const kv_client *seed);
/* Tries each host once, unless it is connected. FOREIGN: the host belongs to another cluster. */
KV_CHECK Status stream_connect(Stream *s);
/* Sends WATCH with this payload. */
KV_CHECK Status stream_request(Stream *s, Slice payload);
/* From now on the pages of the last request are dropped. */
void stream_forget_request(Stream *s);
void stream_disconnect(Stream *s);
/* The next page that has arrived, if *have. It is valid until the stream receives again or disconnects. */
KV_CHECK Status stream_take_page(Stream *s, Page *page, bool *have);
void stream_advanced(Stream *s);
/* Leaves the host after a failure. ST_OK: the stream will try again. Anything else ends the watch. */
KV_CHECK Status stream_failed(Stream *s, Status st);
void stream_free(Stream *s);

/* ---- watch_streams.c */

struct kv_watch {
	kv_client *seed; /* has the program's hosts and the map; without a map it carries the only stream */
	Range keys;
	uint16_t databases;                      /* a bit for each that has these keys watched */
	bool single;                             /* keys.start is the only key */
	uint32_t flags, progress_ms, page_bytes; /* of the request */
	Cursor cursor;
	ARRAY_OF(Stream) streams; /* one that is not needed any more stays, with its cluster's id */
	size_t turn;              /* the stream whose page comes next */
	uint64_t map_ns;          /* when the map is to be read again; 0: it need not be */
	unsigned map_tries;

	Stream *current; /* whose page is being delivered; NULL: none */
	Page page;
	uint64_t delivered; /* the changes of that page below this are delivered; 0: none */
	kv_change change;
	Buf events, joined; /* memory of that change */

	Buf request, cursor_text;
	NetGroup group;
	bool group_readable; /* it is known to stay so */
	Status ended;
	char ended_text[STATUS_DETAIL_MAX];
};

/* Each piece gets a stream, and the requests that are out of date are dropped. */
KV_CHECK Status streams_plan(kv_watch *w);
/* As stream_failed(), and the map is read again soon. */
KV_CHECK Status streams_fail(kv_watch *w, Stream *s, Status st);
/* Until there is a page, or the deadline passes, or a signal comes. *polled: it has looked at the sockets. */
KV_CHECK Status streams_await_page(kv_watch *w, uint64_t deadline_ns, bool *polled);
/* A stream that no node has served for the handle's timeout; NULL: none. *due_ns: when the next one will be so. */
Stream *streams_unserved(const kv_watch *w, uint64_t *due_ns);
/* The failure that keeps the watch from beginning. */
KV_CHECK Status streams_why_unserved(const kv_watch *w);
/* Makes kv_watch_fd() readable at once, or else when there is work. */
void streams_arm_group(kv_watch *w, bool at_once);
void streams_free(kv_watch *w);

#endif
