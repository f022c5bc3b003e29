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

/* ---- parts/chunks.c. These REQUIRE an open read or a superversion, and return CORRUPT if a chunk is missing. */

/*
 * Copies `len` bytes at offset `from` of a chunked string, as of the position `at`, like chunks_copy(). A write's
 * chunks come after its head, so `at` must not lie within that write.
 */
KV_CHECK Status chunks_read(Lsn at, Slice key, const ChunkHead *h, size_t from, size_t len, Buf *out);
/* Reads a whole chunked string into `out`, for apply. The results of earlier lookups stay valid. */
KV_CHECK Status chunks_read_all(const struct Superversion *sv, Lsn at, Slice key, Slice head, Buf *out);
/*
 * Reads the value of *e if it was left out and may be the head of a chunked string. REQUIRES that e->version is a log
 * position.
 */
KV_CHECK Status chunks_complete_head(Slice key, Entry *e);
/*
 * If *e is the head of a chunked string, turns it into a plain entry whose value is in `memory`. If `memory` is NULL,
 * the value is left out.
 */
KV_CHECK Status chunks_join(Lsn at, Slice key, Buf *memory, Entry *e);
/*
 * Call this before joining `len` bytes of chunks. Fails like a read that would wait for the disk if that is
 * slow and the process serves other clients.
 */
KV_CHECK Status chunks_check_quick(size_t len);

/* ---- read.c */

/* Returns a buffer for one value. The next kvstore_get() may reuse it, and the end of the read frees it. */
Buf *kvstore_value_memory(void);
/*
 * Sets *out to `len` bytes at offset `from` of a plain value in the snapshot. They stay valid as long as the result of
 * kvstore_get(). *whole is set if the entire value was at hand. REQUIRES that the value has these bytes.
 */
KV_CHECK Status kvstore_get_range(const Snapshot *s, Slice key, size_t from, size_t len, Slice *out,
								  Slice *whole);

#endif
