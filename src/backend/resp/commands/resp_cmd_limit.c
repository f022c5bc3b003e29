/*
 * resp_cmd_limit.c - size limits: KVD LIMIT, KVD UNLIMIT and KVD LIMITS. A backend on a leader.
 *
 * A limit bounds the bytes of the keys with some prefix: a *cache* evicts keys, and a *quota* refuses writes
 * (doc/caches.md). These commands only change and list the replicated table of limits. With several shards the
 * coordinator shard changes the table, and the others copy it. Each shard measures its own keys, so a list sums up all.
 */
#include "backend/shards.h"
#include "backend/size_limits.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_shards.h"
#include "common/integer.h"
#include "common/redis_wire.h"
#include "common/size.h"
#include "resp_answer.h"
#include "syntax/resp_word.h"
#include "shard/coordinator.h"

/* KVD LIMITS waits MEASURE_MS for sizes that include the newest writes, and SHARD_MS for each other shard. */
#define MEASURE_MS 2000
#define SHARD_MS 3000
/* KVD LIMITS shows this as the database of the limit that covers all databases. */
#define ALL_DATABASES (-1)

const char *
resp_eviction_policy(const RespClient *k)
{
	return op_may_lose_keys((uint8_t) (KEYSPACE_USER + k->database)) ? "allkeys-lfu" : "noeviction";
}

/* ---- changes */

static Status
take_database_and_prefix(const RespRequest *r, SizeLimit *l)
{
	int64_t database;

	if (resp_is_word(r->arg[2], "all")) {
		*l = (SizeLimit){ .space = SIZE_LIMIT_ALL_SPACES };
		return r->arg[3].len == 0 ? ST_OK
								  : status_fail(ST_BAD_REQUEST, "a limit of all databases takes no prefix");
	}
	if (!integer_parse(r->arg[2], &database) || database < 0 || database >= RESP_DATABASES)
		return status_fail(ST_BAD_REQUEST, "the database must be a number from 0 to %d, or all",
						   RESP_DATABASES - 1);
	if (r->arg[3].len > SIZE_LIMIT_PREFIX_MAX)
		return status_fail(ST_BAD_REQUEST, "the prefix of a limit has at most %d bytes",
						   SIZE_LIMIT_PREFIX_MAX);
	*l = (SizeLimit){ .space = (uint8_t) (KEYSPACE_USER + database), .len = (uint8_t) r->arg[3].len };
	if (l->len > 0)
		memcpy(l->prefix, r->arg[3].data, l->len);
	return ST_OK;
}

static Status
take_limit(const RespRequest *r, SizeLimit *l)
{
	KV_TRY(take_database_and_prefix(r, l));
	if (l->space != KEYSPACE_USER && !op_has_databases())
		return status_fail(ST_BAD_REQUEST, "with shards there is only database 0");
	l->kind = resp_is_word(r->arg[4], "cache") ? LIMIT_CACHE : LIMIT_QUOTA;
	if (l->kind == LIMIT_QUOTA && !resp_is_word(r->arg[4], "quota"))
		return status_fail(ST_BAD_REQUEST, "a limit is a CACHE or a QUOTA");
	if (l->kind == LIMIT_QUOTA && size_limit_spans_databases(l))
		return status_fail(ST_BAD_REQUEST,
						   "only a cache can cover all databases: give each one its own quota");
	l->no_sync = r->n > 6;
	if (l->no_sync && (r->n > 7 || l->kind != LIMIT_CACHE || !resp_is_word(r->arg[6], "nosync")))
		return status_fail(ST_BAD_REQUEST, "only NOSYNC may follow the size, and only for a cache");
	if (size_parse(r->arg[5], &l->bytes) != ST_OK || l->bytes < SIZE_LIMIT_LEAST ||
		l->bytes > SIZE_LIMIT_MOST)
		return status_fail(ST_BAD_REQUEST,
						   "a limit is a number of bytes, at least %d (64kB) and at most 2^56",
						   (int) SIZE_LIMIT_LEAST);
	return ST_OK;
}

static Status
change_limit(RespClient *k, const RespRequest *r, const SizeLimit *l)
{
	Slice answer;
	Status st;

	op_end_read(&k->client);
	if (resp_has_other_shards() && coordinator_id(shards_map()) != shards_self()) {
		st = resp_ask_shard_words(k, coordinator_id(shards_map()), r->arg, r->n, true, SHARD_MS, &answer);
		return st == ST_OK ? buf_append_slice(&k->client.out, answer) : resp_refuse(k, st);
	}
	st = op_change_limit(&k->client, l, RESP_DEADLINE_MS);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return resp_refuse(k, st);
	return l->bytes != 0 ? resp_ok(k) : resp_int(k, st == ST_OK);
}

static Status
cmd_kvd_limit(RespClient *k, const RespRequest *r)
{
	SizeLimit l = { 0 };
	Status st = take_limit(r, &l);

	return st == ST_OK ? change_limit(k, r, &l) : resp_refuse(k, st);
}

static Status
cmd_kvd_unlimit(RespClient *k, const RespRequest *r)
{
	SizeLimit l = { 0 };
	Status st = take_database_and_prefix(r, &l);

	return st == ST_OK ? change_limit(k, r, &l) : resp_refuse(k, st);
}

/* ---- the list */

/* The counts that KVD LIMITS reports for a limit. The first two are null while a shard has not measured the limit. */
static const char *const counts[] = { "size", "keys", "hits", "misses", "evicted", "refused" };
enum { MEASURED_COUNTS = 2, COUNTS = sizeof counts / sizeof *counts, MEMBERS = 5 + COUNTS };

typedef struct Row {
	uint64_t count[COUNTS];
	/* The number of shards that have measured the limit. */
	size_t measured;
} Row;

typedef struct Listing {
	SizeLimits table;
	Row row[SIZE_LIMITS_MAX];
	size_t shards;
} Listing;

/* Adds one map of another shard's list to the totals. Its members are in the order of put_row(). */
static Status
add_row(Listing *all, Slice *in)
{
	RedisValue name, v[MEMBERS];
	const SizeLimit *l;
	uint8_t space;
	Row *row;

	KV_TRY(redis_take(in, &name));
	if (name.count != (size_t) 2 * MEMBERS)
		return ST_PROTOCOL;
	for (int i = 0; i < MEMBERS; i++) {
		KV_TRY(redis_take(in, &name));
		KV_TRY(redis_take(in, &v[i]));
	}
	space = v[1].integer == ALL_DATABASES ? SIZE_LIMIT_ALL_SPACES : (uint8_t) (KEYSPACE_USER + v[1].integer);
	l = size_limits_find(&all->table, space, v[0].text);
	if (l == NULL || l->space != space || l->len != v[0].text.len)
		return ST_OK;
	row = &all->row[l - all->table.limit];
	row->measured += v[MEMBERS - COUNTS].kind == REDIS_INTEGER;
	for (int i = 0; i < COUNTS; i++)
		row->count[i] +=
			v[MEMBERS - COUNTS + i].kind == REDIS_INTEGER ? (uint64_t) v[MEMBERS - COUNTS + i].integer : 0;
	return ST_OK;
}

static Status
add_shard(RespClient *k, uint16_t shard, Listing *all)
{
	const Slice words[] = { slice_str("KVD"), slice_str("LIMITS"), slice_str("HERE") };
	RedisValue list;
	Slice in;

	KV_TRY(resp_ask_shard_words(k, shard, words, 3, false, SHARD_MS, &in));
	KV_TRY(redis_take(&in, &list));
	for (size_t i = 0; list.kind == REDIS_ARRAY && i < list.count; i++)
		KV_TRY(add_row(all, &in));
	return ST_OK;
}

/*
 * Asks each other shard for the sizes of its limits. A shard that does not answer leaves the sizes unknown. The shard
 * map may be replaced while one is asked.
 */
static void
add_other_shards(RespClient *k, Listing *all)
{
	for (size_t i = 0;; i++) {
		const ShardInfo *shard = shard_map_shards(shards_map(), &all->shards);

		if (i >= all->shards)
			return;
		if (shard[i].id != shards_self())
			(void) !add_shard(k, shard[i].id, all);
	}
}

static Status
put_row(RespClient *k, const SizeLimit *l, const Row *row, bool measured)
{
	KV_TRY(resp_map(k, MEMBERS));
	KV_TRY(resp_text(k, "prefix"));
	KV_TRY(resp_bulk(k, size_limit_prefix(l)));
	KV_TRY(resp_text(k, "db"));
	KV_TRY(resp_int(k, size_limit_spans_databases(l) ? ALL_DATABASES : l->space - KEYSPACE_USER));
	KV_TRY(resp_text(k, "kind"));
	KV_TRY(resp_text(k, l->kind == LIMIT_CACHE ? "cache" : "quota"));
	KV_TRY(resp_text(k, "sync"));
	KV_TRY(resp_text(k, l->no_sync ? "no" : "yes"));
	KV_TRY(resp_text(k, "limit"));
	KV_TRY(resp_int(k, (int64_t) l->bytes));
	for (int i = 0; i < COUNTS; i++) {
		KV_TRY(resp_text(k, counts[i]));
		KV_TRY(i < MEASURED_COUNTS && !measured ? resp_null(k) : resp_int(k, (int64_t) row->count[i]));
	}
	return ST_OK;
}

static Status
cmd_kvd_limits(RespClient *k, const RespRequest *r)
{
	Listing all = { .shards = 1 };

	if (r->n > 3 || (r->n == 3 && !resp_is_word(r->arg[2], "here")))
		return resp_error(k, "ERR syntax error");
	op_end_read(&k->client);
	if (!replstate_may_lead())
		return resp_refuse(k, replstate_not_leader());
	if (shards_check_directory() != ST_OK)
		return resp_refuse(k, ST_STARTING);
	size_limits_await(MEASURE_MS);
	all.table = *size_limits();
	for (int i = 0; i < all.table.n; i++) {
		LimitUsage u = size_limit_usage(&all.table.limit[i]);

		all.row[i] = (Row){ { u.bytes, u.keys, u.hits, u.misses, u.evicted, u.refused }, u.measured };
	}
	if (r->n == 2 && all.table.n > 0 && resp_has_other_shards())
		add_other_shards(k, &all);
	KV_TRY(resp_array(k, (size_t) all.table.n));
	for (int i = 0; i < all.table.n; i++)
		KV_TRY(put_row(k, &all.table.limit[i], &all.row[i], all.row[i].measured == all.shards));
	return ST_OK;
}

#define AT_LEADER (RESP_ALONE | RESP_ADMIN | RESP_LEADER | RESP_NO_MULTI)

const RespCommand resp_limit_commands[] = {
	{ "kvd|limit", cmd_kvd_limit, -6, AT_LEADER | RESP_BORROWS, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_CONFIG,
	  "server", "db prefix CACHE|QUOTA bytes [NOSYNC]", "Limits the size of the keys with a prefix." },
	{ "kvd|limits", cmd_kvd_limits, -2, AT_LEADER | RESP_BORROWS, ACCESS_MONITOR, RESP_NO_KEYS, PROTO_STATS,
	  "server", "[HERE]", "Lists the size limits, with their sizes, hits and evictions." },
	{ "kvd|unlimit", cmd_kvd_unlimit, 4, AT_LEADER | RESP_BORROWS, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_CONFIG,
	  "server", "db prefix", "Removes a size limit." },
	{ 0 },
};
