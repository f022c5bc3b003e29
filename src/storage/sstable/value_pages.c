/*
 * value_pages.c - reads a part of a large value, and gives no byte that a checksum has not covered.
 *
 * A command such as GETRANGE needs only a few bytes of a value. But the file has one checksum for the whole value, and
 * damage must not be served. So the first reader checks all of it, and puts a checksum for each page into the block
 * cache. Later readers take single pages from the file, and compare them with those.
 *
 * The cache is keyed by file and offset. A page uses its own offset, and the lists of checksums use the value's offset
 * plus 1, 2 and so on. These keys are free: the only real block there is the value, which is too large for the cache.
 */
#include "common/crc32c.h"
#include "value_internal.h"

#define PAGE_BYTES ((size_t) CACHE_BLOCK_MAX)
#define SUM_BYTES sizeof(uint32_t)
#define SUMS_PER_LIST (CACHE_BLOCK_MAX / SUM_BYTES)

_Static_assert(KV_VALUE_MAX / PAGE_BYTES / SUMS_PER_LIST < PAGE_BYTES - 1,
			   "no list has the offset of a page");

static uint64_t
list_offset(const ValueRef *ref, size_t page)
{
	return ref->offset + 1 + page / SUMS_PER_LIST;
}

static size_t
page_length(const ValueRef *ref, size_t page)
{
	size_t left = ref->length - page * PAGE_BYTES;

	return left < PAGE_BYTES ? left : PAGE_BYTES;
}

static void
cache_sums(const ValueRef *ref, const uint8_t *value)
{
	size_t pages = (ref->length + PAGE_BYTES - 1) / PAGE_BYTES, used = 0;
	uint8_t list[CACHE_BLOCK_MAX];
	Slice unused;

	for (size_t page = 0; page < pages; page++) {
		put_u32(list + used, crc32c(0, value + page * PAGE_BYTES, page_length(ref, page)));
		used += SUM_BYTES;
		if (used < sizeof list && page + 1 < pages)
			continue;
		(void) cache_insert(ref->file_id, list_offset(ref, page), slice_of(list, used), CACHE_STAY, &unused);
		used = 0;
	}
}

static Status
read_from_whole(const ValueRef *ref, size_t from, size_t len, Buf *out)
{
	BlockFile f = value_blocks(ref->file_id);
	Buf own = { 0 };
	Slice value;
	Status st = value_block_read(ref->file_id, ref->offset, ref->length, &own, &value);

	if (st == ST_OK && value.len != ref->length)
		st = block_damaged(&f, ref->offset, "a value would not lie in it");
	if (st == ST_OK) {
		cache_sums(ref, value.data);
		st = buf_append(out, value.data + from, len);
	}
	buf_free(&own);
	return st;
}

/*
 * Reads one page of a large value, from the cache or the file. *out is empty if the cache has neither the page nor its
 * checksum.
 */
static Status
load_page(const ValueRef *ref, size_t page, uint8_t room[PAGE_BYTES], Slice *out)
{
	BlockFile f = value_blocks(ref->file_id);
	uint64_t offset = ref->offset + page * PAGE_BYTES;
	size_t len = page_length(ref, page), got;
	Slice list;
	int fd;

	if (cache_lookup(ref->file_id, offset, CACHE_POINT, out))
		return ST_OK;
	*out = slice_of(room, 0);
	if (!cache_lookup(ref->file_id, list_offset(ref, page), CACHE_STAY, &list))
		return ST_OK;
	KV_TRY(block_file(&f, &fd));
	KV_TRY(block_pread(ref->file_id, fd, room, len, offset, &got));
	if (got != len || crc32c(0, room, len) != get_u32(list.data + page % SUMS_PER_LIST * SUM_BYTES))
		return block_damaged(&f, ref->offset, "checksum");
	out->len = len;
	(void) cache_insert(ref->file_id, offset, *out, CACHE_POINT, out);
	return ST_OK;
}

Status
value_read_range(const ValueRef *ref, size_t from, size_t len, Buf *out)
{
	uint8_t room[PAGE_BYTES];

	while (len > 0) {
		size_t skip = from % PAGE_BYTES, n = PAGE_BYTES - skip < len ? PAGE_BYTES - skip : len;
		Slice page;

		KV_TRY(load_page(ref, from / PAGE_BYTES, room, &page));
		if (page.len == 0)
			return read_from_whole(ref, from, len, out);
		KV_TRY(buf_append(out, page.data + skip, n));
		from += n;
		len -= n;
	}
	return ST_OK;
}
