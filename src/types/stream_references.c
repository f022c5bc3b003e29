/*
 * stream_references.c - which entries the consumer groups of a stream still need (types/stream.h). Pure.
 *
 * A client may ask to delete only the entries that all groups are done with. A group *needs* an entry that it has not
 * read yet, or that is *pending*: delivered, but not acknowledged. Entries have no reference counts, so each group is
 * asked.
 *
 * A trim goes from one pending entry to the next, and removes the entries between them as a run, without asking the
 * groups about each.
 */
#include "common/integer.h"
#include "common/kv_assert.h"
#include "types/stream.h"

typedef struct Needed {
	bool exists;
	/* The group has not read this id yet, so all later ids are needed, too. */
	bool is_unread;
	StreamId id;
	/* The group that needs the id. */
	StreamGroup group;
} Needed;

static void
keep_first_needed(Needed *first, const StreamGroup *g, StreamId id, bool is_unread)
{
	int order = first->exists ? stream_id_cmp(id, first->id) : -1;

	if (order < 0 || (order == 0 && is_unread))
		*first = (Needed){ true, is_unread, id, *g };
}

/* Finds the lowest id from `from` on that any group has not read or not acknowledged. */
static Status
first_needed(Stream *s, StreamId from, Needed *first)
{
	uint64_t groups = 0;

	*first = (Needed){ 0 };
	KV_TRY(stream_group_count(s, &groups));
	for (uint64_t i = 0; i < groups; i++) {
		StreamGroup g = { 0 };
		StreamPending p = { 0 };
		Status st;

		KV_TRY(stream_group_at(s, i, &g));
		st = stream_pending_from(s, &g, STREAM_ANY_CONSUMER, from, &p);
		if (st == ST_OK)
			keep_first_needed(first, &g, p.id, false);
		else if (st != ST_NOT_FOUND)
			return st;
		if (stream_id_next(&g.last_id))
			keep_first_needed(first, &g, stream_id_cmp(g.last_id, from) > 0 ? g.last_id : from, true);
	}
	return ST_OK;
}

Status
stream_is_needed(Stream *s, StreamId id, bool *needed)
{
	Needed first;

	KV_TRY(first_needed(s, id, &first));
	*needed = first.exists && stream_id_cmp(first.id, id) == 0;
	return ST_OK;
}

/*
 * Advances *rank past the entry that the group has pending, and past the following ones that it has pending, up to
 * `end`. A stuck consumer has thousands in a row, and this walk seeks neither the groups nor the next id.
 */
static Status
pass_pending(Stream *s, const Needed *from, uint64_t end, uint64_t *rank)
{
	StreamPending p = { .id = from->id };

	for (++*rank; *rank < end && stream_id_next(&p.id); ++*rank) {
		Status st = stream_pending_from(s, &from->group, STREAM_ANY_CONSUMER, p.id, &p);
		StreamEntry e = { 0 };

		if (st != ST_OK)
			return st == ST_NOT_FOUND ? ST_OK : st;
		KV_TRY(stream_at(s, *rank, &e));
		if (stream_id_cmp(p.id, e.id) != 0)
			break;
	}
	return ST_OK;
}

Status
stream_trim_unneeded(Stream *s, uint64_t among, uint64_t *n)
{
	uint64_t most = *n, kept = 0;
	Needed next = { 0 };

	for (*n = 0; *n < most && kept + *n < among && !next.is_unread;) {
		uint64_t end = s->collection->count, run;
		StreamEntry e = { 0 };

		KV_TRY(stream_at(s, kept, &e));
		KV_TRY(first_needed(s, e.id, &next));
		if (next.exists && stream_id_cmp(next.id, e.id) == 0) {
			if (!next.is_unread)
				KV_TRY(pass_pending(s, &next, among - *n, &kept));
			continue;
		}
		if (next.exists)
			KV_TRY(stream_rank(s, next.id, &end));
		if (end <= kept)
			return parts_damaged("an entry");
		run = min_u64(min_u64(end, among - *n) - kept, most - *n);
		KV_TRY(sequence_remove(&s->entries, kept, run));
		*n += run;
	}
	return ST_OK;
}

Status
stream_acknowledge_everywhere(Stream *s, StreamId id, bool *changed)
{
	uint64_t groups = 0;

	KV_TRY(stream_group_count(s, &groups));
	for (uint64_t i = 0; i < groups; i++) {
		StreamGroup g = { 0 };
		Status st;

		KV_TRY(stream_group_at(s, i, &g));
		st = stream_pending_delete(s, &g, id);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		*changed |= st == ST_OK;
	}
	return ST_OK;
}

/* Acknowledges a group's pending ids from `first` to `last`. As in Redis, one whose entry was deleted stays pending. */
static Status
acknowledge_between(Stream *s, const StreamGroup *g, StreamId first, StreamId last)
{
	StreamPending p = { .id = first };

	do {
		Status st = stream_pending_from(s, g, STREAM_ANY_CONSUMER, p.id, &p);
		StreamEntry e;
		uint64_t rank;

		if (st != ST_OK || stream_id_cmp(p.id, last) > 0)
			return st == ST_NOT_FOUND ? ST_OK : st;
		st = stream_find(s, p.id, &rank, &e);
		if (st != ST_NOT_FOUND)
			KV_TRY(st == ST_OK ? stream_pending_delete(s, g, p.id) : st);
	} while (stream_id_next(&p.id));
	return ST_OK;
}

Status
stream_acknowledge_first(Stream *s, uint64_t n)
{
	StreamEntry last = { 0 };
	StreamId first = { 0 };
	uint64_t groups = 0;

	KV_ASSERT(n > 0 && n <= s->collection->count);
	KV_TRY(stream_first_id(s, &first));
	KV_TRY(stream_at(s, n - 1, &last));
	KV_TRY(stream_group_count(s, &groups));
	for (uint64_t i = 0; i < groups; i++) {
		StreamGroup g = { 0 };

		KV_TRY(stream_group_at(s, i, &g));
		KV_TRY(acknowledge_between(s, &g, first, last.id));
	}
	return ST_OK;
}
