/*
 * login_check.c - checks a login against the stored user: its password or token, expiry, networks and need for TLS.
 *
 * A user or a token may expire, change or be deleted while a connection is open. That connection may then do only what
 * a new login could do. So the same check runs at the login, and whenever the connection's cached permissions are
 * reloaded. For this it keeps a Credential: a hash that tells which password or token it has used.
 *
 * The node that runs a forwarded request makes the check, too, with the address and the Credential that the forwarding
 * node has sent. Runs in a backend.
 */
#include "login_check.h"

#include <string.h>

#include "common/kv_assert.h"
#include "port/clock.h"
#include "replication/first_start.h"
#include "storage/kvstore.h"

Credential
credential_of_password(const ScramKeys *keys)
{
	Credential c = { .kind = LOGIN_PASSWORD };
	Sha256 h;

	sha256_begin(&h);
	sha256_add(&h, keys->stored, sizeof keys->stored);
	sha256_end(&h, c.id);
	return c;
}

bool
credential_is_password_of(const Credential *c, const User *u)
{
	for (int i = 0; i < u->passwords; i++) {
		Credential stored = credential_of_password(&u->keys[i]);

		if (memcmp(stored.id, c->id, sizeof stored.id) == 0)
			return true;
	}
	return false;
}

bool
login_time_is_over(uint64_t until_ms)
{
	return until_ms != 0 && until_ms <= clock_wall_ms();
}

Status
login_read_token(Snapshot *s, const uint8_t hash[SHA256_SIZE], Slice *user, uint64_t *until_ms)
{
	uint8_t key[USER_TOKEN_KEY_SIZE] = { 0, USER_TAG_TOKEN };
	Entry e;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	memcpy(key + 2, hash, SHA256_SIZE);
	KV_TRY(kvstore_get(s, slice_of(key, sizeof key), &e));
	if (e.value.len <= USER_TOKEN_HEAD || e.value.len > USER_TOKEN_HEAD + USER_NAME_MAX)
		return status_fail(ST_CORRUPT, "a token is damaged, or from a newer release");
	*user = slice_of(e.value.data + USER_TOKEN_HEAD, e.value.len - USER_TOKEN_HEAD);
	*until_ms = get_u64(e.value.data + 8);
	return login_time_is_over(*until_ms) ? ST_NOT_FOUND : ST_OK;
}

static Status
check_token(Snapshot *s, const Identity *who, uint64_t *until_ms)
{
	Slice user = { NULL, 0 };
	Status st = login_read_token(s, who->credential.id, &user, until_ms);

	if (st == ST_NOT_FOUND || (st == ST_OK && !slice_eq(user, slice_str(who->user))))
		return status_fail(ST_DENIED, "the token of user %s was deleted or is no longer valid", who->user);
	return st;
}

/* Checks that the credential of `who` is still valid for the user. Sets *until_ms only for a stored token. */
static Status
check_credential(Snapshot *s, const Identity *who, const User *u, uint64_t *until_ms)
{
	if (who->credential.kind == LOGIN_TOKEN)
		return check_token(s, who, until_ms);
	if (who->credential.kind == LOGIN_PASSWORD && !credential_is_password_of(&who->credential, u))
		return status_fail(ST_DENIED,
						   "this connection logged in with a password that user %s no longer has: "
						   "log in again",
						   who->user);
	if (who->credential.kind == LOGIN_CERTIFICATE && (u->flags & USER_CERTIFICATE) == 0)
		return status_fail(ST_DENIED,
						   "this user may not log in by certificate: kvctl user set %s "
						   "--certificate allows it",
						   who->user);
	return ST_OK;
}

static Status
check_validity(const Identity *who, const User *u)
{
	if ((u->flags & USER_DISABLED) != 0)
		return status_fail(ST_DENIED, "user %s is disabled", who->user);
	if (login_time_is_over(u->until_ms))
		return status_fail(ST_DENIED, "user %s is no longer valid", who->user);
	return ST_OK;
}

static Status
check_connection(const Identity *who, const User *u)
{
	bool in_network = u->networks == 0;

	for (int i = 0; i < u->networks && !in_network; i++)
		in_network = user_network_has(&u->network[i], who->family, who->address);
	if (!in_network)
		return status_fail(ST_DENIED, "user %s may not connect from this address", who->user);
	if ((u->flags & USER_TLS_ONLY) != 0 && !who->tls)
		return status_fail(ST_DENIED, "user %s may only connect over TLS", who->user);
	return ST_OK;
}

Status
login_check(Snapshot *s, const Identity *who, bool knows_connection, CheckedLogin *out)
{
	uint8_t key[USER_KEY_MAX];
	uint64_t until_ms = 0;
	Entry e;
	Status st = kvstore_get(s, user_key(slice_str(who->user), key), &e);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (st == ST_NOT_FOUND) {
		KV_TRY(first_start_serves());
		return status_fail(ST_DENIED, "there is no user %s any more", who->user);
	}
	KV_TRY(st);
	out->version = e.version;
	KV_TRY(buf_set(&out->stored, e.value));
	KV_TRY(user_decode(slice_buf(&out->stored), &out->user));
	KV_TRY(check_validity(who, &out->user));
	if (knows_connection)
		KV_TRY(check_connection(who, &out->user));
	KV_TRY(check_credential(s, who, &out->user, &until_ms));
	out->until_ms = login_earlier_end(out->user.until_ms, until_ms);
	return ST_OK;
}
