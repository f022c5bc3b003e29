/*
 * changes_pieces.c - lets a watch follow keys that move between shards, without losing or repeating an event.
 *
 * The events of a key that has moved are in the logs of several shards. So a watcher's cursor divides its keys into
 * ranges, the *pieces*, each with the version up to which it has the events. This file decides which shard has the next
 * change of each piece: the one that owned the piece at that version (rules F5 to F7).
 *
 * A shard owns a key during *periods*. A period begins at the version at which the key left its former shard, which the
 * log record OWN names. It ends after the record GONE, which gives the key away. Versions rise across moves (rule M8),
 * so a piece's version lies in exactly one period. Both records rewrite the shard's stored table of ranges, so the old
 * versions of that table tell where they are in the log.
 */
#include "changes_internal.h"
#include "common/kv_assert.h"
#include "move/shard_internal.h"
#include "storage/databases.h"
#include "storage/kvstore.h"
#include "storage/range.h"

/* An OWN or GONE record that took effect, by which this shard got a range or gave it away. */
typedef struct Handover {
	Cut start, end;
	Lsn position;
	bool own;
	/* True for an OWN that does not continue where the last owner has stopped. */
	bool after_loss;
	uint16_t other;
	uint64_t move;
	/* The version and the log time at which the range left the shard that gave it away. Only an OWN has the time. */
	uint64_t version, time;
} Handover;

/* ---- the list */

Status
pieces_open(Pieces *p, const FeedOptions *o)
{
	CursorPiece whole = { .version = o->cursor };
	const CursorPiece *given = o->npieces > 0 ? o->pieces : &whole;

	p->stop = NO_POSITION;
	p->disguise = o->disguise;
	p->all_databases = o->shards == FEED_OWN;
	if (o->npieces > FEED_PIECES_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "a cursor has at most %d pieces", FEED_PIECES_MAX);
	for (uint32_t i = 0; i == 0 || i < o->npieces; i++) {
		Piece piece = { .start = given[i].start,
						.version = given[i].version,
						.initial = (o->flags & FEED_INITIAL) != 0 && !given[i].no_initial };

		if (i == 0 ? piece.start.len != 0
				   : slice_cmp(cut_slice(&given[i - 1].start), cut_slice(&piece.start)) >= 0)
			return status_fail(ST_BAD_REQUEST, "the pieces of a cursor must ascend, from an empty start on");
		KV_TRY(buf_append(&p->list.buf, &piece, sizeof piece));
	}
	return ST_OK;
}

void
pieces_free(Pieces *p)
{
	buf_free(&p->list.buf);
	buf_free(&p->handovers.buf);
	buf_free(&p->reported.buf);
}

static size_t
find(const Pieces *p, Slice sort_key)
{
	size_t low = 0, high;
	const Piece *list = pieces_list(p, &high);

	while (high - low > 1) {
		size_t middle = low + (high - low) / 2;

		if (slice_cmp(cut_slice(&list[middle].start), sort_key) <= 0)
			low = middle;
		else
			high = middle;
	}
	return low;
}

const Piece *
piece_of(const Pieces *p, Slice key)
{
	size_t n;
	const Piece *list = pieces_list(p, &n);
	Cut sort_key;

	if (key.data[0] != KEYSPACE_USER &&
		(!is_database_space(key.data[0]) || cut_database(&list[n - 1].start) == 0))
		return NULL;
	if (n == 1)
		return list;
	sort_key = cut_of_internal(key);
	return list + find(p, cut_slice(&sort_key));
}

static Cut
end_cut(const Pieces *p, const Piece *piece)
{
	size_t n;
	const Piece *list = pieces_list(p, &n);

	return piece + 1 < list + n ? piece[1].start : (Cut){ 0 };
}

Slice
piece_end(const Pieces *p, const Piece *piece, uint8_t buf[1 + CUT_MAX])
{
	Cut end = end_cut(p, piece);

	return end.len > 0 && cut_database(&end) == 0 ? shard_cut_key(&end, true, buf) : range_user_end();
}

/* Splits a piece, if necessary, so that one begins at the bound `c`. */
static Status
split(Pieces *p, const Cut *c)
{
	size_t n, i = find(p, cut_slice(c));
	Piece *list = pieces_list(p, &n);

	if (slice_eq(cut_slice(&list[i].start), cut_slice(c)) || (cut_database(c) != 0 && !p->all_databases))
		return ST_OK;
	KV_TRY(buf_reserve(&p->list.buf, sizeof *list));
	list = pieces_list(p, &n);
	memmove(&list[i + 1], &list[i], (n - i) * sizeof *list);
	list[i + 1].start = *c;
	p->list.buf.len += sizeof *list;
	return ST_OK;
}

Lsn
cursor_position(uint64_t cursor)
{
	return shard_position(cursor - 1) + 1;
}

Lsn
piece_position(const Piece *piece)
{
	Lsn at = cursor_position(piece->version);

	return at > piece->own ? at : piece->own;
}

bool
piece_delivers(const Piece *piece, Lsn revision)
{
	return piece->state == PIECE_HERE && revision >= piece->own && revision <= piece->gone &&
		   shard_version(revision) >= piece->version;
}

/* ---- this shard's handovers */

/* Finds the shard that a range comes from or goes to, in the table of ranges from before the step. */
static Status
find_other(Handover *h)
{
	Snapshot before = { .at = h->position };
	const Ownership *o;
	const OwnedRange *r;

	KV_TRY(shard_table_at(&before, &o));
	if (o == NULL)
		return status_fail(ST_CORRUPT, "the step of a move at %llu has no table of ranges before it",
						   (unsigned long long) h->position);
	r = &o->range[ownership_at(o, &h->start)];
	h->other = r->other;
	h->after_loss = h->own && (h->version == 0 || range_is_salvaged(o, r));
	return ST_OK;
}

/* Inserts a record that has changed the table of ranges at this offset of the list, if it is an OWN or a GONE. */
static Status
insert_record(Pieces *p, const WalRecord *rec, size_t offset)
{
	Handover h = { .position = rec->header.lsn };
	MoveStep s;

	if (!shard_step_of(rec, &s) || (s.kind != STEP_OWN && s.kind != STEP_GONE))
		return ST_OK;
	h.start = s.start;
	h.end = s.end;
	h.own = s.kind == STEP_OWN;
	h.move = s.move;
	h.version = h.own ? s.version : shard_version(h.position) + 1;
	h.time = s.time;
	KV_TRY(find_other(&h));
	KV_TRY(split(p, &h.start));
	KV_TRY(split(p, &h.end));
	KV_TRY(buf_reserve(&p->handovers.buf, sizeof h));
	memmove(p->handovers.buf.data + offset + sizeof h, p->handovers.buf.data + offset,
			p->handovers.buf.len - offset);
	memcpy(p->handovers.buf.data + offset, &h, sizeof h);
	p->handovers.buf.len += sizeof h;
	return ST_OK;
}

/* Adds the OWN and GONE records of [from, below) to the list. The search goes from the newest to the oldest. */
static Status
find_handovers(Pieces *p, Lsn from, Lsn below)
{
	size_t offset = p->handovers.buf.len;

	for (;;) {
		HistoryWalk walk = { .until = below };
		WalRecord rec;
		Entry table;
		Status st =
			superversion_peek(read_superversion(), slice_of(SHARD_KEY, sizeof SHARD_KEY - 1), below, &table);

		if (st == ST_NOT_FOUND || (st == ST_OK && table.version < from))
			return ST_OK;
		KV_TRY(st);
		walk.at = below = table.version;
		st = history_walk_next(&walk, &rec);
		if (st == ST_OK)
			st = insert_record(p, &rec, offset);
		history_walk_end(&walk);
		KV_TRY(st);
	}
}

/* ---- the state of a piece */

static bool
covers(const Handover *h, const Piece *piece)
{
	Slice start = cut_slice(&piece->start);

	return slice_cmp(cut_slice(&h->start), start) <= 0 &&
		   (h->end.len == 0 || slice_cmp(start, cut_slice(&h->end)) < 0);
}

static void
set_state(Piece *piece, PieceState state, uint16_t shard, uint64_t move)
{
	piece->state = state;
	piece->shard = shard;
	piece->move = move;
}

/*
 * A period in which this shard owned a piece. `own` is NULL if it began before the known handovers, and `gone` is NULL
 * if it has not ended.
 */
typedef struct Period {
	const Handover *before; /* The GONE that ended the previous period. */
	const Handover *own, *gone;
} Period;

/*
 * Finds the first period in which this shard owns the piece that ends after `version`. Returns false if there is none.
 */
static bool
find_period(const Pieces *p, const Piece *piece, uint64_t version, bool owned_now, Period *out)
{
	const Handover *h = p->handovers.items;

	*out = (Period){ 0 };
	for (size_t i = 0; i < ARRAY_COUNT(p->handovers); i++) {
		if (!covers(&h[i], piece))
			continue;
		if (h[i].own) {
			out->own = &h[i];
		} else if (version < h[i].version) {
			out->gone = &h[i];
			return true;
		} else {
			*out = (Period){ .before = &h[i] };
		}
	}
	return owned_now;
}

/*
 * Sets the state of a piece that this shard does not own at its version or later. The table of ranges says where it is.
 * Returns SNAPSHOT_GONE if the version is from a period that history no longer has.
 */
static Status
set_absent(Piece *piece, const OwnedRange *r)
{
	if (r->state == RANGE_GONE && piece->version != 0 && piece->version < r->gone_version && piece->watched)
		return status_fail(ST_SNAPSHOT_GONE,
						   "the cursor is from before a move that this node's history has passed");
	if (r->state == RANGE_GONE && piece->version != 0 && piece->version == r->gone_version)
		set_state(piece, PIECE_HANDED_ON, r->other, r->move);
	else
		set_state(piece, r->state == RANGE_COMING ? PIECE_COMING : PIECE_ELSEWHERE, r->other, r->move);
	return ST_OK;
}

/* Finds which shard has the next change of a piece. `r` is the piece's range in the current table. */
static Status
resolve(Feed *f, Piece *piece, const OwnedRange *r)
{
	uint64_t version = piece->version != 0 ? piece->version : f->cursor;
	Period period;
	bool ahead = find_period(&f->pieces, piece, version, r->state == RANGE_OWNED || r->state == RANGE_LEAVING,
							 &period);
	bool arrived = period.own == NULL || period.own->version <= version || f->shards == FEED_OWN;

	if (ahead && period.own != NULL && period.own->after_loss &&
		version <= shard_version(period.own->position) && piece->watched && !piece->closed &&
		f->shards != FEED_OWN)
		return status_fail(ST_SNAPSHOT_GONE,
						   "the cursor is from before the loss of a shard that had these keys");
	piece->own = period.own != NULL ? period.own->position : 0;
	piece->own_time = period.own != NULL ? period.own->time : 0;
	piece->gone = period.gone != NULL ? period.gone->position : NO_POSITION;
	if (ahead && arrived && !piece->closed) {
		piece->version = version;
		set_state(piece, PIECE_HERE, 0, 0);
		return ST_OK;
	}
	piece->closed = (piece->version == 0 || piece->initial) && f->shards == FEED_PIECES;
	if (ahead && period.own != NULL && piece->watched && piece->own < f->pieces.stop)
		f->pieces.stop = piece->own;
	if (period.before != NULL && period.before->version == piece->version)
		set_state(piece, PIECE_HANDED_ON, period.before->other, period.before->move);
	else if (ahead && period.own != NULL)
		set_state(piece, PIECE_EARLIER, period.own->other, period.own->move);
	else if (f->shards == FEED_OWN)
		set_state(piece, PIECE_ELSEWHERE, 0, 0);
	else
		return set_absent(piece, r);
	return ST_OK;
}

/* Sets piece->watched. A piece that the reader may not see is not watched, because the reader has no version for it. */
static Status
find_watched(Feed *f, Piece *piece)
{
	uint8_t first[1 + CUT_MAX], last[1 + CUT_MAX];
	Cut start = piece->start, end = end_cut(&f->pieces, piece);

	piece->watched = f->pieces.disguise == NULL || f->pieces.disguise(&start, &end);
	if (!piece->watched)
		return ST_OK;
	return watched_overlaps(&f->watched, shard_cut_key(&start, false, first),
							end.len > 0 ? shard_cut_key(&end, true, last) : range_user_end(),
							&piece->watched);
}

/* Finds the state of all pieces by the table of ranges `o`. If that is NULL, all keys are here. */
static Status
resolve_all(Feed *f, const Ownership *o)
{
	static const OwnedRange owned = { .state = RANGE_OWNED };
	Pieces *p = &f->pieces;
	Piece *list;
	size_t n;

	for (uint32_t i = 0; o != NULL && i < o->n; i++)
		KV_TRY(split(p, &o->range[i].start));
	list = pieces_list(p, &n);
	p->stop = NO_POSITION;
	for (Piece *piece = list; piece < list + n; piece++) {
		PieceState before = piece->state;

		piece->watched = true;
		if (o != NULL && f->shards != FEED_OWN)
			KV_TRY(find_watched(f, piece));
		KV_TRY(resolve(
			f, piece,
			o == NULL ? &owned : &o->range[ownership_find(o, slice_of(NULL, 0), cut_slice(&piece->start))]));
		f->moved |= p->known != 0 && piece->watched && piece->state != before;
	}
	p->sharded = o != NULL;
	p->ranges_serial = f->watched.serial;
	return ST_OK;
}

/* Returns the position of the lowest version in the cursor. Only handovers from there on matter. */
static Lsn
lowest_position(const Feed *f)
{
	Lsn lowest = NO_POSITION;
	size_t n;
	const Piece *list = pieces_list(&f->pieces, &n);

	for (size_t i = 0; i < n; i++) {
		Lsn at = cursor_position(list[i].version != 0 ? list[i].version : f->cursor);

		lowest = at < lowest ? at : lowest;
	}
	return lowest;
}

static Status
update_in_read(Feed *f, Snapshot *s, Lsn floor)
{
	Lsn from = f->pieces.known != 0 ? f->pieces.known : lowest_position(f);
	const Ownership *o;

	KV_TRY(find_handovers(&f->pieces, from > floor ? from : floor, s->at));
	KV_TRY(shard_table_at(s, &o));
	KV_TRY(resolve_all(f, o));
	f->pieces.known = s->at;
	return ST_OK;
}

bool
pieces_stale(const Feed *f)
{
	const Pieces *p = &f->pieces;

	return atomic_load(&kvs->shard_changed) >= p->known ||
		   (p->sharded && f->shards != FEED_OWN && p->ranges_serial != f->watched.serial);
}

Status
pieces_update(Feed *f)
{
	Lsn floor = HISTORY_FROM_FLOOR, applied = kvstore_applied();
	Snapshot s;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (shard_number() == 0) {
		KV_TRY(resolve_all(f, NULL));
		f->pieces.known = applied;
		return ST_OK;
	}
	KV_TRY(history_begin_read_before(&s, &floor, f->needed));
	st = update_in_read(f, &s, floor);
	history_end_read();
	return st;
}

/* ---- along the log */

bool
pieces_arrive(const Pieces *p, Lsn record, uint64_t *time)
{
	size_t n;
	const Piece *list = pieces_list(p, &n);

	for (size_t i = 0; i < n; i++) {
		if (list[i].state == PIECE_HERE && list[i].watched && list[i].own == record) {
			*time = list[i].own_time;
			return true;
		}
	}
	return false;
}

bool
pieces_leave(Feed *f, Lsn record)
{
	size_t n;
	Piece *list = pieces_list(&f->pieces, &n);
	bool left = false;

	for (size_t i = 0; i < n; i++) {
		if (list[i].state == PIECE_HERE && list[i].gone == record) {
			list[i].version = shard_version(record) + 1;
			f->moved |= list[i].watched;
			left = true;
		}
	}
	return left;
}

static Status
report(Pieces *p, const Piece *piece, bool disguised)
{
	FeedPiece now = { .start = piece->start,
					  .end = end_cut(p, piece),
					  .version = piece->version,
					  .move = piece->move,
					  .shard = piece->shard,
					  .state = piece->state };
	FeedPiece *last = p->reported.buf.len > 0 ? ARRAY_END(p->reported) - 1 : NULL;

	if (disguised && !p->disguise(&now.start, &now.end))
		return ST_OK;
	if (last == NULL || !slice_eq(cut_slice(&last->end), cut_slice(&now.start)) ||
		last->version != now.version || last->state != now.state || last->shard != now.shard ||
		last->move != now.move)
		return buf_append(&p->reported.buf, &now, sizeof now);
	last->end = now.end;
	return ST_OK;
}

static void
put_reported(Feed *f)
{
	f->page->sharded = f->pieces.sharded;
	f->page->pieces = f->pieces.reported.items;
	f->page->npieces = (uint32_t) (ARRAY_COUNT(f->pieces.reported));
}

/*
 * A node that has not reached a piece's version does not report the piece: it may have left this shard in the log that
 * is still to come.
 */
Status
pieces_report(Feed *f, Lsn delivered, Lsn applied)
{
	uint64_t cursor = delivered != 0 ? shard_version(delivered) : 0, reached = shard_version(applied);
	uint64_t lowest = UINT64_MAX;
	size_t n;
	Piece *list = pieces_list(&f->pieces, &n);

	buf_clear(&f->pieces.reported.buf);
	for (Piece *piece = list; piece < list + n; piece++) {
		bool here = piece->state == PIECE_HERE;

		if (here && delivered > piece->own && delivered <= piece->gone && cursor > piece->version)
			piece->version = cursor;
		if (!piece->watched || f->shards == FEED_OWN)
			continue;
		if ((here || (piece->state == PIECE_HANDED_ON && f->shards == FEED_WHOLE)) && piece->version < lowest)
			lowest = piece->version;
		if (f->pieces.sharded && (!here || piece->version <= reached))
			KV_TRY(report(&f->pieces, piece, f->pieces.disguise != NULL));
	}
	if (lowest == UINT64_MAX)
		lowest = cursor > f->cursor ? cursor : f->cursor;
	f->page->cursor = lowest;
	put_reported(f);
	return ST_OK;
}

Status
pieces_check_whole(Feed *f)
{
	const Piece *away = NULL;
	bool apart = false;
	size_t n;
	const Piece *list = pieces_list(&f->pieces, &n);

	for (const Piece *piece = list; piece < list + n; piece++)
		if (away == NULL && piece->watched && piece->state != PIECE_HERE)
			away = piece;
	if (away == NULL)
		return ST_OK;
	for (const Piece *piece = list; piece < list + n; piece++)
		apart |= piece->watched && (piece->state == PIECE_HERE || piece->shard != away->shard);
	buf_clear(&f->pieces.reported.buf);
	KV_TRY(report(&f->pieces, away, false));
	put_reported(f);
	if (apart)
		return status_fail(ST_CROSS_SHARD,
						   "the watched keys are on several shards: watch each shard's part there");
	return status_fail(ST_WRONG_SHARD, "another shard has the watched keys");
}
