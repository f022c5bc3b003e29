/*
 * table.h - fields with values in the parts of a collection, found by name and by number. Pure.
 *
 * A large collection is stored as many entries, its *parts*, which are found only by point reads (types/parts.h). So
 * scans and random picks need the fields to be numbered. A *short name* is the field itself, or a digest of a long one.
 *
 * Hashes, sets and the members of sorted sets are tables. Each field has a *slot*, and slots 0 to count - 1 are all in
 * use: a removal moves the last field into its slot. So a random field costs two reads at any size. A field only moves
 * down, so a scan from the highest slot down misses none.
 *
 * No reader of a sorted set uses slots: it draws ranks, and scans by names. So its table is *slotless* once the
 * cluster's feature level allows that. The slots that it has had until then are *stale*, and one goes with each removed
 * member. Before that, it may have a few free slots from an earlier release. Its head lists these *holes*.
 *
 *   PART_FIELD  short name   varint slot; if the name is a digest, varint length and the field;
 *                            then u8 0 and the value, or u8 1 if a PART_VALUE has it
 *   PART_SLOT   number       the short name
 *   PART_VALUE  short name   a value of more than type_limits.inline_bytes
 *
 * A collection has one table, of c->count fields. All functions REQUIRE that it is not inline. None uses c->body.
 */
#ifndef TYPES_TABLE_H
#define TYPES_TABLE_H

#include "types/collection.h"

/*
 * A field of a table with its value and slot. The slices live in the memory of the Parts. A removal of another field
 * may change `slot`, so read the row again after one.
 */
typedef struct TableRow {
	Slice field;
	/*
	 * A long value is stored in a part of its own, and this is empty until table_load_value() has read it. Values of up
	 * to 8 bytes are never stored apart.
	 */
	Slice value;
	uint64_t slot;
	bool value_is_apart;
} TableRow;

/* Finds a field's row with one read. Returns NOT_FOUND if the table does not have the field. */
KV_CHECK Status table_find(Collection *c, Slice field, TableRow *row);
/* Finds the row for a short name that the table has to have. Returns CORRUPT if it does not. */
KV_CHECK Status table_by_name(Collection *c, Slice name, TableRow *row);
/* Decodes a part of kind PART_FIELD that a scan has found. The row points into `name` and `part`. */
KV_CHECK Status table_decode_row(const Collection *c, Slice name, Slice part, TableRow *row);
/* Reads the row in a slot of a hash or a set, with two reads. REQUIRES slot < c->count. */
KV_CHECK Status table_at(Collection *c, uint64_t slot, TableRow *row);
/* Reads only the field in a slot. That takes one read, unless its name is a digest. REQUIRES a table without holes. */
KV_CHECK Status table_field_at(Collection *c, uint64_t slot, Slice *field);
KV_CHECK Status table_load_value(Collection *c, TableRow *row);

/* Gives the next slot to a field that the table does not have, and increments c->count. It reads nothing. */
KV_CHECK Status table_append(Collection *c, Slice field, Slice value);
/* Gives the row's field another value. It reads nothing. */
KV_CHECK Status table_update(Collection *c, const TableRow *row, Slice value);
/* Removes the row's field, and decrements c->count. */
KV_CHECK Status table_remove(Collection *c, const TableRow *row);
/* Removes the field with this short name, which the table has to have. A slotless table reads nothing for that. */
KV_CHECK Status table_remove_by_name(Collection *c, Slice name);
/* Makes the table of a sorted set slotless, if the command may do that. Call it before a change. */
void table_give_up_slots(Collection *c);

/*
 * Reads and checks all slots, and the fields and values that they name, and adds the number of their parts to *parts.
 * Returns CORRUPT if they are damaged. It calls parts_forget().
 */
KV_CHECK Status table_check(Collection *c, uint64_t *parts);

#endif
