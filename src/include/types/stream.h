/*
 * stream.h - a stream: entries in the order of their ids, and consumer groups. Pure.
 *
 * This is the data type behind Redis' XADD and XREADGROUP. The entries are stored like a list (types/sequence.h). Their
 * ids rise, so a binary search finds one without an index. Groups, consumers and *pending* (unacknowledged) entries
 * share one B+tree. A large stream is split over many keys, its *parts*, so that a command touches only those that it
 * needs.
 *
 * doc/dev/formats-collections.md has the format. Open a stream, use it, store it if it has changed, and close it:
 *
 *     Stream s;
 *     Status st = stream_open(&s, c);
 *
 *     if (st == ST_OK)
 *         st = stream_append(&s, &entry);
 *     if (st == ST_OK)
 *         st = stream_store(&s);
 *     stream_close(&s);
 */
#ifndef TYPES_STREAM_H
#define TYPES_STREAM_H

#include "common/item.h"
#include "types/sequence.h"

/* ---- stream_id.c: ids and entries. common/item.h has StreamId itself. */

#define STREAM_ID_MIN ((StreamId){ 0, 0 })
#define STREAM_ID_MAX ((StreamId){ UINT64_MAX, UINT64_MAX })
#define STREAM_ID_SIZE 16 /* as two big-endian numbers */

static inline bool
stream_id_is_zero(StreamId id)
{
	return id.ms == 0 && id.seq == 0;
}

/* False: there is no such id, and *id stays. */
bool stream_id_next(StreamId *id);
bool stream_id_previous(StreamId *id);
Slice stream_id_bytes(StreamId id, uint8_t room[STREAM_ID_SIZE]);
StreamId stream_id_of(const uint8_t bytes[STREAM_ID_SIZE]);
/* "ms-seq", or "ms" with `missing_seq`. False: it is no id. */
bool stream_id_parse(Slice text, uint64_t missing_seq, StreamId *id);

typedef struct StreamEntry {
	StreamId id;
	Slice pairs; /* as Element.value: varint pairs, then each field and value after its varint length */
} StreamEntry;

/* Append the pairs of an entry to `out`. strings: field, value, field, value ... */
KV_CHECK Status stream_pairs_encode(const Slice *strings, size_t pairs, Buf *out);
/* How many pairs; 0: they are damaged. After that, item_take_string() gives twice as many strings. */
uint64_t stream_pairs_open(Slice pairs, Reader *strings);

/* ---- stream.c: the entries */

/* The owner may assign them. last_id must not be below that of an entry, nor entries_added below their number. */
typedef struct StreamCounters {
	StreamId last_id, max_deleted_id;
	uint64_t entries_added;
} StreamCounters;

/* It must not be moved while it is open, and a collection is open only once at a time. */
typedef struct Stream {
	Collection *collection; /* its count is the number of entries */
	StreamCounters counters;
	bool lag_as_7_4; /* the owner may set it: stream_lag.c follows Redis 7.4, and not 7.0 */
	/* The rest is private. */
	Sequence entries;
	Tree groups;
	TreeCursor cursor; /* in `groups` */
	Buf scratch;
} Stream;

/* Close it even if this fails. */
KV_CHECK Status stream_open(Stream *s, Collection *c);
/* Bring the collection's body up to date. */
KV_CHECK Status stream_store(Stream *s);
void stream_close(Stream *s);

/* REQUIRES rank < count. The entry lives until the next call with this stream. */
KV_CHECK Status stream_at(Stream *s, uint64_t rank, StreamEntry *e);
/* How many entries are below this id. Those near the end are found first. */
KV_CHECK Status stream_rank(Stream *s, StreamId id, uint64_t *rank);
/* The same with about 2 log d reads, if the guess is off by d. Any guess gives the right rank. */
KV_CHECK Status stream_rank_near(Stream *s, StreamId id, uint64_t guess, uint64_t *rank);
/* stream_nodes.c: reduces *n, a number of first entries below the count, to those that fill whole nodes in Redis. */
KV_CHECK Status stream_whole_nodes(Stream *s, const EncodingLimits *limits, uint64_t *n);
/* The same for those that are not above it. */
KV_CHECK Status stream_rank_after(Stream *s, StreamId id, uint64_t *rank);
/* NOT_FOUND. */
KV_CHECK Status stream_find(Stream *s, StreamId id, uint64_t *rank, StreamEntry *e);
/* The id of the first entry; zero if there is none. */
KV_CHECK Status stream_first_id(Stream *s, StreamId *id);
/* It updates the counters. BAD_REQUEST: the id is not above last_id, or the pairs are damaged. */
KV_CHECK Status stream_append(Stream *s, const StreamEntry *e);
/* NOT_FOUND. It updates max_deleted_id. */
KV_CHECK Status stream_delete(Stream *s, StreamId id);
/* Remove the first n entries. REQUIRES n <= count. */
KV_CHECK Status stream_trim(Stream *s, uint64_t n);

/* ---- stream_group.c: groups, consumers and pending entries. Names that are read live in the memory of the Parts. */

/* The longest name of a group or a consumer. */
#define STREAM_NAME_MAX 1024
#define STREAM_READ_UNKNOWN (-1)
#define STREAM_NEVER_ACTIVE UINT64_MAX

typedef struct StreamGroup {
	Slice name;
	StreamId last_id;     /* that was delivered */
	int64_t entries_read; /* of all that were ever added, or STREAM_READ_UNKNOWN */
	uint64_t number;      /* 0 for a new group: stream_group_put() sets it */
} StreamGroup;

/* The rank of the next entry for the group, as far as the counters tell. UINT64_MAX: they do not. */
uint64_t stream_group_guess_rank(const Stream *s, const StreamGroup *g);

typedef struct StreamConsumer {
	Slice name;
	uint64_t seen_ms;
	/* It last got an entry so long before seen_ms, or STREAM_NEVER_ACTIVE. Anything but 0 needs feature level 4. */
	uint64_t inactive_ms;
	uint64_t number; /* 0 for a new consumer: stream_consumer_put() sets it */
} StreamConsumer;

/* An entry that was delivered and is not acknowledged. The stream need not have it any more. */
typedef struct StreamPending {
	StreamId id;
	uint64_t consumer; /* its number */
	uint64_t delivered_ms, deliveries;
} StreamPending;

/* Groups and consumers are in the order of their names. The _at() functions REQUIRE an index below the count. */
KV_CHECK Status stream_group_count(Stream *s, uint64_t *n);
KV_CHECK Status stream_group_at(Stream *s, uint64_t index, StreamGroup *g);
/* NOT_FOUND. */
KV_CHECK Status stream_group_find(Stream *s, Slice name, StreamGroup *g);
/* Add or change it. BAD_REQUEST: the name is too long, or the group is new and the name is taken. */
KV_CHECK Status stream_group_put(Stream *s, StreamGroup *g);
/* With its consumers and pending entries. */
KV_CHECK Status stream_group_delete(Stream *s, const StreamGroup *g);

/* The same for the consumers of a group. */
KV_CHECK Status stream_consumer_count(Stream *s, const StreamGroup *g, uint64_t *n);
KV_CHECK Status stream_consumer_at(Stream *s, const StreamGroup *g, uint64_t index, StreamConsumer *c);
KV_CHECK Status stream_consumer_find(Stream *s, const StreamGroup *g, Slice name, StreamConsumer *c);
KV_CHECK Status stream_consumer_put(Stream *s, const StreamGroup *g, StreamConsumer *c);
KV_CHECK Status stream_consumer_delete(Stream *s, const StreamGroup *g, const StreamConsumer *c);
/* This name lives only until the next call with this stream. */
KV_CHECK Status stream_consumer_name(Stream *s, const StreamGroup *g, uint64_t number, Slice *name);

/* Pending entries are in the order of their ids. consumer: its number, or STREAM_ANY_CONSUMER for the whole group. */
#define STREAM_ANY_CONSUMER 0
KV_CHECK Status stream_pending_count(Stream *s, const StreamGroup *g, uint64_t consumer, uint64_t *n);
KV_CHECK Status stream_pending_at(Stream *s, const StreamGroup *g, uint64_t consumer, uint64_t index,
								  StreamPending *p);
/* The first one whose id is not below `from`. NOT_FOUND. */
KV_CHECK Status stream_pending_from(Stream *s, const StreamGroup *g, uint64_t consumer, StreamId from,
									StreamPending *p);
/* NOT_FOUND. */
KV_CHECK Status stream_pending_find(Stream *s, const StreamGroup *g, StreamId id, StreamPending *p);
/* Add or change it, also its consumer. REQUIRES that the group has that consumer. */
KV_CHECK Status stream_pending_put(Stream *s, const StreamGroup *g, const StreamPending *p);
/* NOT_FOUND. */
KV_CHECK Status stream_pending_delete(Stream *s, const StreamGroup *g, StreamId id);
/* For stream.c: check the groups, and add the number of their parts to *parts. */
KV_CHECK Status stream_groups_verify(Stream *s, uint64_t *parts);

/* ---- stream_references.c: a group needs an entry until it has read and acknowledged it */

/* The stream need not have this entry. */
KV_CHECK Status stream_is_needed(Stream *s, StreamId id, bool *needed);
/* The id is then pending in no group. Sets *changed if it was. */
KV_CHECK Status stream_acknowledge_everywhere(Stream *s, StreamId id, bool *changed);
/* The same for the first n entries. REQUIRES 0 < n <= count. */
KV_CHECK Status stream_acknowledge_first(Stream *s, uint64_t n);
/* Of the first `among` entries, remove the oldest that no group needs. *n: at most so many; then how many. */
KV_CHECK Status stream_trim_unneeded(Stream *s, uint64_t among, uint64_t *n);

/* ---- stream_lag.c: how far a group has come, as Redis counts it. first_id: stream_first_id(). */

/* The entry `id`, which is above g->last_id, is delivered. The caller puts the group. */
void stream_group_advance(const Stream *s, StreamId first_id, StreamGroup *g, StreamId id);
/* How many entries are still to be delivered. False: deletions make that unknown. */
bool stream_group_lag(const Stream *s, StreamId first_id, const StreamGroup *g, int64_t *lag);

#endif
