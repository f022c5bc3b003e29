/*
 * linked_copy.c - a data directory whose files are links into a folder of backups (storage/linked_copy.h).
 *
 * kvd --restore reads the keys of a prefix here, offline. The compaction worker asks whether it should merge.
 */
#include "storage/linked_copy.h"

#include "common/config.h"
#include "common/kv_assert.h"
#include "ipc/epoch.h"
#include "kvstore_internal.h"
#include "port/fs.h"
#include "storage/shard_head.h"
#include "storage/part_keys.h"

static bool is_linked;

void
linked_copy_open(void)
{
	is_linked = fs_is_file(LINKED_COPY_FILE);
}

bool
linked_copy_is_open(void)
{
	return is_linked;
}

bool
linked_copy_may_merge(void)
{
	return lsm_level0_depth(superversion_version()) >= (uint32_t) config.l0_slowdown;
}

/*
 * Reads all entries with this prefix, and their values. Like a scan, this also reads the first entry after the prefix.
 */
static Status
read_entries(Iter *it, Slice prefix, ValueReader *values)
{
	Slice value;

	for (iter_seek(it, prefix, UINT64_MAX); it->valid && slice_has_prefix(it->entry.key, prefix);
		 iter_next(it))
		if (it->entry.kind == ENTRY_VALUE_REF)
			KV_TRY(value_read(values, it->entry.value, (TableIterOptions){ .read_ahead = true }, &value));
	return it->status;
}

static Status
read_prefix(Slice prefix)
{
	ValueReader values = { .file_id = 0 };
	Status st = ST_OUT_OF_MEMORY;
	Iter *it;

	epoch_enter();
	it = lsm_iter_through(superversion_version(), (TableIterOptions){ .fill_cache = false }, NULL);
	if (it != NULL) {
		st = read_entries(it, prefix, &values);
		iter_close(it);
	}
	epoch_leave();
	buf_free(&values.own);
	return st;
}

/*
 * Reads the keys with this prefix in one keyspace, and their parts. Hashed keys begin with their slot, so the whole
 * keyspace is read for them.
 */
static Status
read_keyspace(uint8_t space, Slice prefix, Buf *heads, Buf *parts)
{
	KV_TRY(buf_set(heads, slice_of(&space, 1)));
	if (space == KEYSPACE_SYSTEM)
		return read_prefix(slice_buf(heads));
	if (!shard_is_hashed())
		KV_TRY(buf_append_slice(heads, prefix));
	KV_TRY(read_prefix(slice_buf(heads)));
	KV_TRY(parts_bound(slice_buf(heads), parts));
	return read_prefix(slice_buf(parts));
}

Status
linked_copy_verify(Slice prefix)
{
	Buf heads = { 0 }, parts = { 0 };
	Status st = ST_OK;

	KV_DEBUG_ASSERT(kvs != NULL);
	for (int space = KEYSPACE_SYSTEM; space <= KEYSPACE_LAST && st == ST_OK; space++)
		st = read_keyspace((uint8_t) space, prefix, &heads, &parts);
	buf_free(&heads);
	buf_free(&parts);
	return st;
}
