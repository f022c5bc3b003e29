/*
 * import_limits.c - kvctl import: what kvd can take. The keys of a snapshot and the commands pass the same checks.
 */
#include <inttypes.h>

#include "cluster_releases.h"
#include "commands_clients.h"
#include "common/limits.h"
#include "common/shard_map.h"
#include "import.h"
#include "types/stream.h"

#define WORD_FRAMING 16    /* bytes that the Redis protocol adds to an argument, at most */
#define REQUEST_SPARE 1024 /* bytes for the head of a call, a SELECT and a deadline */

Status
import_database(const Import *m, int database, int *here)
{
	*here = m->only < 0 ? database : database == m->only ? m->into : -1;
	if (*here < (m->has_databases ? DATABASES : 1))
		return ST_OK;
	return status_fail(
		ST_USAGE, "it is in database %d, and kvd has %s; import one database with --database N --into M",
		*here, !m->has_databases ? "only database 0 in these shards" : "the databases 0 to 15");
}

static Status
ask_for_caches(Import *m, int here)
{
	const Slice info[] = { slice_str("INFO"), slice_str("memory") };
	RedisBatch b = { .client = m->batch.client };
	Status st = batch_add(&b, here, info, 2, true);

	m->has_cache[here] = false;
	if (st == ST_OK)
		st = batch_send(&b);
	for (size_t i = 0; st == ST_OK && i < b.answers.len; i++)
		m->has_cache[here] |= slice_has_prefix(slice_after(slice_of(b.answers.data, b.answers.len), i),
											   slice_str("maxmemory_policy:allkeys"));
	batch_free(&b);
	if (m->has_cache[here]) {
		kv_answer_free(m->limits);
		m->limits = NULL;
		st = (Status) kv_call(m->batch.client, (kv_bytes[]){ kv_str("KVD"), kv_str("LIMITS") }, 2, NULL,
							  &m->limits);
	}
	/* A kvd that does not know the question is too old to have caches. */
	m->knows_cache[here] = st == ST_OK || st == ST_BAD_REQUEST || (st == ST_DENIED && m->has_cache[here]);
	return m->knows_cache[here] ? ST_OK : st;
}

/* The limit with the longest prefix decides. */
static bool
is_in_cache(const kv_answer *limits, int database, Slice key)
{
	size_t longest = 0;
	bool cached = false;

	for (const kv_answer *l = limits->elements; l < limits->elements + limits->count; l++) {
		Slice prefix = member_text(l, "prefix");

		if (member_number(l, "db") != (uint64_t) database || prefix.len < longest ||
			!slice_has_prefix(key, prefix))
			continue;
		longest = prefix.len;
		cached = slice_eq(member_text(l, "kind"), slice_str("cache"));
	}
	return cached;
}

static Status
check_no_cache(Import *m, int here, const Slice *key)
{
	if (!m->knows_cache[here])
		KV_TRY(ask_for_caches(m, here));
	if (!m->has_cache[here] || (key != NULL && m->limits != NULL && !is_in_cache(m->limits, here, *key)))
		return ST_OK;
	return status_fail(
		ST_USAGE,
		"database %d has a cache, which may evict a key between two of Redis' commands: "
		"set its limit after the import, or import only a snapshot%s",
		here, m->limits == NULL ? ". A user with --monitor can import keys outside of the cache" : "");
}

Status
import_check_no_cache(Import *m, int here, const Slice *key)
{
	KV_TRY(check_no_cache(m, here, key));
	m->built_on[here].entry_size = sizeof(Slice);
	return m->checks || key_table_entry(&m->built_on[here], key != NULL ? *key : slice_str("")) != NULL
			   ? ST_OK
			   : ST_OUT_OF_MEMORY;
}

Status
import_check_no_new_cache(Import *m)
{
	for (int here = 0; here < DATABASES; here++) {
		KeyTable *keys = &m->built_on[here];

		if (keys->n > 0)
			KV_TRY(ask_for_caches(m, here));
		for (size_t i = 0; i < keys->n; i++) {
			const Slice *key = key_table_at(keys, i);

			if (check_no_cache(m, here, key->len > 0 ? key : NULL) != ST_OK)
				return status_prefix(ST_USAGE, "keys in a new cache may be incomplete");
		}
		key_table_free(keys);
	}
	return ST_OK;
}

Status
import_check_name(Slice key, bool collection)
{
	if (key.len > 0 && key.len <= (collection ? COLLECTION_KEY_MAX : KV_KEY_MAX))
		return ST_OK;
	return status_fail(ST_KEY_TOO_LARGE,
					   "its name has %zu bytes, and kvd takes 1 to %d, for a collection up to %d", key.len,
					   KV_KEY_MAX, COLLECTION_KEY_MAX);
}

static Status
check_bytes(const char *what, uint64_t bytes, size_t max, const char *setting)
{
	if (bytes <= max)
		return ST_OK;
	return status_fail(ST_VALUE_TOO_LARGE, "%s has %" PRIu64 " bytes, and kvd takes at most %zu%s", what,
					   bytes, max, setting);
}

Status
import_check_size(const Import *m, uint64_t bytes)
{
	return check_bytes("its value or an element", bytes, m->value_max, " (max_value_size)");
}

Status
import_check_member(uint64_t bytes)
{
	return check_bytes("a field, a member or an entry", bytes, KV_VALUE_MAX - ROW_BESIDES_FIELD, "");
}

Status
import_check_group(Slice name)
{
	return check_bytes("the name of a group or consumer", name.len, STREAM_NAME_MAX, "");
}

Status
import_check_request(const Slice *word, size_t n)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < n; i++)
		bytes += word[i].len + WORD_FRAMING;
	return check_bytes("one write to it", bytes, KV_FRAME_MAX - REQUEST_SPARE, "");
}

Status
import_check_item(const Import *m, Slice key, CollectionType type, const Item *item)
{
	if (item->kind == ITEM_TIMED_FIELD && m->lacks_field_ttls)
		return status_fail(ST_BAD_REQUEST,
						   "it has fields with TTLs, which need feature level %d: finish the upgrade of kvd, "
						   "see kvctl cluster",
						   LEVEL_OF_FIELD_TTLS);
	KV_TRY(import_check_group(item->group));
	if (!item_is_element(item))
		return import_check_group(item->member);
	KV_TRY(import_check_size(m, item->member.len > item->value.len ? item->member.len : item->value.len));
	if (type != TYPE_NONE && type != TYPE_LIST)
		KV_TRY(import_check_member(item->kind == ITEM_ENTRY ? item->value.len : item->member.len));
	return import_check_request((Slice[]){ key, item->member, item->value }, 3);
}

static int
shard_at(const kv_shard_map *map, Slice place)
{
	size_t at = map->range_count;

	while (at > 1 && slice_cmp(place, slice_kv(map->ranges[at - 1].start)) < 0)
		at--;
	return at > 0 ? map->ranges[at - 1].shard : 0;
}

int
import_place(const Import *m, Slice key)
{
	return m->map.hashed ? shard_slot(key) : shard_at(&m->map, key);
}

int
import_shard_of_place(const Import *m, int place)
{
	const uint8_t slot[] = { (uint8_t) (place >> 8), (uint8_t) place };

	return m->map.hashed ? shard_at(&m->map, slice_of(slot, sizeof slot)) : place;
}

Status
import_refresh_map(Import *m, bool *moved)
{
	kv_shard_map map;

	KV_TRY((Status) kv_shards(m->batch.client, 0, &map));
	*moved = map.range_count != m->map.range_count;
	for (size_t i = 0; !*moved && i < map.range_count; i++)
		*moved = map.ranges[i].move != m->map.ranges[i].move;
	kv_shards_free(&m->map);
	m->map = map;
	return ST_OK;
}
