/*
 * head.c - the format of a collection's head (types/collection.h), and the names of the types. Pure.
 */
#include "types/collection.h"

#include <strings.h>

#include "common/coding.h"
#include "types/fields.h"

enum { FORM_INLINE, FORM_PARTS, FORM_DEADLINES, FORM_ACTIVE_TIMES };

#define HEAD_FIXED_MAX 30 /* bytes before the body */

static const struct {
	const char *name, *noun;
} names[TYPE_LAST + 1] = {
	[TYPE_NONE] = { "string", "string" },   [TYPE_HASH] = { "hash", "hash" },
	[TYPE_LIST] = { "list", "list" },       [TYPE_SET] = { "set", "set" },
	[TYPE_ZSET] = { "zset", "sorted set" }, [TYPE_STREAM] = { "stream", "stream" },
};

const char *
type_name(CollectionType type)
{
	return type <= TYPE_LAST ? names[type].name : "?";
}

CollectionType
type_by_name(Slice name)
{
	for (int type = TYPE_HASH; type <= TYPE_LAST; type++)
		if (name.len == strlen(names[type].name) &&
			strncasecmp((const char *) name.data, names[type].name, name.len) == 0)
			return (CollectionType) type;
	return TYPE_NONE;
}

Status
head_decode(Slice value, Head *head)
{
	Reader r = reader_of(value.data, value.len);
	uint8_t type = read_u8(&r), form = read_u8(&r);

	*head = (Head){ .count = read_varint(&r) };
	if (form != FORM_INLINE) {
		head->generation = read_u64(&r);
		head->next_page = read_varint(&r);
	}
	if (!reader_ok(&r) || type == TYPE_NONE || type > TYPE_CHUNKS || form > FORM_ACTIVE_TIMES ||
		(form != FORM_INLINE && head->generation == 0) ||
		(form == FORM_ACTIVE_TIMES && type != TYPE_STREAM) ||
		(form == FORM_DEADLINES ? type != TYPE_HASH || reader_left(&r) <= FIELDS_ROOT_AT
								: form == FORM_PARTS && type == TYPE_HASH && reader_left(&r) > 0))
		return parts_damaged("the head");
	head->type = (CollectionType) type;
	head->has_active_times = form == FORM_ACTIVE_TIMES;
	head->body = read_bytes(&r, reader_left(&r));
	head->earliest = form == FORM_DEADLINES ? fields_earliest_in(head->body.data) : UINT64_MAX;
	return ST_OK;
}

bool
head_has_deadlines(Slice value)
{
	return value.len > 1 && value.data[1] == FORM_DEADLINES;
}

size_t
head_generation_offset(Slice value)
{
	uint64_t count;

	return (size_t) (get_varint(value.data + 2, value.data + value.len, &count) - value.data);
}

Status
head_encode(const Collection *c, Buf *out)
{
	uint8_t fixed[HEAD_FIXED_MAX] = { (uint8_t) c->type, collection_is_inline(c)    ? FORM_INLINE
														 : fields_have_deadlines(c) ? FORM_DEADLINES
														 : c->has_active_times      ? FORM_ACTIVE_TIMES
																					: FORM_PARTS };
	uint8_t *end = put_varint(fixed + 2, c->count);

	if (!collection_is_inline(c)) {
		put_u64(end, c->parts->generation);
		end = put_varint(end + 8, c->parts->next_page);
	}
	KV_TRY(buf_set(out, slice_of(fixed, (size_t) (end - fixed))));
	return buf_append_slice(out, slice_buf(&c->body));
}

Status
collection_load(Collection *c, Slice value)
{
	Head head;

	KV_TRY(head_decode(value, &head));
	c->type = head.type;
	c->count = head.count;
	c->exists = true;
	c->has_active_times = head.has_active_times;
	c->parts->generation = head.generation;
	c->parts->next_page = head.next_page;
	return buf_set(&c->body, head.body);
}

Status
head_refuse(Slice value)
{
	Head head;

	if (head_decode(value, &head) != ST_OK || head.type > TYPE_LAST)
		return status_fail(ST_WRONG_TYPE, "this key is a collection, not a string");
	return status_fail(ST_WRONG_TYPE, "this key is a %s of %llu element%s", names[head.type].noun,
					   (unsigned long long) head.count, head.count == 1 ? "" : "s");
}

void
collection_use_parts(Collection *c)
{
	while (c->parts->generation == 0)
		c->parts->generation = prng_next(c->parts->random);
}
