/*
 * users.c - what a process knows of users and of the cluster's mode; what a login asks of them.
 *
 * Users, tokens and the *mode*, which says who has to log in, are replicated system keys (common/user.h). This file
 * reads them from the node's own store. The mode is needed all the time, so each process caches it until
 * access_number(), the version of the newest change of users or mode, differs.
 */
#include "backend/users.h"

#include <stdio.h>
#include <string.h>

#include "backend/first_auth.h"
#include "backend/login.h"
#include "backend/park.h"
#include "backend/password_use.h"
#include "common/config.h"
#include "common/kv_assert.h"
#include "ipc/nodestate.h"
#include "login_check.h"
#include "port/secret.h"
#include "replication/first_start.h"
#include "replication/replstate.h"
#include "storage/access.h"
#include "storage/kvstore.h"
#include "user_source.h"

/* The longest wait for a change of users to be applied. */
#define WAIT_MS 10000

/* ---- the mode --------------------------------------------------------------- */

/*
 * The cached value of the key that stores which clients have to log in. `number` is the access_number() at which it was
 * read.
 */
static struct {
	uint64_t number;
	uint8_t value[USER_MODE_SIZE];
} mode;

/* Appends the value of a key of the system keyspace to `out`. */
static Status
read_key(Slice key, Buf *out)
{
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, key, &e);
	if (st == ST_OK)
		st = buf_append_slice(out, e.value);
	kvstore_end_read();
	return st;
}

/* Reads the mode again if users have changed. After a failure the cached value stays, and the next call tries again. */
static Status
renew_mode(void)
{
	uint64_t number = access_number();
	Buf value = { 0 };
	bool is_applied;
	Status st;

	if (number == mode.number || number == 0)
		return ST_OK;
	st = users_await_change(number, &is_applied);
	if (st == ST_OK)
		st = read_key(slice_of(USER_MODE_KEY, USER_MODE_KEY_SIZE), &value);
	if (st == ST_OK &&
		(value.len != USER_MODE_SIZE || value.data[0] != 1 || value.data[1] > USER_MODE_REQUIRED))
		st = status_fail(ST_CORRUPT, "the cluster's mode is damaged, or from a newer release");
	if (st == ST_OK)
		memcpy(mode.value, value.data, sizeof mode.value);
	if (is_applied && (st == ST_OK || st == ST_NOT_FOUND))
		mode.number = number;
	buf_free(&value);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static UserMode
stored_mode(void)
{
	if (renew_mode() != ST_OK || config.tls == TLS_CERTIFICATE)
		return USER_MODE_REQUIRED;
	if (access_number() == 0 || (mode.number == 0 && mode.value[0] == 0))
		return first_auth_mode();
	return (UserMode) mode.value[1];
}

static bool
knows_stored_login(const Identity *who)
{
	static CheckedLogin login;
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = login_check(&s, who, false, &login);
	kvstore_end_read();
	buf_free(&login.stored);
	return st == ST_OK;
}

static const UserSource stored_users = { stored_mode, knows_stored_login, permissions_grant_stored,
										 .is_remote = false };
const UserSource *user_source = &stored_users;

UserMode
users_mode(void)
{
	return user_source->mode();
}

bool
users_are_remote(void)
{
	return user_source->is_remote;
}

bool
users_are_changing(void)
{
	uint64_t number = access_number();

	return number != 0 && kvstore_applied() <= number;
}

Status
users_park(Client *c)
{
	return client_park(c, (Park){ .on = PARK_LOG,
								  .position = access_number() + 1,
								  .until_ns = clock_mono_ns() + WAIT_MS * MS_NS });
}

Status
users_await_change(uint64_t number, bool *is_applied)
{
	*is_applied = number == 0 || kvstore_applied() > number;
	if (*is_applied || my_client->pooled)
		return ST_OK;
	KV_TRY(kvstore_wait_applied(number, WAIT_MS));
	*is_applied = true;
	return ST_OK;
}

bool
users_in_use(void)
{
	return access_number() != 0 || config.tls == TLS_CERTIFICATE;
}

/*
 * Returns true if the client has not shown a certificate. With tls = certificate, a password or a token is not enough.
 * A node has checked the clients that it speaks for.
 */
static bool
lacks_certificate(const Identity *who)
{
	return who->certified[0] == '\0' && who->login != LOGIN_ADMIN_KEY && who->login != LOGIN_NODE &&
		   (!my_client->door.node || who->login == LOGIN_NONE);
}

bool
users_ask_login(const Identity *who)
{
	UserMode m;

	if (config.tls == TLS_CERTIFICATE)
		return lacks_certificate(who);
	if (who->login != LOGIN_NONE)
		return false;
	m = users_mode();
	return m == USER_MODE_REQUIRED || (m == USER_MODE_LOCAL && !who->loopback);
}

Status
users_refuse(void)
{
	if (config.tls == TLS_CERTIFICATE)
		return status_fail(
			ST_LOGIN_NEEDED,
			"this server serves only clients with a certificate of its CA (tls = certificate). "
			"On the machine of a node, \"kvctl -D DIR\" needs none");
	return status_fail(
		ST_LOGIN_NEEDED,
		"log in first: set KVD_USER and KVD_PASSWORD_FILE, or write ~/.kvpass. Redis clients send AUTH NAME "
		"PASSWORD, HTTP clients the header Authorization. On the machine of a node, \"kvctl -D DIR user add "
		"NAME --admin\" makes a user, and \"kvctl -D DIR auth open\" lets everybody in without one");
}

/*
 * A cluster whose members ask for logins has a secret (user_mode.c). A node that has become a voter by itself has
 * caught up, and so knows the users.
 */
Status
users_known(void)
{
	ReplView v;

	if (!secret_known() || replstate_lag_ms() != UINT32_MAX)
		return ST_OK;
	replstate_view(&v);
	if ((v.voter && !v.recovering) || atomic_load(&nodestate()->has_joined))
		return ST_OK;
	return status_fail(ST_STARTING,
					   "this node is still copying the cluster's data, and does not know all users yet: "
					   "ask another node");
}

/* ---- users ------------------------------------------------------------------ */

/* Reads the record of a name from a login. The name may be a mistyped password, so no copy stays on the stack. */
static Status
read_user(const char *name, Buf *value)
{
	uint8_t key[USER_KEY_MAX];
	Status st = read_key(user_key(slice_str(name), key), value);

	secret_wipe(key, sizeof key);
	return st;
}

bool
users_exist(const char *name)
{
	Buf value = { 0 };
	bool found = strcmp(name, USER_OF_ADMIN_KEY) == 0 || read_user(name, &value) == ST_OK;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	buf_free(&value);
	return found;
}

/*
 * Makes up the login data for a name without a user, so that the answer does not reveal that. The name always gets the
 * same salt, and one of the numbers of rounds that real users have.
 */
static void
make_decoy_login(const char *name, UserLogin *out)
{
	uint8_t hash[SHA256_SIZE];
	Slice piece = slice_str(name);

	(void) users_mode();
	hmac_sha256(slice_of(mode.value + USER_MODE_SIZE - SHA256_SIZE, SHA256_SIZE), &piece, 1, hash);
	memcpy(out->salt, hash, SCRAM_SALT);
	out->rounds = (hash[SHA256_SIZE - 1] & 1) != 0 ? SCRAM_ROUNDS_TYPED : SCRAM_ROUNDS_RANDOM;
}

Status
users_login(const char *name, UserLogin *out)
{
	static User u;
	Buf value = { 0 };
	Status st;

	if (strcmp(name, USER_OF_ADMIN_KEY) == 0) {
		admin_key_login(out);
		return ST_OK;
	}
	KV_TRY(first_auth_has_user());
	*out = (UserLogin){ 0 };
	make_decoy_login(name, out);
	st = read_user(name, &value);
	if (st == ST_OK)
		st = user_decode(slice_buf(&value), &u);
	if (st == ST_OK && u.passwords > 0) {
		out->rounds = u.rounds;
		memcpy(out->salt, u.salt, sizeof out->salt);
		memcpy(out->keys, u.keys, sizeof out->keys);
		out->n = u.passwords;
		out->is_hashed = (u.flags & USER_HASHED_PASSWORD) != 0;
	}
	buf_free(&value);
	if (st != ST_NOT_FOUND)
		return st;
	KV_TRY(first_start_serves());
	return users_known();
}

Status
users_of_token(const uint8_t hash[SHA256_SIZE], char user[USER_NAME_MAX + 1])
{
	Slice name = { NULL, 0 };
	uint64_t until_ms;
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = login_read_token(&s, hash, &name, &until_ms);
	if (st == ST_OK)
		snprintf(user, USER_NAME_MAX + 1, "%.*s", (int) name.len, (const char *) name.data);
	kvstore_end_read();
	if (st == ST_NOT_FOUND)
		KV_TRY(first_start_serves());
	return st == ST_NOT_FOUND ? status_fail(st, "there is no such token, or it is no longer valid") : st;
}

bool
users_is_mine(const char *name, Credential credential)
{
	Identity other = *identity();

	if (other.user[0] == '\0')
		return credential.kind == LOGIN_NONE && strcmp(name, "default") == 0;
	if (strcmp(other.user, name) != 0 ||
		(credential.kind == LOGIN_NONE && other.credential.kind != LOGIN_NONE))
		return false;
	if (credential.kind == other.credential.kind &&
		memcmp(credential.id, other.credential.id, sizeof credential.id) == 0)
		return true;
	other.credential = credential;
	return user_source->knows_login(&other);
}

Status
users_admit(const char *name, Credential credential, const Identity *who)
{
	static CheckedLogin login;
	Identity then = *who;
	Snapshot s;
	Status st;

	if (credential.kind == LOGIN_ADMIN_KEY)
		return ST_OK;
	snprintf(then.user, sizeof then.user, "%s", name);
	then.credential = credential;
	then.login = credential.kind;
	if (credential.kind != LOGIN_CERTIFICATE && users_ask_login(&then))
		return status_fail(ST_LOGIN_FAILED, "user %s has shown no certificate (tls = certificate)", name);
	kvstore_begin_read(&s, 0);
	st = login_check(&s, &then, true, &login);
	kvstore_end_read();
	if (st == ST_OK)
		st = login_take_slot(name, login.user.connections);
	if (st == ST_OK)
		password_use_record(&credential);
	buf_free(&login.stored);
	return st == ST_DENIED ? ST_LOGIN_FAILED : st;
}
