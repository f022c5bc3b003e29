/*
 * readdress.c - the setting shard_addresses: shards that all have new addresses find each other by it.
 *
 * A shard normally reports its new addresses to the coordinator shard, which it finds in the stored shard map. If all
 * have moved at once, no stored address works. The operator then lists the new ones, and they replace those in the map.
 *
 * Afterwards the shards keep the map up to date again, and a stale setting must not undo that. So each value is applied
 * only once, and a file remembers the last one. The postmaster and the mapper process run this.
 */
#include <stdlib.h>

#include "mapper_internal.h"

#include "common/config.h"
#include "common/elog.h"
#include "port/fs.h"
#include "shard/names.h"
#include "shard/shard_list.h"

#define USED_FILE "kvd.addresses"
#define USED_MAX 65536

/* Parses the setting shard_addresses into *list, which points into *bytes. */
static Status
parse(Buf *bytes, ShardMap *list)
{
	if (shard_list_map(config.shard_addresses, PLACEMENT_HASHED, bytes) != ST_OK)
		return status_prefix(ST_BAD_SETTING, "shard_addresses must be written like shards");
	return shard_map_decode(list, slice_buf(bytes));
}

Status
readdress_check_setting(void)
{
	ShardMap list = { 0 };
	Buf bytes = { 0 };
	Status st = config.shard_addresses[0] != '\0' ? parse(&bytes, &list) : ST_OK;

	shard_map_free(&list);
	buf_free(&bytes);
	return st;
}

Status
readdress_is_due(bool *due)
{
	char *used;
	size_t len;
	Status st;

	*due = config.shard_addresses[0] != '\0';
	if (!*due)
		return ST_OK;
	st = fs_read_file(USED_FILE, USED_MAX, &used, &len);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	*due = strcmp(used, config.shard_addresses) != 0;
	free(used);
	return ST_OK;
}

static Status
apply(Coordinator *h, const ShardMap *list)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(list, &n);
	static bool has_warned;

	for (size_t i = 0; i < n; i++) {
		const ShardInfo *known = coordinator_find(h, s[i].name);

		if (known != NULL)
			KV_TRY(coordinator_replace_addresses(h, known->id, s[i].addresses));
		else if (!has_warned)
			elog(LOG_LEVEL_WARNING, "shard_addresses names the shard %.*s, which the map does not have",
				 (int) s[i].name.len, (const char *) s[i].name.data);
	}
	has_warned = true;
	return ST_OK;
}

Status
readdress_map(Coordinator *h)
{
	ShardMap list = { 0 };
	Buf bytes = { 0 };
	bool due;
	Status st;

	KV_TRY(readdress_is_due(&due));
	if (!due)
		return ST_OK;
	st = parse(&bytes, &list);
	if (st == ST_OK)
		st = apply(h, &list);
	shard_map_free(&list);
	buf_free(&bytes);
	return st;
}

Status
readdress_list(const ShardInfo **shards, size_t *n)
{
	static ShardMap list;
	static Buf bytes;
	bool due;

	*shards = NULL;
	*n = 0;
	KV_TRY(readdress_is_due(&due));
	if (!due)
		return ST_OK;
	shard_map_free(&list);
	buf_clear(&bytes);
	KV_TRY(parse(&bytes, &list));
	*shards = shard_map_shards(&list, n);
	return ST_OK;
}

static bool
have_common_address(Slice a, Slice b)
{
	for (Slice one, other; shard_next_address(&a, &one);)
		for (Slice rest = b; shard_next_address(&rest, &other);)
			if (slice_eq(one, other))
				return true;
	return false;
}

/*
 * The result is remembered, because only the first round of a rejoin sees the old addresses. A mapper that starts later
 * returns false, which is safe.
 */
bool
readdress_moves_all(const Coordinator *stored, const Coordinator *readdressed)
{
	static bool has_moved_all;
	size_t n, moved = 0;
	const ShardInfo *s = shard_map_shards(&stored->map, &n);

	for (size_t i = 0; i < n; i++)
		moved += !have_common_address(s[i].addresses, shard_map_shard(&readdressed->map, s[i].id)->addresses);
	has_moved_all |= moved == n;
	return has_moved_all;
}

Status
readdress_done(void)
{
	bool due;

	KV_TRY(readdress_is_due(&due));
	return due ? fs_replace_file(USED_FILE, config.shard_addresses, strlen(config.shard_addresses)) : ST_OK;
}
