/*
 * memtable_iter.c - walk a memtable in entry order, both ways.
 *
 * Run by any process under an epoch pin, without locks (why that is safe: memtable.c). There are no links backward:
 * a step back is a search.
 */
#include <stdlib.h>

#include "common/kv_assert.h"
#include "memtable_internal.h"

/* A walk forward fetches so many nodes ahead: neighbours in order lie anywhere in memory. */
#define AHEAD 3
/* It gets one node further ahead only now and then: a short walk would wait for nodes that it never comes to. */
#define FURTHER_EVERY 16
/* Levels from here on have so few nodes that they are in the processor's caches. */
#define CACHED_LEVEL 4

typedef struct MemtableIter {
	Iter base;
	const Memtable *m;
	Link at;
	Link ahead; /* fetched up to here; 0: the end */
	int steps;  /* from at to ahead, unless nodes came in between */
	unsigned moves;
	Walk walk;  /* of a seek that is under way */
} MemtableIter;

static void
iter_set(MemtableIter *it, Link link)
{
	it->at = it->ahead = link;
	it->steps = 0;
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

/* Ask for one more node ahead. This waits for the one before it, unless that was asked for a while ago. */
static void
fetch_ahead(MemtableIter *it)
{
	if (it->steps >= AHEAD || it->ahead == 0)
		return;
	it->ahead = next_of(it->m, it->ahead, 0);
	it->steps++;
	fetch(node_at(it->m, it->ahead));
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
	fetch_ahead(it);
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
	it->steps--;
	fetch_ahead(it);
	if (it->steps < 1 || ++it->moves % FURTHER_EVERY == 0)
		fetch_ahead(it);
	base->valid = it->at != 0;
	if (base->valid)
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
