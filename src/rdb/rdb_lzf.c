/*
 * rdb_lzf.c - compresses a string as Redis' files have it. Pure. rdb_input.c has the other direction.
 *
 * Redis must be able to read kvd's compressed dumps, so the format is its LZF: literal bytes, and references to earlier
 * bytes. A hash table remembers the last offset of each sequence of three bytes. Each candidate is compared with the
 * input, so the table need not be cleared between strings.
 */
#include "rdb_internal.h"

#define BUCKET_BITS 15
#define MATCH_LEAST 3
#define MATCH_MOST (2 + LZF_LONG_MATCH + UINT8_MAX)
#define BACK_MOST 8192

static uint32_t
hash_at(const uint8_t *p)
{
	return ((uint32_t) p[0] << 16 | (uint32_t) p[1] << 8 | p[2]) * 2654435761U >> (32 - BUCKET_BITS);
}

static uint8_t *
put_literals(uint8_t *to, const uint8_t *from, size_t len)
{
	while (len > 0) {
		size_t n = len < LZF_LITERALS ? len : LZF_LITERALS;

		*to++ = (uint8_t) (n - 1);
		memcpy(to, from, n);
		to += n;
		from += n;
		len -= n;
	}
	return to;
}

static uint8_t *
put_match(uint8_t *to, size_t back, size_t len)
{
	size_t n = len - 2;

	*to++ = (uint8_t) (min_u64(n, LZF_LONG_MATCH) << 5 | (back - 1) >> 8);
	if (n >= LZF_LONG_MATCH)
		*to++ = (uint8_t) (n - LZF_LONG_MATCH);
	*to++ = (uint8_t) (back - 1);
	return to;
}

/*
 * Writes the LZF form of `s` to `to`, and returns its end. The hash table `buckets` has the low 16 bits of offsets. An
 * entry that an earlier string has left is only a bad candidate.
 */
static uint8_t *
compress(Slice s, uint16_t *buckets, uint8_t *to)
{
	size_t done = 0;

	for (size_t at = 0; at + MATCH_LEAST <= s.len;) {
		uint16_t *seen = &buckets[hash_at(s.data + at)];
		size_t back = (uint16_t) (at - *seen), len = 0;

		*seen = (uint16_t) at;
		if (back > 0 && back <= BACK_MOST && back <= at)
			while (len < MATCH_MOST && at + len < s.len && s.data[at + len] == s.data[at + len - back])
				len++;
		if (len < MATCH_LEAST) {
			at++;
			continue;
		}
		to = put_match(put_literals(to, s.data + done, at - done), back, len);
		at += len;
		done = at;
		for (size_t i = at - 2; i < at && i + MATCH_LEAST <= s.len; i++)
			buckets[hash_at(s.data + i)] = (uint16_t) i;
	}
	return put_literals(to, s.data + done, s.len - done);
}

Status
lzf_compress(Slice s, Buf *hash_table, Buf *out)
{
	const size_t table_bytes = sizeof(uint16_t) << BUCKET_BITS;

	if (hash_table->len == 0) {
		KV_TRY(buf_reserve(hash_table, table_bytes));
		memset(hash_table->data, 0, table_bytes);
		hash_table->len = table_bytes;
	}
	buf_clear(out);
	/* A match pays for the run of literals that it ends. */
	KV_TRY(buf_reserve(out, s.len + s.len / LZF_LITERALS + 1));
	out->len = (size_t) (compress(s, (uint16_t *) (void *) hash_table->data, out->data) - out->data);
	return ST_OK;
}
