/*
 * changes_events.c - turns one logged operation into the events that a watcher gets.
 *
 * A client that watches keys has a reader of the log, its *feed*. But an operation in the log may have had no effect,
 * for example because its condition failed. So the store is read at the operation's version to learn what became of the
 * key (rule F1). A plain PUT needs no lookup once its atomic write is known to have taken effect.
 */
#include "changes_internal.h"
#include "storage/chunks.h"
#include "storage/message.h"

/* The bytes that an event counts in a page besides its own. */
#define EVENT_OVERHEAD 64

/* Does the cursor ask for the current write's change of this key? */
static bool
cursor_reached(const Feed *f, Slice key)
{
	const Piece *piece = piece_of(&f->pieces, key);

	if (piece == NULL)
		return shard_version(f->pass.revision) >= f->cursor;
	return piece_delivers(piece, f->pass.revision);
}

Status
changes_wanted(Feed *f, Slice key, bool *wanted)
{
	*wanted = cursor_reached(f, key);
	return *wanted ? watched_has(&f->watched, key, shard_version(f->pass.revision), wanted) : ST_OK;
}

static void
translate(const Feed *f, Entry *e, bool keeps_value)
{
	e->version = shard_version(e->version);
	if (e->typed ? (f->flags & FEED_HEADS) == 0 : (f->flags & FEED_KEYS_ONLY) != 0 && !keeps_value)
		e->value = slice_of(NULL, 0);
}

/*
 * Joins the chunks of a string that the current record has written. A record changes the chunks of a key in only one
 * group, so they are read as of its end.
 */
static Status
join_written(const Feed *f, Entry *e)
{
	return chunks_join(f->pass.record_end, e->key,
					   (f->flags & FEED_KEYS_ONLY) != 0 ? NULL : kvstore_value_memory(), e);
}

Status
changes_deliver(Feed *f, Event *e, Entry *previous)
{
	size_t bytes;

	if ((f->flags & FEED_HEADS) != 0 && previous != NULL && (f->flags & FEED_PREVIOUS) != 0)
		KV_TRY(kvstore_complete_head(previous));
	if ((f->flags & FEED_HEADS) != 0 && e->kind == EVENT_PUT)
		KV_TRY(kvstore_complete_head(&e->entry));
	translate(f, &e->entry, e->kind == EVENT_MESSAGE);
	if (e->kind != EVENT_RANGE) {
		e->space = e->entry.key.data[0];
		e->key = changes_given_key(e->entry.key);
	}
	bytes = EVENT_OVERHEAD + e->key.len + e->end.len + e->entry.value.len;
	if (previous != NULL && (f->flags & FEED_PREVIOUS) != 0) {
		translate(f, previous, false);
		e->previous = previous;
		bytes += EVENT_OVERHEAD + previous->value.len;
	}
	if (f->page->events > 0 && f->bytes + bytes > f->page_bytes)
		return changes_end_page(f);
	e->revision = f->initial ? f->initial_revision : shard_version(f->pass.revision);
	e->time = f->pass.time;
	e->first = f->page->events == 0 || f->last_revision != f->pass.revision;
	f->last_revision = f->pass.revision;
	f->page->events++;
	f->bytes += bytes;
	return f->visit(f->arg, e);
}

static bool
wants_previous_values(const Feed *f)
{
	return (f->flags & (FEED_PREVIOUS | FEED_KEYS_ONLY)) == FEED_PREVIOUS;
}

Status
changes_previous(Feed *f, Slice key, Lsn at, uint64_t time, Entry *out)
{
	Snapshot then = { .at = at, .log_time = time, .joins_chunks = true };

	if (!wants_previous_values(f))
		return kvstore_peek(&then, key, out);
	KV_TRY(kvstore_get(&then, key, out));
	KV_TRY(buf_set(&f->previous, out->value)); /* The next lookup may reuse the value's memory. */
	out->value = slice_buf(&f->previous);
	out->key = key;
	return ST_OK;
}

/* ---- operations on one key */

/*
 * Finds the entry that an operation has left. Returns NOT_FOUND if the operation took no effect. The value of a PUT
 * comes from the log.
 */
static Status
look_up(Feed *f, const Op *op, Lsn version, bool needs_value, Entry *out)
{
	if (op->kind == OP_PUT && f->pass.took_effect && (op->flags & ~OP_GROUPED) == 0) {
		*out = (Entry){ .key = op->key, .value = op->value, .version = version, .kind = ENTRY_PUT };
		return ST_OK;
	}
	if (needs_value && op->kind != OP_PUT)
		KV_TRY(superversion_get(read_superversion(), op->key, version + 1, out));
	else
		KV_TRY(superversion_peek(read_superversion(), op->key, version + 1, out));
	if (out->version != version)
		return ST_NOT_FOUND;
	f->pass.took_effect = true;
	out->key = op->key;
	if (op->kind == OP_PUT)
		out->value = op->value;
	return ST_OK;
}

/*
 * Returns true if a written entry is live. An increment with a deadline that has passed leaves an entry that never was.
 */
static bool
is_live(const Feed *f, const Entry *e)
{
	return e->kind != ENTRY_DELETE && (e->expire_ms == 0 || e->expire_ms > f->pass.time);
}

static Status
deliver_write(Feed *f, const Op *op, Lsn version, Entry *left)
{
	Event e = { .kind = EVENT_PUT,
				.cause = (uint8_t) cause_of(op->kind, op->flags, op->cause),
				.entry = *left };
	bool live = is_live(f, left);
	Status st = ST_NOT_FOUND;
	Entry previous;

	if (live && (f->flags & FEED_BARE_PUTS) != 0) {
		e.entry.value = slice_of(NULL, 0);
		e.entry.typed = false;
		return changes_deliver(f, &e, NULL);
	}
	if (!live || (f->flags & FEED_PREVIOUS) != 0)
		st = changes_previous(f, op->key, version, f->pass.time, &previous);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (!live && st == ST_NOT_FOUND)
		return ST_OK;
	if (!live) {
		e.kind = EVENT_DELETE;
		e.reason = op->kind == OP_RELEASE ? REASON_LEASE_ENDED : REASON_DELETED;
		e.entry = (Entry){ .key = op->key, .version = version, .kind = ENTRY_DELETE };
	} else if (op->kind != OP_PUT && (f->flags & FEED_KEYS_ONLY) == 0) {
		KV_TRY(look_up(f, op, version, true, &e.entry));
	}
	if (e.entry.typed)
		KV_TRY(join_written(f, &e.entry));
	return changes_deliver(f, &e, st == ST_OK ? &previous : NULL);
}

/*
 * Delivers a put whose deadline had passed when it was applied, so that the store has only a tombstone. The key is put
 * and expires in the same change.
 */
static Status
deliver_expired_put(Feed *f, const Op *op, Lsn version)
{
	const Entry put = { .key = op->key,
						.value = op->value,
						.version = version,
						.expire_ms = op->ttl_ms,
						.kind = ENTRY_PUT,
						.typed = (op->flags & OP_TYPED) != 0 };
	Event e = { .kind = EVENT_PUT,
				.cause = (uint8_t) cause_of(op->kind, op->flags, op->cause),
				.entry = put };
	Status st = ST_NOT_FOUND;
	Entry previous;

	if (!f->pass.put_sent) {
		if ((f->flags & FEED_PREVIOUS) != 0)
			st = changes_previous(f, op->key, version, f->pass.time, &previous);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		KV_TRY(join_written(f, &e.entry));
		KV_TRY(changes_deliver(f, &e, st == ST_OK ? &previous : NULL));
		f->pass.put_sent = true;
	}
	if ((f->flags & FEED_NO_EXPIRY) != 0)
		return ST_OK;
	e = (Event){ .kind = EVENT_EXPIRE,
				 .entry = { .key = op->key, .version = version, .expire_ms = op->ttl_ms } };
	previous = put;
	KV_TRY(join_written(f, &previous));
	return changes_deliver(f, &e, &previous);
}

/*
 * Delivers the event of a write to one key. A write below a range's cursor gives no event, but its deadline is
 * remembered.
 */
static Status
events_of_write(Feed *f, const Op *op, Lsn version)
{
	bool wanted;
	Entry left;
	Status st;

	KV_TRY(watched_has(&f->watched, op->key, UINT64_MAX, &wanted));
	if (!wanted)
		return ST_OK;
	st = look_up(f, op, version, false, &left);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	if (f->watched.highest_from == 0)
		wanted = cursor_reached(f, op->key);
	else
		KV_TRY(changes_wanted(f, op->key, &wanted));
	if (wanted && op->kind == OP_PUT && left.kind == ENTRY_DELETE &&
		((op->flags & OP_TYPED) == 0 || head_is_of_chunks(op->value)))
		KV_TRY(deliver_expired_put(f, op, version));
	else if (wanted)
		KV_TRY(deliver_write(f, op, version, &left));
	if ((f->flags & FEED_NO_EXPIRY) != 0 || left.expire_ms == 0 || !is_live(f, &left))
		return ST_OK;
	return expiry_add(&f->expiry, op->key, left.expire_ms);
}

static Status
events_of_message(Feed *f, const Op *op, Lsn version)
{
	Event e = { .kind = EVENT_MESSAGE,
				.cause = (uint8_t) cause_of(op->kind, op->flags, op->cause),
				.entry = { .key = message_channel(op), .value = message_payload(op), .version = version } };
	bool wanted;
	Status st;

	KV_TRY(changes_wanted(f, e.entry.key, &wanted));
	if (!wanted)
		return ST_OK;
	st = f->pass.took_effect ? ST_OK : kvstore_took_effect(op->key, version);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	f->pass.took_effect = true;
	return changes_deliver(f, &e, NULL);
}

/* ---- range deletions */

static bool
range_took_effect(const Op *op, Lsn version)
{
	Cover cover = { .known = false };
	SuperversionRanges ranges;

	superversion_ranges_view(&ranges, read_superversion(), version + 1);
	return range_view_at(&ranges.base, op->key, &cover) == version;
}

/*
 * Returns true if a range deletion's bounds are clients' keys. Where keys are hashed, a deletion of whole slots has no
 * such bounds.
 */
static bool
has_names(const Op *op)
{
	const size_t before = 1 + SHARD_SORT_KEY_PREFIX;

	return !shard_is_hashed() || (op->key.len > before && op->value.len > before &&
								  memcmp(op->key.data, op->value.data, before) == 0);
}

static Status
deliver_range(Feed *f, const Op *op, Lsn version, Slice start, Slice end)
{
	Event e = { .kind = EVENT_RANGE,
				.cause = (uint8_t) cause_of(op->kind, op->flags, op->cause),
				.space = op->key.data[0],
				.key = start,
				.end = end,
				.entry = { .version = version, .kind = ENTRY_DELETE } };

	return changes_deliver(f, &e, NULL);
}

/* Returns a bound without its keyspace byte, as clients see it. The end of a keyspace becomes empty. */
static Slice
without_space(Slice name)
{
	return slice_of(name.data + 1, name.len - 1);
}

/*
 * Shortens [start, *end) to the first boundary between delivered pieces and others. Returns true if that first part is
 * delivered.
 */
static bool
cut_at_pieces(const Feed *f, Slice start, Slice *end, uint8_t buf[1 + CUT_MAX])
{
	const Piece *piece = piece_of(&f->pieces, start);
	bool delivered = piece_delivers(piece, f->pass.revision);

	for (;; piece++) {
		Slice cut = piece_end(&f->pieces, piece, buf);

		if (slice_cmp(cut, *end) >= 0)
			return delivered;
		if (piece_delivers(piece + 1, f->pass.revision) != delivered) {
			*end = cut;
			return delivered;
		}
	}
}

/*
 * Delivers one EVENT_RANGE for each part of a range deletion that is watched. Here Pass.next is a keyspace byte and a
 * client's key.
 */
static Status
deliver_spans(Feed *f, const Op *op, Lsn version)
{
	uint8_t space = op->key.data[0], buf[1 + CUT_MAX];
	Slice last = changes_given_key(op->value); /* If this is empty, the range has no end. */
	Buf *at = &f->pass.next;
	const Span *spans;
	size_t n;

	KV_TRY(watched_spans(&f->watched, SPANS_ACTIVE, shard_version(f->pass.revision), &spans, &n));
	if (at->len == 0) {
		KV_TRY(buf_append(at, &space, 1));
		KV_TRY(buf_append_slice(at, changes_given_key(op->key)));
	}
	while (at->data[0] == space) {
		size_t i = spans_find(spans, n, space, without_space(slice_buf(at)));
		Slice start, end, given_end;
		bool delivered, cut;

		if (i == n || spans[i].start.data[0] > space)
			break;
		start = slice_cmp(spans[i].start, slice_buf(at)) > 0 ? spans[i].start : slice_buf(at);
		if (last.len > 0 && slice_cmp(without_space(start), last) >= 0)
			break;
		end = spans[i].end.data[0] == space ? spans[i].end : range_space_end(space);
		delivered = space == KEYSPACE_USER && !shard_is_hashed() ? cut_at_pieces(f, start, &end, buf)
																 : cursor_reached(f, op->key);
		given_end = without_space(end);
		cut = last.len > 0 && (given_end.len == 0 || slice_cmp(last, given_end) < 0);
		if (delivered)
			KV_TRY(deliver_range(f, op, version, without_space(start), cut ? last : given_end));
		KV_TRY(buf_set(at, end));
	}
	buf_clear(at);
	return ST_OK;
}

static Status
deliver_deleted(Feed *f, const Entry *was)
{
	Event e = { .kind = EVENT_DELETE,
				.cause = f->pass.range_cause,
				.entry = { .key = was->key, .version = f->pass.record + f->pass.op, .kind = ENTRY_DELETE } };
	bool wanted, in_range = false;
	Entry previous = *was;

	KV_TRY(changes_wanted(f, was->key, &wanted));
	if (f->pass.spans_sent)
		KV_TRY(watched_by_range(&f->watched, was->key, shard_version(f->pass.revision), &in_range));
	return wanted && !in_range ? changes_deliver(f, &e, &previous) : ST_OK;
}

static Status
deliver_uncut(Feed *f, const Op *op, Lsn version)
{
	Slice none = slice_of(NULL, 0);

	if (shard_version(f->pass.revision) < f->cursor)
		return ST_OK;
	if (!has_names(op))
		return deliver_range(f, op, version, none, none);
	return deliver_range(f, op, version, changes_given_key(op->key), changes_given_key(op->value));
}

static Status
events_of_range(Feed *f, const Op *op, Lsn version)
{
	bool expand = (f->flags & FEED_EXPAND) != 0 || !has_names(op), touched;
	KeyWalk w = { .at = version,
				  .time = f->pass.time,
				  .spans = expand ? SPANS_ALL : SPANS_SINGLES,
				  .start = op->key,
				  .end = op->value,
				  .keys_only = !wants_previous_values(f),
				  .visit = deliver_deleted };

	KV_TRY(watched_overlaps(&f->watched, op->key, op->value, &touched));
	if (touched && (f->pass.took_effect || range_took_effect(op, version))) {
		f->pass.took_effect = true;
		if ((f->flags & FEED_NEVER_EXPAND) != 0)
			return deliver_uncut(f, op, version);
		if (!expand && !f->pass.spans_sent) {
			KV_TRY(deliver_spans(f, op, version));
			f->pass.spans_sent = true;
		}
		f->pass.range_cause = (uint8_t) cause_of(op->kind, op->flags, op->cause);
		KV_TRY(changes_walk(f, &w, &f->pass.next));
	}
	f->pass.spans_sent = false;
	buf_clear(&f->pass.next);
	return ST_OK;
}

Status
changes_of_op(Feed *f, const Op *op, Lsn version)
{
	if (is_parts_keyspace(op->key.data[0]))
		return ST_OK;
	switch (op->kind) {
	case OP_PUT:
	case OP_DELETE:
	case OP_INCR:
	case OP_TOUCH:
	case OP_RELEASE:
		return events_of_write(f, op, version);
	case OP_DELETE_RANGE:
		return events_of_range(f, op, version);
	case OP_MESSAGE:
		return events_of_message(f, op, version);
	default:
		return ST_OK;
	}
}
