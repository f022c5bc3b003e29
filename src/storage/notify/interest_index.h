/*
 * interest_index.h - which clients wait for which keys. Private memory of one process; pure.
 *
 * A client that watches or blocks, a *waiter*, has *interests* in keys and ranges. The notifier process looks up each
 * logged write in this interval tree to find the clients to wake. Clients that would consume what they find, as in
 * BLPOP, wait in a queue for their key (`line` in the code). One element cannot serve them all, so a write wakes only
 * the one that has waited longest. The next is woken when that one leaves the queue.
 *
 * The notifier has the interests of all waiters in one index, where a *holder* is the owner of an interest. Each waiter
 * also has a private index, which counts how often it has added the same interest. So it tells the notifier only of the
 * first addition and the last removal. From that index it also sends its interests again if the notifier restarts.
 */
#ifndef STORAGE_INTEREST_INDEX_H
#define STORAGE_INTEREST_INDEX_H

#include "storage/wait.h"

/* The index compares keys by this many first bytes. */
#define SPAN_BYTES 64

/* All keys whose first SPAN_BYTES lie in [low, high]. It covers an interest, and perhaps more. */
typedef struct Span {
	Slice low, high;
	/* The hash of a single key that is longer than SPAN_BYTES. Otherwise this is 0. */
	uint64_t hash;
	/* For INTEREST_FIRST, a hash of the name of the key's queue. Otherwise this is 0. */
	uint64_t line;
	uint64_t filter;
} Span;

typedef struct Topic Topic;
typedef struct TopicMember TopicMember;

/* One interest of one waiter in the index. */
struct TopicMember {
	Topic *topic;
	Holder *holder;
	/* The list of the topic's members. For INTEREST_FIRST it is ordered by `queued_ns`. */
	TopicMember *previous, *next;
	/* The list of the holder's interests. */
	TopicMember *previous_held, *next_held;
	/* The monotonic time at which the waiter joined the key's queue. */
	uint64_t queued_ns;
	/* In a backend's index, how often the interest was added. It begins at 0. */
	uint32_t count;
	/* In the notifier's index, the account of the user whose share the interest counts for. */
	uint16_t account;
	bool was_first;
};

/* All interests with the same span: a node of a tree that is ordered by spans and balanced by random priorities. */
struct Topic {
	Span span;
	TopicMember *first, *last;
	/* The caller may use this field freely. It begins at 0. */
	uint64_t round;
	Topic *parent, *child[2];
	/* The greatest `high` of the spans in this subtree. */
	Slice reach;
	uint64_t priority;
	/* The memory for the bounds of `span`. */
	uint8_t bytes[];
};

/* Return the span that covers a key, a range or an interest. The spans point into the arguments. */
Span span_of_key(Slice key);
Span span_of_range(Slice start, Slice end);
Span span_of_interest(Interest interest);
/*
 * Returns true if an operation on this key may concern an interest with the filter. `expires` says that the operation
 * passes FILTER_EXPIRY.
 */
bool filter_passes(uint64_t filter, Slice key, bool expires);

/* Returns the holder's interest with this span, or NULL if it has none. */
TopicMember *index_find(const InterestIndex *index, const Holder *holder, const Span *span);
/*
 * Adds an interest and returns it, or returns NULL if memory is short. `queued_ns` orders it in a key's queue. REQUIRES
 * that the holder does not have this interest yet.
 */
TopicMember *index_add(InterestIndex *index, Holder *holder, const Span *span, uint64_t queued_ns);
/*
 * Removes and frees an interest. Returns the holder that has to be woken as the next one in the key's queue, or NULL.
 */
Holder *index_remove(InterestIndex *index, TopicMember *member);
/*
 * Returns the next topic after `after` that overlaps the span, or NULL if none is left. Pass NULL to get the first one.
 */
Topic *index_next_match(InterestIndex *index, const Span *span, Topic *after);

#endif
