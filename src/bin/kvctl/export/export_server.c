/*
 * export_server.c - kvctl export into a running Redis.
 *
 * An export is the way back from kvd to Redis. Values are written by pipelined ordinary commands, such as SET and HSET.
 * So a large collection goes in parts and needs little memory, and does not depend on Redis' binary format. Only a
 * stream is sent whole, by RESTORE, because no commands recreate its consumer groups exactly. TTLs are sent as
 * durations, so the clock of Redis does not matter.
 */
#include <stdlib.h>

#include "common/kv_assert.h"
#include "export.h"
#include "port/clock.h"

#define SEND_BYTES (256u << 10)
/*
 * The bytes of commands that are buffered inside a transaction. Redis only queues them, so a late refusal does no harm,
 * and each send costs a round trip.
 */
#define QUEUE_BYTES (4u << 20)
#define COMMAND_WORDS 1024
/* The largest payload of a RESTORE, which is Redis' default for proto-max-bulk-len. */
#define RESTORE_MAX ((size_t) 512 << 20)
/*
 * The latest deadline that is exported for a field. Redis refuses one from 2^46 ms on, and a day is left for delays and
 * for the difference between the clocks.
 */
#define FIELD_DEADLINE_LAST ((UINT64_C(1) << 46) - 86400000)

#define TOO_MANY_CLIENTS "ERR max number of clients"
#define NEEDS_JSON "kvd has JSON documents, which need Redis 8 or a module for JSON"
/* The smallest value that Redis allows for client-query-buffer-limit. */
#define CLIENT_LIMIT_MIN (1u << 20)

/* Errors of Redis that pass by themselves, or that have a cure. */
static const struct {
	const char *start;
	bool is_temporary;
	const char *cure;
} errors[] = {
	{ "OOM ", true, "raise Redis' maxmemory" },
	{ "LOADING ", true, NULL },
	{ "BUSY ", true, NULL },
	{ "MISCONF ", true, NULL },
	{ "NOREPLICAS ", true, NULL },
	{ "READONLY ", true, NULL }, /* after a failover, the address may lead to the new master */
	{ TOO_MANY_CLIENTS, true, NULL },
	{ "ERR Protocol error: invalid bulk length", false, "raise Redis' proto-max-bulk-len" },
	{ "ERR unknown command 'JSON.SET'", false, NEEDS_JSON },
	{ "ERR unknown command `JSON.SET`", false, NEEDS_JSON },
};

static Status
add_cure(Status st, const char *cure)
{
	char why[STATUS_DETAIL_MAX];
	int len = snprintf(why, sizeof why, "%s", status_detail());

	return status_fail(st, "%.*s; %s", len - (len > 0 && why[len - 1] == '.'), why, cure);
}

static Status
check_answer(const Source *s, const RedisValue *v)
{
	Status st = source_check_answer(s, v);

	if (st != ST_BAD_REQUEST)
		return st;
	if (slice_has_prefix(v->text, slice_str("NOAUTH")))
		return status_fail(st, "Redis wants a password: put it into the URL or into REDISCLI_AUTH");
	for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
		if (!slice_has_prefix(v->text, slice_str(errors[i].start)))
			continue;
		st = errors[i].is_temporary ? ST_BUSY : st;
		return errors[i].cure != NULL ? add_cure(st, errors[i].cure) : st;
	}
	return st;
}

Status
server_expect(Source *s, RedisValue *v, Slice *elements)
{
	KV_TRY(source_answer(s, v, elements));
	return check_answer(s, v);
}

/* Redis says that it has too many clients in place of its first answer, which may be that to AUTH. */
static Status
check_connected(Status st)
{
	return st == ST_BAD_REQUEST && strstr(status_detail(), TOO_MANY_CLIENTS) != NULL ? ST_BUSY : st;
}

Status
server_connect(Source *s)
{
	return check_connected(source_connect(s));
}

static bool
is_refusal(Status st)
{
	return st == ST_BAD_REQUEST || st == ST_BUSY;
}

static Status
take_answer(Export *e, Slice key)
{
	RedisValue v;
	Status st = server_expect(&e->server, &v, NULL);

	return is_refusal(st) && key.len > 0 ? name_key(key, st) : st;
}

/*
 * Adds advice to the message of a connection that was lost after much data. Redis closes a connection without an error
 * if the client's command or transaction takes too much memory.
 */
static Status
explain_loss(const Export *e, Status st, size_t sent)
{
	uint64_t held = e->in_transaction ? e->bytes - e->bytes_before_transaction : sent;

	/* Half of the limit is the threshold, because Redis needs more memory for a command than its bytes. */
	if (st != ST_CLOSED || held < CLIENT_LIMIT_MIN / 2)
		return st;
	return add_cure(st, "if that repeats, raise Redis' client-query-buffer-limit and maxmemory-clients");
}

/* All answers are read before the first refusal is returned, because Redis has run the later commands too. */
Status
server_settle(Export *e)
{
	Reader commands = reader_of(e->unanswered.data, e->unanswered.len);
	char refusal[STATUS_DETAIL_MAX] = "";
	const size_t sent = e->server.out.len;
	Status refused = ST_OK;

	if (e->before_sending != NULL && e->writes > e->sent_writes)
		KV_TRY(e->before_sending(e));
	e->sent_writes = e->writes;
	e->bytes += sent;
	e->out_of_step = true;
	while (reader_left(&commands) > 0) {
		bool is_part = read_u8(&commands) != 0;
		Slice key = item_take_string(&commands);
		Status st = take_answer(e, key);

		if (st == ST_OK)
			continue;
		if (!is_refusal(st))
			return refused != ST_OK ? status_prefix(st, "%s", refusal) : explain_loss(e, st, sent);
		if (refused == ST_OK) {
			refused = st;
			(void) snprintf(refusal, sizeof refusal, "%s", status_detail());
		}
		if (is_part && key_table_entry(&e->incomplete, key) == NULL)
			return ST_OUT_OF_MEMORY;
	}
	e->out_of_step = false;
	buf_clear(&e->unanswered);
	return refused == ST_OK ? ST_OK : status_fail(refused, "%s", refusal);
}

/*
 * Records the key of a command in the open transaction, if there is one. Redis now answers only QUEUED or refuses, and
 * the real answer is a part of the answer to EXEC.
 */
static Status
record_queued_key(Export *e, Slice key)
{
	e->n_queued += e->in_transaction;
	return e->in_transaction ? item_put_string(&e->queued, key) : ST_OK;
}

/* Records that an answer is due. Call it after adding each command. `key` is empty if the command has none. */
static Status
record_answer_due(Export *e, Slice key)
{
	KV_TRY(record_queued_key(e, key));
	KV_TRY(buf_append(&e->unanswered, &(uint8_t){ e->unfinished.len > 0 }, 1));
	return item_put_string(&e->unanswered, key);
}

static Status
record_write(Export *e, Slice key)
{
	e->has_sent |= key.len > 0;
	e->writes++;
	return record_answer_due(e, key);
}

/* Records that the answer to a write is due, and sends the buffered commands once they are large enough. */
static Status
expect_answer(Export *e, Slice key)
{
	KV_TRY(record_write(e, key));
	return e->server.out.len >= (e->in_transaction ? QUEUE_BYTES : SEND_BYTES) ? server_settle(e) : ST_OK;
}

Status
server_write(Export *e, Slice key, const Slice *word, size_t n)
{
	KV_TRY(redis_put_command(&e->server.out, word, n));
	return expect_answer(e, key);
}

static bool
info_has_config_file(Slice info)
{
	/* Only the presence of the field counts, because its value may be empty. */
	return info_text(info, "config_file:").data != NULL;
}

static bool
has_short_sizes(const Export *e, Slice info)
{
	Slice version = info_text(info, e->for_valkey ? "valkey_version:" : "redis_version:");
	char text[32] = "", *end;
	unsigned long major;

	if (version.len > 0)
		memcpy(text, version.data, min_u64(version.len, sizeof text - 1));
	major = strtoul(text, &end, 10);
	return rdb_server_has_short_sizes(e->for_valkey, major, *end == '.' ? strtoul(end + 1, NULL, 10) : 0);
}

static Status
open_server(Export *e, const char *name)
{
	RedisValue info;
	Slice version;

	/* The name is already in e->address. */
	(void) name;
	e->incomplete.entry_size = sizeof(Slice);
	KV_TRY(check_connected(sentinel_greet(e->ctl, &e->server, &info)));
	KV_TRY(check_answer(&e->server, &info));
	e->target_is_kvd = info_text(info.text, "kvd_version:").len > 0;
	/* Only kvd-redis-server has this field. It is a single node, so --follow sees all of its writes. */
	if (e->target_is_kvd && (e->follow == NULL || !info_has_config_file(info.text)))
		return status_fail(ST_USAGE, "the target is a kvd: export to a file, and import that there");
	if (slice_has_prefix(info_text(info.text, "cluster_enabled:"), slice_str("1")))
		return status_fail(ST_USAGE, "the target is a node of a Redis Cluster: export to a single Redis, and "
									 "move its keys with redis-cli --cluster import");
	/*
	 * A replica is refused even if it accepts writes. It would drop them at its next full copy, and its counters
	 * include the writes of its master.
	 */
	if (e->follow != NULL && slice_eq(info_text(info.text, "role:"), slice_str("slave")))
		return status_fail(ST_BAD_REQUEST, "Redis at %s is a replica: name its master, or a sentinel",
						   e->address.shown);
	e->for_valkey = info_text(info.text, "valkey_version:").len > 0;
	e->evicted = info_number(info.text, "evicted_keys:");
	e->writer.has_short_sizes = has_short_sizes(e, info.text);
	version = info_text(info.text, "redis_version:");
	e->writer.format = version.len > 1 && version.data[0] < '7' && version.data[1] == '.' ? RDB_FOR_REDIS_5
																						  : RDB_FOR_REDIS_7;
	return ST_OK;
}

static Status
load_library(Export *e, Slice text)
{
	const Slice word[] = { slice_str("FUNCTION"), slice_str("LOAD"), slice_str("REPLACE"), text };

	return server_write(e, slice_of(NULL, 0), word, 4);
}

/*
 * Selects a database in Redis, and waits for the answer, because after a refusal the keys would go into the previous
 * database. A transaction cannot wait, so there it REQUIRES that Redis has the database.
 */
static Status
select_database(Export *e, int database)
{
	Status st;

	if (e->address.database >= 0)
		database = e->address.database;
	/* Send no needless SELECT, because a user of database 0 may lack the permission for it. */
	if (database == e->selected)
		return ST_OK;
	if (!e->in_transaction)
		KV_TRY(server_settle(e));
	e->selected = database;
	KV_TRY(source_say(&e->server, "SELECT %d", database));
	if (e->in_transaction)
		return record_answer_due(e, slice_of(NULL, 0));
	st = take_answer(e, slice_of(NULL, 0));
	return st == ST_OK ? ST_OK : status_prefix(st, "database %d", database);
}

/*
 * Formats the milliseconds that are left until expire_ms. The result is at least 1, because 0 means "never" or is
 * invalid.
 */
static Slice
ttl_text(uint64_t expire_ms, char room[INTEGER_TEXT_MAX])
{
	uint64_t now = clock_wall_ms();

	return slice_of(room, integer_format(expire_ms > now ? (int64_t) (expire_ms - now) : 1, room));
}

Status
server_explain_deadlines(Slice error)
{
	if (!slice_has_prefix(error, slice_str("ERR unknown command")))
		return ST_BAD_REQUEST;
	return status_fail(ST_BAD_REQUEST,
					   "its fields have TTLs, which need Redis 7.4 or Valkey 9: upgrade Redis, or "
					   "remove them in kvd with HPERSIST");
}

/*
 * Tests with HPEXPIRE whether Redis has TTLs of fields. An older server must get no field of the hash, because the
 * fields would stay forever. REQUIRES that the key was just deleted.
 */
static Status
try_deadlines(Export *e)
{
	const Slice word[] = { slice_str("HPEXPIRE"), e->key.name,    slice_str("1"),
						   slice_str("FIELDS"),   slice_str("1"), slice_str("") };
	RedisValue v;
	Status st;

	KV_TRY(server_settle(e));
	KV_TRY(redis_put_command(&e->server.out, word, 6));
	KV_TRY(record_queued_key(e, e->key.name));
	st = server_expect(&e->server, &v, NULL);
	e->takes_deadlines = st == ST_OK;
	e->sent_writes = ++e->writes;
	return st == ST_BAD_REQUEST ? name_key(e->key.name, server_explain_deadlines(v.text)) : st;
}

/*
 * Tests whether Redis has JSON.SET, before the key is deleted there. Without arguments, the command fails in any case.
 * A transaction needs no test, because an unknown command makes Redis refuse all of it.
 */
static Status
try_documents(Export *e)
{
	RedisValue v;
	Status st;

	if (e->takes_documents || e->in_transaction || e->target_is_kvd)
		return ST_OK;
	KV_TRY(server_settle(e));
	KV_TRY(source_say(&e->server, "JSON.SET"));
	st = server_expect(&e->server, &v, NULL);
	e->takes_documents = st == ST_BAD_REQUEST && !slice_has_prefix(v.text, slice_str("ERR unknown command"));
	return e->takes_documents || st == ST_OK ? ST_OK : name_key(e->key.name, st);
}

static Status
begin_key(Export *e)
{
	const Slice word[] = { slice_str("UNLINK"), e->key.name };

	if (e->key.type == TYPE_JSON)
		KV_TRY(try_documents(e));
	if (e->key.type == TYPE_NONE)
		return ST_OK;
	buf_clear(&e->writer.out);
	if (e->key.type == TYPE_STREAM)
		return rdb_write_begin(&e->writer, TYPE_STREAM, e->key.count);
	KV_TRY(buf_set(&e->unfinished, e->key.name));
	KV_TRY(server_write(e, e->key.name, word, 2));
	return e->key.has_deadlines && !e->takes_deadlines ? try_deadlines(e) : ST_OK;
}

static Status
expire_key(Export *e)
{
	char room[INTEGER_TEXT_MAX];
	const Slice word[] = { slice_str("PEXPIRE"), e->key.name, ttl_text(e->key.expire_ms, room) };

	return server_write(e, e->key.name, word, 3);
}

/*
 * Adds the command for the elements in Export.words. The TTL follows each such part, so that a key still expires if the
 * export is killed halfway.
 */
static Status
add_elements(Export *e)
{
	static const char *const commands[] = { [TYPE_HASH] = "HSET",
											[TYPE_LIST] = "RPUSH",
											[TYPE_SET] = "SADD",
											[TYPE_ZSET] = "ZADD",
											[TYPE_JSON] = "JSON.SET" };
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
	KV_TRY(record_write(e, e->key.name));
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

	return server_write(e, e->key.name, word, e->key.expire_ms != 0 ? 5 : 3);
}

static Status
expire_field(Export *e, const Item *field)
{
	char room[INTEGER_TEXT_MAX];
	uint64_t deadline = min_u64(field->time_ms, FIELD_DEADLINE_LAST);
	const Slice word[] = { slice_str("HPEXPIRE"), e->key.name,    ttl_text(deadline, room),
						   slice_str("FIELDS"),   slice_str("1"), field->member };

	KV_TRY(add_elements(e));
	return server_write(e, e->key.name, word, 6);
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
	if (e->key.type == TYPE_JSON)
		KV_TRY(add_word(e, slice_str(".")));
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
	return server_write(e, e->key.name, word, 5);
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

/* Fails if Redis has evicted keys during the export. A full Redis with an eviction policy reports no error itself. */
static Status
check_evictions(Export *e)
{
	RedisValue info;
	uint64_t evicted;

	KV_TRY(source_say(&e->server, "INFO"));
	KV_TRY(source_expect(&e->server, &info, NULL));
	evicted = info_number(info.text, "evicted_keys:");
	if (evicted <= e->evicted)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "Redis is full, and has evicted %llu of its keys: raise its maxmemory",
					   (unsigned long long) (evicted - e->evicted));
}

static void
remove_key(Export *e, Slice key)
{
	const Slice word[] = { slice_str("UNLINK"), key };

	if (!e->out_of_step && server_write(e, key, word, 2) == ST_OK && server_settle(e) == ST_OK)
		return;
	(void) !name_key(
		key, status_fail(ST_CLOSED, "Redis may have only a part of it: delete it there, or export again"));
	ctl_warn(e->ctl, status_detail());
}

/* Deletes the collections of which Redis has only a part after a failure. Returns `failure` with its original text. */
static Status
remove_incomplete(Export *e, Status failure)
{
	char why[STATUS_DETAIL_MAX];
	Slice unfinished = slice_buf(&e->unfinished);

	(void) snprintf(why, sizeof why, "%s", status_detail());
	buf_clear(&e->unfinished);
	if (!e->out_of_step)
		/* A failure here is ignored, because the first failure is the one to report. */
		(void) !server_settle(e);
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
		st = server_settle(e);
	if (st == ST_OK)
		st = sentinel_check_master(e->ctl, &e->address, true);
	if (st == ST_OK)
		st = check_evictions(e);
	else if (e->has_sent)
		st = remove_incomplete(e, st);
	server_forget(e);
	return st;
}

void
server_forget(Export *e)
{
	source_close(&e->server);
	key_table_free(&e->incomplete);
	buf_free(&e->unfinished);
	buf_free(&e->words);
	buf_free(&e->unanswered);
	buf_free(&e->queued);
	e->n_words = e->n_queued = e->writes = e->sent_writes = 0;
	e->selected = 0;
	e->in_transaction = e->out_of_step = e->takes_deadlines = e->takes_documents = false;
}

Status
server_begin(Export *e, int database, Slice watched)
{
	const Slice word[] = { slice_str("WATCH"), watched };

	KV_TRY(select_database(e, database));
	KV_TRY(redis_put_command(&e->server.out, word, 2));
	KV_TRY(record_answer_due(e, watched));
	KV_TRY(source_say(&e->server, "MULTI"));
	KV_TRY(record_answer_due(e, slice_of(NULL, 0)));
	/* After a refusal of MULTI, Redis would run the next commands at once. */
	KV_TRY(server_settle(e));
	e->in_transaction = true;
	e->bytes_before_transaction = e->bytes;
	return ST_OK;
}

/*
 * Sends EXEC, and reads only the first line of the answer. source_answer() would parse a long array again after each
 * piece that arrives.
 */
static Status
take_head_of_exec(Source *s, RedisValue *v)
{
	Slice rest;
	Status st;

	KV_TRY(source_say(s, "EXEC"));
	KV_TRY(source_send(s));
	while (rest = source_unread(s), (st = redis_take(&rest, v)) == ST_NOT_FOUND)
		KV_TRY(source_await(s));
	if (st != ST_OK || v->kind != REDIS_ARRAY)
		return server_expect(s, v, NULL);
	s->at = s->in.len - rest.len;
	return ST_OK;
}

Status
server_commit(Export *e, bool *partly)
{
	Reader keys = reader_of(e->queued.data, e->queued.len);
	RedisValue v = { 0 };
	Status st = take_head_of_exec(&e->server, &v);

	KV_DEBUG_ASSERT(e->unanswered.len == 0);
	*partly = e->in_transaction = false;
	/* Redis had accepted each command, so its state has just changed, unless it denies EXEC. */
	if (st == ST_BAD_REQUEST && slice_has_prefix(v.text, slice_str("EXECABORT ")) &&
		!slice_has_prefix(v.text, slice_str("EXECABORT Transaction discarded because of: NOPERM")))
		return ST_BUSY;
	KV_TRY(st);
	if (v.kind == REDIS_NULL)
		return status_fail(ST_BUSY, "somebody has changed the key " EXPORT_MARKER " in Redis");
	if (v.kind != REDIS_ARRAY || v.count != e->n_queued)
		return status_fail(ST_PROTOCOL, "Redis' answer to EXEC does not fit the transaction");
	for (; e->n_queued > 0; e->n_queued--) {
		st = take_answer(e, item_take_string(&keys));
		*partly = is_refusal(st);
		KV_TRY(st);
	}
	buf_free(&e->queued);
	return ST_OK;
}

const ExportTarget export_to_server = { open_server, load_library, select_database, begin_key,
										add_item,    end_key,      close_server };
