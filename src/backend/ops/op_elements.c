/*
 * op_elements.c - a page of a collection's items. A backend.
 */
#include "backend/collection.h"
#include "backend/elements.h"
#include "types/fields.h"
#include "types/items.h"

typedef struct Filling {
	ElementsPage *page;
	size_t begin; /* of the page in `out` */
} Filling;

/* The item that has no room is where the next page begins. */
static Status
add_item(void *arg, const Item *item)
{
	const Filling *f = arg;
	ElementsPage *p = f->page;
	size_t mark = p->out->len;

	KV_TRY(p->put(p->out, item));
	if (p->items == 0 || (p->items != p->limit && p->out->len - f->begin <= p->bytes)) {
		p->items++;
		return ST_OK;
	}
	p->out->len = mark;
	p->next = p->from + p->items;
	return ST_NOT_FOUND;
}

static Status
find_head(Client *c, Slice key, ElementsPage *page)
{
	Entry e = { 0 };
	Status st = op_peek_internal(c, key, &e);

	if (page->version != 0 && (st == ST_NOT_FOUND || (st == ST_OK && e.version != page->version)))
		return status_fail(ST_SNAPSHOT_GONE, "the key has changed or moved since its first page was read");
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? status_fail(st, "no such key") : st;
	page->version = e.version;
	page->expire_ms = e.expire_ms;
	return e.typed ? ST_OK : status_fail(ST_WRONG_TYPE, "this key is a string, and has no elements");
}

static Status
read_items(Client *c, Slice key, ElementsPage *page)
{
	Filling f = { page, page->out->len };
	Collection *collection;
	Status st;

	KV_TRY(find_head(c, key, page));
	KV_TRY(op_collection_open(c, key, TYPE_NONE, &collection));
	page->summary = (Summary){ collection->type, collection->count };
	page->has_deadlines = fields_have_deadlines(collection);
	st = items_each(collection, page->from, add_item, &f);
	return page->next != 0 ? ST_OK : st;
}

Status
op_elements(Client *c, const ReadOptions *o, ElementsPage *page)
{
	size_t opened = op_collections_mark();
	Buf memory = { 0 };
	Slice key;
	Status closed, st = op_begin_read(c, o);

	if (st == ST_OK)
		st = op_key_copy(page->key, &memory, &key);
	if (st == ST_OK && page->space != 0)
		memory.data[key.data - memory.data] = page->space;
	if (st == ST_OK)
		st = read_items(c, key, page);
	closed = op_collections_close(opened);
	buf_free(&memory);
	return st != ST_OK ? st : closed;
}
