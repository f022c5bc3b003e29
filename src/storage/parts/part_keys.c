/*
 * part_keys.c - builds and parses the keys of parts (storage/part_keys.h). Any process runs it.
 *
 * A large collection is stored as a *head* under its key, and *parts* under keys of their own. The parts lie in a
 * parallel parts keyspace, in the order of their heads. So the parts of a range of keys are one range, too, which can
 * be moved or deleted with it.
 */
#include "storage/part_keys.h"

#include "common/kv_assert.h"
#include "kvstore_internal.h"
#include "parts_internal.h"
#include "storage/kvstore.h"

#define ESCAPED_ZERO 0xff
#define ESCAPED_KEY_END 0x01
#define GENERATION_SIZE 8

Slice
parts_bound_in(Slice bound, uint8_t *room)
{
	uint8_t *p = room;

	*p++ = (uint8_t) (bound.data[0] + KEYSPACE_PARTS);
	for (size_t i = 1; i < bound.len; i++) {
		*p++ = bound.data[i];
		if (bound.data[i] == 0)
			*p++ = ESCAPED_ZERO;
	}
	return slice_of(room, (size_t) (p - room));
}

Status
parts_bound(Slice bound, Buf *out)
{
	buf_clear(out);
	KV_TRY(buf_reserve(out, PARTS_BOUND_ROOM(bound.len)));
	out->len = parts_bound_in(bound, out->data).len;
	return ST_OK;
}

Status
part_key_prefix(Slice key, uint64_t generation, Buf *out)
{
	uint8_t end[2 + GENERATION_SIZE] = { 0, ESCAPED_KEY_END };

	(void) part_number(generation, end + 2);
	KV_TRY(parts_bound(key, out));
	return buf_append(out, end, sizeof end);
}

Status
parts_range_of_key(Slice key, Buf *start, Buf *end)
{
	KV_TRY(part_key_prefix(key, 0, start));
	start->len -= GENERATION_SIZE;
	KV_TRY(buf_set(end, slice_buf(start)));
	end->data[end->len - 1]++;
	return ST_OK;
}

Status
part_key_make(Slice prefix, PartKind kind, Slice name, Buf *out)
{
	uint8_t byte = (uint8_t) kind;

	KV_TRY(buf_set(out, prefix));
	KV_TRY(buf_append(out, &byte, 1));
	return buf_append_slice(out, name);
}

/* Returns the offset at which the escaped key of the collection ends in a part's key, or part.len if it has no end. */
static size_t
escaped_key_end(Slice part)
{
	size_t at = 1;

	while (at + 1 < part.len && (part.data[at] != 0 || part.data[at + 1] == ESCAPED_ZERO))
		at += part.data[at] == 0 ? 2 : 1;
	return at + 1 < part.len && part.data[at + 1] == ESCAPED_KEY_END ? at : part.len;
}

bool
part_key_parse(Slice part, PartKey *out)
{
	size_t prefix = escaped_key_end(part) + 2 + GENERATION_SIZE;

	if (prefix >= part.len || !is_parts_keyspace(part.data[0]))
		return false;
	*out = (PartKey){ .prefix = slice_of(part.data, prefix),
					  .generation = part_number_of(part.data + prefix - GENERATION_SIZE),
					  .kind = (PartKind) part.data[prefix],
					  .name = slice_of(part.data + prefix + 1, part.len - prefix - 1) };
	return true;
}

Status
part_head_start(Slice start, Buf *out, bool *whole)
{
	size_t at = 1;

	buf_clear(out);
	KV_TRY(buf_reserve(out, start.len));
	out->data[out->len++] = start.data[0] % KEYSPACE_PARTS;
	while (at < start.len &&
		   (start.data[at] != 0 || (at + 1 < start.len && start.data[at + 1] == ESCAPED_ZERO))) {
		out->data[out->len++] = start.data[at];
		at += start.data[at] == 0 ? 2 : 1;
	}
	*whole = at + 1 < start.len && start.data[at + 1] == ESCAPED_KEY_END;
	return ST_OK;
}

Status
part_head_key(Slice part, Buf *out)
{
	size_t end = escaped_key_end(part);

	KV_DEBUG_ASSERT(is_parts_keyspace(part.data[0]));
	buf_clear(out);
	KV_TRY(buf_reserve(out, end));
	out->data[out->len++] = (uint8_t) (part.data[0] - KEYSPACE_PARTS);
	for (size_t at = 1; at < end; at += part.data[at] == 0 ? 2 : 1)
		out->data[out->len++] = part.data[at];
	return ST_OK;
}

bool
parts_keyspace_is_used(void)
{
	return atomic_load(&kvs->parts_keyspace_used);
}

/* Entries of any kind count: a move has to copy deletions, too. */
void
part_keys_open(void)
{
	const Version *v;
	Snapshot s;

	kvstore_begin_read(&s, 0);
	v = read_superversion()->version;
	for (uint32_t level = 0; level < LSM_LEVELS; level++)
		for (uint32_t i = 0; i < v->ntables[level]; i++)
			if (is_parts_keyspace(v->tables[level][i]->largest.data[0]))
				atomic_store(&kvs->parts_keyspace_used, true);
	kvstore_end_read();
}

Status
parts_add_estimate(Slice start, Slice end, EntrySum *sum)
{
	Buf first = { 0 }, last = { 0 };
	EntrySum parts = { 0 };
	uint32_t cuts;
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (!parts_keyspace_is_used())
		return ST_OK;
	st = parts_bound(start, &first);
	if (st == ST_OK)
		st = parts_bound(end, &last);
	if (st == ST_OK)
		st = kvstore_estimate(slice_buf(&first), slice_buf(&last), false, &parts, &cuts);
	sum->bytes += parts.bytes;
	sum->disk_bytes += parts.disk_bytes;
	buf_free(&first);
	buf_free(&last);
	return st;
}
