/*
 * changes.c - a feed's pass over the log, one page at a time (storage/changes.h).
 *
 * A *feed* turns the log into the events that a watching client gets. A slow watcher must not keep memory or log from
 * being freed, so nothing is held between two pages. Each page therefore checks the *floor* again, the oldest
 * position that history still has.
 *
 * For each page, the feed protects the old versions and the log, checks the floor, reads, and releases both (rule F2).
 * The *cursor*, where the watcher continues, may lie inside a record. The log can be read only from the start of a
 * record, so the changes before the cursor are read and skipped.
 *
 * With shards, a range of keys may *move* to another shard while it is watched. So the feed divides the keys into
 * *pieces*: ranges that each have their own cursor, and whose next change is on one shard (changes_pieces.c). A move is
 * logged in *steps*. The source logs a GONE record when it gives the range up, and the target an OWN record when it
 * begins to serve it. A shard delivers a piece's changes only between its OWN and GONE records.
 *
 * WatchedSet.without_index counts the watched ranges outside the keyspace of database 0, such as channels. While there
 * are any, the feed also reads from Feed.cursor, the cursor with which it was opened, whatever the pieces need.
 */
#include <stdlib.h>

#include "changes_internal.h"
#include "common/kv_assert.h"
#include "move/shard_internal.h"
#include "port/clock.h"
#include "storage/kvstore.h"

#define PAGE_NS UINT64_C(50000000)
#define STEPS_PER_LOOK 64 /* The clock is read once in this many steps. */
/* Reading less log than this costs less than skipping it and finding the log time after it. */
#define SKIP_BYTES_MIN 16384
#define PREVIOUS_KEPT 65536

Status
changes_open(const FeedOptions *o, Feed **out)
{
	Feed *f = calloc(1, sizeof *f);
	Lsn kept = o->cursor < o->needed ? history_kept().at : 0;
	FeedOptions own = *o;
	Status st;

	if (f == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory opening a watch");
	f->flags = o->flags;
	f->shards = o->shards;
	f->page_ns = o->page_ns != 0 ? o->page_ns : PAGE_NS;
	f->page_bytes = o->page_bytes;
	if (o->cursor < kept)
		own.cursor = kept < o->needed ? kept : o->needed;
	f->cursor = own.cursor != 0 ? own.cursor : shard_version(kvstore_applied());
	f->needed = o->needed;
	f->initial = (o->flags & FEED_INITIAL) != 0;
	f->expiry.bytes_max = o->deadline_bytes;
	st = pieces_open(&f->pieces, &own);
	if (st != ST_OK) {
		changes_close(f);
		return st;
	}
	if (o->npieces == 0) {
		history_reader_move(&f->reader, cursor_position(f->cursor));
		/*
		 * A watcher that begins at or above the floor is admitted. With HISTORY_ADMITTED, later pages need only that
		 * their log is still kept, even if a client's COMPACT has raised the floor above them.
		 */
		if (f->reader.at >= history_floor() || f->needed >= history_floor())
			f->needed = HISTORY_ADMITTED;
	}
	*out = f;
	return ST_OK;
}

void
changes_close(Feed *f)
{
	history_reader_end(&f->reader);
	watched_free(&f->watched);
	pieces_free(&f->pieces);
	expiry_free(&f->expiry);
	buf_free(&f->pass.next);
	buf_free(&f->previous);
	free(f);
}

Status
changes_end_page(Feed *f)
{
	f->page_over = true;
	return ST_BUSY;
}

Status
changes_step(Feed *f)
{
	if (++f->steps % STEPS_PER_LOOK == 0 && clock_mono_ns() > f->until_ns)
		return changes_end_page(f);
	return ST_OK;
}

/* Has the feed reached the position at which it has to wait for a piece that has not arrived on this shard yet? */
static bool
is_stopped(const Feed *f)
{
	return f->pass.record >= f->pieces.stop;
}

uint64_t
changes_due(const Feed *f)
{
	return is_stopped(f) || f->awaited != 0 ? 0 : expiry_next(&f->expiry);
}

uint64_t
changes_awaited(const Feed *f)
{
	return f->awaited;
}

/* Is the piece watched, and is its next change in this shard's log? */
static bool
is_delivered(const Piece *piece)
{
	return piece->watched && piece->state == PIECE_HERE;
}

uint64_t
changes_highest(const Feed *f)
{
	uint64_t highest = f->watched.without_index > 0 ? f->cursor : 0;
	size_t n;
	const Piece *list = pieces_list(&f->pieces, &n);

	for (size_t i = 0; i < n; i++)
		if (is_delivered(&list[i]) && list[i].version > highest)
			highest = list[i].version;
	return highest;
}

/* ---- records */

/*
 * Begins a write with the next operation, to which `r` points. A write is one operation, or an atomic group of them. An
 * operation's version is the position of its record plus its index there, and the write's revision is the version of
 * its first operation.
 *
 * Only a single operation that does not depend on stored data is sure to have taken effect. The log does not show
 * whether the conditions of other writes held.
 */
static void
begin_write(Pass *p, Reader r)
{
	const uint8_t *op = reader_take(&r, OP_HEADER_SIZE);
	bool group;

	p->write = p->revision = p->record + p->op;
	p->took_effect = false;
	if (op == NULL)
		return;
	(void) reader_take(&r, op_header_rest(op));
	/* `r` is now at the second operation. An outcome record there only stores the answer, so it does not count. */
	group = op_group_goes_on(&r) && op_header_kind(r.p) != OP_OUTCOME_RECORD;
	/* A leading OP_STAMP only makes retries safe, so the revision is the version of the operation after it. */
	p->revision += group && op_header_kind(op) == OP_STAMP;
	p->took_effect = !group && !op_header_reads(op);
}

static Reader
operations_of(const WalRecord *rec, size_t offset)
{
	if (rec->header.kind != WAL_WRITE)
		return reader_of(NULL, 0);
	return reader_of(rec->body.data + offset, rec->body.len - offset);
}

/*
 * Checks a piece that has moved here, and left its source at the log time own_time. The source reports no expiry after
 * that time, so this shard has to report the deadlines from then on (rule F7). Returns SNAPSHOT_GONE if compaction may
 * have dropped such keys already.
 */
static Status
check_arrival(uint64_t own_time)
{
	if (history_floor_time() <= own_time)
		return ST_OK;
	return status_fail(ST_SNAPSHOT_GONE,
					   "keys that expired while they moved here are no longer in the history");
}

/*
 * Handles an OWN record, with which this shard begins to serve a range that has moved here. A record that has not
 * changed the shard's table of ranges is ignored. Otherwise it may raise log time. If it brings a watched piece, the
 * deadlines are collected again, at the latest from the time at which that piece left its source.
 */
static Status
enter_own(Feed *f, const MoveStep *s)
{
	Pass *p = &f->pass;
	uint64_t left;
	Status st = kvstore_took_effect(slice_of(SHARD_KEY, sizeof SHARD_KEY - 1), p->record);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	if (s->time > p->time)
		p->time = s->time;
	if (!pieces_arrive(&f->pieces, p->record, &left))
		return ST_OK;
	f->moved |= f->shards == FEED_OWN;
	expiry_restart(&f->expiry, left < p->time_before ? left : p->time_before);
	return ST_OK;
}

/*
 * Enters a record of a chain, which is one atomic write that is cut into several records (storage/chain.h). All of them
 * have the revision of the first (rule V6). A chain is void if another record has interrupted it, or if a condition has
 * failed. chain_around() then finds none, and its records are treated like groups whose conditions have failed.
 */
static Status
enter_chain(Pass *p)
{
	KV_TRY(chain_around(p->record + 1, &p->chain));
	if (p->chain.start == 0)
		return ST_OK;
	p->write = p->revision = p->chain.start;
	p->record_end = p->chain.end;
	p->took_effect = true;
	return ST_OK;
}

static bool
is_within_write(const Pass *p)
{
	return p->entered || p->record < p->chain.end;
}

static Status
enter_record(Feed *f, const WalRecord *rec)
{
	Pass *p = &f->pass;
	MoveStep s;

	p->time = rec->header.log_time > p->time_before ? rec->header.log_time : p->time_before;
	p->op = 0;
	p->offset = 0;
	p->expired = (f->flags & FEED_NO_EXPIRY) != 0;
	p->entered = true;
	begin_write(p, operations_of(rec, 0));
	p->record_end = rec->end;
	if (chain_of_record(rec).start != 0)
		return enter_chain(p);
	return shard_step_of(rec, &s) && s.kind == STEP_OWN ? enter_own(f, &s) : ST_OK;
}

/* Ends the page between two writes if it is nearly full, so that small changes are not cut. */
static Status
between_writes(Feed *f)
{
	return f->bytes > f->page_bytes / 4 * 3 ? changes_end_page(f) : ST_OK;
}

static Status
read_operations(Feed *f, const WalRecord *rec)
{
	Pass *p = &f->pass;
	Reader r = operations_of(rec, p->offset);
	Op op;

	while (reader_left(&r) > 0) {
		KV_TRY(changes_step(f));
		KV_TRY(op_decode(&r, &op));
		KV_TRY(changes_of_op(f, &op, p->record + p->op));
		p->op++;
		p->put_sent = false;
		p->offset = rec->body.len - reader_left(&r);
		if (reader_left(&r) > 0 && !op_group_goes_on(&r)) {
			begin_write(p, r);
			KV_TRY(between_writes(f));
		}
	}
	return ST_OK;
}

/*
 * Delivers the events of one record, after those of the keys that expire at it. A record that begins with OP_SHARD is a
 * step of a move between shards. Its operations give no events, because keys that a move copies or removes have not
 * changed for the client. Sets *left if a piece has left this shard with the record.
 */
static Status
read_record(Feed *f, const WalRecord *rec, bool *left)
{
	Pass *p = &f->pass;
	bool step =
		rec->header.kind == WAL_WRITE && rec->body.len > 0 && op_header_kind(rec->body.data) == OP_SHARD;
	uint64_t own_time;

	if (!p->entered)
		KV_TRY(enter_record(f, rec));
	if (!p->expired && step && pieces_arrive(&f->pieces, p->record, &own_time))
		KV_TRY(check_arrival(own_time));
	if (!p->expired)
		KV_TRY(expiry_report(f));
	p->expired = true;
	if (step)
		*left = pieces_leave(f, p->record);
	else
		KV_TRY(read_operations(f, rec));
	p->record = rec->end;
	p->time_before = p->time;
	p->entered = false;
	return ST_OK;
}

static Status
read_records(Feed *f, HistoryWalk *walk, bool *left)
{
	while (f->pass.record < walk->until && !is_stopped(f)) {
		WalRecord rec;

		KV_TRY(between_writes(f));
		KV_TRY(changes_step(f));
		KV_TRY(history_walk_next(walk, &rec));
		KV_TRY(read_record(f, &rec, left));
		if (*left)
			return changes_end_page(f);
	}
	return (f->flags & FEED_NO_EXPIRY) != 0 || f->pass.entered || is_stopped(f) ? ST_OK : expiry_prepare(f);
}

/* ---- the initial change */

static Status
deliver_initial(Feed *f, const Entry *e)
{
	Event event = { .kind = EVENT_PUT, .entry = *e };

	return changes_deliver(f, &event, NULL);
}

/* Sends the initial keys of [w.start, w.end) as of a cursor. */
static Status
send_keys(Feed *f, const Snapshot *s, KeyWalk w, Lsn cursor)
{
	HistoryPosition position;

	KV_TRY(history_locate(s, cursor > f->pass.record ? cursor : f->pass.record, &position));
	w.at = position.cursor;
	w.time = position.time;
	return changes_walk(f, &w, &f->pass.next);
}

/*
 * Sends the initial keys of one piece, as of its cursor. If the cursor is not after the OWN record that brought the
 * piece to this shard, those are the keys with which it left its source.
 */
static Status
send_piece(Feed *f, const Snapshot *s, KeyWalk w, const Piece *piece)
{
	uint8_t start[1 + CUT_MAX], end[1 + CUT_MAX];

	w.start = shard_cut_key(&piece->start, false, start);
	w.end = piece_end(&f->pieces, piece, end);
	if (slice_cmp(slice_buf(&f->pass.next), w.end) >= 0) /* A move has cut the piece since the last page. */
		return ST_OK;
	if (piece_position(piece) != piece->own)
		return send_keys(f, s, w, piece_position(piece));
	KV_TRY(check_arrival(piece->own_time));
	w.at = piece->own;
	w.time = piece->own_time;
	return changes_walk(f, &w, &f->pass.next);
}

static uint64_t
initial_cursor(const Feed *f)
{
	uint64_t lowest = UINT64_MAX, pass = shard_version(f->pass.record);
	size_t n;
	const Piece *list = pieces_list(&f->pieces, &n);

	for (size_t i = 0; i < n; i++)
		if (is_delivered(&list[i]) && list[i].version < lowest)
			lowest = list[i].version;
	if (lowest == UINT64_MAX)
		lowest = f->cursor;
	return lowest > pass ? lowest : pass;
}

static Status
send_initial(Feed *f, const Snapshot *s)
{
	KeyWalk w = { .spans = SPANS_ALL,
				  .keys_only = (f->flags & FEED_KEYS_ONLY) != 0,
				  .visit = deliver_initial };
	size_t n;
	Piece *list = pieces_list(&f->pieces, &n);

	f->page->initial = true;
	f->pass.time = f->pass.time_before;
	f->initial_revision = initial_cursor(f) - 1;
	for (Piece *piece = list; piece < list + n; piece++) {
		if (!is_delivered(piece) || !piece->initial || cut_database(&piece->start) != 0)
			continue;
		KV_TRY(send_piece(f, s, w, piece));
		piece->initial = false;
	}
	/* The watched keys outside of database 0 follow, as of the feed's own cursor. */
	w.start = range_user_end();
	w.end = range_space_end(KEYSPACE_LAST);
	if (f->watched.without_index > 0)
		KV_TRY(send_keys(f, s, w, cursor_position(f->cursor)));
	f->initial = false;
	return changes_end_page(f);
}

/* ---- pages */

/*
 * Returns the position from which the feed has to read. It leaves out log that no piece needs. No log is left out if
 * ranges outside of database 0 are watched, if nothing is watched yet, or with FEED_OWN, which takes up each piece that
 * arrives on this shard.
 */
static Lsn
needed_position(const Feed *f)
{
	Lsn lowest = NO_POSITION;
	size_t n;
	const Piece *list = pieces_list(&f->pieces, &n);

	if (f->shards == FEED_OWN || f->watched.without_index > 0 || f->watched.count == 0)
		lowest = f->pass.record != 0 ? f->pass.record : cursor_position(f->cursor);
	for (size_t i = 0; i < n; i++)
		if (is_delivered(&list[i]) && piece_position(&list[i]) < lowest)
			lowest = piece_position(&list[i]);
	return lowest != NO_POSITION ? lowest : f->pieces.known;
}

/* Returns the position that this node must have applied before the feed can continue. */
static Lsn
position_to_reach(const Feed *f, Lsn needed)
{
	Lsn highest = f->initial && changes_highest(f) != 0 ? cursor_position(changes_highest(f)) : 0;

	return highest > needed ? highest : needed;
}

/* Find the record and the log time for a pass that begins, or that has left out some log. */
static Status
locate(Feed *f, const Snapshot *s, Lsn cursor, bool skipped)
{
	Pass *p = &f->pass;
	HistoryPosition position;

	KV_TRY(history_locate(s, cursor, &position));
	p->record = position.record;
	p->time_before = position.record_time;
	p->located = true;
	if (skipped)
		expiry_set_done(&f->expiry, p->time_before);
	else
		expiry_restart(&f->expiry, p->time_before);
	return ST_OK;
}

static Status
read_page(Feed *f, const Snapshot *s, Lsn from, bool jumps, Lsn until, bool *left)
{
	HistoryWalk walk = { .until = until };
	Status st;

	/* If the shard's table of ranges has just changed, this snapshot may have a step that the pieces do not reflect. */
	if (pieces_stale(f))
		return changes_end_page(f);
	if (jumps || !f->pass.located)
		KV_TRY(locate(f, s, from, !jumps));
	if (f->initial)
		return send_initial(f, s);
	walk.at = f->pass.record;
	walk.time = f->pass.time_before;
	st = read_records(f, &walk, left);
	history_walk_end(&walk);
	return st;
}

/* Moves the feed over the log that `skip` allows. Returns false if there is nothing to read. */
static bool
skip_log(Feed *f, bool (*skip)(Lsn *position))
{
	Pass *p = &f->pass;
	Lsn to = p->record;
	bool must_read;

	if (skip == NULL || is_within_write(p) || f->initial || expiry_needs_walk(f) ||
		f->pieces.stop != NO_POSITION)
		return true;
	must_read = skip(&to);
	if (to > p->record &&
		(!must_read || !p->located || to - p->record >= SKIP_BYTES_MIN || p->record < history_floor())) {
		p->record = to;
		p->located = false;
	}
	return must_read;
}

void
changes_skip(Feed *f, bool (*skip)(Lsn *position))
{
	(void) skip_log(f, skip);
}

/* Returns true if the feed can jump to `needed`, and leave out the log below it. */
static bool
jumps_to(const Feed *f, Lsn needed)
{
	return f->pass.record == 0 || (needed > f->pass.record && !is_within_write(&f->pass) && !f->initial);
}

static Status
advance(Feed *f, Lsn until, bool (*skip)(Lsn *position))
{
	Pass *p = &f->pass;
	Lsn from = needed_position(f);
	bool jumps = jumps_to(f, from), left = false;
	Snapshot s;
	Status st;

	f->awaited = position_to_reach(f, from) > kvstore_applied() ? position_to_reach(f, from) : 0;
	if (f->awaited != 0 || (!jumps && !skip_log(f, skip)))
		return ST_OK;
	if (!jumps)
		from = p->record;
	KV_TRY(history_begin_read_before(&s, &from, f->needed));
	/* The floor check has passed once, so the feed may now read on for as long as its log is kept. */
	f->needed = HISTORY_ADMITTED;
	st = read_page(f, &s, from, jumps, until, &left);
	history_end_read();
	if (st == ST_BUSY && f->page_over)
		st = ST_OK;
	return st == ST_OK && left ? pieces_update(f) : st;
}

static Status
finish_page(Feed *f)
{
	const Pass *p = &f->pass;
	FeedPage *page = f->page;
	Lsn delivered = is_within_write(p) ? p->write : p->record, needed = needed_position(f);

	history_reader_move(&f->reader, jumps_to(f, needed) ? needed : p->record);
	/* The page counts as part of the initial listing even if it had no time for a key. */
	page->initial |= f->initial && f->initial_revision != 0;
	if (page->initial) {
		page->fragment = f->initial;
		page->revision = f->initial_revision;
	} else if (is_within_write(p)) {
		page->fragment = f->last_revision == p->revision;
		page->revision = shard_version(p->revision);
	}
	page->more = f->page_over;
	page->moved = f->moved;
	f->moved = false;
	if (f->awaited == 0 && p->record != 0)
		page->time = !p->located ? kvstore_applied_time() : delivered > p->record ? p->time : p->time_before;
	if (f->previous.cap > PREVIOUS_KEPT)
		buf_free(&f->previous);
	return pieces_report(f, delivered, kvstore_applied());
}

Status
changes_read(Feed *f, Lsn until, bool (*skip)(Lsn *position), EventVisit visit, void *arg, FeedPage *page)
{
	KV_DEBUG_ASSERT(!kvstore_is_reading());
	*page = (FeedPage){ 0 };
	f->page = page;
	f->visit = visit;
	f->arg = arg;
	f->bytes = 0;
	f->steps = 0;
	f->page_over = false;
	f->until_ns = clock_mono_ns() + f->page_ns;
	if (pieces_stale(f))
		KV_TRY(pieces_update(f));
	if (f->shards == FEED_WHOLE && f->pieces.sharded)
		KV_TRY(pieces_check_whole(f));
	KV_TRY(advance(f, until, skip));
	return finish_page(f);
}
