/*
 * shards.c - the map of shards, asked of a server.
 *
 * kv_shards() shows a program which shards exist, and which ranges of keys they have. The answer is copied into the
 * public structs as one allocation, so it outlives later calls and is freed at once. The library's own routing is in
 * route.c.
 *
 * Runs in the client's threads.
 */
#include <stdlib.h>

#include "common/shard_map.h"
#include "common/proto_call.h"
#include "kv_raw.h"
#include "libkv_internal.h"

/* Returns the size of the single allocation for a kv_shard_map: shards, ranges, and then their texts and starts. */
static size_t
size_of(const ShardMap *m)
{
	size_t shards, ranges;
	const ShardInfo *s = shard_map_shards(m, &shards);
	const ShardRange *r = shard_map_ranges(m, &ranges);
	size_t size = shards * sizeof(kv_shard) + ranges * sizeof(kv_shard_range) + 1;

	for (size_t i = 0; i < shards; i++)
		size += s[i].name.len + s[i].addresses.len + 2;
	for (size_t i = 0; i < ranges; i++)
		size += r[i].start.len;
	return size;
}

static char *
put_bytes(char **at, Slice s, bool text)
{
	char *p = *at;

	if (s.len > 0)
		memcpy(p, s.data, s.len);
	*at += s.len;
	if (text)
		*(*at)++ = '\0';
	return p;
}

static Status
give(const ShardMap *m, kv_shard_map *out)
{
	size_t shards, ranges;
	const ShardInfo *s = shard_map_shards(m, &shards);
	const ShardRange *r = shard_map_ranges(m, &ranges);
	size_t size = size_of(m);
	char *at = malloc(size);

	if (at == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a map of %zu bytes", size);
	out->memory = at;
	out->version = m->version;
	out->hashed = m->placement == PLACEMENT_HASHED;
	out->shards = (kv_shard *) (void *) at;
	out->shard_count = shards;
	at += shards * sizeof(kv_shard);
	out->ranges = (kv_shard_range *) (void *) at;
	out->range_count = ranges;
	at += ranges * sizeof(kv_shard_range);
	for (size_t i = 0; i < shards; i++) {
		out->shards[i].id = s[i].id;
		out->shards[i].name = put_bytes(&at, s[i].name, true);
		out->shards[i].addresses = put_bytes(&at, s[i].addresses, true);
	}
	for (size_t i = 0; i < ranges; i++)
		out->ranges[i] = (kv_shard_range){ .start = { put_bytes(&at, r[i].start, false), r[i].start.len },
										   .shard = r[i].shard,
										   .move = r[i].move };
	return ST_OK;
}

/* Ask for the shard map of a database. `m` and *head point into the answer, which is valid until the next call. */
static Status
ask(kv_client *c, uint8_t database, int timeout_ms, ShardMap *m, const uint8_t **head)
{
	Call call = { .command = PROTO_SHARDS, .deadline_at = -1, .timeout_ms = timeout_ms };

	KV_TRY(call_again(c));
	KV_TRY(buf_append(&c->out, &database, database != 0));
	KV_TRY(call_run(c, &call));
	*head = call.answer.data;
	if (call.answer.len < PROTO_SHARDS_HEAD)
		return call_short_answer(c, PROTO_SHARDS);
	return shard_map_decode(
		m, slice_of(call.answer.data + PROTO_SHARDS_HEAD, call.answer.len - PROTO_SHARDS_HEAD));
}

typedef struct KeptRange {
	Cut start;
	ShardRange range;
} KeptRange;

typedef ARRAY_OF(KeptRange) KeptRangeArray;

/* Replace the ranges of `m`, the map of database 0, by those of all databases. They point into `kept`. */
static Status
add_databases(kv_client *c, int timeout_ms, ShardMap *m, KeptRangeArray *kept)
{
	KeptRange last = { 0 };
	const uint8_t *head;

	for (uint8_t database = 0; database < CUT_DATABASES; database++) {
		const ShardRange *r;
		size_t n;

		if (database != 0)
			KV_TRY(ask(c, database, timeout_ms, m, &head));
		r = shard_map_ranges(m, &n);
		for (size_t i = 0; i < n; i++) {
			if (i == 0 && r->shard == last.range.shard && r->move == last.range.move)
				continue;
			last = (KeptRange){ cut_in(database, r[i].start), r[i] };
			KV_TRY(buf_append(&kept->buf, &last, sizeof last));
		}
	}
	buf_clear(&m->ranges.buf);
	for (size_t i = 0; i < ARRAY_COUNT(*kept); i++) {
		KeptRange *k = &kept->items[i];

		k->range.start = cut_slice(&k->start);
		KV_TRY(buf_append(&m->ranges.buf, &k->range, sizeof k->range));
	}
	return ST_OK;
}

static Status
fetch(kv_client *c, bool all_databases, int timeout_ms, kv_shard_map *out)
{
	const uint8_t *head = NULL;
	ShardMap m = { 0 };
	KeptRangeArray kept = { 0 };
	uint16_t self;
	Status st;

	*out = (kv_shard_map){ 0 };
	KV_TRY(call_begin(c));
	st = ask(c, 0, timeout_ms, &m, &head);
	self = st == ST_OK ? get_u16(head) : 0;
	if (st == ST_OK && all_databases && (head[PROTO_SHARDS_FLAGS_AT] & PROTO_SHARDS_BY_DATABASE) != 0)
		st = add_databases(c, timeout_ms, &m, &kept);
	if (st == ST_OK)
		st = give(&m, out);
	if (st == ST_OK)
		out->self = self;
	shard_map_free(&m);
	buf_free(&kept.buf);
	return call_end(c, st);
}

int
kv_shards(kv_client *c, int timeout_ms, kv_shard_map *out)
{
	return fetch(c, false, timeout_ms, out);
}

int
kv_raw_shards(kv_client *c, kv_shard_map *out)
{
	return fetch(c, true, 0, out);
}

int
kv_raw_calls_miss_shards(kv_client *c)
{
	const uint8_t *head = NULL;
	ShardMap m = { 0 };
	size_t shards = 0;

	if (call_begin(c) != ST_OK)
		return 0;
	if (ask(c, 0, 0, &m, &head) == ST_OK && m.placement == PLACEMENT_HASHED &&
		(head[PROTO_SHARDS_FLAGS_AT] & PROTO_SHARDS_CALLS_COVER_ALL) == 0)
		(void) shard_map_shards(&m, &shards);
	shard_map_free(&m);
	(void) call_end(c, ST_OK);
	return shards > 1;
}

void
kv_shards_free(kv_shard_map *m)
{
	free(m->memory);
	*m = (kv_shard_map){ 0 };
}
