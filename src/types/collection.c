/*
 * collection.c - finds the operations of a collection's type, for code that handles any type. Pure.
 *
 * A *collection* is a hash, list, set, sorted set or stream. Commands such as DUMP and RESTORE visit or add elements
 * whatever the type is. So each type has a table of functions, TypeOps, and this file dispatches to it
 * (types/collection.h).
 */
#include "types/collection.h"

static const TypeOps *const tables[TYPE_LAST + 1] = {
	[TYPE_HASH] = &hash_type_ops, [TYPE_LIST] = &list_type_ops,     [TYPE_SET] = &set_type_ops,
	[TYPE_ZSET] = &zset_type_ops, [TYPE_STREAM] = &stream_type_ops, [TYPE_JSON] = &json_type_ops,
};

static Status
check_type(const Collection *c)
{
	if (c->type <= TYPE_LAST && tables[c->type] != NULL)
		return ST_OK;
	return status_fail(ST_WRONG_TYPE, "a %s has no elements", type_name(c->type));
}

Status
collection_each(Collection *c, uint64_t first, uint64_t n, ElementVisit visit, void *arg)
{
	if (first >= c->count || n == 0)
		return ST_OK;
	KV_TRY(check_type(c));
	return tables[c->type]->each(c, first, n < c->count - first ? n : c->count - first, visit, arg);
}

Status
collection_add(Collection *c, const Element *e)
{
	KV_TRY(check_type(c));
	return tables[c->type]->add(c, e);
}

bool
collection_is_due_for_parts(const Collection *c)
{
	return collection_is_inline(c) && c->was_loaded && c->type != TYPE_STREAM && c->type != TYPE_JSON &&
		   (c->count > type_limits.inline_elements || c->body.len > INLINE_FACTOR * type_limits.inline_bytes);
}

Status
collection_unpack(Collection *c)
{
	KV_TRY(check_type(c));
	return tables[c->type]->unpack(c);
}

Status
collection_verify(Collection *c, uint64_t *parts)
{
	*parts = 0;
	KV_TRY(check_type(c));
	return tables[c->type]->verify(c, parts);
}

Status
collection_encoding(Collection *c, const EncodingLimits *limits, const char **name)
{
	KV_TRY(check_type(c));
	return tables[c->type]->encoding(c, limits, name);
}
