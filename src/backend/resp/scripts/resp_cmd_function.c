/*
 * resp_cmd_function.c - FCALL and FUNCTION: named Lua functions, which clients load in libraries.
 *
 * The texts of libraries are stored as system keys, so they are replicated and survive a failover. One further key, the
 * *catalog*, has a row for each function, so that FCALL finds its library without compiling all of them.
 *
 * A function runs with its caller's permissions. So only administrators change libraries: any other user could replace
 * a function that a user with more permissions calls.
 */
#include <strings.h>

#include "common/key_table.h"
#include "rdb/rdb.h"
#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "syntax/resp_match.h"
#include "resp_script.h"
#include "cluster/resp_shards.h"
#include "syntax/resp_word.h"

#define PATTERN_MAX 1024

/* Finds a function in the catalog's rows, ignoring the case of its name. */
static bool
find_function(Slice rows, Slice name, CatalogRow *row)
{
	while (catalog_next(&rows, row))
		if (row->function.name.len == name.len &&
			strncasecmp((const char *) row->function.name.data, (const char *) name.data, name.len) == 0)
			return true;
	return false;
}

static bool
find_library(Slice rows, Slice name, CatalogRow *row)
{
	while (catalog_next(&rows, row))
		if (slice_eq(row->library, name))
			return true;
	return false;
}

/* Takes the rows of the first library off *rows, into *own. Returns their number, which is 0 at the end. */
static size_t
next_library(Slice *rows, Slice *name, Slice *own)
{
	CatalogRow row;
	size_t n = 0;

	*own = *rows;
	for (Slice rest = *rows; catalog_next(&rest, &row) && (n == 0 || slice_eq(row.library, *name)); n++) {
		*name = row.library;
		*rows = rest;
	}
	own->len -= rows->len;
	return n;
}

/* The copy of the catalog and the buffers that a command of FUNCTION keeps while it uses the transaction. */
typedef struct Work {
	Buf rows, text, payload;
	/* The catalog row that is being filled in for the library that is being loaded. */
	CatalogRow next;
} Work;
typedef Status (*WithCatalog)(RespClient *k, const RespRequest *r, Work *w);
static Status call_function(RespClient *k, const RespRequest *r, Work *w);

/* Calls `run` with a copy of the catalog. `run` either answers, or fails before it has written or answered anything. */
static Status
with_catalog(RespClient *k, const RespRequest *r, WithCatalog run)
{
	Work w = { 0 };
	Slice rows = { 0 };
	/* FCALL needs no catalog here, because it keeps its own copy. */
	Status st = run != call_function ? catalog_get(k, &rows) : ST_OK;

	if (st == ST_OK)
		st = buf_set(&w.rows, rows);
	if (st == ST_OK)
		st = run(k, r, &w);
	buf_free(&w.rows);
	buf_free(&w.text);
	buf_free(&w.payload);
	return st == ST_BAD_REQUEST || st == ST_BUSY || st == ST_NO_SPACE ? resp_script_refuse(k, st) : st;
}

/* ---- FCALL */

typedef struct Called {
	/* The function's name as the catalog spells it. It must come first, as the key of common/key_table.h. */
	Slice name;
	CatalogRow row;
} Called;

/* The catalog as this process has last seen it, and the rows in it that were called. */
static struct {
	Buf rows;
	KeyTable called;
} known = { .called.entry_size = sizeof(Called) };

void
resp_function_end(void)
{
	buf_free(&known.rows);
	key_table_free(&known.called);
}

/* Finds the catalog row of a function, which is valid until the next call. Returns NOT_FOUND if there is none. */
static Status
find_called(RespClient *k, Slice name, CatalogRow *row)
{
	Called *called;
	Slice rows;

	KV_TRY(catalog_get(k, &rows));
	if (!slice_eq(rows, slice_buf(&known.rows))) {
		resp_function_end();
		KV_TRY(buf_set(&known.rows, rows));
	}
	called = key_table_find(&known.called, name);
	if (called != NULL) {
		*row = called->row;
		return ST_OK;
	}
	if (!find_function(slice_buf(&known.rows), name, row))
		return ST_NOT_FOUND;
	called = key_table_entry(&known.called, row->function.name);
	if (called == NULL)
		return ST_OUT_OF_MEMORY;
	called->row = *row;
	return ST_OK;
}

static Status
call_function(RespClient *k, const RespRequest *r, Work *w)
{
	ScriptCall call = { 0 };
	CatalogRow row;
	unsigned unused;
	Status st;

	KV_TRY(permissions_command(ACCESS_SCRIPT, r->command->name));
	KV_TRY(resp_script_allowed());
	st = find_called(k, r->arg[1], &row);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? resp_error(k, "ERR Function not found") : st;
	st = resp_script_arguments(r, &call);
	KV_TRY(st == ST_NOT_INTEGER ? status_fail(ST_BAD_REQUEST, "Bad number of keys provided") : st);
	call.digest = row.digest;
	call.function = row.function.name;
	if (!resp_script_is_compiled(&row.digest, true, &unused)) {
		KV_TRY(library_get(k, row.library, &w->text));
		KV_TRY(resp_script_load(k, &row.digest, slice_buf(&w->text), NULL, NULL));
	}
	return resp_script_run(k, &call, row.function.flags | SCRIPT_HAS_FLAGS,
						   (r->command->flags & RESP_READ) != 0);
}

/* ---- changes */

static Status
may_change(const RespRequest *r)
{
	return permissions_command(ACCESS_ADMIN, r->command->name);
}

static void
remove_library(Buf *rows, Slice name)
{
	Slice rest = slice_buf(rows), library, own;

	while (next_library(&rest, &library, &own) > 0) {
		if (!slice_eq(library, name))
			continue;
		memmove(rows->data + (own.data - rows->data), rest.data, rest.len);
		rows->len -= own.len;
		return;
	}
}

/* A ScriptVisit that adds a function to the catalog in Work.rows. */
static Status
add_function(void *arg, const ScriptFunction *f)
{
	Work *w = arg;
	CatalogRow other;

	if (find_function(slice_buf(&w->rows), f->name, &other))
		return status_fail(ST_BAD_REQUEST, "Function %.*s already exists", RESP_SHOWN(f->name));
	w->next.function = *f;
	return catalog_append(&w->rows, &w->next);
}

/*
 * Add a library to w->rows; w->next has its name afterwards. With several shards the same text may come again, from a
 * client of Redis Cluster or after a failure.
 */
static Status
add_library(RespClient *k, Work *w, Slice text, bool replace)
{
	CatalogRow old;
	Slice code;

	KV_TRY(script_library_line(text, &w->next.library, &code));
	w->next.digest = script_digest(text);
	if (!replace && find_library(slice_buf(&w->rows), w->next.library, &old) &&
		!(resp_has_other_shards() && memcmp(&old.digest, &w->next.digest, sizeof old.digest) == 0))
		return status_fail(ST_BAD_REQUEST, "Library '%.*s' already exists", RESP_SHOWN(w->next.library));
	remove_library(&w->rows, w->next.library);
	return resp_script_load(k, &w->next.digest, text, add_function, w);
}

static Status
save_catalog(RespClient *k, const RespRequest *r, const Work *w)
{
	KV_TRY(catalog_put(k, slice_buf(&w->rows)));
	return resp_script_share(k, r);
}

static Status
load_library(RespClient *k, const RespRequest *r, Work *w)
{
	Slice text = r->arg[r->n - 1];

	KV_TRY(may_change(r));
	KV_TRY(resp_script_allowed());
	for (int i = 2; i < r->n - 1; i++)
		if (!resp_is_word(r->arg[i], "replace"))
			return resp_error(k, "ERR Unknown option given: %.*s", RESP_SHOWN(r->arg[i]));
	KV_TRY(script_store_is_open());
	KV_TRY(add_library(k, w, text, r->n > 3));
	KV_TRY(library_put(k, w->next.library, text));
	KV_TRY(save_catalog(k, r, w));
	return resp_bulk(k, w->next.library);
}

/*
 * Carries out FUNCTION DELETE. With several shards, a library may be left on only some of them, so its absence is no
 * error there.
 */
static Status
delete_library(RespClient *k, const RespRequest *r, Work *w)
{
	CatalogRow row;

	KV_TRY(may_change(r));
	if (find_library(slice_buf(&w->rows), r->arg[2], &row))
		KV_TRY(library_delete(k, r->arg[2]));
	else if (!resp_has_other_shards())
		return resp_error(k, "ERR Library not found");
	remove_library(&w->rows, r->arg[2]);
	KV_TRY(save_catalog(k, r, w));
	return resp_ok(k);
}

static Status
delete_all(RespClient *k, Slice rows)
{
	Slice name, own;

	while (next_library(&rows, &name, &own) > 0)
		KV_TRY(library_delete(k, name));
	return ST_OK;
}

/* Carries out FUNCTION FLUSH. Tools send it to clean up, so every user may while there is nothing to delete. */
static Status
flush_libraries(RespClient *k, const RespRequest *r, Work *w)
{
	if (r->n > 3)
		return resp_wrong_subcommand(r, "FUNCTION");
	if (r->n == 3 && !resp_is_word(r->arg[2], "sync") && !resp_is_word(r->arg[2], "async"))
		return resp_error(k, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
	if (w->rows.len == 0 && may_change(r) != ST_OK)
		return resp_ok(k);
	KV_TRY(may_change(r));
	KV_TRY(delete_all(k, slice_buf(&w->rows)));
	buf_clear(&w->rows);
	KV_TRY(save_catalog(k, r, w));
	return resp_ok(k);
}

/* ---- DUMP, RESTORE */

static Status
dump_libraries(RespClient *k, const RespRequest *r, Work *w)
{
	Slice rows = slice_buf(&w->rows), name, own;

	KV_TRY(permissions_command(ACCESS_SCRIPT, r->command->name));
	while (next_library(&rows, &name, &own) > 0 && w->payload.len <= TXN_ANSWERS_MAX) {
		KV_TRY(library_get(k, name, &w->text));
		KV_TRY(buf_append(&w->payload, &(uint8_t){ RDB_FUNCTION }, 1));
		KV_TRY(rdb_put_string(&w->payload, slice_buf(&w->text)));
	}
	KV_TRY(rdb_seal_payload(&w->payload));
	return resp_bulk(k, slice_buf(&w->payload));
}

/* Reads the next library of a payload of FUNCTION DUMP into w->text. */
static Status
read_library(RdbReader *reader, Work *w)
{
	uint8_t kind = 0;

	if (rdb_read_byte(reader, &kind) != ST_OK || kind != RDB_FUNCTION)
		return status_fail(ST_BAD_REQUEST, "given type is not a function");
	if (rdb_read_string(reader, &w->text) != ST_OK)
		return status_prefix(ST_BAD_REQUEST, "Failed loading library payload");
	return ST_OK;
}

/* The first pass adds the libraries of a payload to w->rows, and so finds all mistakes. The second stores the texts. */
typedef enum Pass { PASS_ADD, PASS_REPLACE, PASS_STORE } Pass;

static Status
pass_over(RespClient *k, Slice body, Work *w, Pass pass)
{
	RdbReader reader = { .bytes = body, .string_max = SCRIPT_TEXT_MAX };
	Status st = ST_OK;
	Slice name, code;

	while (st == ST_OK && reader.bytes.len > 0 && (st = read_library(&reader, w)) == ST_OK) {
		Slice text = slice_buf(&w->text);

		if (pass != PASS_STORE)
			st = add_library(k, w, text, pass == PASS_REPLACE);
		else if ((st = script_library_line(text, &name, &code)) == ST_OK)
			st = library_put(k, name, text);
	}
	rdb_reader_free(&reader);
	return st;
}

static Status
restore_libraries(RespClient *k, const RespRequest *r, Work *w)
{
	Slice policy = r->n > 3 ? r->arg[3] : slice_str("append"), body, old;
	bool flush = resp_is_word(policy, "flush"), replace = resp_is_word(policy, "replace");

	KV_TRY(may_change(r));
	KV_TRY(resp_script_allowed());
	if (r->n > 4)
		return resp_wrong_subcommand(r, "FUNCTION");
	if (!flush && !replace && !resp_is_word(policy, "append"))
		return resp_error(k,
						  "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
	if (rdb_open_payload(r->arg[2], &body) != ST_OK)
		return resp_error(k, "ERR DUMP payload version or checksum are wrong");
	KV_TRY(script_store_is_open());
	if (flush)
		buf_clear(&w->rows);
	KV_TRY(pass_over(k, body, w, replace ? PASS_REPLACE : PASS_ADD));
	if (flush) {
		KV_TRY(catalog_get(k, &old));
		KV_TRY(buf_set(&w->payload, old));
		KV_TRY(delete_all(k, slice_buf(&w->payload)));
	}
	KV_TRY(pass_over(k, body, w, PASS_STORE));
	KV_TRY(save_catalog(k, r, w));
	return resp_ok(k);
}

/* ---- LIST, STATS */

static Status
put_function(RespClient *k, const ScriptFunction *f)
{
	KV_TRY(resp_map(k, 3));
	KV_TRY(resp_text(k, "name"));
	KV_TRY(resp_bulk(k, f->name));
	KV_TRY(resp_text(k, "description"));
	KV_TRY(f->description.data != NULL ? resp_bulk(k, f->description) : resp_null(k));
	KV_TRY(resp_text(k, "flags"));
	KV_TRY(resp_set(k, (size_t) __builtin_popcount(f->flags % SCRIPT_HAS_FLAGS)));
	for (unsigned flag = 1; flag < SCRIPT_HAS_FLAGS; flag *= 2)
		if ((f->flags & flag) != 0)
			KV_TRY(resp_simple(k, script_flag_name(flag)));
	return ST_OK;
}

/* Appends one library for FUNCTION LIST. `text` is scratch space for its code, or NULL if the code is not wanted. */
static Status
put_library(RespClient *k, Slice name, Slice rows, size_t functions, Buf *text)
{
	CatalogRow row;

	KV_TRY(resp_map(k, text != NULL ? 4 : 3));
	KV_TRY(resp_text(k, "library_name"));
	KV_TRY(resp_bulk(k, name));
	KV_TRY(resp_text(k, "engine"));
	KV_TRY(resp_text(k, "LUA"));
	KV_TRY(resp_text(k, "functions"));
	KV_TRY(resp_array(k, functions));
	while (catalog_next(&rows, &row))
		KV_TRY(put_function(k, &row.function));
	if (text == NULL)
		return ST_OK;
	KV_TRY(library_get(k, name, text));
	KV_TRY(resp_text(k, "library_code"));
	return resp_bulk(k, slice_buf(text));
}

static bool
is_listed(const Slice *pattern, Slice name)
{
	return pattern == NULL || resp_match(*pattern, name);
}

static Status
list_libraries(RespClient *k, const RespRequest *r, Work *w)
{
	const Slice *pattern = NULL;
	bool with_code = false;
	Slice rows, name, own;
	size_t n = 0;

	KV_TRY(permissions_command(ACCESS_SCRIPT, r->command->name));
	for (int i = 2; i < r->n; i++) {
		if (!with_code && resp_is_word(r->arg[i], "withcode"))
			with_code = true;
		else if (pattern != NULL || !resp_is_word(r->arg[i], "libraryname"))
			return resp_error(k, "ERR Unknown argument %.*s", RESP_SHOWN(r->arg[i]));
		else if (++i == r->n)
			return resp_error(k, "ERR library name argument was not given");
		else
			pattern = &r->arg[i];
	}
	if (pattern != NULL && pattern->len > PATTERN_MAX)
		return resp_error(k, "ERR a pattern for libraries has at most %d bytes", PATTERN_MAX);
	for (rows = slice_buf(&w->rows); next_library(&rows, &name, &own) > 0;)
		n += is_listed(pattern, name);
	KV_TRY(resp_array(k, n));
	for (rows = slice_buf(&w->rows); (n = next_library(&rows, &name, &own)) > 0;)
		if (is_listed(pattern, name))
			KV_TRY(put_library(k, name, own, n, with_code ? &w->text : NULL));
	return ST_OK;
}

/* Appends the function that has run longest. Several may run at a time, but Redis' answer has room for only one. */
static Status
put_running(RespClient *k)
{
	RunningFunction f;

	if (!resp_roster_find_function(&f))
		return resp_null(k);
	KV_TRY(resp_map(k, 3));
	KV_TRY(resp_text(k, "name"));
	KV_TRY(resp_bulk(k, slice_of(f.bytes + f.len[0], f.len[1])));
	KV_TRY(resp_text(k, "command"));
	KV_TRY(resp_array(k, (size_t) f.words));
	for (int i = 0, at = 0; i < f.words; at += f.len[i++])
		KV_TRY(resp_bulk(k, slice_of(f.bytes + at, f.len[i])));
	KV_TRY(resp_text(k, "duration_ms"));
	return resp_int(k, (int64_t) ((clock_mono_ns() - f.began_ns) / MS_NS));
}

static Status
put_stats(RespClient *k, const RespRequest *r, Work *w)
{
	Slice rows = slice_buf(&w->rows), name, own;
	size_t libraries = 0, functions = 0;

	KV_TRY(permissions_command(ACCESS_SCRIPT, r->command->name));
	for (size_t n; (n = next_library(&rows, &name, &own)) > 0; libraries++)
		functions += n;
	KV_TRY(resp_map(k, 2));
	KV_TRY(resp_text(k, "running_script"));
	KV_TRY(put_running(k));
	KV_TRY(resp_text(k, "engines"));
	KV_TRY(resp_map(k, 1));
	KV_TRY(resp_text(k, "LUA"));
	KV_TRY(resp_map(k, 2));
	KV_TRY(resp_text(k, "libraries_count"));
	KV_TRY(resp_int(k, (int64_t) libraries));
	KV_TRY(resp_text(k, "functions_count"));
	return resp_int(k, (int64_t) functions);
}

/* ---- the commands */

static const struct {
	const char *name;
	WithCatalog run;
} bodies[] = {
	{ "fcall", call_function },
	{ "fcall_ro", call_function },
	{ "function|delete", delete_library },
	{ "function|dump", dump_libraries },
	{ "function|flush", flush_libraries },
	{ "function|list", list_libraries },
	{ "function|load", load_library },
	{ "function|restore", restore_libraries },
	{ "function|stats", put_stats },
};

static Status
run_body(RespClient *k, const RespRequest *r)
{
	size_t i = 0;

	while (i + 1 < sizeof bodies / sizeof *bodies && !resp_command_is(r->command, bodies[i].name))
		i++;
	return with_catalog(k, r, bodies[i].run);
}

static Status
cmd_function(RespClient *k, const RespRequest *r)
{
	return resp_atomic_everywhere(k, r, run_body);
}

static Status
cmd_function_kill(RespClient *k, const RespRequest *r)
{
	return resp_script_kill(k, r, RUNS_FUNCTION);
}

#define SHARED (RESP_WRITE | RESP_ALL_SHARDS)

/* clang-format off */
const RespCommand resp_function_commands[] = {
	{ "fcall", cmd_function, -3, SHARED, ACCESS_SCRIPT, RESP_SCRIPT_KEYS, PROTO_PUT, "scripting",
	  "function numkeys [key ...] [arg ...]", "Runs a function of a library atomically." },
	{ "fcall_ro", cmd_function, -3, RESP_READ | RESP_LEADER, ACCESS_SCRIPT, RESP_SCRIPT_KEYS, PROTO_GET, "scripting",
	  "function numkeys [key ...] [arg ...]", "Runs a function that does not write." },
	{ "function", resp_cmd_nothing_to_do, -2, RESP_ALONE | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "scripting", "", "Commands about libraries of functions." },
	{ "function|delete", cmd_function, 3, SHARED, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_PING, "scripting",
	  "library-name", "Deletes a library." },
	{ "function|dump", cmd_function, 2, RESP_READ, ACCESS_SCRIPT, RESP_NO_KEYS, PROTO_PING, "scripting", "",
	  "Returns all libraries, as FUNCTION RESTORE takes them." },
	{ "function|flush", cmd_function, -2, SHARED, ACCESS_OWN, RESP_NO_KEYS, PROTO_PING, "scripting",
	  "[ASYNC|SYNC]", "Deletes all libraries." },
	{ "function|kill", cmd_function_kill, 2, RESP_ALONE | RESP_LEADER | RESP_ASKS_SHARDS, ACCESS_SCRIPT,
	  RESP_NO_KEYS, PROTO_PING, "scripting", "", "Ends slow functions, of which nothing is written." },
	{ "function|list", cmd_function, -2, RESP_READ, ACCESS_SCRIPT, RESP_NO_KEYS, PROTO_PING, "scripting",
	  "[LIBRARYNAME pattern] [WITHCODE]", "Describes the libraries and their functions." },
	{ "function|load", cmd_function, -3, SHARED, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_PING, "scripting",
	  "[REPLACE] function-code", "Stores a library of functions." },
	{ "function|restore", cmd_function, -3, SHARED, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_PING, "scripting",
	  "serialized-libraries [FLUSH|APPEND|REPLACE]", "Stores the libraries of FUNCTION DUMP." },
	{ "function|stats", cmd_function, 2, RESP_READ, ACCESS_SCRIPT, RESP_NO_KEYS, PROTO_PING, "scripting", "",
	  "Counts the libraries and functions, and names the one that runs." },
	{ 0 },
};
/* clang-format on */
