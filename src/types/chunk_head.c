/*
 * chunk_head.c - the format of the head of a string in chunks, and where its bytes are. Pure.
 *
 * A large string may be split into *chunks* of one size, so that a small change need not rewrite all of it. Its key
 * then has only the *head*: the length, the chunk size, and the *generation*, a number in the keys of its chunks. So a
 * range of bytes needs only the chunks that it overlaps.
 */
#include "types/chunk_head.h"

#include "common/coding.h"
#include "common/kv_assert.h"
#include "common/limits.h"

/* The offsets in the head of a string in chunks. It begins like any head with parts, with 0 as count and last page. */
enum { AT_FORM = 1, AT_GENERATION = 3, AT_LENGTH = 12, AT_CHUNK_BYTES = 16 };

static Status
damaged(const char *what)
{
	return status_fail(ST_CORRUPT, "%s of this string is damaged: set the key again, or restore a backup",
					   what);
}

Status
chunk_head_decode(Slice value, ChunkHead *out)
{
	*out = (ChunkHead){ 0 };
	if (value.len == CHUNK_HEAD_SIZE)
		*out = (ChunkHead){ .generation = get_u64(value.data + AT_GENERATION),
							.length = get_u32(value.data + AT_LENGTH),
							.chunk_bytes = get_u32(value.data + AT_CHUNK_BYTES) };
	return out->generation != 0 && out->chunk_bytes != 0 && out->length <= KV_VALUE_MAX ? ST_OK
																						: damaged("the head");
}

Slice
chunk_head_encode(const ChunkHead *h, uint8_t room[CHUNK_HEAD_SIZE])
{
	memset(room, 0, CHUNK_HEAD_SIZE);
	room[0] = TYPE_CHUNKS;
	room[AT_FORM] = 1;
	put_u64(room + AT_GENERATION, h->generation);
	put_u32(room + AT_LENGTH, (uint32_t) h->length);
	put_u32(room + AT_CHUNK_BYTES, (uint32_t) h->chunk_bytes);
	return slice_of(room, CHUNK_HEAD_SIZE);
}

Status
chunks_copy(const ChunkHead *h, ChunkSource source, void *arg, size_t from, size_t len, Buf *out)
{
	KV_DEBUG_ASSERT(len == 0 || from + len <= h->length);
	buf_clear(out);
	KV_TRY(buf_reserve(out, len));
	while (out->len < len) {
		size_t at = from + out->len, number = at / h->chunk_bytes, skip = at % h->chunk_bytes,
			   left = len - out->len;
		Slice chunk;
		Status st = source(arg, number, &chunk);

		if (st == ST_NOT_FOUND ||
			(st == ST_OK && (chunk.len != chunk_length(h, number) || chunk.len <= skip)))
			return damaged("a chunk");
		KV_TRY(st);
		KV_TRY(buf_append(out, chunk.data + skip, chunk.len - skip < left ? chunk.len - skip : left));
	}
	return ST_OK;
}
