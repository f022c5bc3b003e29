/*
 * deadline_file.c - keeps the tables' summaries of deadlines in a file, so that a start need not read the tables.
 *
 * A *summary* says about when the entries of a table file expire, and so when compacting it would free space
 * (storage/deadlines.h). The table itself does not contain it.
 *
 * Compaction worker only. The file is a cache: a table's id stands for its contents, and lsm_survey() makes a summary
 * that is missing. doc/dev/formats-manifest.md has the format.
 */
#include <stdlib.h>

#include "common/coding.h"
#include "common/crc32c.h"
#include "common/kv_assert.h"
#include "lsm_internal.h"
#include "port/fs.h"

#define PATH "kvd.deadlines"
#define FORMAT 1
#define HEADER_BYTES 8
#define ROW_BYTES ((size_t) 8 * (2 + DEADLINE_STEPS + 1))
/* The file is written again when the tables that it lacks have this many times its size. */
#define NEW_FACTOR 64

uint64_t lsm_unsaved_bytes;

static int
by_id(const void *a, const void *b)
{
	return memcmp(a, b, 8);
}

static void
take_row(Table *t, Slice rows)
{
	const uint8_t *row;
	uint8_t id[8];
	Deadlines d;

	put_u64(id, t->info.file_id);
	row = bsearch(id, rows.data, rows.len / ROW_BYTES, ROW_BYTES, by_id);
	if (row == NULL || t->deadlines == NULL || atomic_load(&t->deadlines_known))
		return;
	d.bytes = get_u64(row + 8);
	for (size_t i = 0; i <= DEADLINE_STEPS; i++)
		d.at[i] = get_u64(row + 16 + 8 * i);
	table_set_deadlines(t, &d);
}

static Status
take_file(Slice file)
{
	const Version *v = lsm_writer.current;

	if (file.len % ROW_BYTES != HEADER_BYTES ||
		get_u32(file.data) != crc32c(0, file.data + 4, file.len - 4) || get_u32(file.data + 4) != FORMAT)
		return status_fail(ST_CORRUPT, PATH " is damaged, or has another format");
	for (int level = 0; level < LSM_LEVELS; level++)
		for (uint32_t i = 0; i < v->ntables[level]; i++)
			take_row(v->tables[level][i], slice_of(file.data + HEADER_BYTES, file.len - HEADER_BYTES));
	lsm_unsaved_bytes = 0;
	return ST_OK;
}

Status
lsm_load_deadlines(void)
{
	char *bytes;
	size_t len;
	Status st = fs_read_file(PATH, INT32_MAX, &bytes, &len);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	st = take_file(slice_of(bytes, len));
	free(bytes);
	return st;
}

/* Appends a table's summary to `out`, if it is known. REQUIRES room for ROW_BYTES. */
static void
put_row(const Table *t, Buf *out)
{
	uint8_t *row = out->data + out->len;

	KV_DEBUG_ASSERT(out->cap - out->len >= ROW_BYTES);
	if (!atomic_load(&t->deadlines_known))
		return;
	put_u64(row, t->info.file_id);
	put_u64(row + 8, t->deadlines->bytes);
	for (size_t i = 0; i <= DEADLINE_STEPS; i++)
		put_u64(row + 16 + 8 * i, t->deadlines->at[i]);
	out->len += ROW_BYTES;
}

Status
lsm_save_deadlines(void)
{
	const Version *v = lsm_writer.current;
	size_t most = HEADER_BYTES;
	Buf file = { 0 };
	Status st;

	for (int level = 0; level < LSM_LEVELS; level++)
		most += v->ntables[level] * ROW_BYTES;
	if (lsm_unsaved_bytes < NEW_FACTOR * most)
		return ST_OK;
	lsm_unsaved_bytes = 0;
	KV_TRY(buf_reserve(&file, most));
	file.len = HEADER_BYTES;
	for (int level = 0; level < LSM_LEVELS; level++)
		for (uint32_t i = 0; i < v->ntables[level]; i++)
			put_row(v->tables[level][i], &file);
	qsort(file.data + HEADER_BYTES, file.len / ROW_BYTES, ROW_BYTES, by_id);
	put_u32(file.data + 4, FORMAT);
	put_u32(file.data, crc32c(0, file.data + 4, file.len - 4));
	st = fs_replace_file(PATH, file.data, file.len);
	buf_free(&file);
	return st;
}
