/*
 * tidy_shrunk.c - measures how much of a table was replaced by short values (tidy_shrunk.h).
 *
 * A write does not know what it replaces. Values of the same size fill memtables, and so cause the compactions that
 * drop their predecessors. But 150 short writes can replace 150 MB, and cause none. No count of entries shows that, nor
 * does it show the deletion of a few large values among many small ones.
 *
 * So this file draws a sample of the table's keys in which each byte has the same chance, and looks up their newest
 * versions. The share of the sample that has shrunk is then the share of the table's bytes.
 */
#include "tidy_shrunk.h"

#include <stdlib.h>

#include "common/integer.h"
#include "ipc/epoch.h"
#include "kvstore_internal.h"

/* Entries that are smaller on average cannot shrink by much more than their successors add. */
#define LARGE_ENTRY_BYTES 256
/* A range is compacted once 1/SHRUNK_PART of a table has shrunk, as it is for expired keys. */
#define SHRUNK_PART 4
/* For each byte that it frees, that compaction may rewrite this many bytes of tables. */
#define REWRITTEN_PER_GAIN 8
#define SAMPLE_KEYS 64
/* The keys are drawn from this many blocks. A table below SMALL_TABLE_BYTES is read whole. */
#define SAMPLE_BLOCKS 32
#define SMALL_TABLE_BYTES (UINT64_C(256) << 10)
/* The blocks are no sample if one entry has more than 1/LARGEST_PART of their bytes. */
#define LARGEST_PART 8

/* What some blocks of a table contain. */
typedef struct Contents {
	uint64_t entries, bytes, largest;
} Contents;

typedef struct DrawnKey {
	Buf key;
	/* The size of the key with its value. */
	uint64_t bytes;
} DrawnKey;

/* Draws the entry of every `stride`-th byte. A large entry can be drawn several times. */
typedef struct Draw {
	uint64_t stride, passed;
	DrawnKey keys[SAMPLE_KEYS];
	uint32_t n;
	Status status;
} Draw;

typedef void (*Visit)(void *arg, const Entry *e);

bool
tidy_may_shrink(const Table *t)
{
	const TableInfo *info = &t->info;
	uint64_t bytes = info->key_bytes + info->value_bytes;

	/* Suites that count the reads of a node would count its samples, too. */
	if (getenv("KVD_TEST_NO_SAMPLES") != nullptr)
		return false;
	return info->bytes + t->apart_disk_bytes >= LSM_EXPIRED_BYTES_MIN &&
		   (bytes / LARGE_ENTRY_BYTES >= info->entries || t->apart_bytes >= bytes / SHRUNK_PART);
}

/* ---- the sample */

static Status
visit_blocks(const TableInfo *t, Visit visit, void *arg)
{
	for (uint64_t i = 0; i < SAMPLE_BLOCKS; i++)
		KV_TRY(table_visit_block(t, t->bytes / SAMPLE_BLOCKS / 2 * (2 * i + 1), visit, arg));
	return ST_OK;
}

static Status
visit_all(const TableInfo *t, Visit visit, void *arg)
{
	Iter *it = table_iter(t, (TableIterOptions){ .read_ahead = true });
	Status st;

	if (it == NULL)
		return ST_OUT_OF_MEMORY;
	for (iter_seek_first(it); it->valid; iter_next(it))
		visit(arg, &it->entry);
	st = it->status;
	iter_close(it);
	return st;
}

static void
count_entry(void *arg, const Entry *e)
{
	Contents *c = arg;
	uint64_t bytes = deadlines_entry_bytes(e);

	c->entries++;
	c->bytes += bytes;
	c->largest = max_u64(c->largest, bytes);
}

static void
draw_entry(void *arg, const Entry *e)
{
	Draw *d = arg;
	uint64_t bytes = deadlines_entry_bytes(e);

	d->passed += bytes;
	while (d->status == ST_OK && d->n < SAMPLE_KEYS && d->n * d->stride + d->stride / 2 < d->passed) {
		DrawnKey *k = &d->keys[d->n++];

		k->bytes = bytes;
		d->status = buf_set(&k->key, e->key);
	}
}

/* Reads the whole table if some blocks have missed its few large values, or have met too few of them. */
static Status
draw_keys(const TableInfo *t, Draw *d)
{
	uint64_t bytes = t->key_bytes + t->value_bytes;
	Contents blocks = { 0 };
	bool is_sample;

	if (t->bytes >= SMALL_TABLE_BYTES)
		KV_TRY(visit_blocks(t, count_entry, &blocks));
	is_sample = blocks.largest <= blocks.bytes / LARGEST_PART &&
				2 * (double) blocks.bytes * (double) t->entries > (double) bytes * (double) blocks.entries;
	d->stride = (is_sample ? blocks.bytes : bytes) / SAMPLE_KEYS;
	KV_TRY(is_sample ? visit_blocks(t, draw_entry, d) : visit_all(t, draw_entry, d));
	return d->status;
}

/* ---- its successors */

/* Counts the drawn keys whose newest version below `at` has less than half of their size. A deletion is one. */
static Status
count_shrunk_in(Iter *it, const Draw *d, Lsn at, uint32_t *shrunk)
{
	for (const DrawnKey *k = d->keys; k < d->keys + d->n; k++) {
		Entry newest;

		iter_seek(it, slice_buf(&k->key), at - 1);
		KV_TRY(it->status);
		if (!it->valid || !slice_eq(it->entry.key, slice_buf(&k->key)))
			continue;
		newest = it->entry;
		read_leave_value_out(&newest);
		*shrunk += newest.key.len + newest.value.len < k->bytes / 2;
	}
	return ST_OK;
}

static Status
count_shrunk(const Draw *d, Lsn at, uint32_t *shrunk)
{
	bool pin = !epoch_pinned();
	Status st;
	Iter *it;

	if (pin)
		epoch_enter();
	st = scan_open_sources(atomic_load(&kvs->current), NULL, (TableIterOptions){ .past_cache = true }, &it);
	if (st == ST_OK) {
		st = count_shrunk_in(it, d, at, shrunk);
		iter_close(it);
	}
	if (pin)
		epoch_leave();
	return st;
}

Status
tidy_has_shrunk(const Table *t, Lsn at, bool *worth)
{
	Draw draw = { .status = ST_OK };
	uint32_t shrunk = 0;
	uint64_t gain;
	Status st = draw_keys(&t->info, &draw);

	if (st == ST_OK)
		st = count_shrunk(&draw, at, &shrunk);
	for (uint32_t i = 0; i < draw.n; i++)
		buf_free(&draw.keys[i].key);
	gain = (t->info.bytes + t->apart_disk_bytes) / SAMPLE_KEYS * shrunk;
	*worth = shrunk >= SAMPLE_KEYS / SHRUNK_PART && gain >= LSM_EXPIRED_BYTES_MIN &&
			 gain >= lsm_bytes_around(superversion_version(), t->smallest, t->largest) / REWRITTEN_PER_GAIN;
	return st;
}
