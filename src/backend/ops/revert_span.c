/*
 * revert_span.c - finds the keys on which the next step of a revert works (revert_span.h). Runs in a backend.
 *
 * A *revert* ("kvctl restore --at") sets a range of keys back to their old versions. The range may be large and lie on
 * several shards. So the client asks for one bounded step at a time, with a cursor, and a step covers only keys of the
 * shard that owns the cursor's sort key.
 *
 * Nodes route the request as if the cursor were a key. If keys are hashed, the cursor therefore begins with a {tag},
 * found by trial, that hashes to the slot of that sort key.
 */
#include "revert_span.h"

#include "common/kv_assert.h"
#include "ops_internal.h"
#include "storage/history.h"
#include "storage/kvstore.h"
#include "storage/range.h"
#include "storage/shard.h"

/* The length of a cursor's {tag}, including its braces. */
#define TAG_SIZE 8
#define LETTERS 26

static uint16_t
slot_at(Slice sort_key)
{
	return (uint16_t) ((sort_key.len > 0 ? sort_key.data[0] << 8 : 0) |
					   (sort_key.len > 1 ? sort_key.data[1] : 0));
}

static Status
put_tag(Buf *out, uint16_t slot)
{
	uint8_t tag[TAG_SIZE] = { '{', [TAG_SIZE - 1] = '}' };
	uint32_t n = 0;

	do {
		for (uint32_t i = 1, left = n++; i < TAG_SIZE - 1; i++, left /= LETTERS)
			tag[i] = (uint8_t) ('a' + left % LETTERS);
	} while (shard_slot(slice_of(tag, sizeof tag)) != slot);
	return buf_append(out, tag, sizeof tag);
}

Status
revert_set_cursor(Revert *r, Slice sort_key)
{
	buf_clear(&r->next);
	if (shard_is_hashed())
		KV_TRY(put_tag(&r->next, slot_at(sort_key)));
	return buf_append_slice(&r->next, sort_key);
}

static Status
put_slot(Buf *out, uint8_t space, uint32_t slot)
{
	const uint8_t key[] = { space, (uint8_t) (slot >> 8), (uint8_t) slot };

	return buf_set(out, slot < SHARD_SLOTS ? slice_of(key, sizeof key) : range_space_end(space));
}

/* Sets the range of internal keys [first, last) that contains all keys to be reverted. */
static Status
wanted_bounds(const Revert *r, Buf *first, Buf *last)
{
	uint16_t slot = 0;

	if (shard_is_hashed()) {
		bool one = shard_range_slot(r->start, r->end, r->end.len == 0, &slot);

		KV_TRY(put_slot(first, r->space, one ? slot : 0));
		return put_slot(last, r->space, one ? slot + 1U : SHARD_SLOTS);
	}
	KV_TRY(buf_set(first, slice_of(&r->space, 1)));
	KV_TRY(buf_append_slice(first, r->start.len > 0 ? r->start : slice_of("", 1)));
	KV_TRY(buf_set(last, r->end.len > 0 ? slice_of(&r->space, 1) : range_space_end(r->space)));
	return buf_append_slice(last, r->end);
}

Status
revert_first_cursor(Revert *r)
{
	RevertSpan all = { 0 };
	Status st = wanted_bounds(r, &all.first, &all.last);

	if (st == ST_OK && (r->end.len == 0 || slice_cmp(r->start, r->end) < 0))
		st = revert_set_cursor(r, op_sort_key(slice_buf(&all.first)));
	revert_span_free(&all);
	return st;
}

static bool
is_before(const Buf *a, const Buf *b)
{
	return slice_cmp(slice_buf(a), slice_buf(b)) < 0;
}

/* Moves span->first from the first wanted key to the cursor. */
static Status
take_cursor(const Revert *r, RevertSpan *span)
{
	size_t tag = shard_is_hashed() ? TAG_SIZE : 0;
	Slice sort_key =
		r->cursor.len > tag ? slice_of(r->cursor.data + tag, r->cursor.len - tag) : slice_of(NULL, 0);

	if (sort_key.len == 0 || sort_key.len > INTERNAL_KEY_MAX ||
		slice_cmp(sort_key, op_sort_key(slice_buf(&span->first))) < 0 ||
		(span->last.len > 1 && slice_cmp(sort_key, op_sort_key(slice_buf(&span->last))) >= 0) ||
		(tag > 0 && (sort_key.len < SHARD_SORT_KEY_PREFIX || shard_slot(r->cursor) != slot_at(sort_key))))
		return status_fail(ST_BAD_REQUEST, "this is no cursor of these keys: begin with an empty one");
	span->first.len = 1;
	return buf_append_slice(&span->first, sort_key);
}

/* Lowers span->last to the end of this shard's range that has span->first. */
static Status
cut_to_own(Client *c, const Revert *r, RevertSpan *span, RevertSpan *own)
{
	uint32_t i = 0;
	bool found;

	if (shard_number() != 0)
		KV_TRY(op_shard_read(c, slice_buf(&span->first), slice_of(NULL, 0)));
	do
		KV_TRY(op_next_own(c, r->space, &i, &own->first, &own->last, &found));
	while (found && !is_before(&span->first, &own->last));
	span->is_last = !found || !is_before(&own->last, &span->last);
	return span->is_last ? ST_OK : buf_set(&span->last, slice_buf(&own->last));
}

static void
set_range(const Revert *r, RevertSpan *span)
{
	Slice first = op_sort_key(slice_buf(&span->first)), last = op_sort_key(slice_buf(&span->last));
	KeyRange *range = &span->range;

	*range = (KeyRange){ .start = r->start, .end = r->end, .space = r->space, .heads = true, .from = first };
	if (shard_is_hashed()) {
		range->some_slots = true;
		range->first_slot = slot_at(first);
		range->last_slot = (uint16_t) (last.len > 0 ? slot_at(last) - 1 : SHARD_SLOTS - 1);
	} else {
		range->end = last;
	}
	range->unbounded = range->end.len == 0;
}

Status
revert_span_find(Client *c, const Revert *r, RevertSpan *span)
{
	RevertSpan own = { 0 };
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	KV_TRY(wanted_bounds(r, &span->first, &span->last));
	KV_TRY(take_cursor(r, span));
	st = cut_to_own(c, r, span, &own);
	revert_span_free(&own);
	KV_TRY(st);
	if (!span->is_last && !r->at_time && r->shard == 0)
		return status_fail(ST_BAD_REQUEST,
						   "a version belongs to one shard, but these keys are on several: use a "
						   "time, or name the shard");
	set_range(r, span);
	return ST_OK;
}

/*
 * Returns SNAPSHOT_GONE if wanted keys have left this shard since the past snapshot. With Revert.shard the other shards
 * take no step, so those keys would never be restored.
 */
static Status
check_none_left(Client *c, const Revert *r, RevertSpan *all, RevertSpan *then)
{
	uint64_t number;
	uint32_t i = 0;
	bool found;

	KV_TRY(wanted_bounds(r, &all->first, &all->last));
	for (;;) {
		const Buf *first, *last;

		KV_TRY(op_next_own(c, r->space, &i, &then->first, &then->last, &found));
		if (!found)
			return ST_OK;
		first = is_before(&then->first, &all->first) ? &all->first : &then->first;
		last = is_before(&all->last, &then->last) ? &all->last : &then->last;
		if (is_before(first, last) && !shard_has(shard_table(&number), slice_buf(first), slice_buf(last)))
			return status_fail(ST_SNAPSHOT_GONE, "keys have left this shard since then, and their history "
												 "has not moved with them");
	}
}

Status
revert_span_check(Client *c, const Revert *r, const RevertSpan *span)
{
	RevertSpan all = { 0 }, then = { 0 };
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	/* A read before the first log position finds the empty store, so an undo would take every key for a new one. */
	if (!r->at_time && shard_position(r->at) < wal_first_lsn(kvstore_control()))
		return status_fail(
			ST_SNAPSHOT_GONE,
			"there has never been a version %llu, and history reaches back only to version %llu; "
			"a time needs a unit, as in '5min ago'",
			(unsigned long long) r->at, (unsigned long long) shard_version(history_floor()));
	if (shard_number() == 0)
		return ST_OK;
	KV_TRY(op_shard_read(c, slice_buf(&span->first), slice_buf(&span->last)));
	st = r->shard != 0 ? check_none_left(c, r, &all, &then) : ST_OK;
	revert_span_free(&all);
	revert_span_free(&then);
	return st;
}

void
revert_span_free(RevertSpan *span)
{
	buf_free(&span->first);
	buf_free(&span->last);
}
