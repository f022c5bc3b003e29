/*
 * tree_write.c - changes of a tree. Pure.
 *
 * A change edits the cursor's copy of the leaf. Then each page of the path is joined or split as needed, written, and
 * entered in its parent. So an inner page always has the first key and the weight of each child. A parent whose item
 * stays the same is not written, nor are the pages above it.
 */
#include "common/kv_assert.h"
#include "tree_page.h"

/*
 * Enter a changed page in place of `old` items of its parent, as two pages if it is too large. `spare` is for the
 * second one. If old is 2, it has the number of the second old page.
 */
static Status
enter_in_parent(Tree *t, TreePage *page, int height, TreePage *spare, TreePage *parent, uint32_t old)
{
	uint8_t numbers[2][CODING_VARINT64_MAX];
	TreeItem items[2];
	int n = page_is_too_large(page) ? 2 : 1;

	if (n == 2) {
		if (old < 2)
			page_allocate(t, spare);
		KV_TRY(page_cut(page, page->items / 2, spare));
		KV_TRY(page_write(t, spare, height));
		items[1] = page_as_item(spare, numbers[1]);
	} else if (old == 2) {
		KV_TRY(page_delete(t, spare->number));
	}
	KV_TRY(page_write(t, page, height));
	items[0] = page_as_item(page, numbers[0]);
	return page_splice(parent, old, items, n);
}

/* Have `page` be the left one of itself and a neighbour, with the items of both. The parent is then at that one. */
static Status
join_neighbour(Tree *t, TreePage *page, int height, TreePage *spare, TreePage *parent)
{
	bool is_first = parent->index == 0;
	TreeItem item;

	page_go_to(parent, is_first ? 1 : parent->index - 1);
	page_item(parent, parent->offset, &item);
	KV_TRY(page_read(t, item, height, spare));
	if (is_first) {
		page_go_to(parent, 0);
	} else {
		TreePage right = *page;

		*page = *spare;
		*spare = right;
	}
	return page_append(page, spare);
}

/* *shrunk: the page has lost items; afterwards, its parent has. Only such a page is joined. */
static Status
write_level(TreeCursor *c, int height, TreePage *spare, bool *shrunk)
{
	TreePage *page = &c->path[height], *parent = page + 1;
	uint32_t siblings = parent->items;

	if (page->items == 0) {
		KV_TRY(page_delete(c->tree, page->number));
		KV_TRY(page_splice(parent, 1, NULL, 0));
	} else if (*shrunk && page_is_too_small(page, height)) {
		KV_TRY(join_neighbour(c->tree, page, height, spare, parent));
		KV_TRY(enter_in_parent(c->tree, page, height, spare, parent, 2));
	} else {
		KV_TRY(enter_in_parent(c->tree, page, height, spare, parent, 1));
	}
	*shrunk = parent->items < siblings;
	return ST_OK;
}

/* The tree gets a level more if its root is too large, and one less if the root has a single child. */
static Status
write_root(Tree *t, TreePage *top, TreePage *spare)
{
	TreeItem only;

	if (page_is_too_large(top)) {
		KV_ASSERT(t->height + 1 < TREE_LEVELS_MAX);
		t->root = (TreePage){ .bytes = t->root.bytes };
		buf_clear(&t->root.bytes);
		page_allocate(t, top);
		return enter_in_parent(t, top, t->height++, spare, &t->root, 0);
	}
	if (t->height == 0 || top->items > 1)
		return page_copy(&t->root, top);
	page_item(top, 0, &only);
	KV_TRY(page_read(t, only, --t->height, &t->root));
	return page_delete(t, t->root.number);
}

/* Does the parent's item still describe this changed page? */
static bool
suits_parent(const TreePage *page, const TreePage *parent)
{
	uint8_t number[CODING_VARINT64_MAX];
	TreeItem was, now;

	if (page->items == 0 || page_is_too_large(page))
		return false;
	page_item(parent, parent->offset, &was);
	now = page_as_item(page, number);
	return now.weight == was.weight && slice_eq(now.key, was.key);
}

/* Write the pages of the path, from the changed leaf up. */
static Status
write_path(TreeCursor *c, TreePage *spare, bool shrunk, bool keeps_weight)
{
	Tree *t = c->tree;

	for (int h = 0; h < t->height; h++) {
		if (keeps_weight && !shrunk && suits_parent(&c->path[h], &c->path[h + 1]))
			return page_write(t, &c->path[h], h);
		KV_TRY(write_level(c, h, spare, &shrunk));
	}
	return write_root(t, &c->path[t->height], spare);
}

/* Put n items in place of `old` ones from the cursor on, which are all in its leaf. */
static Status
change(TreeCursor *c, uint32_t old, const TreeItem *items, int n)
{
	Tree *t = c->tree;
	TreePage *leaf = &c->path[0], spare = { 0 };
	size_t offset = leaf->offset;
	uint64_t weight_before = t->weight;
	Status st;

	for (uint32_t i = 0; i < old; i++) {
		TreeItem gone;

		offset = page_item(leaf, offset, &gone);
		t->weight -= gone.weight;
	}
	for (int i = 0; i < n; i++)
		t->weight += items[i].weight;
	c->valid = false;
	st = page_splice(leaf, old, items, n);
	if (st == ST_OK)
		st = write_path(c, &spare, (uint32_t) n < old, t->weight == weight_before);
	buf_free(&spare.bytes);
	return st;
}

Status
tree_insert(TreeCursor *c, TreeItem item)
{
	return change(c, 0, &item, 1);
}

Status
tree_replace(TreeCursor *c, const TreeItem *items, int n)
{
	KV_ASSERT(c->valid && n <= 4);
	return change(c, 1, items, n);
}

Status
tree_remove(TreeCursor *c)
{
	return tree_replace(c, NULL, 0);
}

/* Remove items from the cursor on, as far as they are in its leaf and weigh no more than `weight` together. */
static Status
remove_in_leaf(TreeCursor *c, uint64_t weight)
{
	const TreePage *leaf = &c->path[0];
	size_t offset = leaf->offset;
	uint32_t n = 0;

	for (; weight > 0 && leaf->index + n < leaf->items; n++) {
		TreeItem item;

		offset = page_item(leaf, offset, &item);
		KV_ASSERT(item.weight <= weight);
		weight -= item.weight;
	}
	return change(c, n, NULL, 0);
}

Status
tree_remove_between(Tree *t, uint64_t from, uint64_t to)
{
	TreeCursor c = tree_cursor(t);
	uint64_t stays = t->weight - (to - from);
	Status st = ST_OK;

	KV_ASSERT(from <= to && to <= t->weight);
	while (st == ST_OK && t->weight > stays) {
		st = tree_seek_position(&c, from);
		if (st == ST_OK)
			st = remove_in_leaf(&c, t->weight - stays);
	}
	tree_cursor_free(&c);
	return st;
}
