/*
 * resp_builtin.c - C versions of the Lua scripts that common Redis libraries send for locks and counters.
 *
 * Lua needs a permission of its own, and may be switched off or left out of the build. But libraries use a script even
 * for "delete the lock if it is mine", and their locks should work for every user. So these few scripts are recognized
 * by their text or its SHA-1 (*digest*), and run without Lua.
 *
 * The same script with other spaces or quotes has another digest, which the client's node remembers (resp_digests.h).
 * Before it queues or forwards EVALSHA, it substitutes the digest from the table below, which all nodes know.
 */
#include "resp_builtin.h"

#include "common/kv_assert.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_digests.h"
#include "syntax/resp_options.h"
#include "syntax/resp_word.h"

typedef struct Locks {
	const Slice *key;
	int n;
	/* The arguments of the script: the lock's owner, a time, and perhaps more. */
	const Slice *arg;
} Locks;

struct Builtin {
	/* The SHA-1 of the text as the library sends it, or as it is written here. */
	const char *digest;
	/*
	 * The text without spaces, in lower case, and with single quotes. It is NULL if only the digest identifies the
	 * script.
	 */
	const char *text;
	/* The number of arguments after the keys. */
	int args;
	Status (*run)(RespClient *k, const Locks *l);
};

/* ---- what they do. The answer is the number of locks that were taken, kept or released ---- */

/* Reads the i-th lock. Returns NOT_FOUND if it is free, or has another owner. */
static Status
get_mine(RespClient *k, const Locks *l, int i, Entry *e)
{
	Status st = resp_get(k, l->key[i], e);

	return st == ST_OK && !slice_eq(e->value, l->arg[0]) ? ST_NOT_FOUND : st;
}

static Status
release_locks(RespClient *k, const Locks *l)
{
	int released = 0;
	Entry e;

	for (int i = 0; i < l->n; i++) {
		Status st = get_mine(k, l, i, &e);

		if (st == ST_NOT_FOUND)
			continue;
		KV_TRY(st);
		KV_TRY(txn_delete(k->txn, resp_internal(k, l->key[i])));
		released++;
	}
	return resp_int(k, released);
}

/* Computes the deadline that lies l->arg[1] after `from`, in ms since 1970. */
static Status
compute_deadline(const Locks *l, bool seconds, int64_t from, uint64_t *expire_ms)
{
	RespTimeUnit unit = { .seconds = seconds };
	RespExpireOptions o;

	KV_TRY(resp_expire_options(seconds ? "expire" : "pexpire", l->arg + 1, 1, unit, from, &o));
	*expire_ms = resp_expire_ms(o.at_ms);
	return ST_OK;
}

/*
 * Sets the deadline of all locks, or of none if one has another owner. With `longer`, the time is added to the present
 * deadline.
 */
static Status
set_lock_deadlines(RespClient *k, const Locks *l, bool seconds, bool longer)
{
	int64_t from = resp_now(k);
	uint64_t expire_ms;
	Status st;
	Entry e;

	for (int i = 0; i < l->n; i++) {
		st = get_mine(k, l, i, &e);
		if (st == ST_NOT_FOUND || (st == ST_OK && longer && e.expire_ms == 0))
			return resp_int(k, 0);
		KV_TRY(st);
		from = longer ? (int64_t) e.expire_ms : from;
	}
	st = compute_deadline(l, seconds, from, &expire_ms);
	if (st != ST_OK)
		return resp_refuse(k, st);
	for (int i = 0; i < l->n; i++)
		KV_TRY(txn_touch(k->txn, resp_internal(k, l->key[i]), expire_ms));
	return resp_int(k, l->n);
}

static Status
keep_ms(RespClient *k, const Locks *l)
{
	return set_lock_deadlines(k, l, false, false);
}

static Status
keep_s(RespClient *k, const Locks *l)
{
	return set_lock_deadlines(k, l, true, false);
}

/* Extends the locks for redis-py. If arg[2] is "0", the time is added to the present deadline. */
static Status
extend_locks(RespClient *k, const Locks *l)
{
	return set_lock_deadlines(k, l, false, resp_is_word(l->arg[2], "0"));
}

/* Takes all locks, or none if one is taken. */
static Status
acquire_locks(RespClient *k, const Locks *l)
{
	uint64_t expire_ms;
	Status st;
	Entry e;

	for (int i = 0; i < l->n; i++) {
		st = resp_peek(k, l->key[i], &e);
		if (st == ST_OK)
			return resp_int(k, 0);
		if (st != ST_NOT_FOUND)
			return st;
	}
	st = compute_deadline(l, false, resp_now(k), &expire_ms);
	if (st != ST_OK)
		return resp_refuse(k, st);
	for (int i = 0; i < l->n; i++)
		KV_TRY(txn_put(k->txn, resp_internal(k, l->key[i]), l->arg[0], expire_ms));
	return resp_int(k, l->n);
}

/* ---- counters. The answer is the new number ---- */

static Status
increment_counter(RespClient *k, const Locks *l)
{
	Slice words[] = { slice_str("incrby"), l->key[0], l->arg[0] };
	const RespCommand *incrby = resp_find(words[0]);

	return incrby->run(k, &(RespRequest){ incrby, 3, words });
}

/* Increments the key if it exists. Otherwise the answer is null. */
static Status
increment_existing(RespClient *k, const Locks *l)
{
	bool exists;

	KV_TRY(resp_check_key_size(l->key[0]));
	KV_TRY(txn_exists(k->txn, resp_internal(k, l->key[0]), &exists));
	return exists ? increment_counter(k, l) : resp_null(k);
}

#define INCREMENT "returnredis.call('incrby',keys[1],argv[1])"
#define IF_MINE "ifredis.call('get',keys[1])==argv[1]thenreturnredis.call("
#define ELSE_NOT ")elsereturn0end"

static const Builtin scripts[] = {
	/* These are the scripts of redis-py's Lock.release(), reacquire() and extend_locks(). */
	{ "c3f8721cbb97f72bc19e972846bd7aaf91901658", NULL, 1, release_locks },
	{ "1cac51482acf5858da00f6d685d68f886cd6b6b2", NULL, 2, keep_ms },
	{ "a4e8783852e6b949f9ef3a97212805108459a890", NULL, 3, extend_locks },
	/* These are the scripts of npm's redlock 4. */
	{ "e5a322e2634ef59a516e8ea150cb085afafee684", NULL, 2, acquire_locks },
	{ "0f0f23b9048b36752b5be114f357ba083449f908", NULL, 1, release_locks },
	{ "ce46f80993d5dac20dd066eb301a4e37994bdbed", NULL, 2, keep_ms },
	/* These are the scripts of npm's redlock 5. */
	{ "96da70f7716f27d278a5218544df37fd8b0a5e4c", NULL, 2, acquire_locks },
	{ "e4612211c9f8f51c257e26e056b0a654b3187242", NULL, 1, release_locks },
	{ "aed6f382e410db8ba7926d4e5e9aab410bf2a78a", NULL, 2, keep_ms },
	/* These are the scripts of other clients, which differ in spaces and quotes. */
	{ "68861aa8724846c4d49fb1b44ff4aa7d57e0fe5c", IF_MINE "'del',keys[1]" ELSE_NOT, 1, release_locks },
	{ "9a986bcc6034fd4f6b064f07ab6b02d8bd2631e2", IF_MINE "'pexpire',keys[1],argv[2]" ELSE_NOT, 2, keep_ms },
	{ "9d14560700a7bb3af67165b582245aab2b4f080e", IF_MINE "'expire',keys[1],argv[2]" ELSE_NOT, 2, keep_s },
	/*
	 * django-redis: incr() and decr(). If these are refused, the library reads and then writes, and loses increments.
	 */
	{ "f4a7da3e5d8ea3b46642af08427151cae0190400",
	  "localexists=redis.call('exists',keys[1])if(exists==1)then" INCREMENT "elsereturnfalseend", 1,
	  increment_existing },
	{ "4d15273b16b10c15e1d9202cbe93c959ab7d250b", INCREMENT, 1, increment_counter },
};

static bool
has_text(const Builtin *s, Slice text)
{
	const char *want = s->text;

	for (size_t i = 0; want != NULL && i < text.len; i++) {
		uint8_t c = text.data[i];

		if (c == ' ' || c == '\t' || c == '\r' || c == '\n' || c == ';')
			continue;
		c = c == '"' ? '\'' : c >= 'A' && c <= 'Z' ? c | 0x20 : c;
		if (*want == '\0' || c != (uint8_t) *want++)
			return false;
	}
	return want != NULL && *want == '\0';
}

#define SCRIPTS (sizeof scripts / sizeof *scripts)
_Static_assert(SCRIPTS <= RESP_DIGEST_SCRIPTS, "resp_digests.c has a byte for the number of a script");

const Builtin *
resp_builtin_of_digest(Slice digits)
{
	ScriptDigest d;
	size_t loaded;

	if (digits.len != SCRIPT_DIGITS)
		return NULL;
	/* Each EVALSHA comes here, and the first digit tells nearly all of them from a script of the table. */
	for (size_t i = 0; i < SCRIPTS; i++)
		if ((digits.data[0] | 0x20) == scripts[i].digest[0] && resp_is_word(digits, scripts[i].digest))
			return &scripts[i];
	return script_digest_parse(digits, &d) && resp_digests_get(d.bytes, &loaded) ? &scripts[loaded] : NULL;
}

const Builtin *
resp_builtin_spelled(Slice text)
{
	for (size_t i = 0; i < SCRIPTS; i++) {
		ScriptDigest d;

		if (!has_text(&scripts[i], text))
			continue;
		d = script_digest(text);
		resp_digests_put(d.bytes, i);
		return &scripts[i];
	}
	return NULL;
}

Slice
resp_builtin_digits(const Builtin *b)
{
	return slice_str(b->digest);
}

bool
resp_builtin_fits(const Builtin *b, const ScriptCall *call)
{
	return call->keys >= 1 && call->args >= b->args && (b->text == NULL || call->keys == 1);
}

Status
resp_builtin_run(RespClient *k, const Builtin *b, const ScriptCall *call)
{
	Status st;

	KV_DEBUG_ASSERT(k->txn != NULL);
	if (!resp_builtin_fits(b, call))
		return resp_error(k, "ERR this script takes %s and %d arguments",
						  b->text != NULL ? "one key" : "the keys of locks", b->args);
	st = b->run(k, &(Locks){ call->key, call->keys, call->arg });
	return st == ST_WRONG_TYPE ? resp_refuse(k, st) : st;
}
