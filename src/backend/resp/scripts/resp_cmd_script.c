/*
 * resp_cmd_script.c - EVAL, EVALSHA and SCRIPT.
 *
 * A script runs in one transaction at the leader. EVALSHA names it by the SHA-1 of its text (its *digest*), and may
 * reach another process or a later leader. So EVAL and SCRIPT LOAD store the text as a replicated key, which each
 * process compiles when it needs it.
 *
 * Lua needs a permission of its own, and may be switched off. So that libraries' locks and counters work for every
 * user, their well-known scripts are *built in*: they are recognized, and run as C code (resp_builtin.h).
 */
#include "cluster/resp_kind.h"
#include "resp_answer.h"
#include "resp_builtin.h"
#include "resp_script.h"
#include "resp_script_room.h"
#include "cluster/resp_shards.h"
#include "syntax/resp_word.h"

static Status cmd_eval(RespClient *k, const RespRequest *r);
static Status cmd_script_debug(RespClient *k, const RespRequest *r);
static Status cmd_script_load(RespClient *k, const RespRequest *r);

static bool
names_digest(const RespRequest *r)
{
	return strncmp(r->command->name, "evalsha", 7) == 0;
}

void
resp_script_prepare(RespRequest *r)
{
	const Builtin *b;

	if (r->command->run == cmd_script_load)
		(void) resp_builtin_spelled(r->arg[2]);
	if (r->command->run != cmd_eval)
		return;
	if (!names_digest(r))
		(void) resp_builtin_spelled(r->arg[1]);
	else if ((b = resp_builtin_of_digest(r->arg[1])) != NULL && (r->command->flags & RESP_READ) == 0)
		r->arg[1] = resp_builtin_digits(b);
}

/* redis-cli --ldb ignores the refusal of SCRIPT DEBUG. In MULTI that command would run only after the script. */
bool
resp_script_admit(RespClient *k, RespRequest *r)
{
	if (r->command->run == cmd_script_debug)
		k->wants_debugger = !resp_is_word(r->arg[2], "no");
	if (r->command->run == cmd_eval && k->wants_debugger)
		return false;
	resp_script_prepare(r);
	return true;
}

static const Builtin *
builtin_of(const ScriptDigest *d)
{
	char digits[SCRIPT_DIGITS + 1];

	script_digest_text(d, digits);
	return resp_builtin_of_digest(slice_str(digits));
}

/*
 * Stores a script's text if that is allowed and possible. The script also runs when it is not: EVALSHA then asks for
 * the text again.
 */
static Status
store_if_possible(RespClient *k, const ScriptDigest *d, Slice text, bool for_good)
{
	Status st;

	if (resp_script_allowed() != ST_OK || script_store_is_open() != ST_OK || text.len > SCRIPT_TEXT_MAX)
		return ST_OK;
	st = script_store_put(k, d, text, for_good);
	return st == ST_BAD_REQUEST ? txn_failure(k->txn) : st;
}

/* ---- EVAL */

/* Answers NOSCRIPT, after which clients send the text. */
static Status
no_script(RespClient *k)
{
	return resp_error(k, "NOSCRIPT No matching script. Please use EVAL.");
}

/*
 * Stores a script's text. A plain client may then use EVALSHA for any key, so a new text also goes to the other shards.
 */
static Status
store_everywhere(RespClient *k, const ScriptDigest *d, Slice text)
{
	bool was_there = true, is_there = false;

	if (resp_has_other_shards() && resp_is_for_plain(k))
		KV_TRY(script_store_has(k, d, &was_there));
	KV_TRY(store_if_possible(k, d, text, false));
	if (!was_there)
		KV_TRY(script_store_has(k, d, &is_there));
	return is_there ? resp_for_other_shards(k, "KEEP", &text, 1) : ST_OK;
}

static Status
cmd_kvd_keep(RespClient *k, const RespRequest *r)
{
	ScriptDigest d = script_digest(r->arg[2]);

	KV_TRY(permissions_command(ACCESS_SCRIPT, r->command->name));
	KV_TRY(store_if_possible(k, &d, r->arg[2], false));
	return resp_ok(k);
}

static Status
run_text(RespClient *k, ScriptCall *call, Slice text, bool read_only)
{
	const Builtin *b = read_only ? NULL : builtin_of(&call->digest);
	Status st = resp_script_allowed();
	unsigned flags = 0;

	if (b != NULL && (st != ST_OK || resp_builtin_fits(b, call))) {
		KV_TRY(store_if_possible(k, &call->digest, text, false));
		return resp_builtin_run(k, b, call);
	}
	if (st == ST_OK)
		st = resp_script_compile(k, &call->digest, text, &flags);
	if (st != ST_OK)
		return resp_script_refuse(k, st);
	KV_TRY(store_everywhere(k, &call->digest, text));
	return resp_script_run(k, call, flags, read_only);
}

static Status
run_stored(RespClient *k, ScriptCall *call, bool read_only)
{
	unsigned flags = 0;
	bool ready = resp_script_allowed() == ST_OK && resp_script_is_compiled(&call->digest, false, &flags);
	Buf text = { 0 };
	Status st = script_store_use(k, &call->digest, ready ? NULL : &text);

	if (st == ST_NOT_FOUND)
		return no_script(k);
	if (st == ST_OK && !ready)
		/* Check whether the text is a built-in script, because another node may have stored it. */
		(void) resp_builtin_spelled(slice_buf(&text));
	if (st == ST_OK)
		st = ready ? resp_script_run(k, call, flags, read_only)
				   : run_text(k, call, slice_buf(&text), read_only);
	buf_free(&text);
	return st;
}

static Status
run_eval(RespClient *k, const RespRequest *r)
{
	bool read_only = (r->command->flags & RESP_READ) != 0;
	ScriptCall call = { 0 };
	const Builtin *b;
	Status st;

	if (names_digest(r) && r->arg[1].len != SCRIPT_DIGITS)
		return no_script(k);
	st = resp_script_arguments(r, &call);
	if (st != ST_OK)
		return resp_refuse(k, st);
	if (!names_digest(r)) {
		call.digest = script_digest(r->arg[1]);
		return run_text(k, &call, r->arg[1], read_only);
	}
	if (!read_only && (b = resp_builtin_of_digest(r->arg[1])) != NULL)
		return resp_builtin_run(k, b, &call);
	return script_digest_parse(r->arg[1], &call.digest) ? run_stored(k, &call, read_only) : no_script(k);
}

static Status
cmd_eval(RespClient *k, const RespRequest *r)
{
	return resp_atomic_everywhere(k, r, run_eval);
}

/* ---- SCRIPT */

static Status
script_exists(RespClient *k, const RespRequest *r)
{
	bool allowed = resp_script_allowed() == ST_OK;

	KV_TRY(resp_array(k, (size_t) r->n - 2));
	for (int i = 2; i < r->n; i++) {
		bool there = resp_builtin_of_digest(r->arg[i]) != NULL;
		ScriptDigest d;

		if (!there && allowed && script_digest_parse(r->arg[i], &d))
			KV_TRY(script_store_has(k, &d, &there));
		KV_TRY(resp_int(k, there));
	}
	return ST_OK;
}

static Status
cmd_script_exists(RespClient *k, const RespRequest *r)
{
	return resp_atomic(k, r, script_exists);
}

static Status
load_lua(RespClient *k, const RespRequest *r, const ScriptDigest *d)
{
	unsigned flags;
	bool there = false;

	KV_TRY(resp_script_allowed());
	KV_TRY(resp_script_compile(k, d, r->arg[2], &flags));
	KV_TRY(script_store_has(k, d, &there));
	/* Workers load their scripts at each start, and have to start on a full disk, too. */
	if (!there)
		KV_TRY(script_store_is_open());
	if (script_store_is_open() == ST_OK)
		KV_TRY(script_store_put(k, d, r->arg[2], true));
	return resp_script_share(k, r);
}

static Status
script_load_text(RespClient *k, const RespRequest *r)
{
	ScriptDigest d = script_digest(r->arg[2]);
	char digits[SCRIPT_DIGITS + 1];
	Status st = builtin_of(&d) != NULL ? store_if_possible(k, &d, r->arg[2], true) : load_lua(k, r, &d);

	if (st != ST_OK)
		return resp_script_refuse(k, st);
	script_digest_text(&d, digits);
	return resp_text(k, digits);
}

static Status
cmd_script_load(RespClient *k, const RespRequest *r)
{
	return resp_atomic_everywhere(k, r, script_load_text);
}

/*
 * A TxnBody that deletes some stored scripts, and sets *more if others are left. It does nothing for a client that may
 * use only the built-in scripts.
 */
static Status
flush_step(Txn *t, void *more)
{
	*(bool *) more = false;
	if (permissions_command(ACCESS_SCRIPT, "script|flush") != ST_OK)
		return ST_OK;
	return script_store_flush(t, more);
}

static Status
flush_last(RespClient *k, const RespRequest *r)
{
	bool more;

	KV_TRY(flush_step(k->txn, &more));
	if (more)
		return status_fail(ST_BATCH_TOO_LARGE, "there are too many scripts to delete them in a transaction");
	if (permissions_command(ACCESS_SCRIPT, "script|flush") == ST_OK)
		KV_TRY(resp_script_share(k, r));
	return resp_ok(k);
}

static Status
cmd_script_flush(RespClient *k, const RespRequest *r)
{
	bool more = k->txn == NULL;

	if (r->n > 3 || (r->n == 3 && !resp_is_word(r->arg[2], "sync") && !resp_is_word(r->arg[2], "async")))
		return resp_error(k, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
	while (more) {
		Status st;

		KV_TRY(resp_commit(k));
		st = op_txn(&k->client, RESP_DEADLINE_MS, flush_step, &more, NULL);
		if (st != ST_OK)
			return resp_refuse(k, st);
	}
	script_room_measure_again();
	return resp_atomic_everywhere(k, r, flush_last);
}

static Status
cmd_script_kill(RespClient *k, const RespRequest *r)
{
	return resp_script_kill(k, r, RUNS_SCRIPT);
}

static Status
cmd_script_debug(RespClient *k, const RespRequest *r)
{
	return resp_is_word(r->arg[2], "no") ? resp_ok(k) : resp_error(k, "ERR kvd has no debugger for scripts");
}

#define SHARED (RESP_WRITE | RESP_ALL_SHARDS)

/* clang-format off */
const RespCommand resp_script_commands[] = {
	{ "eval", cmd_eval, -3, SHARED, ACCESS_KEYS, RESP_SCRIPT_KEYS, PROTO_PUT, "scripting",
	  "script numkeys [key ...] [arg ...]", "Runs a Lua script atomically." },
	{ "eval_ro", cmd_eval, -3, RESP_READ | RESP_LEADER, ACCESS_KEYS, RESP_SCRIPT_KEYS, PROTO_GET, "scripting",
	  "script numkeys [key ...] [arg ...]", "Runs a Lua script that does not write." },
	{ "evalsha", cmd_eval, -3, SHARED, ACCESS_KEYS, RESP_SCRIPT_KEYS, PROTO_PUT, "scripting",
	  "sha1 numkeys [key ...] [arg ...]", "Runs a stored script by its digest." },
	{ "evalsha_ro", cmd_eval, -3, RESP_READ | RESP_LEADER, ACCESS_KEYS, RESP_SCRIPT_KEYS, PROTO_GET, "scripting",
	  "sha1 numkeys [key ...] [arg ...]", "Runs a stored script that does not write." },
	{ "kvd|keep", cmd_kvd_keep, 3, RESP_ATOMIC | RESP_NO_MULTI | RESP_ADDRESSED, ACCESS_SCRIPT, RESP_NO_KEYS,
	  PROTO_PUT, "scripting", "script", "Stores a script on this shard, for as long as EVAL does." },
	{ "kvd|scripts", resp_script_shared, -4, RESP_WRITE | RESP_NO_MULTI | RESP_ADDRESSED, ACCESS_OWN, RESP_NO_KEYS,
	  PROTO_PUT, "scripting", "command subcommand [arg ...]",
	  "Runs a command of SCRIPT or FUNCTION on this shard only." },
	{ "script", resp_cmd_nothing_to_do, -2, RESP_ALONE | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "scripting", "", "Commands about scripts." },
	{ "script|debug", cmd_script_debug, 3, RESP_ALONE | RESP_OF_CONNECTION, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "scripting", "YES|SYNC|NO", "Accepts NO: there is no debugger." },
	{ "script|exists", cmd_script_exists, -3, RESP_READ, ACCESS_OWN, RESP_NO_KEYS, PROTO_PING, "scripting",
	  "sha1 [sha1 ...]", "Tells which scripts EVALSHA knows." },
	{ "script|flush", cmd_script_flush, -2, SHARED, ACCESS_OWN, RESP_NO_KEYS, PROTO_PING, "scripting",
	  "[ASYNC|SYNC]", "Deletes all stored scripts." },
	{ "script|kill", cmd_script_kill, 2, RESP_ALONE | RESP_LEADER | RESP_ASKS_SHARDS, ACCESS_SCRIPT,
	  RESP_NO_KEYS, PROTO_PING, "scripting", "", "Ends slow scripts, of which nothing is written." },
	{ "script|load", cmd_script_load, 3, SHARED, ACCESS_OWN, RESP_NO_KEYS, PROTO_PING, "scripting", "script",
	  "Stores a script, and returns the digest by which EVALSHA knows it." },
	{ 0 },
};
/* clang-format on */
