/*
 * resp_key_specs.c - the key specifications of all commands, as Redis 8 and Valkey 9 state them. Pure.
 *
 * A *key specification* tells clients, through COMMAND, which arguments of a command are keys and how they are used.
 * Cluster clients route requests by them, so they have to match those of Redis.
 *
 * kvd's table of commands already has the positions of most keys (AS_IN_ROW), but not Redis' flags. So the table below
 * lists the commands that need more. Any other command gets those positions, with the flags READS or UPDATES.
 */
#include "resp_key_specs.h"

#include "common/kv_assert.h"
#include "syntax/resp_word.h"

#define READS "RO access"
#define UPDATES "RW access update"
#define TAKES "RW access delete"
#define REPLACES "OW update"

/* clang-format off */
#define AS_IN_ROW(flags) { flags, KEYS_IN_RANGE, 0, NULL, 0, 0, 0 }
#define AT(flags, index) { flags, KEYS_IN_RANGE, index, NULL, 0, 1, 0 }
#define FROM(flags, index) { flags, KEYS_IN_RANGE, index, NULL, -1, 1, 0 }
#define COUNTED(flags, index, step) { flags, KEYS_COUNTED, index, NULL, 0, step, 0 }
#define STORED(keyword, index) { REPLACES, KEYS_IN_RANGE, index, keyword, 0, 1, 0 }
#define STREAMS(index) { READS, KEYS_IN_RANGE, index, "STREAMS", -1, 1, 2 }
#define SOMEWHERE(flags) { flags, KEYS_UNKNOWN, 0, NULL, 0, 0, 0 }
/* clang-format on */

static const struct {
	/* The names of the commands, separated by spaces. */
	const char *names;
	KeySpec spec[KEY_SPECS_MAX];
} rows[] = {
	{ "exists hexists hlen hstrlen llen memory|usage object|encoding object|freq object|idletime "
	  "object|refcount "
	  "scard sismember strlen touch type watch xlen zcard",
	  { AS_IN_ROW("RO") } },
	{ "append hsetnx linsert lpush lpushx pfadd rpush rpushx sadd xgroup|create xgroup|createconsumer",
	  { AS_IN_ROW("RW insert") } },
	{ "expire expireat geoadd hmset hset lset persist pexpire pexpireat setrange xack xadd xclaim "
	  "hexpire hexpireat hpersist hpexpire hpexpireat hsetex xgroup|setid xsetid zadd",
	  { AS_IN_ROW("RW update") } },
	{ "hdel lrem ltrim srem xautoclaim xdel xgroup|delconsumer xgroup|destroy xtrim zrem zremrangebylex "
	  "zremrangebyrank zremrangebyscore xdelex",
	  { AS_IN_ROW("RW delete") } },
	{ "blpop brpop bzpopmax bzpopmin getdel hgetdel lpop rpop spop zpopmax zpopmin", { AS_IN_ROW(TAKES) } },
	{ "mset psetex restore restore-asking setex", { AS_IN_ROW(REPLACES) } },
	{ "msetnx setnx", { AS_IN_ROW("OW insert") } },
	{ "del delifeq unlink", { AS_IN_ROW("RM delete") } },
	{ "delex", { AS_IN_ROW("RW delete variable_flags") } },
	{ "bitfield set", { AS_IN_ROW(UPDATES " variable_flags") } },
	{ "xackdel", { AS_IN_ROW("RW update delete") } },
	{ "json.debug|memory", { AS_IN_ROW("RO") } },
	{ "json.arrpop", { AS_IN_ROW(TAKES) } },
	{ "json.arrtrim json.clear json.del json.forget", { AS_IN_ROW("RW delete") } },
	{ "pfcount", { AS_IN_ROW("RW access") } },
	{ "spublish", { AT("not_key", 1) } },
	{ "ssubscribe sunsubscribe", { FROM("not_key", 1) } },
	{ "bitop", { AT(REPLACES, 2), FROM(READS, 3) } },
	{ "blmove brpoplpush lmove rpoplpush smove", { AT(TAKES, 1), AT("RW insert", 2) } },
	{ "copy", { AT(READS, 1), AT(REPLACES, 2) } },
	{ "rename", { AT(TAKES, 1), AT(REPLACES, 2) } },
	{ "renamenx", { AT(TAKES, 1), AT("OW insert", 2) } },
	{ "geosearchstore zrangestore", { AT(REPLACES, 1), AT(READS, 2) } },
	{ "sdiffstore sinterstore sunionstore", { AT(REPLACES, 1), FROM(READS, 2) } },
	{ "pfmerge", { AT("RW access insert", 1), FROM(READS, 2) } },
	{ "zdiffstore zinterstore zunionstore", { AT(REPLACES, 1), COUNTED(READS, 2, 1) } },
	{ "sintercard zdiff zinter zintercard zunion", { COUNTED(READS, 1, 1) } },
	{ "lmpop zmpop", { COUNTED(TAKES, 1, 1) } },
	{ "blmpop bzmpop", { COUNTED(TAKES, 2, 1) } },
	{ "msetex", { COUNTED(REPLACES, 1, 2) } },
	{ "eval evalsha fcall", { COUNTED(UPDATES, 2, 1) } },
	{ "eval_ro evalsha_ro fcall_ro", { COUNTED(READS, 2, 1) } },
	{ "georadius", { AT(READS, 1), STORED("STORE", 6), STORED("STOREDIST", 6) } },
	{ "georadiusbymember", { AT(READS, 1), STORED("STORE", 5), STORED("STOREDIST", 5) } },
	{ "sort", { AT(READS, 1), SOMEWHERE(READS), SOMEWHERE(REPLACES) } },
	{ "sort_ro", { AT(READS, 1), SOMEWHERE(READS) } },
	{ "xread", { STREAMS(1) } },
	{ "xreadgroup", { STREAMS(4) } },
};

bool
resp_command_is_among(const RespCommand *c, const char *names)
{
	size_t len = strlen(c->name);

	for (const char *at = names; (at = strstr(at, c->name)) != NULL; at += len)
		if ((at == names || at[-1] == ' ') && (at[len] == ' ' || at[len] == '\0'))
			return true;
	return false;
}

static KeySpec
as_in_row(const RespCommand *c, const char *flags)
{
	const RespKeyPositions *at = &c->keys;

	if (at->find != NULL)
		return (KeySpec) SOMEWHERE(flags);
	return (KeySpec){ .flags = flags,
					  .index = at->first,
					  .last = at->last < 0 ? at->last : at->last - at->first,
					  .step = at->step };
}

size_t
resp_key_specs(const RespCommand *c, KeySpec out[KEY_SPECS_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		if (!resp_command_is_among(c, rows[i].names))
			continue;
		for (const KeySpec *s = rows[i].spec; n < KEY_SPECS_MAX && s[n].flags != NULL; n++)
			out[n] = s[n].search == KEYS_IN_RANGE && s[n].index == 0 ? as_in_row(c, s[n].flags) : s[n];
		return n;
	}
	if (c->keys.first != 0 || c->keys.find != NULL)
		out[n++] = as_in_row(c, (c->flags & RESP_READ) != 0 ? READS : UPDATES);
	return n;
}

static bool
has_word(const RespRequest *r, int from, const char *word)
{
	for (int i = from; i < r->n; i++)
		if (resp_is_word(r->arg[i], word))
			return true;
	return false;
}

const char *
resp_key_flags(const RespRequest *r, bool is_first)
{
	KeySpec spec[KEY_SPECS_MAX];
	size_t n = resp_key_specs(r->command, spec);

	KV_DEBUG_ASSERT(resp_has_arity(r->command, r->n) && resp_keys(r).span > 0);
	/* The flags of these commands depend on their arguments (variable_flags). */
	if (resp_command_is(r->command, "set"))
		return has_word(r, 3, "get") ? UPDATES : REPLACES;
	if (resp_command_is(r->command, "bitfield"))
		return has_word(r, 2, "set") || has_word(r, 2, "incrby") ? UPDATES : READS;
	if (resp_command_is(r->command, "delex"))
		return r->n > 2 ? "RW delete" : "RM delete";
	return n > 0 ? spec[is_first ? 0 : n - 1].flags : "";
}
