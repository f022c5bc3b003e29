/*
 * interest_index.c - an interval tree of interests. Pure.
 *
 * An *interest* is a key or range for whose change a client waits. Each logged write is matched against all of them, so
 * that search must be quick. A *span* is an interest with its bounds cut to SPAN_BYTES. It may match too much, which
 * only costs a needless wake-up. A *topic* is a tree node, with all interests of one span. A `line` identifies a queue
 * of clients that compete for a key, as in BLPOP, so a change wakes only the one that has waited longest. A *filter*
 * narrows an interest, for example to keys with some suffix.
 *
 * The tree is a treap: ordered by spans, and a heap by priorities. Each node knows the greatest upper bound below it,
 * so a search skips the subtrees that end before its key.
 */
#include "interest_index.h"

#include <stdlib.h>

#include "common/hash.h"
#include "common/kv_assert.h"

enum { LEFT, RIGHT };

/* ---- spans */

static Slice
first_bytes(Slice key)
{
	return slice_of(key.data, key.len < SPAN_BYTES ? key.len : SPAN_BYTES);
}

Span
span_of_key(Slice key)
{
	uint64_t hash = key.len > SPAN_BYTES ? hash64(key.data, key.len, 0) | 1 : 0;

	return (Span){ .low = first_bytes(key), .high = first_bytes(key), .hash = hash };
}

Span
span_of_range(Slice start, Slice end)
{
	return (Span){ .low = first_bytes(start), .high = first_bytes(end) };
}

Span
span_of_interest(Interest interest)
{
	Span span = interest.kind == INTEREST_RANGE ? span_of_range(interest.key, interest.end)
												: span_of_key(interest.key);

	span.filter = interest.filter;
	span.line = interest.kind == INTEREST_FIRST ? hash64(interest.end.data, interest.end.len, 0) | 1 : 0;
	return span;
}

static int
span_cmp(const Span *a, const Span *b)
{
	int order = slice_cmp(a->low, b->low);

	if (order == 0)
		order = slice_cmp(a->high, b->high);
	if (order == 0 && a->hash != b->hash)
		order = a->hash < b->hash ? -1 : 1;
	if (order == 0 && a->filter != b->filter)
		order = a->filter < b->filter ? -1 : 1;
	return order != 0 ? order : (a->line > b->line) - (a->line < b->line);
}

/* ---- filters */

static Slice
last_bytes(Slice key, size_t len)
{
	return key.len > len ? slice_of(key.data + key.len - len, len) : key;
}

/* The filter's top byte is the length of the suffix, and its other bytes are a hash. */
uint64_t
filter_of_suffix(Slice suffix)
{
	Slice s = last_bytes(suffix, SPAN_BYTES);

	return s.len == 0 ? 0 : (uint64_t) s.len << 56 | hash64(s.data, s.len, 0) >> 8;
}

bool
filter_passes(uint64_t filter, Slice key, bool expires)
{
	if (filter == FILTER_EXPIRY)
		return expires;
	return filter == 0 || filter_of_suffix(last_bytes(key, (size_t) (filter >> 56))) == filter;
}

/* ---- the tree */

static void
update_reach(Topic *t)
{
	t->reach = t->span.high;
	for (int side = LEFT; side <= RIGHT; side++)
		if (t->child[side] != NULL && slice_cmp(t->child[side]->reach, t->reach) > 0)
			t->reach = t->child[side]->reach;
}

static void
update_reach_upwards(Topic *t)
{
	for (; t != NULL; t = t->parent)
		update_reach(t);
}

/* Returns the pointer in the tree that leads to this node. */
static Topic **
link_to(InterestIndex *index, const Topic *t)
{
	return t->parent == NULL ? &index->root : &t->parent->child[t->parent->child[RIGHT] == t];
}

/* Rotates the tree so that the node replaces its parent. */
static void
rotate_up(InterestIndex *index, Topic *t)
{
	Topic *parent = t->parent;
	int side = parent->child[RIGHT] == t;
	Topic *inner = t->child[!side];

	*link_to(index, parent) = t;
	t->parent = parent->parent;
	t->child[!side] = parent;
	parent->parent = t;
	parent->child[side] = inner;
	if (inner != NULL)
		inner->parent = parent;
	update_reach(parent);
	update_reach(t);
}

/* Returns the topic with this span, or NULL. Sets *parent to the node below which it would be inserted. */
static Topic *
find_topic(const InterestIndex *index, const Span *span, Topic **parent)
{
	Topic *t = index->root;

	*parent = NULL;
	while (t != NULL) {
		int order = span_cmp(span, &t->span);

		if (order == 0)
			break;
		*parent = t;
		t = t->child[order > 0];
	}
	return t;
}

static Slice
copy_to(uint8_t *to, Slice from)
{
	if (from.len > 0)
		memcpy(to, from.data, from.len);
	return slice_of(to, from.len);
}

static Topic *
insert_topic(InterestIndex *index, const Span *span, Topic *parent)
{
	bool single = slice_eq(span->low, span->high);
	Topic *t = calloc(1, sizeof *t + span->low.len + (single ? 0 : span->high.len));

	if (t == NULL)
		return NULL;
	t->span = *span;
	t->span.low = copy_to(t->bytes, span->low);
	t->span.high = single ? t->span.low : copy_to(t->bytes + span->low.len, span->high);
	t->priority = hash_mix(++index->topics_made);
	t->parent = parent;
	if (parent == NULL)
		index->root = t;
	else
		parent->child[span_cmp(span, &parent->span) > 0] = t;
	while (t->parent != NULL && t->parent->priority < t->priority)
		rotate_up(index, t);
	update_reach_upwards(t);
	return t;
}

static void
delete_topic(InterestIndex *index, Topic *t)
{
	Topic *only;

	while (t->child[LEFT] != NULL && t->child[RIGHT] != NULL)
		rotate_up(index, t->child[t->child[RIGHT]->priority > t->child[LEFT]->priority]);
	only = t->child[t->child[LEFT] == NULL];
	*link_to(index, t) = only;
	if (only != NULL)
		only->parent = t->parent;
	update_reach_upwards(t->parent);
	free(t);
}

static bool
reaches(const Topic *t, Slice low)
{
	return t != NULL && slice_cmp(t->reach, low) >= 0;
}

/* Returns the first node of a subtree that a search from `low` on cannot skip. */
static Topic *
first_candidate(Topic *t, Slice low)
{
	while (reaches(t->child[LEFT], low))
		t = t->child[LEFT];
	return t;
}

static Topic *
next_candidate(Topic *t, Slice low)
{
	if (reaches(t->child[RIGHT], low))
		return first_candidate(t->child[RIGHT], low);
	while (t->parent != NULL && t->parent->child[RIGHT] == t)
		t = t->parent;
	return t->parent;
}

Topic *
index_next_match(InterestIndex *index, const Span *span, Topic *after)
{
	Topic *t = NULL;

	if (after != NULL)
		t = next_candidate(after, span->low);
	else if (reaches(index->root, span->low))
		t = first_candidate(index->root, span->low);
	for (; t != NULL && slice_cmp(t->span.low, span->high) <= 0; t = next_candidate(t, span->low)) {
		if (slice_cmp(t->span.high, span->low) < 0)
			continue;
		index->steps++;
		if (t->span.hash == 0 || span->hash == 0 || t->span.hash == span->hash)
			return t;
	}
	return NULL;
}

/* ---- members */

TopicMember *
index_find(const InterestIndex *index, const Holder *holder, const Span *span)
{
	Topic *parent;
	const Topic *t = holder->members != NULL ? find_topic(index, span, &parent) : NULL;
	TopicMember *m = t != NULL ? t->first : NULL;

	/* The member is in both the topic's list and the holder's, and one of them is usually short. */
	for (TopicMember *held = holder->members; m != NULL && held != NULL;
		 m = m->next, held = held->next_held) {
		if (m->holder == holder)
			return m;
		if (held->topic == t)
			return held;
	}
	return NULL;
}

static void
join_topic(Topic *t, TopicMember *m)
{
	TopicMember *before = t->last;

	while (t->span.line != 0 && before != NULL && before->queued_ns > m->queued_ns)
		before = before->previous;
	m->topic = t;
	m->previous = before;
	m->next = before != NULL ? before->next : t->first;
	*(before != NULL ? &before->next : &t->first) = m;
	*(m->next != NULL ? &m->next->previous : &t->last) = m;
	m->was_first = before == NULL;
}

/* For an assertion: is the holder a member of the topic? The search ends with the shorter of their two lists. */
__attribute__((unused)) static bool
is_member(const Topic *t, const Holder *holder)
{
	for (const TopicMember *a = t->first, *b = holder->members; a != NULL && b != NULL;
		 a = a->next, b = b->next_held)
		if (a->holder == holder || b->topic == t)
			return true;
	return false;
}

TopicMember *
index_add(InterestIndex *index, Holder *holder, const Span *span, uint64_t queued_ns)
{
	TopicMember *m = calloc(1, sizeof *m);
	Topic *parent, *t;

	if (m == NULL)
		return NULL;
	t = find_topic(index, span, &parent);
	if (t == NULL)
		t = insert_topic(index, span, parent);
	if (t == NULL) {
		free(m);
		return NULL;
	}
	KV_DEBUG_ASSERT(!is_member(t, holder));
	m->queued_ns = queued_ns;
	join_topic(t, m);
	m->holder = holder;
	m->next_held = holder->members;
	if (m->next_held != NULL)
		m->next_held->previous_held = m;
	holder->members = m;
	index->members++;
	return m;
}

Holder *
index_remove(InterestIndex *index, TopicMember *member)
{
	Topic *t = member->topic;
	/* A member that an older one has overtaken may have been woken before that. */
	bool wakes_next = t->span.line != 0 && member->was_first;

	*(member->previous != NULL ? &member->previous->next : &t->first) = member->next;
	*(member->next != NULL ? &member->next->previous : &t->last) = member->previous;
	*(member->previous_held != NULL ? &member->previous_held->next_held : &member->holder->members) =
		member->next_held;
	if (member->next_held != NULL)
		member->next_held->previous_held = member->previous_held;
	free(member);
	index->members--;
	if (t->first == NULL) {
		delete_topic(index, t);
		return NULL;
	}
	t->first->was_first = true;
	return wakes_next ? t->first->holder : NULL;
}
