/*
 * memory_parts.c - the parts of a collection in a hash table. It aborts when memory runs out.
 */
#include "memory_parts.h"

#include <stdlib.h>

#include "common/coding.h"

typedef struct Stored {
	Slice key; /* kind and name; comes first: common/key_table.h */
	bool there;
	Buf value;
} Stored;

static Stored *
stored(MemoryParts *m, PartKind kind, Slice name)
{
	uint8_t key[1 + PART_NAME_MAX] = { (uint8_t) kind };
	Stored *s;

	if (name.len > 0)
		memcpy(key + 1, name.data, name.len);
	s = key_table_entry(&m->stored, slice_of(key, 1 + name.len));
	if (s == NULL)
		abort();
	return s;
}

static Status
count_call(MemoryParts *m, uint64_t *counter)
{
	++*counter;
	if (m->fail_after != 0 && --m->fail_after == 0)
		return status_fail(ST_IO_ERROR, "the test makes this call fail");
	return ST_OK;
}

static void
drop(MemoryParts *m, Stored *s)
{
	m->live -= s->there;
	s->there = false;
	buf_free(&s->value);
}

static Status
get(Parts *p, PartKind kind, Slice name, Slice *value)
{
	MemoryParts *m = (MemoryParts *) (void *) p;
	const Stored *s = stored(m, kind, name);

	KV_TRY(count_call(m, &m->reads));
	*value = slice_buf(&s->value);
	return s->there ? ST_OK : ST_NOT_FOUND;
}

static Status
put(Parts *p, PartKind kind, Slice name, Slice value)
{
	MemoryParts *m = (MemoryParts *) (void *) p;
	Stored *s = stored(m, kind, name);

	KV_TRY(count_call(m, &m->writes));
	m->bytes_written += name.len + value.len;
	m->live += !s->there;
	s->there = true;
	return buf_set(&s->value, value);
}

static Status
remove_part(Parts *p, PartKind kind, Slice name)
{
	MemoryParts *m = (MemoryParts *) (void *) p;

	KV_TRY(count_call(m, &m->deletes));
	drop(m, stored(m, kind, name));
	return ST_OK;
}

Collection *
memory_parts_init(MemoryParts *m, CollectionType type, uint64_t seed)
{
	static const PartsOps ops = { get, put, remove_part };

	*m = (MemoryParts){ .parts = { .ops = &ops, .random = &m->random },
						.collection = { .type = type, .parts = &m->parts },
						.stored.entry_size = sizeof(Stored) };
	prng_seed(&m->random, seed);
	return &m->collection;
}

void
memory_parts_next_command(MemoryParts *m)
{
	Buf head = { 0 };

	if (head_encode(&m->collection, &head) != ST_OK)
		abort();
	collection_free(&m->collection);
	parts_forget(&m->parts);
	if (collection_load(&m->collection, slice_buf(&head)) != ST_OK)
		abort();
	buf_free(&head);
}

void
memory_parts_sweep(MemoryParts *m)
{
	for (size_t i = 0; i < m->stored.n; i++) {
		Stored *s = key_table_at(&m->stored, i);
		Reader r = reader_of(s->value.data, s->value.len);
		uint8_t name[PART_NUMBER_SIZE];
		uint64_t first, count;

		if (!s->there || s->key.data[0] != PART_TRASH)
			continue;
		first = part_number_of(s->key.data + 1);
		count = read_varint(&r);
		drop(m, s);
		for (uint64_t j = 0; j < count; j++)
			drop(m, stored(m, PART_ELEMENT, part_number(first + j, name)));
	}
}

void
memory_parts_damage(MemoryParts *m, const uint8_t edit[3])
{
	uint8_t name[PART_NUMBER_SIZE];
	Stored *page = stored(m, PART_PAGE, part_number(edit[0] % (m->parts.next_page + 1), name));
	Buf *bytes = page->there ? &page->value : &m->collection.body;

	if (bytes->len > 0 && edit[2] == 0)
		bytes->len = edit[1] % bytes->len;
	else if (bytes->len > 0)
		bytes->data[edit[1] % bytes->len] ^= edit[2];
}

void
memory_parts_free(MemoryParts *m)
{
	for (size_t i = 0; i < m->stored.n; i++)
		drop(m, key_table_at(&m->stored, i));
	key_table_free(&m->stored);
	collection_free(&m->collection);
	parts_forget(&m->parts);
}
