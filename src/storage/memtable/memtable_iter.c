/*
 * memtable_iter.c - walk a memtable in entry order, both ways.
 *
 * Run by any process under an epoch pin, without locks (why that is safe: memtable.c). There are no links backward:
 * a step back is a search.
 *
 * Neighbours in order lie anywhere in memory, and each is known only once the one before it has been read. So a walk
 * alone would wait for memory at every node. A "lead" therefore runs ahead on level 1, and from each node that it comes
 * to a "scout" goes on along level 0. They only fetch, so one may go too far, or from the end to the head.
 */
#include <stdlib.h>

#include "common/kv_assert.h"
#include "memtable_internal.h"

/* A walk forward fetches ahead at so many places: about as many cache misses as a processor waits for at once. */
#define SCOUTS 8
/* Levels from here on have so few nodes that they are in the processor's caches. */
#define CACHED_LEVEL 4

typedef struct MemtableIter {
	Iter base;
	const Memtable *m;
	Link at;
	Link lead;        /* the head, or a node of level 1 */
	unsigned lead_by; /* nodes of level 1 that it is ahead, unless others came in between; 0: it has not set out */
	Link scouts[SCOUTS];
	unsigned sent; /* scouts since the last seek; a new one takes the place of the oldest */
	Walk walk;     /* of a seek that is under way */
} MemtableIter;

static void
iter_set(MemtableIter *it, Link link)
{
	it->at = link;
	it->lead_by = it->sent = 0;
	it->base.valid = link != 0;
	if (link != 0)
		memtable_node_entry(node_at(it->m, link), &it->base.entry);
}

static void
memtable_iter_seek_first(Iter *base)
{
	MemtableIter *it = (MemtableIter *) base;

	iter_set(it, next_of(it->m, 0, 0));
}

static void
memtable_iter_seek_last(Iter *base)
{
	MemtableIter *it = (MemtableIter *) base;
	Link at = 0;

	int height = (int) atomic_load_explicit(&it->m->height, memory_order_relaxed);

	for (int level = height - 1; level >= 0; level--) {
		for (Link next; (next = next_of(it->m, at, level)) != 0;)
			at = next;
	}
	iter_set(it, at);
}

/* Header, tower and key, the first bytes of the value. */
static void
fetch(const Node *n)
{
	__builtin_prefetch(n);
	__builtin_prefetch((const uint8_t *) n + 64);
	__builtin_prefetch((const uint8_t *) n + 128);
}

/* All go one node further. Each reads a node that was asked for a while ago. */
static void
move_scouts(MemtableIter *it)
{
	for (unsigned i = 0; i < SCOUTS && i < it->sent; i++) {
		it->scouts[i] = next_of(it->m, it->scouts[i], 0);
		fetch(node_at(it->m, it->scouts[i]));
	}
	it->lead = next_of(it->m, it->lead, 1);
	it->lead_by++;
	it->scouts[it->sent++ % SCOUTS] = it->lead;
	fetch(node_at(it->m, it->lead));
}

/* The walk has come to this node. */
static inline void
fetch_ahead(MemtableIter *it, const Node *n)
{
	fetch(node_at(it->m, next_of(it->m, it->at, 0)));
	if (n->height > 1 && it->lead_by == 0)
		it->lead = it->at;
	else if (n->height > 1)
		it->lead_by--;
	else if (it->lead_by == 0 || it->lead_by == SCOUTS)
		return;
	move_scouts(it);
}

static bool
memtable_iter_seek_step(Iter *base, Slice key, uint64_t version, uint32_t step)
{
	MemtableIter *it = (MemtableIter *) base;
	Walk *w = &it->walk;

	if (step == 0)
		walk_start(it->m, w, key, version);
	while (!walk_step(it->m, w)) {
		if (w->level >= CACHED_LEVEL)
			continue;
		if (w->level > 0) /* most likely looked at after that one */
			fetch(node_at(it->m, next_of(it->m, w->at, w->level - 1)));
		return false;
	}
	iter_set(it, w->next);
	if (it->at != 0)
		fetch_ahead(it, node_at(it->m, it->at));
	return true;
}

static void
memtable_iter_seek_before(Iter *base, Slice key, uint64_t version)
{
	MemtableIter *it = (MemtableIter *) base;
	Target t = target_of(key, version);

	iter_set(it, memtable_search(it->m, &t, NULL));
}

static void
memtable_iter_next(Iter *base)
{
	MemtableIter *it = (MemtableIter *) base;

	KV_ASSERT(base->valid);
	it->at = next_of(it->m, it->at, 0);
	base->valid = it->at != 0;
	if (!base->valid)
		return;
	fetch_ahead(it, node_at(it->m, it->at));
	memtable_node_entry(node_at(it->m, it->at), &base->entry);
}

/* No back links: they would cost memory in every node for the rarer direction. */
static void
memtable_iter_prev(Iter *base)
{
	MemtableIter *it = (MemtableIter *) base;
	Target t;

	KV_ASSERT(base->valid);
	t = target_of(base->entry.key, base->entry.version);
	iter_set(it, memtable_search(it->m, &t, NULL));
}

static void
memtable_iter_close(Iter *base)
{
	free(base);
}

static const IterOps memtable_iter_ops = {
	.seek_first = memtable_iter_seek_first,
	.seek_last = memtable_iter_seek_last,
	.seek = iter_seek_by_steps,
	.seek_before = memtable_iter_seek_before,
	.next = memtable_iter_next,
	.prev = memtable_iter_prev,
	.close = memtable_iter_close,
	.seek_step = memtable_iter_seek_step,
};

Iter *
memtable_iter(const Memtable *m)
{
	MemtableIter *it = calloc(1, sizeof *it);

	if (it == NULL) {
		(void) status_fail(ST_OUT_OF_MEMORY, "no memory for an iterator");
		return NULL;
	}
	it->base.ops = &memtable_iter_ops;
	it->m = m;
	return &it->base;
}
