/*
 * tree_check.c - reads all pages of a tree; reading one compares it with its parent's item. Pure.
 *
 * A large collection keeps its order in a B+tree whose pages are separate entries of the store (types/tree.h). A
 * command reads only the pages that it needs, so verifying a collection takes this walk to find a missing or damaged
 * one. The pages are also counted, as part of the number of entries that the collection should have.
 */
#include "tree_page.h"

/* Reads and counts all pages below this one. The height bounds the recursion. */
static Status
check_below(const Tree *t, const TreePage *p, int height, uint64_t *pages) /* NOLINT(misc-no-recursion) */
{
	TreePage child = { 0 };
	Status st = ST_OK;

	for (size_t offset = 0; st == ST_OK && height > 0 && offset < p->bytes.len;) {
		TreeItem item;

		offset = page_item(p, offset, &item);
		++*pages;
		st = page_read(t, item, height - 1, &child);
		if (st == ST_OK)
			st = check_below(t, &child, height - 1, pages);
	}
	buf_free(&child.bytes);
	return st;
}

Status
tree_check(const Tree *t, uint64_t *pages)
{
	return check_below(t, &t->root, t->height, pages);
}
