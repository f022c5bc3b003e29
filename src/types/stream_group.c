/*
 * stream_group.c - the consumer groups of a stream (types/stream.h). Pure.
 *
 * A group delivers each entry to one of its consumers, and the entry is *pending* until that one acknowledges it.
 * Pending entries are listed both by group and by consumer, so each has two keys in a B+tree (types/tree.h).
 *
 * All groups are one tree, whose items have the weight 1. So a count is the distance between two keys.
 *
 *   key                                  value
 *   00 | name                            a group: varint number, last id (16), varint entries read + 1
 *   01 | group | 'c' | name              a consumer: varint number, varint time when it was seen; unless it was
 *                                        active then, varint ms since it was + 1 (0: never)
 *   01 | group | 'n' | consumer          the consumer's name
 *   01 | group | 'o' | consumer | id     nothing: the consumer owns this pending entry
 *   01 | group | 'p' | id                a pending entry: varint consumer, varint time of delivery, varint deliveries
 *
 * In keys, group and consumer are their numbers (8, big-endian). They come from the counter of the collection's pages.
 */
#include "common/kv_assert.h"
#include "types/stream.h"

enum { KEY_GROUP = 0, KEY_IN_GROUP = 1 };
enum { OF_CONSUMER = 'c', OF_NAME = 'n', OF_OWNER = 'o', OF_PENDING = 'p' };

#define GROUP_PREFIX (1 + PART_NUMBER_SIZE)
#define VALUE_MAX (STREAM_ID_SIZE + 3 * CODING_VARINT64_MAX)

typedef struct Key {
	size_t len;
	uint8_t bytes[GROUP_PREFIX + 1 + STREAM_NAME_MAX];
} Key;

/* ---- keys. Each function returns the key as far as it has come. */

static Slice
key_add(Key *key, Slice more)
{
	if (more.len > 0)
		memcpy(key->bytes + key->len, more.data, more.len);
	key->len += more.len;
	return slice_of(key->bytes, key->len);
}

static Slice
key_add_number(Key *key, uint64_t number)
{
	uint8_t room[PART_NUMBER_SIZE];

	return key_add(key, part_number(number, room));
}

static Slice
key_add_id(Key *key, StreamId id)
{
	uint8_t room[STREAM_ID_SIZE];

	return key_add(key, stream_id_bytes(id, room));
}

static Slice
key_begin(Key *key, uint8_t first)
{
	key->len = 0;
	return key_add(key, slice_of(&first, 1));
}

static Slice
key_in_group(Key *key, const StreamGroup *g, uint8_t kind)
{
	(void) key_begin(key, KEY_IN_GROUP);
	(void) key_add_number(key, g->number);
	return key_add(key, slice_of(&kind, 1));
}

/* Builds the prefix of the keys of a consumer's pending entries, or of the whole group's. */
static Slice
key_of_pending(Key *key, const StreamGroup *g, uint64_t consumer)
{
	if (consumer == STREAM_ANY_CONSUMER)
		return key_in_group(key, g, OF_PENDING);
	(void) key_in_group(key, g, OF_OWNER);
	return key_add_number(key, consumer);
}

static Slice
key_of_id(Key *key, const StreamGroup *g, uint64_t consumer, StreamId id)
{
	(void) key_of_pending(key, g, consumer);
	return key_add_id(key, id);
}

static Slice
key_of_name(Key *key, const StreamGroup *g, uint64_t consumer)
{
	(void) key_in_group(key, g, OF_NAME);
	return key_add_number(key, consumer);
}

/* ---- items */

/* A TreeBefore that seeks the end of the keys with this prefix. */
static Status
before_end_of(void *prefix, Slice key, bool *before)
{
	*before = slice_cmp(key, *(Slice *) prefix) < 0 || slice_has_prefix(key, *(Slice *) prefix);
	return ST_OK;
}

/* Finds the positions [*first, *first + *n) of the items whose keys have this prefix. */
static Status
span_of(Stream *s, Slice prefix, uint64_t *first, uint64_t *n)
{
	KV_TRY(tree_seek_key(&s->cursor, prefix));
	*first = s->cursor.position;
	KV_TRY(tree_seek(&s->cursor, before_end_of, &prefix));
	*n = s->cursor.position - *first;
	return s->cursor.position >= *first ? ST_OK : parts_damaged("a consumer group");
}

static Status
count_of(Stream *s, Slice prefix, uint64_t *n)
{
	uint64_t first;

	return span_of(s, prefix, &first, n);
}

/* Sets *rest to the cursor's key without `prefix`. Returns NOT_FOUND if the cursor is not at a key with that prefix. */
static Status
rest_of_key(const Stream *s, Slice prefix, Slice *rest)
{
	Slice key = s->cursor.item.key;

	if (!s->cursor.valid || !slice_has_prefix(key, prefix))
		return ST_NOT_FOUND;
	*rest = slice_of(key.data + prefix.len, key.len - prefix.len);
	return ST_OK;
}

/* Turns NOT_FOUND into CORRUPT, for an item that has to exist. */
static Status
needed(Status st)
{
	return st == ST_NOT_FOUND ? parts_damaged("a consumer group") : st;
}

static Status
seek_index(Stream *s, Slice prefix, uint64_t index, Slice *rest)
{
	KV_TRY(tree_seek_key(&s->cursor, prefix));
	KV_TRY(tree_seek_position(&s->cursor, s->cursor.position + index));
	return needed(rest_of_key(s, prefix, rest));
}

/* Adds or replaces an item. Returns BAD_REQUEST if `is_new` is set and the key exists. */
static Status
put_item(Stream *s, Slice key, Slice value, bool is_new)
{
	const TreeItem item = { .key = key, .value = value, .weight = 1 };
	Status st = tree_find(&s->cursor, key);

	if (st == ST_NOT_FOUND)
		return tree_insert(&s->cursor, item);
	if (st == ST_OK && is_new)
		return status_fail(ST_BAD_REQUEST, "two groups or two consumers of a stream have the same name");
	return st == ST_OK ? tree_replace(&s->cursor, &item, 1) : st;
}

static Status
remove_item(Stream *s, Slice key)
{
	KV_TRY(needed(tree_find(&s->cursor, key)));
	return tree_remove(&s->cursor);
}

static Status
remove_all(Stream *s, Slice prefix)
{
	uint64_t first = 0, n = 0;

	KV_TRY(span_of(s, prefix, &first, &n));
	s->cursor.valid = false;
	return n > 0 ? tree_remove_between(&s->groups, first, first + n) : ST_OK;
}

static Reader
value_at_cursor(const Stream *s)
{
	return reader_of(s->cursor.item.value.data, s->cursor.item.value.len);
}

static Status
check_value(const Reader *r, uint64_t number)
{
	return reader_ok(r) && reader_left(r) == 0 && number != 0 ? ST_OK : parts_damaged("a consumer group");
}

static Status
check_name(Slice name)
{
	if (name.len <= STREAM_NAME_MAX)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "the name of a group or a consumer has at most %d bytes",
					   STREAM_NAME_MAX);
}

static Status
copy_name(Stream *s, Slice name, Slice *copy)
{
	return name.len <= STREAM_NAME_MAX ? parts_copy(s->collection->parts, name, copy)
									   : parts_damaged("a name");
}

/* ---- groups */

static Status
take_group(Stream *s, Slice name, StreamGroup *g)
{
	Reader r = value_at_cursor(s);
	Slice id;

	g->number = read_varint(&r);
	id = read_bytes(&r, STREAM_ID_SIZE);
	g->entries_read = (int64_t) (read_varint(&r) - 1);
	KV_TRY(check_value(&r, g->number));
	g->last_id = stream_id_of(id.data);
	return copy_name(s, name, &g->name);
}

static Slice
key_of_group(Key *key, Slice name)
{
	(void) key_begin(key, KEY_GROUP);
	return key_add(key, name);
}

Status
stream_group_count(Stream *s, uint64_t *n)
{
	Key key;

	return count_of(s, key_begin(&key, KEY_GROUP), n);
}

Status
stream_group_at(Stream *s, uint64_t index, StreamGroup *g)
{
	Slice name = { 0 };
	Key key;

	KV_TRY(seek_index(s, key_begin(&key, KEY_GROUP), index, &name));
	return take_group(s, name, g);
}

Status
stream_group_find(Stream *s, Slice name, StreamGroup *g)
{
	Key key;

	if (name.len > STREAM_NAME_MAX)
		return ST_NOT_FOUND;
	KV_TRY(tree_find(&s->cursor, key_of_group(&key, name)));
	return take_group(s, name, g);
}

Status
stream_group_put(Stream *s, StreamGroup *g)
{
	bool is_new = g->number == 0;
	uint8_t value[VALUE_MAX], *end;
	Key key;

	KV_TRY(check_name(g->name));
	KV_TRY(sequence_use_parts(&s->entries));
	if (is_new)
		g->number = parts_new_page(s->collection->parts);
	end = put_varint(value, g->number);
	end += stream_id_bytes(g->last_id, end).len;
	end = put_varint(end, (uint64_t) g->entries_read + 1);
	return put_item(s, key_of_group(&key, g->name), slice_of(value, (size_t) (end - value)), is_new);
}

Status
stream_group_delete(Stream *s, const StreamGroup *g)
{
	Key key;

	KV_TRY(remove_item(s, key_of_group(&key, g->name)));
	(void) key_begin(&key, KEY_IN_GROUP);
	return remove_all(s, key_add_number(&key, g->number));
}

/* ---- consumers */

static Status
take_consumer(Stream *s, Slice name, StreamConsumer *c)
{
	Reader r = value_at_cursor(s);

	c->number = read_varint(&r);
	c->seen_ms = read_varint(&r);
	c->inactive_ms = s->collection->has_active_times && reader_left(&r) > 0 ? read_varint(&r) - 1 : 0;
	KV_TRY(check_value(&r, c->number));
	return copy_name(s, name, &c->name);
}

static Slice
key_of_consumer(Key *key, const StreamGroup *g, Slice name)
{
	(void) key_in_group(key, g, OF_CONSUMER);
	return key_add(key, name);
}

Status
stream_consumer_count(Stream *s, const StreamGroup *g, uint64_t *n)
{
	Key key;

	return count_of(s, key_in_group(&key, g, OF_CONSUMER), n);
}

Status
stream_consumer_at(Stream *s, const StreamGroup *g, uint64_t index, StreamConsumer *c)
{
	Slice name = { 0 };
	Key key;

	KV_TRY(seek_index(s, key_in_group(&key, g, OF_CONSUMER), index, &name));
	return take_consumer(s, name, c);
}

Status
stream_consumer_find(Stream *s, const StreamGroup *g, Slice name, StreamConsumer *c)
{
	Key key;

	if (name.len > STREAM_NAME_MAX)
		return ST_NOT_FOUND;
	KV_TRY(tree_find(&s->cursor, key_of_consumer(&key, g, name)));
	return take_consumer(s, name, c);
}

Status
stream_consumer_put(Stream *s, const StreamGroup *g, StreamConsumer *c)
{
	bool is_new = c->number == 0;
	uint8_t value[VALUE_MAX], *end;
	Key key;

	KV_TRY(check_name(c->name));
	if (is_new)
		c->number = parts_new_page(s->collection->parts);
	end = put_varint(put_varint(value, c->number), c->seen_ms);
	if (c->inactive_ms != 0) {
		end = put_varint(end, c->inactive_ms + 1);
		s->collection->has_active_times = true;
	}
	KV_TRY(put_item(s, key_of_consumer(&key, g, c->name), slice_of(value, (size_t) (end - value)), is_new));
	return is_new ? put_item(s, key_of_name(&key, g, c->number), c->name, true) : ST_OK;
}

Status
stream_consumer_delete(Stream *s, const StreamGroup *g, const StreamConsumer *c)
{
	StreamPending p = { 0 };
	Status st;
	Key key;

	while ((st = stream_pending_from(s, g, c->number, STREAM_ID_MIN, &p)) == ST_OK)
		KV_TRY(stream_pending_delete(s, g, p.id));
	if (st != ST_NOT_FOUND)
		return st;
	KV_TRY(remove_item(s, key_of_name(&key, g, c->number)));
	return remove_item(s, key_of_consumer(&key, g, c->name));
}

Status
stream_consumer_name(Stream *s, const StreamGroup *g, uint64_t number, Slice *name)
{
	Key key;

	KV_TRY(needed(tree_find(&s->cursor, key_of_name(&key, g, number))));
	*name = s->cursor.item.value;
	return ST_OK;
}

/* ---- pending entries */

static Status
take_pending(const Stream *s, StreamId id, StreamPending *p)
{
	Reader r = value_at_cursor(s);

	p->id = id;
	p->consumer = read_varint(&r);
	p->delivered_ms = read_varint(&r);
	p->deliveries = read_varint(&r);
	return check_value(&r, p->consumer);
}

/* Reads the pending entry for the cursor's key, which begins with key_of_pending() and ends with `id`. */
static Status
follow_pending(Stream *s, const StreamGroup *g, uint64_t consumer, Slice id, StreamPending *p)
{
	if (id.len != STREAM_ID_SIZE)
		return parts_damaged("a consumer group");
	if (consumer == STREAM_ANY_CONSUMER)
		return take_pending(s, stream_id_of(id.data), p);
	KV_TRY(needed(stream_pending_find(s, g, stream_id_of(id.data), p)));
	return p->consumer == consumer ? ST_OK : parts_damaged("a consumer group");
}

Status
stream_pending_count(Stream *s, const StreamGroup *g, uint64_t consumer, uint64_t *n)
{
	Key key;

	return count_of(s, key_of_pending(&key, g, consumer), n);
}

Status
stream_pending_at(Stream *s, const StreamGroup *g, uint64_t consumer, uint64_t index, StreamPending *p)
{
	Slice id = { 0 };
	Key key;

	KV_TRY(seek_index(s, key_of_pending(&key, g, consumer), index, &id));
	return follow_pending(s, g, consumer, id, p);
}

/* Is the cursor at the id just before this one? Then a walk needs no seek. */
static bool
is_just_before(const Stream *s, Slice prefix, StreamId id)
{
	Slice at;

	return stream_id_previous(&id) && rest_of_key(s, prefix, &at) == ST_OK && at.len == STREAM_ID_SIZE &&
		   stream_id_cmp(stream_id_of(at.data), id) == 0;
}

Status
stream_pending_from(Stream *s, const StreamGroup *g, uint64_t consumer, StreamId from, StreamPending *p)
{
	Key key;
	Slice prefix = key_of_pending(&key, g, consumer), id = { 0 };

	KV_TRY(is_just_before(s, prefix, from) ? tree_next(&s->cursor)
										   : tree_seek_key(&s->cursor, key_add_id(&key, from)));
	KV_TRY(rest_of_key(s, prefix, &id));
	KV_TRY(follow_pending(s, g, consumer, id, p));
	return stream_id_cmp(p->id, from) >= 0 ? ST_OK : parts_damaged("a consumer group");
}

Status
stream_pending_find(Stream *s, const StreamGroup *g, StreamId id, StreamPending *p)
{
	Key key;

	KV_TRY(tree_find(&s->cursor, key_of_id(&key, g, STREAM_ANY_CONSUMER, id)));
	return take_pending(s, id, p);
}

Status
stream_pending_put(Stream *s, const StreamGroup *g, const StreamPending *p)
{
	uint8_t value[VALUE_MAX], *end = put_varint(put_varint(value, p->consumer), p->delivered_ms);
	StreamPending old = { 0 };
	Key key;
	TreeItem item = { .key = key_of_id(&key, g, STREAM_ANY_CONSUMER, p->id), .weight = 1 };
	Status st = stream_pending_find(s, g, p->id, &old);

	KV_DEBUG_ASSERT(p->consumer != STREAM_ANY_CONSUMER);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	item.value = slice_of(value, (size_t) (put_varint(end, p->deliveries) - value));
	KV_TRY(st == ST_OK ? tree_replace(&s->cursor, &item, 1) : tree_insert(&s->cursor, item));
	if (old.consumer == p->consumer)
		return ST_OK;
	if (old.consumer != 0)
		KV_TRY(remove_item(s, key_of_id(&key, g, old.consumer, p->id)));
	return put_item(s, key_of_id(&key, g, p->consumer, p->id), slice_of(NULL, 0), false);
}

Status
stream_pending_delete(Stream *s, const StreamGroup *g, StreamId id)
{
	StreamPending p = { 0 };
	Key key;

	KV_TRY(stream_pending_find(s, g, id, &p));
	KV_TRY(tree_remove(&s->cursor));
	return remove_item(s, key_of_id(&key, g, p.consumer, id));
}

/* ---- checking */

static Status
verify_order(Stream *s)
{
	buf_clear(&s->scratch);
	KV_TRY(tree_seek_first(&s->cursor));
	while (s->cursor.valid) {
		if (s->cursor.item.weight != 1 || slice_cmp(slice_buf(&s->scratch), s->cursor.item.key) >= 0)
			return status_fail(ST_CORRUPT, "the consumer groups of this stream are not in order");
		KV_TRY(buf_set(&s->scratch, s->cursor.item.key));
		KV_TRY(tree_next(&s->cursor));
	}
	return ST_OK;
}

/* Adds the number of the items that belong to the consumer to *items. */
static Status
verify_consumer(Stream *s, const StreamGroup *g, uint64_t index, uint64_t *items)
{
	StreamConsumer c = { 0 };
	StreamPending p = { 0 };
	Slice name = { 0 };
	uint64_t n = 0;

	KV_TRY(stream_consumer_at(s, g, index, &c));
	KV_TRY(stream_consumer_name(s, g, c.number, &name));
	if (!slice_eq(name, c.name))
		return parts_damaged("a consumer");
	KV_TRY(stream_pending_count(s, g, c.number, &n));
	for (uint64_t i = 0; i < n; i++)
		KV_TRY(stream_pending_at(s, g, c.number, i, &p));
	*items += 2 + 2 * n;
	return ST_OK;
}

Status
stream_groups_verify(Stream *s, uint64_t *parts)
{
	uint64_t groups = 0, consumers = 0, items;

	KV_TRY(tree_check(&s->groups, parts));
	KV_TRY(verify_order(s));
	KV_TRY(stream_group_count(s, &groups));
	items = groups;
	for (uint64_t i = 0; i < groups; i++) {
		StreamGroup g = { 0 };

		KV_TRY(stream_group_at(s, i, &g));
		KV_TRY(stream_consumer_count(s, &g, &consumers));
		for (uint64_t j = 0; j < consumers; j++)
			KV_TRY(verify_consumer(s, &g, j, &items));
	}
	if (items != tree_weight(&s->groups))
		return status_fail(ST_CORRUPT,
						   "this stream has pending entries or consumers that belong to no group");
	return ST_OK;
}
