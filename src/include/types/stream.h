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

#define STREAM_ID_MIN ((StreamId) { 0, 0 })
#define STREAM_ID_MAX ((StreamId) { UINT64_MAX, UINT64_MAX })
/* The size of an encoded id, which is two big-endian numbers. */
#define STREAM_ID_SIZE 16

static inline bool
stream_id_is_zero(StreamId id)
{
	return id.ms == 0 && id.seq == 0;
}

/* These two step *id to the next or the previous id. They return false, and leave *id alone, if there is none. */
bool stream_id_next(StreamId *id);
bool stream_id_previous(StreamId *id);
Slice stream_id_bytes(StreamId id, uint8_t room[STREAM_ID_SIZE]);
StreamId stream_id_of(const uint8_t bytes[STREAM_ID_SIZE]);
/* Parses "ms-seq", or "ms" alone, which gets `missing_seq`. Returns false if the text is no id. */
bool stream_id_parse(Slice text, uint64_t missing_seq, StreamId *id);

typedef struct StreamEntry {
	StreamId id;
	/* The number of pairs as a varint, then each field and value after its varint length, as in Element.value. */
	Slice pairs;
} StreamEntry;

/* Appends the encoded pairs of an entry to `out`. `strings` has fields and values alternately. */
KV_CHECK Status stream_pairs_encode(const Slice *strings, size_t pairs, Buf *out);
/*
 * Checks encoded pairs, and returns their number, or 0 if they are damaged. item_take_string() on *strings then gives
 * twice as many strings.
 */
uint64_t stream_pairs_open(Slice pairs, Reader *strings);

/* ---- stream.c: the entries */

/*
 * The counters of a stream, which its user may assign. last_id must not be below the id of any entry, nor entries_added
 * below the number of entries.
 */
typedef struct StreamCounters {
	StreamId last_id, max_deleted_id;
	uint64_t entries_added;
} StreamCounters;

/* An open stream. It must not be moved while it is open, and a collection may be open only once at a time. */
typedef struct Stream {
	/* The stream's collection, whose count is the number of entries. */
	Collection *collection;
	StreamCounters counters;
	/* The caller may set this so that stream_lag.c follows Redis 7.4, and not 7.0. */
	bool lag_as_7_4;
	/* The remaining fields are private to the stream module. */
	Sequence entries;
	Tree groups;
	/* A cursor in `groups`. */
	TreeCursor cursor;
	Buf scratch;
} Stream;

/* Opens the stream that a collection holds. Call stream_close() even if this fails. */
KV_CHECK Status stream_open(Stream *s, Collection *c);
/* Encodes the stream's state into the collection's body. Call it after changes, before the collection is saved. */
KV_CHECK Status stream_store(Stream *s);
void stream_close(Stream *s);

/* Reads the entry with this rank. It lives until the next call with this stream. REQUIRES rank < count. */
KV_CHECK Status stream_at(Stream *s, uint64_t rank, StreamEntry *e);
/* Sets *rank to the number of entries below this id. Ids near the end are found fastest. */
KV_CHECK Status stream_rank(Stream *s, StreamId id, uint64_t *rank);
/* Works like stream_rank(), with about 2 log d reads if `guess` is off by d. Any guess gives the right rank. */
KV_CHECK Status stream_rank_near(Stream *s, StreamId id, uint64_t guess, uint64_t *rank);
/* Reduces *n, a number of first entries below the count, to those that would fill whole nodes in Redis. */
KV_CHECK Status stream_whole_nodes(Stream *s, const EncodingLimits *limits, uint64_t *n);
/* Sets *rank to the number of entries that are not above this id. */
KV_CHECK Status stream_rank_after(Stream *s, StreamId id, uint64_t *rank);
/* Finds the entry with this id, and its rank. Returns NOT_FOUND if there is none. */
KV_CHECK Status stream_find(Stream *s, StreamId id, uint64_t *rank, StreamEntry *e);
/* Sets *id to the id of the first entry, or to zero if the stream is empty. */
KV_CHECK Status stream_first_id(Stream *s, StreamId *id);
/*
 * Appends an entry, and updates the counters. Returns BAD_REQUEST if its id is not above last_id, or if its pairs are
 * damaged.
 */
KV_CHECK Status stream_append(Stream *s, const StreamEntry *e);
/* Deletes the entry with this id, and updates max_deleted_id. Returns NOT_FOUND if there is none. */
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
	/* The id of the last entry that was delivered to the group. */
	StreamId last_id;
	/* How many of all entries ever added the group has read, or STREAM_READ_UNKNOWN. */
	int64_t entries_read;
	/* Identifies the group in keys. It is 0 for a new group, until stream_group_put() sets it. */
	uint64_t number;
} StreamGroup;

/* Returns the rank of the group's next entry, as far as the counters tell, or UINT64_MAX if they do not. */
uint64_t stream_group_guess_rank(const Stream *s, const StreamGroup *g);

typedef struct StreamConsumer {
	Slice name;
	uint64_t seen_ms;
	/*
	 * How long before seen_ms the consumer last got an entry, or STREAM_NEVER_ACTIVE. Any value but 0 needs feature
	 * level 4.
	 */
	uint64_t inactive_ms;
	/* Identifies the consumer in keys. It is 0 for a new consumer, until stream_consumer_put() sets it. */
	uint64_t number;
} StreamConsumer;

/* An entry that was delivered and is not acknowledged. The stream need not have it any more. */
typedef struct StreamPending {
	StreamId id;
	/* The number of the consumer that owns the entry. */
	uint64_t consumer;
	uint64_t delivered_ms, deliveries;
} StreamPending;

/* Groups and consumers are in the order of their names. The _at() functions REQUIRE an index below the count. */
KV_CHECK Status stream_group_count(Stream *s, uint64_t *n);
KV_CHECK Status stream_group_at(Stream *s, uint64_t index, StreamGroup *g);
/* Finds a group by its name. Returns NOT_FOUND if there is none. */
KV_CHECK Status stream_group_find(Stream *s, Slice name, StreamGroup *g);
/*
 * Adds or updates a group. Returns BAD_REQUEST if the name is too long, or if the group is new and the name is taken.
 */
KV_CHECK Status stream_group_put(Stream *s, StreamGroup *g);
/* Deletes a group with its consumers and pending entries. */
KV_CHECK Status stream_group_delete(Stream *s, const StreamGroup *g);

/*
 * These five count, read, find, put and delete the consumers of a group, as the stream_group_ functions do for groups.
 */
KV_CHECK Status stream_consumer_count(Stream *s, const StreamGroup *g, uint64_t *n);
KV_CHECK Status stream_consumer_at(Stream *s, const StreamGroup *g, uint64_t index, StreamConsumer *c);
KV_CHECK Status stream_consumer_find(Stream *s, const StreamGroup *g, Slice name, StreamConsumer *c);
KV_CHECK Status stream_consumer_put(Stream *s, const StreamGroup *g, StreamConsumer *c);
KV_CHECK Status stream_consumer_delete(Stream *s, const StreamGroup *g, const StreamConsumer *c);
/* Finds the name of the consumer with this number. The name lives only until the next call with this stream. */
KV_CHECK Status stream_consumer_name(Stream *s, const StreamGroup *g, uint64_t number, Slice *name);

/*
 * Pending entries are in the order of their ids. In the functions below, `consumer` is a consumer's number, or
 * STREAM_ANY_CONSUMER for the whole group.
 */
#define STREAM_ANY_CONSUMER 0
KV_CHECK Status stream_pending_count(Stream *s, const StreamGroup *g, uint64_t consumer, uint64_t *n);
KV_CHECK Status stream_pending_at(Stream *s, const StreamGroup *g, uint64_t consumer, uint64_t index,
								  StreamPending *p);
/* Finds the first pending entry whose id is not below `from`. Returns NOT_FOUND if there is none. */
KV_CHECK Status stream_pending_from(Stream *s, const StreamGroup *g, uint64_t consumer, StreamId from,
									StreamPending *p);
/* Finds the group's pending entry with this id. Returns NOT_FOUND if the id is not pending. */
KV_CHECK Status stream_pending_find(Stream *s, const StreamGroup *g, StreamId id, StreamPending *p);
/* Adds or updates a pending entry, which may change its consumer. REQUIRES that the group has that consumer. */
KV_CHECK Status stream_pending_put(Stream *s, const StreamGroup *g, const StreamPending *p);
/* Removes an id from the group's pending entries. Returns NOT_FOUND if it is not pending. */
KV_CHECK Status stream_pending_delete(Stream *s, const StreamGroup *g, StreamId id);
/* Checks the stream's consumer groups, and adds the number of their parts to *parts. Only stream.c calls this. */
KV_CHECK Status stream_groups_verify(Stream *s, uint64_t *parts);

/* ---- stream_references.c: a group needs an entry until it has read and acknowledged it */

/* Sets *needed if a group has not yet read or acknowledged this id. The stream need not have the entry. */
KV_CHECK Status stream_is_needed(Stream *s, StreamId id, bool *needed);
/* Removes an id from the pending entries of all groups. Sets *changed if it was pending in any. */
KV_CHECK Status stream_acknowledge_everywhere(Stream *s, StreamId id, bool *changed);
/* Removes the stream's first n entries from the pending entries of all groups. REQUIRES 0 < n <= count. */
KV_CHECK Status stream_acknowledge_first(Stream *s, uint64_t n);
/*
 * Removes the oldest entries that no group needs, among the first `among`. *n gives the most to remove, and is set to
 * how many were removed.
 */
KV_CHECK Status stream_trim_unneeded(Stream *s, uint64_t among, uint64_t *n);

/* ---- stream_lag.c: how far a group has come, as Redis counts it. `first_id` comes from stream_first_id(). */

/* Updates *g for the delivery of entry `id`, which is above g->last_id. The caller has to put the group. */
void stream_group_advance(const Stream *s, StreamId first_id, StreamGroup *g, StreamId id);
/*
 * Sets *lag to how many entries are still to be delivered to the group. Returns false if deletions make that unknown.
 */
bool stream_group_lag(const Stream *s, StreamId first_id, const StreamGroup *g, int64_t *lag);

#endif
