/*
 * element_scan.h - neighbouring elements of a list are read by one scan, instead of a look-up for each.
 *
 * It keeps copies, so the read may be renewed between two elements. Its snapshot has to stay the same.
 */
#ifndef BACKEND_OPS_ELEMENT_SCAN_H
#define BACKEND_OPS_ELEMENT_SCAN_H

#include "common/bytes.h"
#include "common/coding.h"
#include "storage/kvstore.h"

/* All zero is an empty one. */
typedef struct ElementScan {
	Buf values; /* each after its length, a u32 */
	size_t at;
	uint64_t number; /* of the element at `at` */
	bool is_useless; /* the elements have proved too large */
} ElementScan;

/* Read some of the `count` elements from this number on, or none if that does not pay. */
KV_CHECK Status element_scan_fill(ElementScan *e, Snapshot *s, Slice prefix, uint64_t number, uint64_t count);

/* False: this element is not the next one that it has. *value lives until the next fill. */
static inline bool
element_scan_take(ElementScan *e, uint64_t number, Slice *value)
{
	if (e->at == e->values.len || number != e->number)
		return false;
	*value = slice_of(e->values.data + e->at + sizeof(uint32_t), get_u32(e->values.data + e->at));
	e->at += sizeof(uint32_t) + value->len;
	e->number++;
	return true;
}

#endif
