/*
 * prefix.c - converts a key prefix to the range of keys that have it. A *cut* is a bound of a range (common/cut.h).
 *
 * Operators name data by prefix, but shards own ranges. For example, the prefix "ab" is the range ["ab", "ac"). The
 * cuts of Redis' databases 1 to 15 begin with CUT_MAX bytes 0xff, so that they sort after database 0. A prefix of fewer
 * such bytes must not be taken to contain them.
 */
#include "shard/prefix.h"

#include "common/escape.h"

Cut
prefix_of_databases(void)
{
	Cut highest = { .len = CUT_MAX };

	memset(highest.bytes, UINT8_MAX, CUT_MAX);
	return highest;
}

bool
cut_is_in_databases(const Cut *c)
{
	size_t n = 0;

	while (n < c->len && c->bytes[n] == UINT8_MAX)
		n++;
	return n >= CUT_MAX;
}

Cut
prefix_of(const Cut *c, size_t n)
{
	return cut_in(cut_database(c), slice_of(cut_key(c).data, n));
}

Cut
prefix_end(const Cut *prefix)
{
	Slice key = cut_key(prefix);
	Cut end = { 0 };

	while (key.len > 0 && key.data[key.len - 1] == UINT8_MAX)
		key.len--;
	if (key.len > 0) {
		end = prefix_of(prefix, key.len);
		end.bytes[end.len - 1]++;
	} else if (cut_database(prefix) != 0) {
		end = cut_after_database(cut_database(prefix));
	} else if (prefix->len < CUT_MAX) {
		end = prefix_of_databases();
	}
	return end;
}

bool
prefix_contains(const Cut *prefix, const Cut *sort_key)
{
	return slice_has_prefix(cut_slice(sort_key), cut_slice(prefix)) &&
		   cut_is_in_databases(prefix) == cut_is_in_databases(sort_key);
}

bool
prefix_overlaps(const Cut *prefix, const Cut *start, const Cut *end)
{
	return cut_is_before_end(prefix, end) &&
		   (cut_compare(start, prefix) <= 0 || prefix_contains(prefix, start));
}

bool
prefix_is_in_one_shard(const ShardMap *map, const Cut *prefix)
{
	size_t n, i = shard_map_find(map, slice_of(NULL, 0), cut_slice(prefix));
	const ShardRange *r = shard_map_ranges(map, &n);
	Cut start;

	while (++i < n && cut_from_bytes(r[i].start, &start) && prefix_contains(prefix, &start))
		if (r[i].shard != r[i - 1].shard)
			return false;
	return true;
}

Status
prefix_put_arguments(const Cut *prefix, Buf *text)
{
	Slice key = cut_key(prefix);
	bool is_plain = utf8_valid(key);

	for (size_t i = 0; i < key.len; i++)
		is_plain &= key.data[i] >= ' ' && key.data[i] != '\'' && key.data[i] != '\x7f';
	KV_TRY(buf_printf(text, is_plain ? "'" : "$'"));
	for (size_t i = 0; i < key.len; i++)
		KV_TRY(buf_printf(text, is_plain ? "%c" : "\\x%02x", key.data[i]));
	KV_TRY(buf_append(text, "'", 1));
	return cut_database(prefix) != 0 ? buf_printf(text, " --database %d", cut_database(prefix)) : ST_OK;
}

uint16_t
shard_at(const ShardMap *map, const Cut *sort_key)
{
	size_t n;

	return shard_map_ranges(map, &n)[shard_map_find(map, slice_of(NULL, 0), cut_slice(sort_key))].shard;
}
