/*
 * fields.h - hashes and sets. A set is a hash whose values are all empty. Pure.
 *
 * Inline, the body has each field after its varint length, and in a hash the value after it in the same way. A hash
 * keeps the order of arrival. A set has its integers first, in their order. With parts, the body is empty and the
 * fields are a table (types/table.h).
 *
 * Slices that these functions give live until the next change of the collection, or until parts_forget(). Their
 * arguments must not point into the collection that they change.
 */
#ifndef TYPES_FIELDS_H
#define TYPES_FIELDS_H

#include "types/collection.h"

/* NOT_FOUND. */
KV_CHECK Status fields_get(Collection *c, Slice field, Slice *value);
/* It reads no long value. */
KV_CHECK Status fields_have(Collection *c, Slice field, bool *there);
/* Adds the field, or replaces its value. c->count tells which. */
KV_CHECK Status fields_put(Collection *c, Slice field, Slice value);
/* An absent field is no error. c->count tells whether it was there. */
KV_CHECK Status fields_remove(Collection *c, Slice field);
/* Removes a random field, each with the same chance. REQUIRES c->count > 0. */
KV_CHECK Status fields_pop(Collection *c, Slice *field);
/* TypeOps.each() for callers that need no values. It reads half as much. */
KV_CHECK Status fields_each_name(Collection *c, uint64_t first, uint64_t n, ElementVisit visit, void *arg);

#endif
