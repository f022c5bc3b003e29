/*
 * chunks.h - reading strings that are stored in chunks, and parts of large strings (rule K11).
 *
 * A large string may be stored as a small *head* under its key and separate *chunks*, so that a small change need not
 * rewrite all of it. Clients must still see one plain value.
 *
 * With Snapshot.joins_chunks, gets and scans show such a string as a plain entry. Other readers see its head.
 */
#ifndef STORAGE_CHUNKS_H
#define STORAGE_CHUNKS_H

#include "storage/kvstore.h"
#include "types/chunk_head.h"

struct Superversion;

static inline bool
entry_is_chunked(const Entry *e)
{
	return e->typed && head_is_of_chunks(e->value);
}

/* ---- parts/chunks.c: within a read, unless a superversion is given. CORRUPT: a chunk is missing. */

/* chunks_copy() as of a position. A write's chunks come after its head, so `at` must not lie within that write. */
KV_CHECK Status chunks_read(Lsn at, Slice key, const ChunkHead *h, size_t from, size_t len, Buf *out);
/* The whole string, for apply. It leaves the results of earlier lookups valid. */
KV_CHECK Status chunks_read_all(const struct Superversion *sv, Lsn at, Slice key, Slice head, Buf *out);
/* If *e may be the head of a string, and its bytes were left out, read them. Its version is a position. */
KV_CHECK Status chunks_complete_head(Slice key, Entry *e);
/* If *e is the head of a string, make it a plain entry with its value in `memory`. NULL leaves the value out. */
KV_CHECK Status chunks_join(Lsn at, Slice key, Buf *memory, Entry *e);
/* Before so many bytes are joined. If that is slow, and the process serves other clients, it fails as a cold read. */
KV_CHECK Status chunks_check_quick(size_t len);

/* ---- read.c */

/* Memory for one value. The next kvstore_get() may use it again, and the end of the read frees it. */
Buf *kvstore_value_memory(void);
/*
 * Some bytes of a plain value that the snapshot has. They live as those of kvstore_get(). *whole is set if all of the
 * value was at hand. REQUIRES that the value has these bytes.
 */
KV_CHECK Status kvstore_get_range(const Snapshot *s, Slice key, size_t from, size_t len, Slice *out,
								  Slice *whole);

#endif
