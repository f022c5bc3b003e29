/*
 * user_mode.c - who has to log in: the cluster's mode, and when it may be changed.
 *
 * The mode asks for a login from no client (open), from clients of other machines (local), or from all clients
 * (required). It is a replicated system key. Followers forward their clients' requests, and would be refused if they
 * could not prove that they are nodes. So several nodes need a shared secret before they may ask for logins.
 */
#include "common/kv_assert.h"
#include "port/proc.h"
#include "port/secret.h"
#include "user_change.h"
#include "user_store.h"

Status
mode_value(const Stored *mode, UserMode to, uint8_t value[USER_MODE_SIZE])
{
	KV_DEBUG_ASSERT(slice_eq(slice_buf(&mode->key), slice_of(USER_MODE_KEY, USER_MODE_KEY_SIZE)));
	memset(value, 0, USER_MODE_SIZE);
	if (mode->version != 0 && mode->value.len == USER_MODE_SIZE)
		memcpy(value, mode->value.data, USER_MODE_SIZE);
	else
		KV_TRY(proc_random(value + USER_MODE_SIZE - SHA256_SIZE, SHA256_SIZE));
	value[0] = 1;
	value[1] = (uint8_t) to;
	return ST_OK;
}

Status
mode_read(Stored *mode)
{
	return stored_read(slice_of(USER_MODE_KEY, USER_MODE_KEY_SIZE), mode);
}

UserMode
mode_of(const Stored *mode)
{
	return mode->version != 0 && mode->value.len == USER_MODE_SIZE ? (UserMode) mode->value.data[1]
																   : USER_MODE_OPEN;
}

/*
 * Refuses to require logins while several nodes have no shared secret. Followers forward requests, and without the
 * secret they would count as unauthenticated clients.
 */
static Status
check_members(UserMode to)
{
	Buf names = { 0 };
	ReplView v;
	Status st = ST_OK;

	if (to == USER_MODE_OPEN)
		return ST_OK;
	replstate_view(&v);
	if ((v.n <= 1 && shard_number() == 0) || secret_required())
		return ST_OK;
	for (int i = 0; i < v.n && st == ST_OK; i++)
		st = buf_printf(&names, "%s%s", i > 0 ? ", " : "", v.peer[i].name);
	if (st == ST_OK)
		st = status_fail(ST_BAD_REQUEST,
						 "the nodes of this cluster (%s) do not prove to each other who they are, so "
						 "followers could not forward "
						 "requests: give all of them a peer_secret_file first (doc/setup.md)",
						 (const char *) names.data);
	buf_free(&names);
	return st;
}

static Status
try_mode(Client *c, const UserRequest *q, UserMode to, Stored *mode, Stored *admin)
{
	uint8_t value[USER_MODE_SIZE];
	Change ch;

	KV_TRY(check_members(to));
	KV_TRY(mode_read(mode));
	KV_TRY(mode_value(mode, to, value));
	if (to == USER_MODE_REQUIRED)
		KV_TRY(user_other_admin(slice_of(NULL, 0), admin));
	if (to == USER_MODE_REQUIRED && admin->version == 0)
		return user_no_admin("auth required is refused");
	KV_TRY(change_begin(&ch, c, q->timeout_ms));
	KV_TRY(change_add(&ch, OP_PUT, slice_buf(&mode->key), slice_of(value, sizeof value), mode->version));
	if (to == USER_MODE_REQUIRED)
		KV_TRY(change_add(&ch, OP_CHECK, slice_buf(&admin->key), slice_of(NULL, 0), admin->version));
	return change_end(&ch);
}

static Status
set_mode(Client *c, const UserRequest *q, UserMode to)
{
	Stored mode = { 0 }, admin = { 0 };
	Status st = ST_CONDITION_FAILED;

	for (int i = 0; i < CHANGE_TRIES && st == ST_CONDITION_FAILED; i++)
		st = try_mode(c, q, to, &mode, &admin);
	stored_free(&mode);
	stored_free(&admin);
	return st;
}

Status
mode_do(Client *c, const UserRequest *q, Buf *out)
{
	Reader r = reader_of(q->changes.data, q->changes.len);
	Slice word, value;
	UserMode to;
	Status st;

	if (!user_next_change(&r, &word, &value, &st)) {
		KV_TRY(st);
		return buf_printf(out, "%s\n", user_mode_name(users_mode()));
	}
	if (!slice_eq(word, slice_str("mode")) || !user_mode_parse(value, &to) || reader_left(&r) != 0)
		return status_fail(ST_BAD_REQUEST,
						   "the mode is missing or unknown: use open, local or required (mode=WORD)");
	KV_TRY(set_mode(c, q, to));
	KV_TRY(change_settle(c, q->timeout_ms));
	return buf_printf(out, "%s\n", user_mode_name(to));
}
