/*
 * resp_cmd_survey.c - KVD USAGE and KVD HOTTEST, which rank the keys of all shards. A backend on a leader.
 *
 * The leader that gets such a command sends it to each other shard with the word HERE, and merges the answers into its
 * own. A shard that does not answer fails the command, because a ranking without it would mislead.
 */
#include "backend/hot_keys.h"
#include "backend/shards.h"
#include "backend/usage.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_shards.h"
#include "common/integer.h"
#include "common/redis_wire.h"
#include "ipc/scaled_bound.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "resp_cmd_activity.h"
#include "resp_commands.h"
#include "syntax/resp_word.h"

#define ROWS_MAX 1000
/* The time for the walks of all shards together. It ends well before the deadline of a forwarded request. */
#define WALKS_MS (RESP_DEADLINE_MS - 5000)
#define ANSWER_MS 3000
/* The most fields of a row, and words of a request to another shard. */
#define FIELDS_MAX 5
#define WORDS_MAX 7

typedef Status (*TakeRow)(void *arg, const RedisValue field[FIELDS_MAX]);

/* Calls `take` with the values of each map in another shard's answer. */
static Status
take_rows(Slice answer, TakeRow take, void *arg)
{
	RedisValue list, map, name, field[FIELDS_MAX] = { 0 };

	KV_TRY(redis_take(&answer, &list));
	if (list.kind != REDIS_ARRAY)
		return status_fail(ST_BAD_REQUEST, "%.*s", (int) list.text.len, (const char *) list.text.data);
	for (size_t row = 0; row < list.count; row++) {
		KV_TRY(redis_take(&answer, &map));
		if (map.count > (size_t) 2 * FIELDS_MAX)
			return status_fail(ST_PROTOCOL, "its answer has unknown fields");
		for (size_t i = 0; i < map.count / 2; i++) {
			KV_TRY(redis_take(&answer, &name));
			KV_TRY(redis_take(&answer, &field[i]));
		}
		KV_TRY(take(arg, field));
	}
	return ST_OK;
}

/* Sends the request with HERE and the time that is left to each other shard. The map may change meanwhile. */
static Status
ask_other_shards(RespClient *k, const RespRequest *r, uint64_t until_ns, TakeRow take, void *arg)
{
	char digits[INTEGER_TEXT_MAX];
	Slice word[WORDS_MAX];
	size_t shards = 1;

	memcpy(word, r->arg, (size_t) r->n * sizeof *word);
	word[r->n] = slice_str("HERE");
	for (size_t i = 0; resp_has_other_shards(); i++) {
		const ShardInfo *shard = shard_map_shards(shards_map(), &shards);
		uint64_t now_ns = clock_mono_ns(), left_ms = until_ns > now_ns ? (until_ns - now_ns) / MS_NS : 0;
		Slice answer;
		Status st;

		if (i >= shards)
			break;
		if (shard[i].id == shards_self())
			continue;
		word[r->n + 1] = slice_of(digits, integer_format_u64(left_ms, digits));
		st = resp_ask_shard_words(k, shard[i].id, word, r->n + 2, false, (int) left_ms + ANSWER_MS, &answer);
		if (st == ST_OK)
			st = take_rows(answer, take, arg);
		if (st != ST_OK)
			return status_prefix(st, "another shard");
	}
	return ST_OK;
}

/*
 * Reads the count, which is the last of the command's `words`, and what may follow it. *here_ms is the time that
 * another shard has given, or -1 for a client's request.
 */
static Status
take_count(const RespRequest *r, int words, int64_t most, int64_t *count, int64_t *here_ms)
{
	*count = 0;
	*here_ms = -1;
	if (r->n != words && (r->n != words + 2 || !resp_is_word(r->arg[words], "here") ||
						  !integer_parse(r->arg[words + 1], here_ms) || *here_ms < 0 || *here_ms > WALKS_MS))
		return status_fail(ST_BAD_REQUEST, "syntax error");
	if (!integer_parse(r->arg[words - 1], count) || *count < 1 || *count > most)
		return status_fail(ST_BAD_REQUEST, "the number of rows must be from 1 to %d", (int) most);
	return ST_OK;
}

/* ---- KVD USAGE db prefix count */

typedef struct Survey {
	Usage usage;
	/* A walk has run out of time. */
	bool is_partial;
	Buf name;
} Survey;

enum { KIND, DATABASE, NAME, KEYS, BYTES };

/* A TakeRow for a row of put_usage_row(). */
static Status
take_usage_row(void *arg, const RedisValue field[FIELDS_MAX])
{
	Survey *s = arg;
	const uint8_t database = (uint8_t) field[DATABASE].integer;
	uint64_t keys = (uint64_t) field[KEYS].integer, bytes = (uint64_t) field[BYTES].integer;
	bool is_key = resp_is_word(field[KIND].text, "key");

	if (!is_key && !resp_is_word(field[KIND].text, "prefix")) {
		s->is_partial |= resp_is_word(field[KIND].text, "part");
		s->usage.total_keys += keys;
		s->usage.total_bytes += bytes;
		return ST_OK;
	}
	KV_TRY(buf_set(&s->name, slice_of(&database, 1)));
	KV_TRY(buf_append_slice(&s->name, field[NAME].text));
	return usage_add(is_key ? &s->usage.keys : &s->usage.groups, slice_buf(&s->name), keys, bytes);
}

static Status
put_usage_row(RespClient *k, const char *kind, int database, Slice name, const UsageRow *row)
{
	KV_TRY(resp_map(k, FIELDS_MAX));
	KV_TRY(resp_text(k, "kind"));
	KV_TRY(resp_text(k, kind));
	KV_TRY(resp_text(k, "db"));
	KV_TRY(database >= 0 ? resp_int(k, database) : resp_null(k));
	KV_TRY(resp_text(k, "name"));
	KV_TRY(resp_bulk(k, name));
	KV_TRY(resp_named_int(k, "keys", row->keys));
	return resp_named_int(k, "bytes", row->bytes);
}

static Status
put_largest(RespClient *k, const char *kind, UsageTable *t, size_t n)
{
	usage_sort(t);
	for (size_t i = 0; i < n; i++) {
		const UsageRow *row = key_table_at(&t->rows, i);

		KV_TRY(put_usage_row(k, kind, row->name.data[0], slice_after(row->name, 1), row));
	}
	return ST_OK;
}

static Status
put_survey(RespClient *k, Survey *s, int database, Slice prefix, size_t most_groups, size_t most_keys)
{
	Usage *u = &s->usage;
	size_t groups = min_u64(u->groups.rows.n, most_groups), keys = min_u64(u->keys.rows.n, most_keys);

	KV_TRY(resp_array(k, 1 + groups + keys));
	KV_TRY(put_usage_row(k, s->is_partial ? "part" : "total", database, prefix,
						 &(UsageRow){ .keys = u->total_keys, .bytes = u->total_bytes }));
	KV_TRY(put_largest(k, "prefix", &u->groups, groups));
	return put_largest(k, "key", &u->keys, keys);
}

/* Walks one database, or all of them if `database` is negative. */
static Status
walk_here(RespClient *k, int database, Slice prefix, uint64_t until_ns, Survey *s)
{
	const ReadOptions options = { .freshness = READ_LOCAL, .timeout_ms = RESP_DEADLINE_MS };
	Status st = op_begin_read(&k->client, &options);

	for (int d = 0; d < RESP_DATABASES && st == ST_OK && !s->is_partial; d++) {
		if (d == database || (database < 0 && (d == 0 || op_has_databases())))
			st = usage_walk(&k->client, d, prefix, until_ns, &s->usage);
		s->is_partial = st == ST_TIMEOUT;
	}
	op_end_read(&k->client);
	return s->is_partial ? ST_OK : st;
}

static Status
cmd_kvd_usage(RespClient *k, const RespRequest *r)
{
	int64_t database = -1, count, here_ms;
	Slice prefix = r->arg[3];
	uint64_t until_ns;
	Survey s;
	Status st;

	if (!resp_is_word(r->arg[2], "all") &&
		(!integer_parse(r->arg[2], &database) || database < 0 || database >= RESP_DATABASES))
		return resp_error(k, "ERR the database must be ALL, or a number from 0 to %d", RESP_DATABASES - 1);
	if (take_count(r, 5, ROWS_MAX, &count, &here_ms) != ST_OK)
		return resp_refuse(k, ST_BAD_REQUEST);
	s = (Survey){ .usage = usage_begin((size_t) count) };
	until_ns = clock_mono_ns() + scaled_bound((uint64_t) (here_ms >= 0 ? here_ms : WALKS_MS)) * MS_NS;
	op_end_read(&k->client);
	st = walk_here(k, (int) database, prefix, until_ns, &s);
	if (st == ST_OK && here_ms < 0)
		st = ask_other_shards(k, r, until_ns, take_usage_row, &s);
	/* A group may be among the largest only in the sum of all shards, so each of them tells more than are shown. */
	if (st == ST_OK)
		st = put_survey(k, &s, (int) database, prefix, here_ms >= 0 ? ROWS_MAX : (size_t) count,
						(size_t) count);
	else
		st = resp_refuse(k, st);
	usage_free(&s.usage);
	buf_free(&s.name);
	return st;
}

/* ---- KVD HOTTEST count */

/* A TakeRow for a row of resp_put_hot_keys(). */
static Status
take_hot_key(void *found, const RedisValue field[FIELDS_MAX])
{
	HotKey hot = { .database = (int) field[1].integer,
				   .reads = (uint64_t) field[2].integer,
				   .writes = (uint64_t) field[3].integer,
				   .len = min_u64(field[0].text.len, HOT_KEY_BYTES) };

	if (hot.len > 0)
		memcpy(hot.key, field[0].text.data, hot.len);
	return buf_append(&((HotKeyArray *) found)->buf, &hot, sizeof hot);
}

static Status
cmd_kvd_hottest(RespClient *k, const RespRequest *r)
{
	HotKeyArray found = { 0 };
	int64_t count = 0, here_ms;
	Status st = take_count(r, 3, HOT_KEYS_MAX, &count, &here_ms);

	op_end_read(&k->client);
	if (st == ST_OK)
		st = hot_keys_list((size_t) count, &found);
	if (st == ST_OK && here_ms < 0)
		st = ask_other_shards(k, r, 0, take_hot_key, &found);
	hot_keys_keep_hottest(&found, (size_t) count);
	st = st == ST_OK ? resp_put_hot_keys(k, &found) : resp_refuse(k, st);
	buf_free(&found.buf);
	return st;
}

#define AT_LEADER (RESP_ALONE | RESP_ADMIN | RESP_LEADER | RESP_NO_MULTI | RESP_BORROWS)

const RespCommand resp_survey_commands[] = {
	{ "kvd|hottest", cmd_kvd_hottest, -3, AT_LEADER, ACCESS_OWN, RESP_NO_KEYS, PROTO_PING, "server", "count",
	  "Lists the keys that the leaders of all shards have read and written most in the last minute." },
	{ "kvd|usage", cmd_kvd_usage, -5, AT_LEADER, ACCESS_OWN, RESP_NO_KEYS, PROTO_ESTIMATE, "server",
	  "db prefix count", "Lists the prefixes and the keys that take the most space, in all shards." },
	{ 0 },
};
