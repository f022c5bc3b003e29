/*
 * memtable_estimate.c - about how much of a memtable lies in a range of keys.
 *
 * Run by any process under an epoch pin, without locks (why that is safe: memtable.c). A level of the skiplist is a
 * sample of the entries, each taken with the same chance: the highest level that has enough of the range is walked, and
 * what it says multiplied. A range of few entries is thereby counted, on level 0.
 */
#include "memtable_internal.h"

/* One node in 4 reaches the next level (memtable.c). */
#define BRANCH_BITS 2
/* The error of a sample of n is about 1 in sqrt(n): 6 %. The walk is at most a few times as long. */
#define SAMPLE_MIN 256
/* Where range deletions hide most nodes, a smaller sample has to do. */
#define NODES_ENOUGH 4096

/* A value that the node only names counts with its own length: that is what expires. */
static void
add_expired(const Node *n, uint64_t now_ms, EntrySum *sum)
{
	Slice value = slice_of(node_key(n).data + n->key_len, n->value_len);
	uint64_t expire_ms;

	memcpy(&expire_ms, node_payload(n), sizeof expire_ms);
	if (expire_ms > now_ms)
		return;
	sum->expired++;
	sum->expired_bytes += n->key_len + (n->kind == ENTRY_PUT ? value.len : same_value_length(value));
}

/* Nodes of the level from `at` on that are before `end` (NULL: all). Returns their number, with hidden ones. */
static uint64_t
add_up(const Memtable *m, Link at, int level, const Target *end, const RangeView *view, uint64_t now_ms, EntrySum *sum)
{
	Cover cover = { .known = false };
	uint64_t nodes = 0;

	*sum = (EntrySum){ 0 };
	for (; at != 0; at = next_of(m, at, level), nodes++) {
		const Node *n = node_at(m, at);

		if (end != NULL && !node_before(n, end))
			break;
		if (view != NULL && range_view_at(view, node_key(n), &cover) > n->version)
			continue;
		sum->entries++;
		sum->tombstones += n->kind == ENTRY_DELETE;
		sum->bytes += n->key_len + (uint64_t) n->value_len;
		if (n->expires && n->kind != ENTRY_DELETE)
			add_expired(n, now_ms, sum);
	}
	return nodes;
}

void
memtable_estimate(const Memtable *m, Slice start, Slice end, bool unbounded, const RangeView *view, uint64_t now_ms,
				  EntrySum *sum)
{
	Target from = target_of(start, UINT64_MAX), to = target_of(end, UINT64_MAX);
	int level = (int) atomic_load_explicit(&m->height, memory_order_relaxed);
	Link path[HEIGHT_MAX] = { 0 };
	uint64_t nodes;

	(void) memtable_search(m, &from, path);
	do {
		level--;
		nodes = add_up(m, next_of(m, path[level], level), level, unbounded ? NULL : &to, view, now_ms, sum);
	} while (level > 0 && sum->entries < SAMPLE_MIN && nodes < NODES_ENOUGH);
	sum->entries <<= BRANCH_BITS * level;
	sum->tombstones <<= BRANCH_BITS * level;
	sum->bytes <<= BRANCH_BITS * level;
	sum->expired <<= BRANCH_BITS * level;
	sum->expired_bytes <<= BRANCH_BITS * level;
}
