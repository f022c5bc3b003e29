/*
 * user_view.c - lists users, and takes the place of one of them for a moment (backend/user_view.h). A backend runs it.
 *
 * Redis' ACL commands ask what another user may do. The answer has to agree with the checks that this user's requests
 * meet. So the backend takes that user's identity, runs the ordinary checks, and changes back. Only an administrator
 * may ask about others.
 */
#include "backend/user_view.h"

#include "backend/shards.h"
#include "user_store.h"

static Status
add_name(void *out, Slice key, Slice value, uint64_t version)
{
	(void) value, (void) version;
	KV_TRY(buf_append_slice(out, slice_after(key, 2)));
	return buf_append(out, "", 1);
}

Status
user_view_names(Buf *out)
{
	permissions_refresh();
	KV_TRY(permissions_command(ACCESS_ADMIN, "a list of users"));
	KV_TRY(shards_check_directory());
	if (users_mode() != USER_MODE_REQUIRED && !users_exist(USER_ANYBODY))
		KV_TRY(buf_append(out, USER_ANYBODY, sizeof USER_ANYBODY));
	return stored_each(USER_TAG, add_name, out);
}

static Status
identity_of_stored(Slice name, const Stored *s, Identity *who)
{
	static User u;

	KV_TRY(user_decode(slice_buf(&s->value), &u));
	memcpy(who->user, name.data, name.len);
	who->login = LOGIN_NODE;
	if (u.networks > 0) {
		who->family = u.network[0].family;
		memcpy(who->address, u.network[0].address, sizeof who->address);
	}
	return ST_OK;
}

static Status
identity_of(Slice name, Identity *who)
{
	uint8_t key[USER_KEY_MAX];
	Stored s = { 0 };
	Status st = user_name_ok(name) ? stored_read(user_key(name, key), &s) : ST_OK;

	*who = (Identity){ .loopback = true, .tls = true, .certified = USER_ANYBODY };
	if (st == ST_OK && s.version != 0)
		st = identity_of_stored(name, &s, who);
	else if (st == ST_OK && (users_mode() == USER_MODE_REQUIRED || !slice_eq(name, slice_str(USER_ANYBODY))))
		st = user_unknown(name);
	stored_free(&s);
	return st;
}

Status
user_view_as(Slice name, UserAsk ask, void *arg)
{
	Identity self = *identity(), other;
	Status st;

	KV_TRY(permissions_login_valid());
	if (self.user[0] != '\0' && slice_eq(name, slice_str(self.user)))
		return ask(arg, name);
	KV_TRY(permissions_command(ACCESS_ADMIN, "a question about another user"));
	KV_TRY(shards_check_directory());
	KV_TRY(identity_of(name, &other));
	identity_become(&other);
	permissions_refresh();
	st = ask(arg, name);
	identity_become(&self);
	permissions_refresh();
	return st;
}
