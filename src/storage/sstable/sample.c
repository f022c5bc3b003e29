/*
 * sample.c - reads the data block near a byte offset of a table file, for estimates. Any process, also outside a read.
 *
 * lsm/expiry.c estimates when a table's entries expire from a few blocks, instead of reading the whole file. It chooses
 * byte offsets, but only the index knows where blocks begin. So this file descends the index by offset instead of by
 * key, and reads into a private buffer.
 */
#include "sstable_internal.h"

/*
 * Replaces *h by the child of this index block that is near `offset`. An index block is written after its children, so
 * offsets ascend in each level.
 */
static Status
descend(const TableInfo *t, Slice block, uint64_t offset, BlockHandle *h)
{
	BlockHandle parent = *h;
	IndexView v;

	if (!index_open(&v, block))
		return table_damaged(t, parent.offset, "malformed index");
	for (uint32_t i = 0; i < v.n && (i == 0 || h->offset < offset); i++)
		if (!index_child(&v, i, h))
			return table_damaged(t, parent.offset, "malformed index");
	return block_child_check(t, parent, *h);
}

static Status
read_data_block(const TableInfo *t, uint64_t offset, Buf *own, BlockHandle *h, Slice *block)
{
	BlockFile f = table_blocks(t);

	*h = (BlockHandle){ t->root_offset, t->root_size };
	for (uint32_t level = t->index_height; level > 0; level--) {
		KV_TRY(block_read(&f, *h, own, block));
		KV_TRY(descend(t, *block, offset, h));
	}
	return block_read(&f, *h, own, block);
}

Status
table_visit_block(const TableInfo *t, uint64_t offset, void (*visit)(void *arg, const Entry *e), void *arg)
{
	DataCursor cursor = { 0 };
	Buf own = { 0 };
	BlockHandle h;
	Slice block;
	Status st = read_data_block(t, offset, &own, &h, &block);
	bool ok = st == ST_OK && data_cursor_open(&cursor, block) && data_cursor_first(&cursor);

	for (; ok && data_cursor_valid(&cursor); ok = data_cursor_next(&cursor))
		visit(arg, &cursor.entry);
	if (st == ST_OK && !ok)
		st = cursor.out_of_memory ? status_fail(ST_OUT_OF_MEMORY, "no memory to read a table entry")
								  : table_damaged(t, h.offset, "malformed entries");
	data_cursor_free(&cursor);
	buf_free(&own);
	return st;
}
