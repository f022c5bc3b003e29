/*
 * items.h - a whole collection as a series of items (common/item.h), in both directions. Pure.
 *
 * Commands such as DUMP and RESTORE transfer hashes, lists, sets, sorted sets and streams, and should not depend on how
 * these are stored. An *item* is one element, or a stream's counters, group, consumer or pending entry.
 *
 * Both functions call parts_forget() on the way, so the collection may be larger than memory.
 */
#ifndef TYPES_ITEMS_H
#define TYPES_ITEMS_H

#include "common/item.h"
#include "types/collection.h"

/* Visit the items from number `first` on. Any status but OK from the visitor ends the walk, and is returned. */
KV_CHECK Status items_each(Collection *c, uint64_t first, ItemVisit visit, void *arg);
/*
 * An ItemVisit that adds an item to a Collection. Returns BAD_REQUEST if the item does not fit the collection's type or
 * contents, or is already there.
 */
KV_CHECK Status items_add(void *collection, const Item *item);

#endif
