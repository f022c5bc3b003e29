/*
 * clock_offset.c - the clock offset in the log and in the tables (doc/dev/formats-ops.md).
 *
 * The header says which process runs each function. The log clock's shared memory has the applied value.
 */
#include "storage/clock_offset.h"

#include "ipc/logclock.h"
#include "kvstore_internal.h"
#include "storage/op.h"

#define KEY "\0clock_offset"
#define VALUE_SIZE 8

static Slice
offset_key(void)
{
	return slice_of(KEY, sizeof KEY - 1);
}

static bool
is_offset(Slice key, Slice value)
{
	return value.len == VALUE_SIZE && slice_eq(key, offset_key());
}

Status
clock_offset_insert(uint32_t generation, int64_t offset_ms, Lsn *end)
{
	uint8_t value[VALUE_SIZE];
	Op op = { .kind = OP_PUT, .key = offset_key(), .value = slice_of(value, sizeof value) };

	put_u64(value, (uint64_t) offset_ms);
	return kvstore_insert_op(generation, &op, end);
}

void
clock_offset_apply(const Entry *e)
{
	if (is_offset(e->key, e->value))
		logclock_store_offset((int64_t) get_u64(e->value.data));
}

Status
clock_offset_open(void)
{
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, offset_key(), &e);
	if (st == ST_OK)
		clock_offset_apply(&e);
	kvstore_end_read();
	return st == ST_NOT_FOUND ? ST_OK : st;
}

void
clock_offset_of_record(const WalRecord *record, int64_t *offset_ms)
{
	Reader r = reader_of(record->body.data, record->body.len);
	Op op;

	if (record->header.kind == WAL_WRITE && record->header.count == 1 && op_decode(&r, &op) == ST_OK &&
		is_offset(op.key, op.value))
		*offset_ms = (int64_t) get_u64(op.value.data);
}
