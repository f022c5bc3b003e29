/*
 * tree_check.c - reads all pages of a tree; reading one compares it with its parent's item. Pure.
 */
#include "tree_page.h"

/* The height bounds the recursion. */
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
