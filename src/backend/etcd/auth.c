/*
 * auth.c - the logins of etcd's API: the methods Authenticate and AuthStatus, and the check of a request's token.
 *
 * etcd's clients send their password once, and get a token that they attach to each later request (*call*). kvd has one
 * set of users for all protocols, so this file maps that to its own logins. The token that it returns is a signed proof
 * of the login (backend/login.h). A stored token from "kvctl token add" works in its place. Failures use etcd's exact
 * errors, because clients decide by them whether to log in again.
 */
#include <stdio.h>

#include "backend/login.h"
#include "backend/users.h"
#include "etcd_internal.h"

static bool
login_is_needed(void)
{
	Identity anonymous = *identity();

	anonymous.login = LOGIN_NONE;
	return users_ask_login(&anonymous);
}

static bool
is_a_user(Slice name)
{
	char text[USER_NAME_MAX + 1];

	if (!user_name_ok(name))
		return false;
	snprintf(text, sizeof text, "%.*s", (int) name.len, (const char *) name.data);
	return users_exist(text);
}

static Status
log_in(Call *call, const AuthenticateRequest *q, Buf *token)
{
	uint8_t signature[SHA256_SIZE];
	Status st;

	if (!login_is_needed() && !is_a_user(q->name))
		return etcd_fail(call, ETCD_AUTH_NOT_ENABLED);
	st = call_log_in(call, q->name, q->password, signature);
	if (st == ST_OK) {
		login_was_readable(&call->client->conn);
		st = login_put_signed_token(token, identity()->user, signature);
	}
	secret_wipe(signature, sizeof signature);
	return st;
}

static void
wipe_password(Slice password)
{
	union {
		const uint8_t *in;
		uint8_t *out;
	} bytes = { password.data };

	if (password.len > 0)
		secret_wipe(bytes.out, password.len);
}

Status
step_authenticate(Call *call)
{
	AuthenticateRequest q;
	Buf token = { 0 };
	PbWriter w;
	Status st;

	KV_TRY(pb_decode(&pb_authenticate_request, call->request, &q));
	st = log_in(call, &q, &token);
	/* A suspended call needs the password again. */
	if (st != ST_PARKED)
		wipe_password(q.password);
	if (st == ST_OK)
		st = reply_begin(call, history_now().revision, &w);
	if (st == ST_OK) {
		pb_put_bytes(&w, AUTHENTICATE_TOKEN, slice_buf(&token));
		st = reply_end(call, &w);
	}
	buf_free(&token);
	return st;
}

Status
step_auth_status(Call *call)
{
	PbWriter w;

	op_end_read(call->client);
	KV_TRY(permissions_login_valid());
	KV_TRY(reply_begin(call, history_now().revision, &w));
	pb_put_number(&w, AUTH_STATUS_ENABLED, users_mode() != USER_MODE_OPEN);
	return reply_end(call, &w);
}

/* Log a call in by its token. A failure has etcd's "invalid auth token", at which clients log in again. */
Status
etcd_login(Call *call, Slice token)
{
	/* Over HTTP/2, the gateway gives its Authorization header as the token. */
	const Slice basic = slice_str("Basic ");
	Status st;

	if (slice_has_prefix(token, basic))
		st = login_basic(slice_of(token.data + basic.len, token.len - basic.len));
	else
		st = login_is_signed_token(token) ? login_signed_token(token) : login_token(token);
	return st == ST_LOGIN_FAILED ? etcd_fail(call, ETCD_INVALID_TOKEN) : st;
}
