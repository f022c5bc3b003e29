/*
 * shard_map.c - slots, sort keys, and the map's bytes.
 *
 * Servers and clients must agree on which shard has a key, so they share this code. The *map* assigns ranges of
 * sort keys to shards. A key's sort key is the key itself, or with hashed keys its *slot* of Redis Cluster followed by
 * the key (common/shard_map.h).
 *
 * Format, little-endian (doc/dev/protocol.md):
 *
 *   u64 version, u8 placement, u8 0, u16 number of shards, u32 number of ranges
 *   each shard: u16 id, u8 length of the name, u8 0, u16 length of the addresses, name, addresses
 *   each range: u16 shard, u16 length of the start, u64 move, start
 */
#include "common/shard_map.h"

#include "common/coding.h"
#include "common/kv_assert.h"

#define MAP_HEADER 16
#define SHARD_HEADER 6
#define RANGE_HEADER 12

/*
 * Returns the CRC-16/XMODEM of `s`: polynomial 0x1021, no reflection, initial value 0. It handles four bits at a time.
 */
static uint16_t
crc16(Slice s)
{
	static const uint16_t table[16] = { 0x0000, 0x1021, 0x2042, 0x3063, 0x4084, 0x50a5, 0x60c6, 0x70e7,
										0x8108, 0x9129, 0xa14a, 0xb16b, 0xc18c, 0xd1ad, 0xe1ce, 0xf1ef };
	uint16_t crc = 0;

	for (size_t i = 0; i < s.len; i++) {
		crc = (uint16_t) (crc << 4 ^ table[(crc >> 12 ^ s.data[i] >> 4) & 15]);
		crc = (uint16_t) (crc << 4 ^ table[(crc >> 12 ^ s.data[i]) & 15]);
	}
	return crc;
}

/* Returns the key's hash tag, the bytes between the first { and the next }. The result is empty if there is none. */
static Slice
shard_tag(Slice key)
{
	const uint8_t *open = key.len > 0 ? memchr(key.data, '{', key.len) : NULL;
	size_t left = open == NULL ? 0 : (size_t) (key.data + key.len - open) - 1;
	const uint8_t *close = left > 0 ? memchr(open + 1, '}', left) : NULL;

	return close != NULL ? slice_of(open + 1, (size_t) (close - open) - 1) : slice_of(NULL, 0);
}

uint16_t
shard_slot(Slice key)
{
	Slice tag = shard_tag(key);

	return crc16(tag.len > 0 ? tag : key) % SHARD_SLOTS;
}

size_t
shard_cut_inside_tag(Slice bound)
{
	Slice tag = shard_tag(bound);
	size_t prefix = tag.len > 0 ? (size_t) (tag.data - bound.data) + tag.len + 1 : 0;

	return bound.len > prefix ? prefix : 0;
}

/* Returns the prefix that all keys of [start, end) share. */
static Slice
common_beginning(Slice start, Slice end)
{
	size_t n = 0;

	while (n < start.len && n < end.len && start.data[n] == end.data[n])
		n++;
	/* If `end` is the first key after all that have a prefix one byte longer, the range shares that byte, too. */
	if (n < start.len && end.len == n + 1 && end.data[n] == start.data[n] + 1)
		n++;
	return slice_of(start.data, n);
}

bool
shard_range_slot(Slice start, Slice end, bool unbounded, uint16_t *slot)
{
	Slice same = unbounded ? slice_of(NULL, 0) : common_beginning(start, end);
	const uint8_t *open = same.len > 0 ? memchr(same.data, '{', same.len) : NULL;
	size_t left = open == NULL ? 0 : (size_t) (same.data + same.len - open) - 1;
	const uint8_t *close = left > 0 ? memchr(open + 1, '}', left) : NULL;
	bool one_key =
		!unbounded && end.len == start.len + 1 && same.len == start.len && end.data[start.len] == 0;

	*slot = shard_slot(same);
	return one_key || (close != NULL && close > open + 1);
}

size_t
shard_sort_key_prefix(Placement placement, Slice key, uint8_t prefix[SHARD_SORT_KEY_PREFIX])
{
	uint16_t slot;

	if (placement == PLACEMENT_ORDERED)
		return 0;
	slot = shard_slot(key);
	prefix[0] = (uint8_t) (slot >> 8);
	prefix[1] = (uint8_t) slot;
	return SHARD_SORT_KEY_PREFIX;
}

bool
shard_sort_key_is_from(Slice start, Slice prefix, Slice key)
{
	size_t n = start.len < prefix.len ? start.len : prefix.len;
	int c = n == 0 ? 0 : memcmp(start.data, prefix.data, n);

	if (c != 0 || start.len <= prefix.len)
		return c <= 0;
	return slice_cmp(slice_of(start.data + prefix.len, start.len - prefix.len), key) <= 0;
}

size_t
shard_map_find(const ShardMap *m, Slice prefix, Slice key)
{
	size_t n, low = 0;
	const ShardRange *r = shard_map_ranges(m, &n);

	KV_DEBUG_ASSERT(n > 0);
	/* The loop keeps r[low].start <= sort key < r[n].start. */
	while (n - low > 1) {
		size_t middle = low + (n - low) / 2;

		if (shard_sort_key_is_from(r[middle].start, prefix, key))
			low = middle;
		else
			n = middle;
	}
	return low;
}

Cut
shard_sort_key_cut(Placement placement, int database, Slice key)
{
	uint8_t slot[SHARD_SORT_KEY_PREFIX];

	/* No range divides a slot. */
	if (database == 0 && placement == PLACEMENT_HASHED)
		key = slice_of(slot, shard_sort_key_prefix(placement, key, slot));
	return cut_in(database, key);
}

bool
shard_map_cuts_databases(const ShardMap *m)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n);

	return n > 0 && bound_database(r[n - 1].start) != 0;
}

Status
shard_map_of_database(const ShardMap *m, int database, ShardMap *out)
{
	Slice none = slice_of(NULL, 0);
	Cut start = cut_in(database, none);
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n);
	size_t first = n > 0 ? shard_map_find(m, none, cut_slice(&start)) : 0;

	out->version = m->version;
	out->placement = m->placement;
	buf_clear(&out->ranges.buf);
	KV_TRY(buf_set(&out->shards.buf, slice_buf(&m->shards.buf)));
	for (size_t i = first; i < n && bound_database(r[i].start) <= database; i++) {
		ShardRange range = { i > first ? bound_key(r[i].start) : slice_str(""), r[i].shard, r[i].move };

		KV_TRY(buf_append(&out->ranges.buf, &range, sizeof range));
	}
	return ST_OK;
}

const ShardInfo *
shard_map_shard(const ShardMap *m, uint16_t id)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(m, &n);

	for (size_t i = 0; i < n; i++)
		if (s[i].id == id)
			return &s[i];
	return NULL;
}

static Status
encode_shard(const ShardInfo *s, Buf *out)
{
	uint8_t head[SHARD_HEADER] = { 0 };

	put_u16(head, s->id);
	head[2] = (uint8_t) s->name.len;
	put_u16(head + 4, (uint16_t) s->addresses.len);
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(buf_append_slice(out, s->name));
	return buf_append_slice(out, s->addresses);
}

static Status
encode_range(const ShardRange *r, Buf *out)
{
	uint8_t head[RANGE_HEADER];

	put_u16(head, r->shard);
	put_u16(head + 2, (uint16_t) r->start.len);
	put_u64(head + 4, r->move);
	KV_TRY(buf_append(out, head, sizeof head));
	return buf_append_slice(out, r->start);
}

Status
shard_map_encode(const ShardMap *m, Buf *out)
{
	uint8_t head[MAP_HEADER] = { 0 };
	size_t shards, ranges;
	const ShardInfo *s = shard_map_shards(m, &shards);
	const ShardRange *r = shard_map_ranges(m, &ranges);

	put_u64(head, m->version);
	head[8] = (uint8_t) m->placement;
	put_u16(head + 10, (uint16_t) shards);
	put_u32(head + 12, (uint32_t) ranges);
	KV_TRY(buf_append(out, head, sizeof head));
	for (size_t i = 0; i < shards; i++)
		KV_TRY(encode_shard(&s[i], out));
	for (size_t i = 0; i < ranges; i++)
		KV_TRY(encode_range(&r[i], out));
	return ST_OK;
}

static Slice
take(Reader *r, size_t n)
{
	const uint8_t *p = reader_take(r, n);

	return slice_of(p, p == NULL ? 0 : n);
}

/*
 * Reads the next shard of a map, and returns false if it is invalid. The coordinator shard comes first, and the others
 * follow by ascending ids.
 */
static bool
decode_shard(const ShardMap *m, Reader *r, ShardInfo *out)
{
	const uint8_t *head = reader_take(r, SHARD_HEADER);
	size_t n;
	const ShardInfo *before = shard_map_shards(m, &n);
	uint16_t last = n > 1 ? before[n - 1].id : 0;

	if (head == NULL)
		return false;
	*out = (ShardInfo){ .id = get_u16(head) };
	out->name = take(r, head[2]);
	out->addresses = take(r, get_u16(head + 4));
	return reader_ok(r) && out->id > last && (n == 0 || out->id != before[0].id) && out->id <= SHARD_ID_MAX &&
		   head[2] > 0 && head[2] <= SHARD_NAME_MAX && head[3] == 0 &&
		   out->addresses.len <= SHARD_ADDRESSES_MAX;
}

/*
 * Reads the next range of a map, and returns false if it is invalid. `before` is the previous range, or NULL for the
 * first.
 */
static bool
decode_range(const ShardMap *m, Reader *r, const ShardRange *before, ShardRange *out)
{
	const uint8_t *head = reader_take(r, RANGE_HEADER);

	if (head == NULL)
		return false;
	*out = (ShardRange){ .shard = get_u16(head), .move = get_u64(head + 4) };
	out->start = take(r, get_u16(head + 2));
	return reader_ok(r) && shard_map_shard(m, out->shard) != NULL &&
		   (before == NULL ? out->start.len == 0 : slice_cmp(before->start, out->start) < 0);
}

static Status
decode(ShardMap *m, Reader *r)
{
	const uint8_t *head = reader_take(r, MAP_HEADER);
	ShardInfo shard;
	ShardRange range;

	if (head == NULL || head[8] > PLACEMENT_HASHED || head[9] != 0)
		return status_fail(ST_CORRUPT, "this is not a map of shards");
	m->version = get_u64(head);
	m->placement = (Placement) head[8];
	for (uint32_t i = 0; i < get_u16(head + 10); i++) {
		if (!decode_shard(m, r, &shard))
			return status_fail(ST_CORRUPT, "shard %u of the map is invalid", i + 1);
		KV_TRY(buf_append(&m->shards.buf, &shard, sizeof shard));
	}
	for (uint32_t i = 0; i < get_u32(head + 12); i++) {
		size_t n;
		const ShardRange *all = shard_map_ranges(m, &n);

		if (!decode_range(m, r, n == 0 ? NULL : &all[n - 1], &range))
			return status_fail(ST_CORRUPT, "range %u of the map is invalid", i + 1);
		KV_TRY(buf_append(&m->ranges.buf, &range, sizeof range));
	}
	return ST_OK;
}

Status
shard_map_decode_front(ShardMap *m, Slice bytes, size_t *used)
{
	Reader r = reader_of(bytes.data, bytes.len);
	Status st;

	buf_clear(&m->shards.buf);
	buf_clear(&m->ranges.buf);
	st = decode(m, &r);
	if (st != ST_OK)
		shard_map_free(m);
	*used = bytes.len - reader_left(&r);
	return st;
}

Status
shard_map_decode(ShardMap *m, Slice bytes)
{
	size_t used;

	KV_TRY(shard_map_decode_front(m, bytes, &used));
	if (used == bytes.len)
		return ST_OK;
	shard_map_free(m);
	return status_fail(ST_CORRUPT, "there are extra bytes after the map of shards");
}

void
shard_map_free(ShardMap *m)
{
	buf_free(&m->shards.buf);
	buf_free(&m->ranges.buf);
	*m = (ShardMap){ 0 };
}
