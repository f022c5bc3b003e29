/*
 * watch_request.c - decodes WATCH. The watch itself checks what the ranges and pieces say.
 *
 * With this command of the binary protocol, a client follows the changes of ranges of keys. Shards have separate logs,
 * so its cursor has a version for each *piece* of the key space. This file checks sizes and flags, and translates them
 * for the *feed*, the reader of changes that all protocols share (storage/changes.h).
 */
#include "watch_request.h"

#include "common/proto.h"

#define FLAGS_ALL 255

_Static_assert(PROTO_WATCH_RANGES_MAX == FEED_RANGES_MAX && PROTO_WATCH_PIECES_MAX == FEED_PIECES_MAX,
			   "doc/dev/protocol-watch.md states these limits");

static const struct {
	uint32_t wire;
	unsigned feed;
} feed_flags[] = {
	{ PROTO_WATCH_KEYS_ONLY, FEED_KEYS_ONLY }, { PROTO_WATCH_PREVIOUS, FEED_PREVIOUS },
	{ PROTO_WATCH_EXPAND, FEED_EXPAND },       { PROTO_WATCH_INITIAL, FEED_INITIAL },
	{ PROTO_WATCH_NO_EXPIRY, FEED_NO_EXPIRY },
};

static Status
sizes_wrong(void)
{
	return status_fail(ST_BAD_REQUEST, "the sizes of the ranges and pieces do not fit the request");
}

static Status
decode_range(Reader *r, Buf *ranges)
{
	uint32_t given = read_u32(r), start_len = read_u32(r), end_len = read_u32(r);
	uint32_t database = given >> PROTO_WATCH_DATABASE_SHIFT & (KEYSPACE_LAST - KEYSPACE_USER);
	uint32_t flags = given - (database << PROTO_WATCH_DATABASE_SHIFT);
	FeedRange range = { .space = (uint8_t) (KEYSPACE_USER + database),
						.single = flags == PROTO_WATCH_SINGLE,
						.unbounded = flags == PROTO_RANGE_UNBOUNDED };

	range.from = read_u64(r);
	range.start = read_bytes(r, start_len);
	range.end = read_bytes(r, end_len);
	if (!reader_ok(r))
		return sizes_wrong();
	if (flags != 0 && (end_len != 0 || (!range.single && !range.unbounded)))
		return status_fail(ST_BAD_REQUEST, "bad flags %u of a range", given);
	return buf_append(ranges, &range, sizeof range);
}

static Status
decode_piece(Reader *r, Buf *pieces)
{
	const uint8_t *head = reader_take(r, PROTO_WATCH_CURSOR_PIECE);
	CursorPiece piece = { 0 };
	Slice start;

	if (head == NULL)
		return sizes_wrong();
	if (head[8] > PROTO_WATCH_NO_INITIAL || head[9] > CUT_MAX)
		return status_fail(ST_BAD_REQUEST,
						   "a piece of the cursor has bad flags, or a start of more than %d bytes", CUT_MAX);
	start = read_bytes(r, head[9]);
	if (!reader_ok(r))
		return sizes_wrong();
	piece.version = get_u64(head);
	piece.no_initial = head[8] != 0;
	piece.start.len = head[9];
	if (start.len > 0)
		memcpy(piece.start.bytes, start.data, start.len);
	return buf_append(pieces, &piece, sizeof piece);
}

static void
take_head(const uint8_t *head, WatchRequest *q)
{
	uint32_t flags = get_u32(head), progress_ms = get_u32(head + 8), page_bytes = get_u32(head + 12);
	WatchOptions *o = &q->options;

	for (size_t i = 0; i < sizeof feed_flags / sizeof *feed_flags; i++)
		if ((flags & feed_flags[i].wire) != 0)
			o->flags |= feed_flags[i].feed;
	o->permissions = (flags & PROTO_WATCH_ALLOWED) != 0 ? WATCH_ALLOWED_ONLY : WATCH_ALL_OR_DENIED;
	o->shards = (flags & PROTO_WATCH_PIECES) != 0 ? WATCH_PIECES : WATCH_WHOLE;
	o->page_bytes = page_bytes < PROTO_PAGE_MAX ? page_bytes : PROTO_PAGE_MAX;
	o->cursor = get_u64(head + 16);
	o->npieces = get_u32(head + 28);
	q->stream = (flags & PROTO_WATCH_STREAM) != 0;
	q->deadline_ms = get_u32(head + 4);
	q->progress_ms = progress_ms == 0 ? PROTO_WATCH_PROGRESS_MS : progress_ms;
	if (q->progress_ms < PROTO_WATCH_PROGRESS_MIN_MS)
		q->progress_ms = PROTO_WATCH_PROGRESS_MIN_MS;
}

Status
watch_request_decode(Slice payload, WatchRequest *q)
{
	Reader r = reader_of(payload.data, payload.len);
	const uint8_t *head = reader_take(&r, PROTO_WATCH_HEAD);
	WatchOptions *o = &q->options;
	uint32_t ranges;

	*q = (WatchRequest){ 0 };
	if (head == NULL)
		return status_fail(ST_BAD_REQUEST, "WATCH begins with %d bytes of options", PROTO_WATCH_HEAD);
	take_head(head, q);
	ranges = get_u32(head + 24);
	if (get_u32(head) > FLAGS_ALL)
		return status_fail(ST_BAD_REQUEST, "bad flags %u of WATCH", get_u32(head));
	if (ranges == 0)
		return status_fail(ST_BAD_REQUEST, "WATCH needs at least one range");
	if (ranges > PROTO_WATCH_RANGES_MAX || o->npieces > PROTO_WATCH_PIECES_MAX)
		return status_fail(ST_BATCH_TOO_LARGE,
						   "a watch has at most %d ranges, and its cursor at most %d pieces",
						   PROTO_WATCH_RANGES_MAX, PROTO_WATCH_PIECES_MAX);
	if (o->npieces > 0 && (o->shards != WATCH_PIECES || o->cursor != 0))
		return status_fail(ST_BAD_REQUEST,
						   "a cursor of pieces needs flag %d, and 0 in place of the plain cursor",
						   PROTO_WATCH_PIECES);
	for (uint32_t i = 0; i < ranges; i++)
		KV_TRY(decode_range(&r, &q->ranges.buf));
	for (uint32_t i = 0; i < o->npieces; i++)
		KV_TRY(decode_piece(&r, &q->pieces.buf));
	o->pieces = q->pieces.items;
	return reader_left(&r) == 0 ? ST_OK : sizes_wrong();
}

void
watch_request_free(WatchRequest *q)
{
	buf_free(&q->ranges.buf);
	buf_free(&q->pieces.buf);
}
