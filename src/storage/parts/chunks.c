/*
 * chunks.c - reads the chunks of a string from the store (storage/chunks.h). Any process runs it, under a pin.
 *
 * A large string may be stored as a small *head* under its key and numbered *chunks*, so that a small change need not
 * rewrite all of it. Readers still expect one value, so this file joins the chunks of one snapshot. A *pin* keeps that
 * snapshot's data from being freed (ipc/epoch.h).
 */
#include "storage/chunks.h"

#include "kvstore_internal.h"
#include "storage/databases.h"
#include "storage/disk_wait.h"
#include "storage/shard.h"
#include "storage/part_keys.h"

/* For more chunks than this, a scan is cheaper than point reads. */
#define POINT_CHUNKS 8
#define QUICK_BYTES ((size_t) 512 << 10)

typedef struct StoredChunks {
	const Superversion *sv;
	Snapshot snapshot;
	bool scans;
	Scan *scan;
	Buf prefix, key, end;
} StoredChunks;

static PROCESS_LOCAL Status (*large_refusal)(void);

static Status
chunk_key(const StoredChunks *c, size_t number, Buf *out)
{
	uint8_t name[PART_NUMBER_SIZE];

	return part_key_make(slice_buf(&c->prefix), PART_CHUNK, part_number(number, name), out);
}

/* A ChunkSource that reads the chunk with this number from the store. Returns NOT_FOUND if it is missing. */
static Status
next_chunk(void *arg, size_t number, Slice *chunk)
{
	StoredChunks *c = arg;
	Entry e;

	KV_TRY(chunk_key(c, number, &c->key));
	if (c->scans && c->scan == NULL) {
		KV_TRY(chunk_key(c, SIZE_MAX, &c->end));
		KV_TRY(scan_open_whole(c->sv, &c->snapshot, slice_buf(&c->key), slice_buf(&c->end), &c->scan));
	}
	KV_TRY(c->scans ? kvstore_scan_next(c->scan, &e)
					: superversion_get(c->sv, slice_buf(&c->key), c->snapshot.at, &e));
	*chunk = e.value;
	return e.kind == ENTRY_PUT && (!c->scans || slice_eq(e.key, slice_buf(&c->key))) ? ST_OK : ST_NOT_FOUND;
}

static Status
copy_stored(StoredChunks *c, Slice key, const ChunkHead *h, size_t from, size_t len, Buf *out)
{
	Status st = part_key_prefix(key, h->generation, &c->prefix);

	if (st == ST_OK)
		st = chunks_copy(h, next_chunk, c, from, len, out);
	if (c->scan != NULL)
		kvstore_scan_close(c->scan);
	buf_free(&c->prefix);
	buf_free(&c->key);
	buf_free(&c->end);
	return st;
}

Status
chunks_read(Lsn at, Slice key, const ChunkHead *h, size_t from, size_t len, Buf *out)
{
	StoredChunks c = { .sv = read_superversion(),
					   .snapshot.at = at,
					   .scans = len > POINT_CHUNKS * h->chunk_bytes };

	return copy_stored(&c, key, h, from, len, out);
}

Status
chunks_read_all(const Superversion *sv, Lsn at, Slice key, Slice head, Buf *out)
{
	StoredChunks c = { .sv = sv, .snapshot.at = at, .scans = true };
	ChunkHead h;

	KV_TRY(chunk_head_decode(head, &h));
	return copy_stored(&c, key, &h, 0, h.length, out);
}

void
kvstore_refuse_large(Status (*refusal)(void))
{
	large_refusal = refusal;
}

Status
chunks_check_quick(size_t len)
{
	if (len <= QUICK_BYTES || disk_refusal == NULL)
		return ST_OK;
	return large_refusal();
}

Status
chunks_complete_head(Slice key, Entry *e)
{
	if (!e->typed || e->value.data != NULL || e->value.len != CHUNK_HEAD_SIZE)
		return ST_OK;
	e->key = key;
	return kvstore_complete_head(e);
}

/*
 * Reads a chunked string, which counts as empty if a move has not brought its chunks yet. A move brings heads before
 * their chunks, and a scan meets such a string before its caller skips the range that the shard does not serve yet.
 */
static Status
read_unless_coming(Lsn at, Slice key, Slice head, Buf *out)
{
	Status st = chunks_read_all(read_superversion(), at, key, head, out);
	const Ownership *o;

	if (st != ST_CORRUPT || !is_database_space(key.data[0]))
		return st;
	KV_TRY(shard_table_at(&(Snapshot){ .at = at }, &o));
	buf_clear(out);
	return o != NULL && range_of_key(o, key)->state == RANGE_COMING ? ST_OK : st;
}

Status
chunks_join(Lsn at, Slice key, Buf *memory, Entry *e)
{
	ChunkHead h;

	KV_TRY(chunks_complete_head(key, e));
	if (!entry_is_chunked(e))
		return ST_OK;
	KV_TRY(chunk_head_decode(e->value, &h));
	if (memory != NULL) {
		KV_TRY(chunks_check_quick(h.length));
		KV_TRY(read_unless_coming(at, key, e->value, memory));
	}
	e->value = memory != NULL ? slice_buf(memory) : slice_of(NULL, h.length);
	e->typed = false;
	return ST_OK;
}
