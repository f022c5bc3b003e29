/*
 * interest_index.h - who is interested in which keys. Private memory of one process; pure.
 *
 * A client that watches or blocks, a *waiter*, has *interests* in keys and ranges. The notifier process looks up each
 * logged write in this interval tree to find whom to wake. Clients that would consume what they find, as in BLPOP,
 * queue for their key in a *line*. One element cannot serve them all, so a write wakes only the one that has waited
 * longest. The next is woken when that one leaves the line.
 *
 * The notifier has the interests of all waiters in one index, where a *holder* is the owner of an interest. Each waiter
 * also has a private index, which counts how often it has added the same interest. So it tells the notifier only of the
 * first addition and the last removal. From that index it also sends its interests again if the notifier restarts.
 */
#ifndef STORAGE_INTEREST_INDEX_H
#define STORAGE_INTEREST_INDEX_H

#include "storage/wait.h"

/* Keys are compared by so many of their first bytes. */
#define SPAN_BYTES 64

/* All keys whose first SPAN_BYTES lie in [low, high]. It covers an interest, and perhaps more. */
typedef struct Span {
	Slice low, high;
	uint64_t hash; /* of a single key that is longer than SPAN_BYTES; else 0 */
	uint64_t line; /* of INTEREST_FIRST: a hash of its name; else 0 */
	uint64_t filter;
} Span;

typedef struct Topic Topic;
typedef struct TopicMember TopicMember;

/* One interest of one holder. */
struct TopicMember {
	Topic *topic;
	Holder *holder;
	TopicMember *previous, *next;           /* of the topic; in a line by their tickets */
	TopicMember *previous_held, *next_held; /* of the holder */
	uint64_t ticket;                        /* when it joined the line */
	uint32_t count;                         /* a backend's: how often it was added; 0 at first */
	uint16_t account;                       /* the notifier's: whose share it counts for */
	bool was_first;
};

/* All interests with the same span: a node of a tree that is ordered by spans and balanced by random priorities. */
struct Topic {
	Span span;
	TopicMember *first, *last;
	uint64_t round; /* the caller's, 0 at first */
	Topic *parent, *child[2];
	Slice reach; /* the greatest `high` in this subtree */
	uint64_t priority;
	uint8_t bytes[]; /* of the span */
};

/* The spans point into their arguments. */
Span span_of_key(Slice key);
Span span_of_range(Slice start, Slice end);
Span span_of_interest(Interest interest);
/* May an operation on this key concern an interest with the filter? `expires`: it passes FILTER_EXPIRY. */
bool filter_passes(uint64_t filter, Slice key, bool expires);

/* NULL: the holder has no such interest. */
TopicMember *index_find(const InterestIndex *index, const Holder *holder, const Span *span);
/* REQUIRES that the holder does not have it. NULL: out of memory. */
TopicMember *index_add(InterestIndex *index, Holder *holder, const Span *span, uint64_t ticket);
/* Frees the member. Returns the holder whose turn has come in its line, or NULL. */
Holder *index_remove(InterestIndex *index, TopicMember *member);
/* The next topic after `after` (NULL: the first one) that overlaps the span. NULL: there is no more. */
Topic *index_next_match(InterestIndex *index, const Span *span, Topic *after);

#endif
