/*
 * element_scan.c - copies neighbouring elements out of a scan (element_scan.h).
 */
#include "element_scan.h"

#include "common/integer.h"
#include "ipc/shortcut.h"
#include "storage/twin.h"
#include "types/parts.h"

/* A scan seeks in every level, whereas filters spare a look-up most of them. */
#define ELEMENTS_MIN 16
#define ELEMENTS_MAX 256
#define BYTES_MAX 32768

_Static_assert(ELEMENTS_MAX <= SCAN_KEYS_SURE, "the scan never asks for another read");

/* It stops before an element that is large or missing, and leaves that to a look-up. */
static Status
copy_elements(ElementScan *e, Scan *scan, size_t key_len, uint64_t count)
{
	uint64_t n = 0;
	Status st = ST_OK;
	Entry found;

	kvstore_scan_keys_only(scan);
	for (; n < count && (st = kvstore_scan_next(scan, &found)) == ST_OK; n++) {
		size_t size = sizeof(uint32_t) + found.value.len;

		if (found.key.len != key_len ||
			part_number_of(found.key.data + key_len - PART_NUMBER_SIZE) != e->number + n ||
			found.value.data == NULL || e->values.len + size > BYTES_MAX)
			break;
		put_u32(e->values.data + e->values.len, (uint32_t) found.value.len);
		memcpy(e->values.data + e->values.len + sizeof(uint32_t), found.value.data, found.value.len);
		e->values.len += size;
	}
	e->is_useless = n < ELEMENTS_MIN;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
element_scan_fill(ElementScan *e, Snapshot *s, Slice prefix, uint64_t number, uint64_t count)
{
	uint8_t name[PART_NUMBER_SIZE];
	Buf first = { 0 }, end = { 0 };
	Scan *scan;
	Status st;

	if (count < ELEMENTS_MIN || e->is_useless || !shortcut_is_on(SHORTCUT_ELEMENT_SCAN))
		return ST_OK;
	shortcut_count(SHORTCUT_ELEMENT_SCAN);
	count = min_u64(count, ELEMENTS_MAX);
	e->at = e->values.len = 0;
	e->number = number;
	KV_TRY(buf_reserve(&e->values, BYTES_MAX));
	st = twin_part_key(prefix, PART_ELEMENT, part_number(number, name), &first);
	if (st == ST_OK)
		st = twin_part_key(prefix, PART_ELEMENT, part_number(number + count, name), &end);
	if (st == ST_OK)
		st = kvstore_scan_open(s, slice_buf(&first), slice_buf(&end), false, false, true, &scan);
	if (st == ST_OK) {
		st = copy_elements(e, scan, first.len, count);
		kvstore_scan_close(scan);
	}
	buf_free(&first);
	buf_free(&end);
	return st;
}
