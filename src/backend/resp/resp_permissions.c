/*
 * resp_permissions.c - the permissions that a request needs, found without running it. A backend runs it.
 *
 * Usually each operation checks its own key. But ACL DRYRUN and redis.acl_check_cmd() must not run the request, and one
 * that is split among shards has to be refused before any piece is done. So this file predicts those checks from the
 * table of commands. A write needs the permission to read, too, unless it reveals nothing of the old value.
 */
#include "resp_permissions.h"

#include "commands/resp_key_specs.h"
#include "common/kv_assert.h"
#include "pubsub/resp_subscribe.h"
#include "syntax/resp_match.h"
#include "syntax/resp_options.h"
#include "scripts/resp_builtin.h"

/*
 * Returns true if the request writes its keys and reveals nothing of their old values. KEEPTTL in a transaction does
 * not qualify, because it reads the TTL.
 */
static bool
writes_blindly(const RespRequest *r, RespKeys keys, bool in_txn)
{
	int options = resp_command_is(r->command, "set") ? 3 : 2 + (int) keys.span;
	RespSetOptions o;

	if (!resp_command_is_among(r->command, "set msetex"))
		return resp_command_is_among(r->command, "mset psetex setex");
	return resp_set_options(false, r->arg + options, r->n - options, &o) == ST_OK && o.flags == 0 &&
		   (o.deadline != DEADLINE_KEEP || !(in_txn || (r->command->flags & RESP_ATOMIC) != 0));
}

bool
resp_needs_more_in_txn(const RespRequest *r)
{
	return (r->command->flags & RESP_SET_OPTIONS) != 0 && r->n > 3 &&
		   !writes_blindly(r, resp_keys(r), true) && writes_blindly(r, resp_keys(r), false);
}

/*
 * Checks the permission for each key. If the command has several key specifications, the first one applies to its first
 * key, and the last one to the others.
 */
Status
resp_check_keys_with(const RespRequest *r, bool in_txn, RespKeyCheck check)
{
	RespKeys keys = resp_keys(r);
	KeySpec spec[KEY_SPECS_MAX];
	size_t specs = resp_key_specs(r->command, spec);
	unsigned of_written = writes_blindly(r, keys, in_txn) ? PERM_WRITE : PERM_READ_WRITE;

	for (size_t i = 0; i < keys.span && specs > 0; i += keys.step) {
		bool reads = (r->command->flags & (RESP_WRITE | RESP_ATOMIC)) == 0 ||
					 (specs > 1 && strncmp(spec[i == 0 ? 0 : specs - 1].flags, "RO", 2) == 0);

		KV_TRY(check(keys.first[i], reads ? PERM_READ : of_written));
	}
	return ST_OK;
}

static Status
check_key(Slice key, unsigned wanted)
{
	return permissions_name(key, wanted, "this key");
}

static Status
check_prefix(Slice prefix, unsigned wanted)
{
	KeyRange range = { .start = prefix };
	Buf end = { 0 };
	Status st = slice_prefix_end(prefix, &end, &range.unbounded);

	range.end = slice_buf(&end);
	if (st == ST_OK)
		st = permissions_range(&range, wanted);
	buf_free(&end);
	return st;
}

/* Checks the permission to read all keys that the pattern of KEYS or SCAN can match. */
static Status
check_pattern(const RespRequest *r)
{
	Buf prefix = { 0 };
	Status st = resp_pattern_prefix(r, &prefix);

	if (st == ST_OK)
		st = check_prefix(slice_buf(&prefix), PERM_READ);
	buf_free(&prefix);
	return st;
}

static Status
check_channels(const RespRequest *r)
{
	const RespCommand *c = r->command;
	SubscriptionKind kind = resp_command_is(c, "psubscribe")   ? TO_PATTERN
							: resp_command_is(c, "ssubscribe") ? TO_SHARD_CHANNEL
															   : TO_CHANNEL;

	if (resp_command_is_among(c, "publish spublish"))
		return permissions_channel(r->arg[1], PERM_WRITE);
	for (int i = 2; i < r->n && resp_command_is_among(c, "pubsub|numsub pubsub|shardnumsub"); i++)
		KV_TRY(permissions_channel(r->arg[i], PERM_READ));
	for (int i = 1; i < r->n && resp_command_is_among(c, "subscribe ssubscribe psubscribe"); i++)
		KV_TRY(resp_may_subscribe(kind, r->arg[i], false));
	return ST_OK;
}

/* Returns true if the request has a script that is not built in. Every user may run the built-in scripts. */
static bool
needs_lua(const RespRequest *r)
{
	if (resp_command_is_among(r->command, "evalsha evalsha_ro"))
		return resp_builtin_of_digest(r->arg[1]) == NULL;
	if (resp_command_is(r->command, "script|load"))
		return resp_builtin_spelled(r->arg[2]) == NULL;
	return resp_command_is_among(r->command, "eval eval_ro") && resp_builtin_spelled(r->arg[1]) == NULL;
}

Status
resp_check_command(const RespCommand *c)
{
	KV_TRY(permissions_command(c->access, c->name));
	KV_TRY(permissions_not_denied(c->name));
	return resp_command_is_among(c, "flushall flushdb swapdb") ? permissions_flush() : ST_OK;
}

Status
resp_check_permissions(const RespRequest *r, bool in_txn)
{
	const RespCommand *c = r->command;

	KV_DEBUG_ASSERT(resp_has_arity(r->command, r->n));
	KV_TRY(needs_lua(r) ? permissions_command(ACCESS_SCRIPT, c->name) : resp_check_command(c));
	if (resp_command_is(c, "config|get"))
		return resp_check_config_get(r);
	if ((c->flags & RESP_PUBSUB) != 0)
		return check_channels(r);
	if ((c->flags & RESP_PATTERN) != 0)
		return check_pattern(r);
	if ((c->flags & RESP_ALL_KEYS) != 0 || resp_command_is_among(c, "randomkey swapdb"))
		return check_prefix(slice_str(""), (c->flags & RESP_READ) != 0 ? PERM_READ : PERM_READ_WRITE);
	return resp_check_keys_with(r, in_txn, check_key);
}
