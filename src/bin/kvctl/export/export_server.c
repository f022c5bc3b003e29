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

/* It takes them all, and fails with the first refusal: Redis has run the commands after that one, too. */
static Status
take_answers(Export *e)
{
	Reader commands = reader_of(e->unanswered.data, e->unanswered.len);
	char refusal[STATUS_DETAIL_MAX] = "";

	e->bytes += e->server.out.len;
	e->out_of_step = true;
	while (reader_left(&commands) > 0) {
		bool is_part = read_u8(&commands) != 0;
		Slice key = item_take_string(&commands);
		Status st = take_answer(e, key);

		if (st == ST_OK)
			continue;
		if (st != ST_BAD_REQUEST)
			return refusal[0] != '\0' ? status_prefix(st, "%s", refusal) : st;
		if (refusal[0] == '\0')
			(void) snprintf(refusal, sizeof refusal, "%s", status_detail());
		if (is_part && key_table_entry(&e->incomplete, key) == NULL)
			return ST_OUT_OF_MEMORY;
	}
	e->out_of_step = false;
	buf_clear(&e->unanswered);
	return refusal[0] == '\0' ? ST_OK : status_fail(ST_BAD_REQUEST, "%s", refusal);
}

/* Call it after each command. The key is empty if the command has none. */
static Status
note_command(Export *e, Slice key)
{
	e->has_sent |= key.len > 0;
	KV_TRY(buf_append(&e->unanswered, &(uint8_t){ e->unfinished.len > 0 }, 1));
	return item_put_string(&e->unanswered, key);
}

/* The same, and it sends the commands once they are many. */
static Status
expect_answer(Export *e, Slice key)
{
	KV_TRY(note_command(e, key));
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
	e->incomplete.entry_size = sizeof(Slice);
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
	e->for_valkey = field_of(info.text, "valkey_version:").len > 0;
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
	if (database == e->selected) /* a user of database 0 may lack SELECT */
		return ST_OK;
	e->selected = database;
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
	KV_TRY(buf_set(&e->unfinished, e->key.name));
	KV_TRY(add_command(e, e->key.name, word, 2));
	return e->key.has_deadlines && !e->takes_deadlines ? try_deadlines(e) : ST_OK;
}

static Status
expire_key(Export *e)
{
	char room[INTEGER_TEXT_MAX];
	const Slice word[] = { slice_str("PEXPIRE"), e->key.name, ttl_text(e->key.expire_ms, room) };

	return add_command(e, e->key.name, word, 3);
}

/* The TTL is sent together with each part, so that a key that a killed export leaves behind still expires. */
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
	if (e->key.expire_ms == 0)
		return expect_answer(e, e->key.name);
	KV_TRY(note_command(e, e->key.name));
	return expire_key(e);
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
	char room[INTEGER_TEXT_MAX];
	Slice ttl = e->key.expire_ms != 0 ? ttl_text(e->key.expire_ms, room) : slice_str("0");
	Slice word[] = { slice_str("RESTORE"), e->key.name, ttl, { 0 }, slice_str("REPLACE") };

	KV_TRY(rdb_write_end(&e->writer));
	word[3] = slice_buf(&e->writer.out);
	return add_command(e, e->key.name, word, 5);
}

static Status
end_key(Export *e)
{
	if (e->key.type == TYPE_STREAM)
		return restore_stream(e);
	KV_TRY(add_elements(e));
	buf_clear(&e->unfinished);
	return ST_OK;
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

static void
remove_key(Export *e, Slice key)
{
	const Slice word[] = { slice_str("UNLINK"), key };

	if (!e->out_of_step && add_command(e, key, word, 2) == ST_OK && take_answers(e) == ST_OK)
		return;
	(void) !name_key(
		key, status_fail(ST_CLOSED, "Redis may have only a part of it: delete it there, or export again"));
	ctl_warn(e->ctl, status_detail());
}

/* After a failure, no half of a collection may stay. It returns that failure with its text. */
static Status
remove_incomplete(Export *e, Status failure)
{
	char why[STATUS_DETAIL_MAX];
	Slice unfinished = slice_buf(&e->unfinished);

	(void) snprintf(why, sizeof why, "%s", status_detail());
	buf_clear(&e->unfinished);
	if (!e->out_of_step)
		(void) !take_answers(e); /* the first failure is the one to report */
	if (unfinished.len > 0 && key_table_find(&e->incomplete, unfinished) == NULL)
		remove_key(e, unfinished);
	for (size_t i = 0; i < e->incomplete.n; i++)
		remove_key(e, *(const Slice *) key_table_at(&e->incomplete, i));
	return status_fail(failure, "%s", why);
}

static Status
close_server(Export *e, Status st)
{
	if (st == ST_OK)
		st = take_answers(e);
	if (st == ST_OK)
		st = check_evictions(e);
	else if (e->has_sent)
		st = remove_incomplete(e, st);
	source_close(&e->server);
	key_table_free(&e->incomplete);
	buf_free(&e->unfinished);
	buf_free(&e->words);
	buf_free(&e->unanswered);
	return st;
}

const ExportTarget export_to_server = { open_server, load_library, select_database, begin_key,
										add_item,    end_key,      close_server };
