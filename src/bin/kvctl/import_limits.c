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

	if (st == ST_OK)
		st = batch_send(&b);
	for (size_t i = 0; st == ST_OK && i < b.answers.len; i++)
		m->has_cache[here] |= slice_has_prefix(slice_after(slice_of(b.answers.data, b.answers.len), i),
											   slice_str("maxmemory_policy:allkeys"));
	batch_free(&b);
	if (m->has_cache[here] && m->limits == NULL)
		st = (Status) kv_call(m->batch.client, (kv_bytes[]){ kv_str("KVD"), kv_str("LIMITS") }, 2, NULL,
							  &m->limits);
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

Status
import_check_no_cache(Import *m, int here, const Slice *key)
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

int
import_place(const Import *m, Slice key)
{
	size_t at = m->map.range_count;

	if (m->map.hashed)
		return shard_slot(key);
	while (at > 1 && slice_cmp(key, slice_kv(m->map.ranges[at - 1].start)) < 0)
		at--;
	return at > 0 ? m->map.ranges[at - 1].shard : 0;
}
