/*
 * stream_lag.c - how many entries a consumer group has read, and how many are left. Pure.
 *
 * XINFO reports these numbers for a stream as entries-read and lag. Redis cannot look up the position of an entry in
 * its stream. So it derives both from counters, and calls them unknown after some deletions. kvd knows the positions,
 * but programs expect Redis' answers, so this file follows the rules of Redis 7.0 or 7.4.
 */
#include "types/stream.h"

/* May an entry from this id on have been deleted, as far as the counters tell? */
static bool
has_gap_from(const Stream *s, StreamId first_id, StreamId id)
{
	StreamId deleted = s->counters.max_deleted_id;

	return s->collection->count > 0 && !stream_id_is_zero(deleted) &&
		   (s->lag_as_7_4 || stream_id_cmp(first_id, deleted) <= 0) && stream_id_cmp(id, deleted) <= 0;
}

/* Returns how many entries were added up to this id, or STREAM_READ_UNKNOWN. It is known only at the stream's ends. */
static int64_t
added_up_to(const Stream *s, StreamId first_id, StreamId id)
{
	const StreamCounters *n = &s->counters;
	int to_last = stream_id_cmp(id, n->last_id), to_first = stream_id_cmp(id, first_id);

	if (n->entries_added == 0 || (to_last <= 0 && s->collection->count == 0))
		return (int64_t) n->entries_added;
	if (s->lag_as_7_4 && !stream_id_is_zero(id) && stream_id_cmp(id, n->max_deleted_id) < 0)
		return STREAM_READ_UNKNOWN;
	if (to_last == 0)
		return (int64_t) n->entries_added;
	if (to_last > 0 || to_first > 0 ||
		(!stream_id_is_zero(n->max_deleted_id) && stream_id_cmp(n->max_deleted_id, first_id) >= 0))
		return STREAM_READ_UNKNOWN;
	return (int64_t) (n->entries_added - s->collection->count + (to_first == 0));
}

void
stream_group_advance(const Stream *s, StreamId first_id, StreamGroup *g, StreamId id)
{
	bool is_next = s->lag_as_7_4
					   ? stream_id_cmp(g->last_id, first_id) >= 0 && !has_gap_from(s, first_id, g->last_id)
					   : !has_gap_from(s, first_id, id);

	if (g->entries_read != STREAM_READ_UNKNOWN && is_next)
		g->entries_read = (int64_t) ((uint64_t) g->entries_read + 1);
	else if (s->counters.entries_added > 0)
		g->entries_read = added_up_to(s, first_id, id);
	g->last_id = id;
}

bool
stream_group_lag(const Stream *s, StreamId first_id, const StreamGroup *g, int64_t *lag)
{
	int64_t read = g->entries_read;
	bool all_are_ahead =
		stream_id_cmp(g->last_id, first_id) < 0 && stream_id_cmp(s->counters.max_deleted_id, first_id) < 0;

	if (s->lag_as_7_4 && (s->collection->count == 0 || all_are_ahead)) {
		*lag = (int64_t) s->collection->count;
		return true;
	}
	if (s->counters.entries_added == 0 || read == STREAM_READ_UNKNOWN ||
		has_gap_from(s, first_id, g->last_id))
		read = added_up_to(s, first_id, g->last_id);
	*lag = (int64_t) (s->counters.entries_added - (uint64_t) read);
	return read != STREAM_READ_UNKNOWN;
}

uint64_t
stream_group_guess_rank(const Stream *s, const StreamGroup *g)
{
	uint64_t removed = s->counters.entries_added - s->collection->count;

	if (g->entries_read == STREAM_READ_UNKNOWN)
		return stream_id_is_zero(g->last_id) ? 0 : UINT64_MAX;
	return (uint64_t) g->entries_read > removed ? (uint64_t) g->entries_read - removed : 0;
}
