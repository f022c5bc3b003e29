/*
 * chunk_head.h - the head of a string that is stored in chunks (doc/dev/formats-collections.md). Pure.
 *
 * A large string may be split into separate entries, the *chunks*, so that a small change need not rewrite all of it.
 * The *head* is the value under the string's own key. Its *generation* is a number in the keys of its chunks.
 *
 * Chunk i is the PART_CHUNK with that number. All chunks exist, and only the last one may be shorter than the others.
 */
#ifndef TYPES_CHUNK_HEAD_H
#define TYPES_CHUNK_HEAD_H

#include "types/collection.h"

#define CHUNK_HEAD_SIZE 20

typedef struct ChunkHead {
	uint64_t generation;
	/* The length of the whole string in bytes. */
	size_t length;
	size_t chunk_bytes;
} ChunkHead;

/* Is this value of a typed entry the head of a string in chunks? Returns false if the read left its bytes out. */
static inline bool
head_is_of_chunks(Slice value)
{
	return value.data != NULL && head_type(value) == TYPE_CHUNKS;
}

/* Returns the length of a chunk, or 0 if the string ends before it. */
static inline size_t
chunk_length(const ChunkHead *h, size_t number)
{
	size_t start = number * h->chunk_bytes, left = start < h->length ? h->length - start : 0;

	return left < h->chunk_bytes ? left : h->chunk_bytes;
}

/* Decodes the head of a string in chunks. Returns CORRUPT if it is damaged. */
KV_CHECK Status chunk_head_decode(Slice value, ChunkHead *out);
Slice chunk_head_encode(const ChunkHead *h, uint8_t room[CHUNK_HEAD_SIZE]);

/* Reads the chunk with this number. Returns NOT_FOUND if it is absent. *chunk lives until the next call. */
typedef Status (*ChunkSource)(void *arg, size_t number, Slice *chunk);
/*
 * Replaces `out` by `len` bytes of the string, starting at `from`, and asks `source` for their chunks in ascending
 * order. Returns CORRUPT if a chunk is missing or has the wrong size. REQUIRES that the string has these bytes.
 */
KV_CHECK Status chunks_copy(const ChunkHead *h, ChunkSource source, void *arg, size_t from, size_t len,
							Buf *out);

#endif
