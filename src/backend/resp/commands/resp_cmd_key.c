/*
 * resp_cmd_key.c - commands on keys, whatever their value is: DEL, EXISTS, TYPE, RENAME, COPY and their like.
 *
 * Each key has one entry, which is a string or the *head* of a collection (Entry.typed). So most of these commands need
 * only that entry. RENAME, MOVE and COPY have to copy a collection, because its key is in the keys of its other
 * entries. OBJECT ENCODING tells how Redis would store the value, not how kvd does.
 */
#include "cluster/resp_databases.h"
#include "backend/string_range.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "syntax/resp_word.h"

static Status
cmd_del(RespClient *k, const RespRequest *r)
{
	Status st = resp_delete(k, r->arg + 1, r->n - 1);

	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

/* Runs EXISTS and TOUCH. A key counts as often as it is named. */
static Status
cmd_exists(RespClient *k, const RespRequest *r)
{
	int64_t count = 0;

	for (int i = 1; i < r->n; i++) {
		Entry e;
		Status st = resp_peek(k, r->arg[i], &e);

		if (st != ST_OK && st != ST_NOT_FOUND)
			return resp_refuse(k, st);
		count += st == ST_OK;
	}
	return resp_int(k, count);
}

static Status
cmd_type(RespClient *k, const RespRequest *r)
{
	Entry e;
	Status st = resp_peek(k, r->arg[1], &e);

	if (st == ST_OK && e.typed && e.value.data == NULL)
		st = resp_get_any(k, r->arg[1], &e);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return resp_refuse(k, st);
	return resp_simple(k, st == ST_OK ? type_name(e.typed ? head_type(e.value) : TYPE_NONE) : "none");
}

static Status
collection_encoding_of(RespClient *k, Slice key)
{
	EncodingLimits limits = resp_encoding_limits();
	const char *name;
	Collection *c;

	KV_TRY(resp_open(k, key, TYPE_NONE, &c));
	KV_TRY(collection_encoding(c, &limits, &name));
	return resp_text(k, name);
}

#define EMBSTR_MAX 44

/* Answers with the encoding that Redis would use. For a string, it assumes that SET has stored it. */
static Status
cmd_object_encoding(RespClient *k, const RespRequest *r)
{
	int64_t n;
	OpenString s;
	/* The beginning of the value, with up to one byte more than an "embstr" has. */
	Slice start;
	Status st = resp_open_string(k, r->arg[2], &s);

	if (st == ST_OK)
		st = op_string_read(&s, 0, EMBSTR_MAX + 1, &start);
	if (st == ST_NOT_FOUND)
		return resp_null(k);
	if (st == ST_WRONG_TYPE)
		return collection_encoding_of(k, r->arg[2]);
	if (st != ST_OK)
		return resp_refuse(k, st);
	return resp_text(k, integer_parse(start, &n) ? "int" : start.len <= EMBSTR_MAX ? "embstr" : "raw");
}

/* Runs KVD VERIFY key, which checks a collection and answers how many parts it has. */
static Status
cmd_kvd_verify(RespClient *k, const RespRequest *r)
{
	uint64_t parts;
	Collection *c;

	KV_TRY(resp_open(k, r->arg[2], TYPE_NONE, &c));
	if (!c->exists)
		return resp_null(k);
	KV_TRY(collection_verify(c, &parts));
	return resp_int(k, (int64_t) parts);
}

/* ---- one key becomes another ---------------------------------------------- */

static Status
rename_key(RespClient *k, const RespRequest *r, bool only_new)
{
	bool same = slice_eq(r->arg[1], r->arg[2]), there = false;
	Entry e;
	Status st = resp_check_key_size(r->arg[2]);

	KV_TRY(st);
	st = (only_new || same ? resp_peek : resp_get_any)(k, r->arg[1], &e);
	if (st == ST_NOT_FOUND)
		return resp_error(k, "ERR no such key");
	KV_TRY(st);
	if (only_new && !same) {
		KV_TRY(txn_exists(k->txn, resp_internal(k, r->arg[2]), &there));
		if (!there)
			KV_TRY(resp_get_any(k, r->arg[1], &e));
	}
	if (!same && !there) {
		KV_TRY(op_put_copy(k->txn, &e, resp_internal(k, r->arg[2]), CAUSE_RENAME_TO));
		KV_TRY(txn_delete(txn_with_cause(k->txn, CAUSE_RENAME_FROM), resp_internal(k, r->arg[1])));
	}
	return only_new ? resp_int(k, !same && !there) : resp_ok(k);
}

static Status
cmd_rename(RespClient *k, const RespRequest *r)
{
	return rename_key(k, r, false);
}

static Status
cmd_renamenx(RespClient *k, const RespRequest *r)
{
	return rename_key(k, r, true);
}

/*
 * Copies a key into `database`, for COPY and MOVE. An existing target is overwritten only with `replace`. Sets *done if
 * the key was copied.
 */
static Status
copy_key(RespClient *k, Cause cause, Slice from, Slice to, int database, bool replace, bool *done)
{
	bool there = false;
	Entry e;
	Status st = (replace ? resp_get_any : resp_peek)(k, from, &e);

	*done = false;
	if (st == ST_NOT_FOUND)
		return ST_OK;
	KV_TRY(st);
	KV_TRY(resp_check_key(to));
	if (!replace) {
		KV_TRY(txn_exists(k->txn, resp_internal_in(to, database), &there));
		if (there)
			return ST_OK;
		KV_TRY(resp_get_any(k, from, &e));
	}
	*done = true;
	return op_put_copy(k->txn, &e, resp_internal_in(to, database), cause);
}

/*
 * Parses the number of a database. Otherwise answers with an error, puts the result of that into *answered, and returns
 * false.
 */
static bool
take_database(RespClient *k, Slice arg, int *database, Status *answered)
{
	int64_t n;

	if (!integer_parse(arg, &n))
		*answered = resp_error(k, "ERR value is not an integer or out of range");
	else if (n < 0 || n >= RESP_DATABASES)
		*answered = resp_error(k, "ERR DB index is out of range");
	else {
		*database = (int) n;
		return true;
	}
	return false;
}

static Status
cmd_copy(RespClient *k, const RespRequest *r)
{
	int database = k->database;
	bool replace = false, done;
	Status answered;

	for (int i = 3; i < r->n; i++) {
		if (resp_is_word(r->arg[i], "replace"))
			replace = true;
		else if (!resp_is_word(r->arg[i], "db") || i + 1 == r->n)
			return resp_error(k, "ERR syntax error");
		else if (!take_database(k, r->arg[++i], &database, &answered))
			return answered;
	}
	if (database != 0 && !op_has_databases())
		return resp_error(k, "ERR Copying to another database is not allowed in cluster mode");
	if (database == k->database && slice_eq(r->arg[1], r->arg[2]))
		return resp_error(k, "ERR source and destination objects are the same");
	KV_TRY(resp_check_databases(k, r->arg[1], r->arg[2], database));
	KV_TRY(copy_key(k, CAUSE_COPY_TO, r->arg[1], r->arg[2], database, replace, &done));
	return resp_int(k, done);
}

static Status
cmd_move(RespClient *k, const RespRequest *r)
{
	int database = 0;
	bool done;
	Status answered;

	if (!op_has_databases())
		return resp_error(k, "ERR MOVE is not allowed in cluster mode");
	if (!take_database(k, r->arg[2], &database, &answered))
		return answered;
	if (database == k->database)
		return resp_error(k, "ERR source and destination objects are the same");
	KV_TRY(resp_check_databases(k, r->arg[1], r->arg[1], database));
	KV_TRY(copy_key(k, CAUSE_MOVE_TO, r->arg[1], r->arg[1], database, false, &done));
	if (done)
		KV_TRY(txn_delete(txn_with_cause(k->txn, CAUSE_MOVE_FROM), resp_internal(k, r->arg[1])));
	return resp_int(k, done);
}

const RespCommand resp_key_commands[] = {
	{ "copy", cmd_copy, -3, RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, 2, 1), PROTO_PUT, "generic",
	  "source destination [DB destination-db] [REPLACE]",
	  "Copies the value and deadline of a key to another key." },
	{ "del", cmd_del, -2, RESP_WRITE | RESP_SPANS | RESP_SIMPLE, ACCESS_KEYS, RESP_KEYS(1, -1, 1),
	  PROTO_DELETE, "generic", "key [key ...]", "Deletes keys and returns how many there were." },
	{ "exists", cmd_exists, -2, RESP_READ | RESP_INSPECTS | RESP_FAST | RESP_SPANS | RESP_SIMPLE, ACCESS_KEYS,
	  RESP_KEYS(1, -1, 1), PROTO_GET, "generic", "key [key ...]", "Returns how many of the keys exist." },
	{ "kvd|verify", cmd_kvd_verify, 3, RESP_READ | RESP_LEADER, ACCESS_KEYS, RESP_KEY(2), PROTO_GET,
	  "generic", "key", "Checks the structure of a collection, and returns the number of its parts." },
	{ "move", cmd_move, 3, RESP_ATOMIC | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "generic", "key db",
	  "Moves a key to another database." },
	{ "object", cmd_object_encoding, -2, RESP_READ | RESP_PARENT, ACCESS_KEYS, RESP_NO_KEYS, PROTO_GET,
	  "generic", "ENCODING key", "Tells how Redis would store a value." },
	{ "object|encoding", cmd_object_encoding, 3, RESP_READ | RESP_INSPECTS, ACCESS_KEYS, RESP_KEY(2),
	  PROTO_GET, "generic", "key", "Tells how Redis would store a value." },
	{ "rename", cmd_rename, 3, RESP_MOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, 2, 1), PROTO_PUT,
	  "generic", "key newkey", "Renames a key; a key with the new name is replaced." },
	{ "renamenx", cmd_renamenx, 3, RESP_MOVES | RESP_ATOMIC | RESP_FAST, ACCESS_KEYS, RESP_KEYS(1, 2, 1),
	  PROTO_PUT, "generic", "key newkey", "Renames a key unless there is one with the new name." },
	{ "touch", cmd_exists, -2, RESP_READ | RESP_LEADER | RESP_FAST | RESP_SPANS, ACCESS_KEYS,
	  RESP_KEYS(1, -1, 1), PROTO_GET, "generic", "key [key ...]", "Returns how many of the keys exist." },
	{ "type", cmd_type, 2, RESP_READ | RESP_INSPECTS | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET,
	  "generic", "key", "Returns the type of a key." },
	{ "unlink", cmd_del, -2, RESP_WRITE | RESP_SPANS | RESP_SIMPLE, ACCESS_KEYS, RESP_KEYS(1, -1, 1),
	  PROTO_DELETE, "generic", "key [key ...]", "Deletes keys and returns how many there were." },
	{ 0 },
};
