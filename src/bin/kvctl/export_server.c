/*
 * export_server.c - kvctl export into a running Redis.
 *
 * Plain commands write the values, so a collection of any size needs little memory, and any version takes it. Only a
 * stream goes by RESTORE, because no commands make its groups as they are. TTLs are sent as durations, so the clock of
 * Redis does not matter.
 */
#include "export.h"
#include "port/clock.h"

#define SEND_BYTES (256u << 10)
#define COMMAND_WORDS 1024
#define RESTORE_MAX ((size_t) 512 << 20) /* Redis' default of proto-max-bulk-len */
/* Redis refuses a field's deadline from 2^46 ms on. A day is left for the way there, and for its clock. */
#define FIELD_DEADLINE_LAST ((UINT64_C(1) << 46) - 86400000)

static Status
explain(Slice error, Status st)
{
	if (slice_has_prefix(error, slice_str("NOAUTH")))
		return status_fail(st, "Redis wants a password: put it into the URL or into REDISCLI_AUTH");
	return st;
}

static Status
take_answer(Export *e, Slice key)
{
	RedisValue v;
	Status st = source_expect(&e->server, &v, NULL);

	if (st != ST_BAD_REQUEST)
		return st;
	return key.len > 0 ? name_key(key, st) : explain(v.text, st);
}

static Status
take_answers(Export *e)
{
	Reader keys = reader_of(e->unanswered.data, e->unanswered.len);

	e->bytes += e->server.out.len;
	while (reader_left(&keys) > 0)
		KV_TRY(take_answer(e, item_take_string(&keys)));
	buf_clear(&e->unanswered);
	return ST_OK;
}

/* Call it after each command. The key is empty if the command has none. */
static Status
expect_answer(Export *e, Slice key)
{
	e->has_sent |= key.len > 0;
	KV_TRY(item_put_string(&e->unanswered, key));
	return e->server.out.len >= SEND_BYTES ? take_answers(e) : ST_OK;
}

static Status
add_command(Export *e, Slice key, const Slice *word, size_t n)
{
	KV_TRY(redis_put_command(&e->server.out, word, n));
	return expect_answer(e, key);
}

/* What follows "NAME:" in INFO; empty if there is no such field. */
static Slice
field_of(Slice info, const char *name)
{
	Slice wanted = slice_str(name);

	for (size_t i = 0; i < info.len; i++)
		if (info.data[i] == '\n' && slice_has_prefix(slice_of(info.data + i + 1, info.len - i - 1), wanted))
			return slice_of(info.data + i + 1 + wanted.len, info.len - i - 1 - wanted.len);
	return slice_of(NULL, 0);
}

/* 0 if the server does not say it. */
static uint64_t
evicted_keys(Slice info)
{
	Slice rest = field_of(info, "evicted_keys:");
	uint64_t n;
	size_t len = 0;

	while (len < rest.len && rest.data[len] != '\r')
		len++;
	return integer_parse_u64(slice_of(rest.data, len), &n) ? n : 0;
}

static Status
open_server(Export *e, const char *name)
{
	RedisValue info;
	Slice version;
	Status st;

	(void) name; /* e->address has it */
	KV_TRY(source_connect(&e->server));
	KV_TRY(source_say(&e->server, "INFO"));
	st = source_expect(&e->server, &info, NULL);
	if (st != ST_OK)
		return explain(info.text, st);
	if (field_of(info.text, "kvd_version:").len > 0)
		return status_fail(ST_USAGE, "the target is a kvd: export to a file, and import that there");
	if (slice_has_prefix(field_of(info.text, "cluster_enabled:"), slice_str("1")))
		return status_fail(ST_USAGE, "the target is a node of a Redis Cluster: export to a single Redis, and "
									 "move its keys with redis-cli --cluster import");
	e->evicted = evicted_keys(info.text);
	version = field_of(info.text, "redis_version:");
	e->writer.format = version.len > 1 && version.data[0] < '7' && version.data[1] == '.' ? RDB_FOR_REDIS_5
																						  : RDB_FOR_REDIS_7;
	return ST_OK;
}

static Status
load_library(Export *e, Slice text)
{
	const Slice word[] = { slice_str("FUNCTION"), slice_str("LOAD"), slice_str("REPLACE"), text };

	return add_command(e, slice_of(NULL, 0), word, 4);
}

/* It waits for the answer: after a refusal, the keys would go into the database before. */
static Status
select_database(Export *e, int database)
{
	if (e->address.database >= 0)
		database = e->address.database;
	KV_TRY(take_answers(e));
	KV_TRY(source_say(&e->server, "SELECT %d", database));
	return take_answer(e, slice_of(NULL, 0)) == ST_OK
			   ? ST_OK
			   : status_prefix(ST_BAD_REQUEST, "database %d", database);
}

/* At least 1 ms, because 0 would mean "never" or "invalid". */
static Slice
ttl_text(uint64_t expire_ms, char room[INTEGER_TEXT_MAX])
{
	uint64_t now = clock_wall_ms();

	return slice_of(room, integer_format(expire_ms > now ? (int64_t) (expire_ms - now) : 1, room));
}

/* REQUIRES: the key was just deleted. An older server must get none of its fields, because they would stay forever. */
static Status
try_deadlines(Export *e)
{
	const Slice word[] = { slice_str("HPEXPIRE"), e->key.name,    slice_str("1"),
						   slice_str("FIELDS"),   slice_str("1"), slice_str("") };
	RedisValue v;
	Status st;

	KV_TRY(take_answers(e));
	KV_TRY(redis_put_command(&e->server.out, word, 6));
	st = source_expect(&e->server, &v, NULL);
	e->takes_deadlines = st == ST_OK;
	if (st == ST_BAD_REQUEST && slice_has_prefix(v.text, slice_str("ERR unknown command")))
		st = status_fail(st, "its fields have TTLs, which need Redis 7.4 or Valkey 9");
	return st == ST_BAD_REQUEST ? name_key(e->key.name, st) : st;
}

static Status
begin_key(Export *e)
{
	const Slice word[] = { slice_str("UNLINK"), e->key.name };

	if (e->key.type == TYPE_NONE)
		return ST_OK;
	buf_clear(&e->writer.out);
	if (e->key.type == TYPE_STREAM)
		return rdb_write_begin(&e->writer, TYPE_STREAM, e->key.count);
	KV_TRY(add_command(e, e->key.name, word, 2));
	return e->key.has_deadlines && !e->takes_deadlines ? try_deadlines(e) : ST_OK;
}

static Status
add_elements(Export *e)
{
	static const char *const commands[] = {
		[TYPE_HASH] = "HSET", [TYPE_LIST] = "RPUSH", [TYPE_SET] = "SADD", [TYPE_ZSET] = "ZADD"
	};
	Buf *out = &e->server.out;

	if (e->n_words == 0)
		return ST_OK;
	KV_TRY(buf_printf(out, "*%zu\r\n", e->n_words + 2));
	KV_TRY(redis_put_word(out, slice_str(commands[e->key.type])));
	KV_TRY(redis_put_word(out, e->key.name));
	KV_TRY(buf_append_slice(out, slice_buf(&e->words)));
	buf_clear(&e->words);
	e->n_words = 0;
	return expect_answer(e, e->key.name);
}

static Status
add_word(Export *e, Slice word)
{
	e->n_words++;
	return redis_put_word(&e->words, word);
}

static Status
set_string(Export *e, Slice value)
{
	char room[INTEGER_TEXT_MAX];
	const Slice word[] = { slice_str("SET"), e->key.name, value, slice_str("PX"),
						   ttl_text(e->key.expire_ms, room) };

	return add_command(e, e->key.name, word, e->key.expire_ms != 0 ? 5 : 3);
}

static Status
expire_field(Export *e, const Item *field)
{
	char room[INTEGER_TEXT_MAX];
	uint64_t deadline = min_u64(field->time_ms, FIELD_DEADLINE_LAST);
	const Slice word[] = { slice_str("HPEXPIRE"), e->key.name,    ttl_text(deadline, room),
						   slice_str("FIELDS"),   slice_str("1"), field->member };

	KV_TRY(add_elements(e));
	return add_command(e, e->key.name, word, 6);
}

static Status
add_item(Export *e, const Item *item)
{
	char room[ITEM_TEXT_MAX];

	if (e->key.type == TYPE_NONE)
		return set_string(e, item->member);
	if (e->key.type == TYPE_STREAM && e->writer.out.len > RESTORE_MAX)
		return name_key(e->key.name, status_fail(ST_VALUE_TOO_LARGE, "Redis restores no stream of more than "
																	 "512 MB: export to a file"));
	if (e->key.type == TYPE_STREAM)
		return rdb_write_item(&e->writer, item);
	if (item->kind == ITEM_SCORED)
		KV_TRY(add_word(e, item_score_text(item->score, room)));
	KV_TRY(add_word(e, item->member));
	if (item_is_field(item))
		KV_TRY(add_word(e, item->value));
	if (item->kind == ITEM_TIMED_FIELD)
		return expire_field(e, item);
	return e->n_words >= COMMAND_WORDS || e->words.len >= SEND_BYTES ? add_elements(e) : ST_OK;
}

static Status
restore_stream(Export *e)
{
	Slice word[] = { slice_str("RESTORE"), e->key.name, slice_str("0"), { 0 }, slice_str("REPLACE") };

	KV_TRY(rdb_write_end(&e->writer));
	word[3] = slice_buf(&e->writer.out);
	return add_command(e, e->key.name, word, 5);
}

static Status
end_key(Export *e)
{
	char room[INTEGER_TEXT_MAX];
	Slice word[] = { slice_str("PEXPIRE"), e->key.name, { 0 } };

	if (e->key.type == TYPE_NONE)
		return ST_OK;
	KV_TRY(e->key.type == TYPE_STREAM ? restore_stream(e) : add_elements(e));
	word[2] = ttl_text(e->key.expire_ms, room);
	return e->key.expire_ms != 0 ? add_command(e, e->key.name, word, 3) : ST_OK;
}

/* A full Redis with a policy of eviction answers OK, and drops other keys. */
static Status
check_evictions(Export *e)
{
	RedisValue info;
	uint64_t evicted;

	KV_TRY(source_say(&e->server, "INFO"));
	KV_TRY(source_expect(&e->server, &info, NULL));
	evicted = evicted_keys(info.text);
	if (evicted <= e->evicted)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "Redis is full, and has evicted %llu of its keys: raise its maxmemory",
					   (unsigned long long) (evicted - e->evicted));
}

static Status
close_server(Export *e, Status st)
{
	if (st == ST_OK)
		st = take_answers(e);
	if (st == ST_OK)
		st = check_evictions(e);
	source_close(&e->server);
	buf_free(&e->words);
	buf_free(&e->unanswered);
	return st;
}

const ExportTarget export_to_server = { open_server, load_library, select_database, begin_key,
										add_item,    end_key,      close_server };
