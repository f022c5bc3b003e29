/*
 * tree_build.c - a new tree from items in their order. Pure.
 *
 * A sorted set that gets all its members at once needs a whole B+tree (types/tree.h). Inserting them one by one would
 * rewrite pages again and again. This bulk load works from the leaves up, and writes each page once.
 *
 * Each level has one open page. When that is too large, all but its last items are written. So the last page of a level
 * is never left with a single child.
 */
#include "common/kv_assert.h"
#include "tree_page.h"

#define ITEMS_KEPT 2

static Status
append(TreePage *p, TreeItem item)
{
	p->offset = p->bytes.len;
	return page_splice(p, 0, &item, 1);
}

/* Write the open page of a level, but for its last `kept` items, and add it to the level above. */
static Status
close_page(TreeBuilder *b, int height, uint32_t kept)
{
	TreePage *p = &b->open[height], rest = { 0 };
	uint8_t number[CODING_VARINT64_MAX];
	Status st = page_cut(p, p->items - kept, &rest);

	KV_ASSERT(height + 1 < TREE_LEVELS_MAX);
	if (b->height == height)
		b->height++;
	page_allocate(b->tree, p);
	if (st == ST_OK)
		st = page_write(b->tree, p, height);
	if (st == ST_OK)
		st = append(p + 1, page_as_item(p, number));
	if (st == ST_OK)
		st = page_copy(p, &rest);
	buf_free(&rest.bytes);
	return st;
}

static Status
close_large_pages(TreeBuilder *b, int height)
{
	for (; page_is_too_large(&b->open[height]); height++)
		KV_TRY(close_page(b, height, ITEMS_KEPT));
	return ST_OK;
}

Status
tree_build_add(TreeBuilder *b, TreeItem item)
{
	KV_TRY(append(&b->open[0], item));
	b->tree->weight += item.weight;
	return close_large_pages(b, 0);
}

Status
tree_build_finish(TreeBuilder *b)
{
	for (int h = 0; h < b->height; h++) {
		KV_TRY(close_page(b, h, 0));
		KV_TRY(close_large_pages(b, h + 1));
	}
	b->tree->height = b->height;
	return page_copy(&b->tree->root, &b->open[b->height]);
}

void
tree_build_free(TreeBuilder *b)
{
	for (int h = 0; h <= b->height; h++)
		buf_free(&b->open[h].bytes);
}
