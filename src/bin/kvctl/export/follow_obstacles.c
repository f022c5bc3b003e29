/*
 * follow_obstacles.c - kvctl export --follow: finds what would stop a copy, before anything in Redis is deleted.
 *
 * With --replace, the first copy deletes Redis' data. If Redis then refused a command, the user would have neither the
 * old data nor the new. So a *rehearsal* queues each kind of command that the copy needs, in a MULTI that never runs.
 * This file also finds function libraries whose names clash.
 */
#include "activity/commands_clients.h"
#include "follow.h"

/* ---- commands and databases */

typedef struct Rehearsal {
	/* This must be the first member, because the target's functions cast a pointer to it. */
	Export export;
	/* A connection to Redis, inside a MULTI that is never executed. */
	Source redis;
	uint32_t tried;
} Rehearsal;

enum { TRY_UNLINK = TYPE_LAST + 1, TRY_PEXPIRE, TRY_HPEXPIRE };

/*
 * Queues one kind of command, once, to see whether Redis refuses it. Redis checks the name, the number of words and the
 * permissions when it queues a command.
 */
static Status
try_command(Rehearsal *r, int which)
{
	static const struct {
		const char *name;
		size_t words;
	} commands[] = { [TYPE_NONE] = { "SET", 3 },       [TYPE_HASH] = { "HSET", 4 },
					 [TYPE_LIST] = { "RPUSH", 3 },     [TYPE_SET] = { "SADD", 3 },
					 [TYPE_ZSET] = { "ZADD", 4 },      [TYPE_STREAM] = { "RESTORE", 4 },
					 [TYPE_JSON] = { "JSON.SET", 4 },  [TRY_UNLINK] = { "UNLINK", 2 },
					 [TRY_PEXPIRE] = { "PEXPIRE", 3 }, [TRY_HPEXPIRE] = { "HPEXPIRE", 6 } };
	const Slice one = slice_str("1"), key = r->export.key.name;
	const Slice word[] = { slice_str(commands[which].name), key, one, one, one, one };
	RedisValue v;
	Status st;

	if ((r->tried >> which & 1) != 0)
		return ST_OK;
	r->tried |= 1U << which;
	KV_TRY(redis_put_command(&r->redis.out, word, commands[which].words));
	st = server_expect(&r->redis, &v, NULL);
	if (st == ST_BAD_REQUEST && which == TRY_HPEXPIRE)
		st = server_explain_deadlines(v.text);
	/* A Redis that is full or busy refuses the deletion, too. */
	return st == ST_BUSY ? ST_OK : st == ST_BAD_REQUEST ? name_key(key, st) : st;
}

static Status
try_key(Export *e)
{
	Rehearsal *r = (Rehearsal *) (void *) e;

	if (deadline_is_deferred((int64_t) e->key.expire_ms))
		return status_fail(ST_BAD_REQUEST,
						   "an import --follow has not finished, so kvd's keys do not expire, and it may "
						   "lack writes of Redis. Import again, or run kvctl import --finish");
	KV_TRY(try_command(r, (int) e->key.type));
	KV_TRY(try_command(r, TRY_UNLINK));
	if (e->key.expire_ms != 0 && e->key.type != TYPE_NONE && e->key.type != TYPE_STREAM)
		KV_TRY(try_command(r, TRY_PEXPIRE));
	return e->key.has_deadlines ? try_command(r, TRY_HPEXPIRE) : ST_OK;
}

static Status
try_database(Export *e, int database)
{
	return target_try_database(e->follow, database);
}

/* Connects to Redis and sends MULTI. The transaction never runs, because the caller closes the connection instead. */
static Status
begin_rehearsal(Source *redis)
{
	RedisValue v;

	KV_TRY(server_connect(redis));
	KV_TRY(source_say(redis, "MULTI"));
	return server_expect(redis, &v, NULL);
}

static Status
rehearse(Rehearsal *r)
{
	KV_TRY(begin_rehearsal(&r->redis));
	return export_keys(&r->export);
}

Status
obstacles_of_keys(Follow *f)
{
	static const ExportTarget target = { .database = try_database, .begin_key = try_key };
	Rehearsal r = { .export = follow_second_export(f, &target, "checked"),
					.redis = { .address = &f->export->address, .conn = CONN_NONE } };
	/* kvd-redis-server has all commands, and would count the queued ones as writes. */
	Status st = f->export->target_is_kvd ? ST_OK : rehearse(&r);

	source_close(&r.redis);
	return st;
}

static Status
try_flush(Follow *f, Source *redis, bool *may_flush)
{
	RedisValue v;
	Status st;

	KV_TRY(begin_rehearsal(redis));
	KV_TRY(source_say(redis, "FLUSHDB ASYNC"));
	st = server_expect(redis, &v, NULL);
	*may_flush = st != ST_BAD_REQUEST;
	/* kvd-redis-server has counted the queued FLUSHDB as a write, which must not look like one of another client. */
	if (st == ST_OK && f->export->target_is_kvd && f->writes_before != UNCOUNTED)
		f->writes_before++;
	/* A Redis that is full or busy has checked the name and the permissions before. */
	return st == ST_BAD_REQUEST || st == ST_BUSY ? ST_OK : st;
}

Status
obstacles_of_flush(Follow *f, bool *may_flush)
{
	Source redis = { .address = &f->export->address, .conn = CONN_NONE };
	Status st = try_flush(f, &redis, may_flush);

	source_close(&redis);
	return st;
}

/* ---- functions */

/* Consumes one map of an answer in RESP2. *value gets the encoded member `name`, or is empty if there is none. */
static Status
take_map(Slice *in, const char *name, Slice *value)
{
	RedisValue map, key;
	Slice whole;

	*value = slice_of(NULL, 0);
	KV_TRY(redis_take(in, &map));
	for (size_t i = 0; i + 1 < map.count; i += 2) {
		KV_TRY(redis_take(in, &key));
		KV_TRY(redis_take_whole(in, &whole));
		if (slice_eq(key.text, slice_str(name)))
			*value = whole;
	}
	return ST_OK;
}

static Status
take_text(Slice *in, const char *name, Slice *text)
{
	RedisValue v;

	KV_TRY(take_map(in, name, text));
	if (redis_take(text, &v) != ST_OK)
		return status_fail(ST_PROTOCOL, "Redis' answer to FUNCTION LIST has no %s", name);
	*text = v.text;
	return ST_OK;
}

static bool
kvd_has_function(const Follow *f, Slice name)
{
	for (size_t i = 0; i < f->libraries->count; i++) {
		const kv_answer *functions = member_answer(&f->libraries->elements[i], "functions");

		for (size_t k = 0; k < functions->count; k++)
			if (slice_eq(member_text(&functions->elements[k], "name"), name))
				return true;
	}
	return false;
}

static bool
is_loaded(const Follow *f, Slice name)
{
	for (size_t start = 0, end = 0; end < f->loaded.len; end++) {
		if (f->loaded.data[end] != ' ')
			continue;
		if (slice_eq(slice_of(f->loaded.data + start, end - start), name))
			return true;
		start = end + 1;
	}
	return false;
}

/*
 * Compares one element of Redis' FUNCTION LIST with kvd's libraries. Sets *clashes if kvd uses its name or that of one
 * of its functions, and *is_same if kvd has a library with the same code.
 */
static Status
find_clash(const Follow *f, Slice library, Slice name, bool *clashes, bool *is_same)
{
	Slice code, functions, function;
	RedisValue list;

	KV_TRY(take_text(&(Slice){ library.data, library.len }, "library_code", &code));
	KV_TRY(take_map(&library, "functions", &functions));
	*clashes = *is_same = false;
	for (size_t i = 0; i < f->libraries->count; i++) {
		*clashes |= slice_eq(member_text(&f->libraries->elements[i], "library_name"), name);
		*is_same |= slice_eq(member_text(&f->libraries->elements[i], "library_code"), code);
	}
	KV_TRY(redis_take(&functions, &list));
	for (size_t i = 0; i < list.count; i++) {
		KV_TRY(take_text(&functions, "name", &function));
		*clashes |= kvd_has_function(f, function);
	}
	return ST_OK;
}

Status
obstacles_of_libraries(Follow *f, bool replaces, uint64_t *doomed)
{
	RedisValue list;
	Slice rest;

	*doomed = 0;
	if (f->libraries == NULL || f->libraries->count == 0)
		return ST_OK;
	KV_TRY(source_say(&f->asked, "FUNCTION LIST WITHCODE"));
	KV_TRY(server_expect(&f->asked, &list, &rest));
	for (size_t i = 0; i < list.count; i++) {
		const Slice library = rest;
		bool clashes, is_same;
		Slice name;

		KV_TRY(take_text(&rest, "library_name", &name));
		KV_TRY(find_clash(f, library, name, &clashes, &is_same));
		if (!clashes || is_same || is_loaded(f, name))
			continue;
		if (!replaces)
			return status_fail(ST_BAD_REQUEST,
							   "Redis has its own library %.*s, and kvd uses its name or that of one of its "
							   "functions: remove it there with FUNCTION DELETE",
							   (int) min_u64(name.len, UINT8_MAX), (const char *) name.data);
		KV_TRY(buf_append_slice(&f->loaded, name));
		KV_TRY(buf_append(&f->loaded, " ", 1));
		++*doomed;
	}
	return ST_OK;
}
