/*
 * tree_deltas.c - changes of weight that have not reached the inner pages yet. Pure.
 *
 * A large sorted set finds a member by rank in a B+tree, in which each inner item has the number of members below it,
 * its *weight* (types/tree.h). Keeping those sums current would rewrite and log a whole path of pages for each
 * insertion. The root is written anyway, because it is in the value under the set's key.
 *
 * So if a change only alters the weight of one leaf, the pages between the root and that leaf are not written. Instead,
 * the root's item gets a *delta* after the child's number: one byte for the index in each inner page below, and a
 * signed byte for the change. If it has no room, a lower page takes the delta. An item's deltas are sorted, with
 * distinct indexes.
 *
 * Reading a page passes its parent's deltas on to its own items. So a page in memory is exact, and searches need not
 * know of deltas. A change that writes an inner page also writes the pages above it, without the deltas that the page
 * has taken.
 */
#include "tree_page.h"

#include "common/kv_assert.h"
#include "types/parts.h"

Slice
item_deltas(TreeItem item)
{
	size_t at = 0;

	while (at < item.value.len && item.value.data[at++] >= 0x80)
		continue;
	return slice_after(item.value, at);
}

static int
change_in(uint8_t byte)
{
	return byte <= INT8_MAX ? byte : byte - (UINT8_MAX + 1);
}

static int
compare_indexes(const uint8_t *a, Slice delta)
{
	for (size_t i = 0; i + 1 < delta.len; i++)
		if (a[i] != delta.data[i])
			return a[i] - delta.data[i];
	return 0;
}

/*
 * Merges a delta into the item's deltas, and adjusts its weight. Returns false if they do not fit into `room`, which
 * has `most` bytes and may hold the item's value already.
 */
static bool
add_item_delta(TreeItem *item, Slice delta, uint8_t *room, size_t most)
{
	size_t len = item->value.len, at = len - item_deltas(*item).len, rest, kept;
	int change = change_in(delta.data[delta.len - 1]), order = 1;
	const uint8_t *old = item->value.data;

	item->weight += (uint64_t) change;
	/* The child is the leaf itself, so the new weight is all that is needed. */
	if (delta.len == 1)
		return true;
	while (at + delta.len <= len && (order = compare_indexes(old + at, delta)) < 0)
		at += delta.len;
	rest = order == 0 ? at + delta.len : at;
	change += order == 0 ? change_in(old[rest - 1]) : 0;
	kept = change != 0 ? delta.len : 0;
	if (change < INT8_MIN || change > INT8_MAX || at + kept + len - rest > most)
		return false;
	memmove(room + at + kept, old + rest, len - rest);
	for (size_t i = 0; i < at + kept; i++)
		room[i] = i < at ? old[i] : i + 1 < at + kept ? delta.data[i - at] : (uint8_t) change;
	item->value = slice_of(room, at + kept + len - rest);
	return true;
}

bool
item_add_delta(TreeItem *item, Slice delta, uint8_t room[VALUE_WITH_DELTAS_MAX])
{
	return add_item_delta(item, delta, room, VALUE_WITH_DELTAS_MAX) &&
		   item_deltas(*item).len <= DELTAS_BYTES_MAX;
}

/* Rewrites the value and weight of the item that ends at `end`, in place. REQUIRES that the page has room for that. */
static void
rewrite_item(TreePage *p, size_t end, TreeItem item)
{
	uint8_t *at = p->bytes.data + (item.key.data + item.key.len - p->bytes.data);
	size_t new_end = (size_t) (at - p->bytes.data) + 1 + item.value.len + varint_len(item.weight);

	KV_DEBUG_ASSERT(p->bytes.len + new_end - end <= p->bytes.cap);
	if (new_end != end)
		memmove(p->bytes.data + new_end, p->bytes.data + end, p->bytes.len - end);
	p->bytes.len += new_end - end;
	*at++ = (uint8_t) item.value.len;
	if (item.value.data != at)
		memmove(at, item.value.data, item.value.len);
	put_varint(at + item.value.len, item.weight);
}

Status
page_take_deltas(TreePage *p, int height, Slice deltas, uint64_t *weight)
{
	size_t size = (size_t) height + 1, offset = 0;
	uint32_t index = 0;

	if (height == 0 || deltas.len > DELTAS_BYTES_MAX || deltas.len % size != 0)
		return parts_damaged("a page");
	KV_TRY(buf_reserve(&p->bytes, deltas.len / size * (size + CODING_VARINT64_MAX)));
	for (const uint8_t *delta = deltas.data; delta < deltas.data + deltas.len; delta += size) {
		/* The room is doubled, because a later delta may cancel an earlier one. */
		uint8_t room[2 * VALUE_WITH_DELTAS_MAX];
		TreeItem item;
		size_t end;

		if (delta[0] < index || delta[0] >= p->items)
			return parts_damaged("a page");
		for (end = page_item(p, offset, &item); index < delta[0]; index++)
			end = page_item(p, offset = end, &item);
		if (item.value.len > sizeof room ||
			!add_item_delta(&item, slice_of(delta + 1, size - 1), room, sizeof room) ||
			item.weight > UINT64_MAX / 2)
			return parts_damaged("a page");
		rewrite_item(p, end, item);
		*weight += (uint64_t) change_in(delta[size - 1]);
	}
	return ST_OK;
}

bool
page_must_split(const TreePage *p, int height)
{
	TreePage bare = *p;
	TreeItem item;

	for (size_t offset = 0; height > 1 && offset < p->bytes.len && page_is_too_large(&bare);) {
		offset = page_item(p, offset, &item);
		bare.bytes.len -= item_deltas(item).len;
	}
	return page_is_too_large(&bare);
}
