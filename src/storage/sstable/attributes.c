/*
 * attributes.c - the attributes of an entry in a data block (table format 3).
 *
 * etcd's API needs more of a key than its value and version. These *attributes* are the distance of the version from
 * its write's revision, the revision of the key's creation, its number of puts, and its lease
 * (doc/dev/formats-leases.md).
 *
 * Pure; any process. One byte says which of the four numbers follow as varints. One that is left out has its default.
 */
#include "data_block_internal.h"

enum { DISTANCE, CREATED, COUNTER, LEASE, NUMBERS };

_Static_assert(ATTRIBUTES_BYTES_MAX == 1 + NUMBERS * CODING_VARINT64_MAX, "the byte and all numbers");

/*
 * Returns the value that an attribute has if it is left out. REQUIRES that number[DISTANCE] is set, unless `which` is
 * DISTANCE.
 */
static uint64_t
default_of(int which, const uint64_t number[NUMBERS], uint64_t version)
{
	if (which == CREATED)
		return version - number[DISTANCE];
	return which == COUNTER ? 1 : 0;
}

uint8_t *
attributes_put(uint8_t *p, const Entry *e)
{
	const Attributes *a = &e->attributes;
	const uint64_t number[NUMBERS] = { a->distance, a->created, a->counter, a->lease };
	uint8_t *present = p++;

	*present = 0;
	for (int i = 0; i < NUMBERS; i++) {
		if (number[i] == default_of(i, number, e->version))
			continue;
		*present |= (uint8_t) (1 << i);
		p = put_varint(p, number[i]);
	}
	return p;
}

size_t
attributes_size(const Entry *e)
{
	uint8_t bytes[ATTRIBUTES_BYTES_MAX];

	return (size_t) (attributes_put(bytes, e) - bytes);
}

const uint8_t *
attributes_get(const uint8_t *p, const uint8_t *end, Entry *e)
{
	uint64_t number[NUMBERS] = { 0 };
	uint8_t present;

	if (p == end || *p >= 1 << NUMBERS)
		return NULL;
	present = *p++;
	for (int i = 0; i < NUMBERS && p != NULL; i++) {
		if ((present & 1 << i) != 0)
			p = get_varint(p, end, &number[i]);
		else
			number[i] = default_of(i, number, e->version);
	}
	e->has_attributes = true;
	e->attributes = (Attributes){ number[DISTANCE], number[CREATED], number[COUNTER], number[LEASE] };
	return p;
}

const uint8_t *
attributes_skip(const uint8_t *p, const uint8_t *end)
{
	Entry unused = { 0 };

	return attributes_get(p, end, &unused);
}
