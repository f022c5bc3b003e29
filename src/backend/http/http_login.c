/*
 * http_login.c - logs an HTTP request in by its header Authorization: a password (Basic) or a token (Bearer).
 *
 * A proxy may send the requests of several users on one connection, so a login counts for one request only. A request
 * without the header is anonymous, or belongs to the user of the connection's TLS certificate. A header that repeats
 * the last valid one needs no new check of the password.
 *
 * Credentials from another machine without TLS can be read on their way, and are not accepted. The exception is the
 * token of a user who may only monitor, as a collector of metrics does.
 */
#include "backend/audit.h"
#include "backend/login.h"
#include "common/kv_assert.h"
#include "http_client.h"

/* If the Authorization value begins with this scheme and a space, remove both and return true. */
static bool
take_scheme(Slice *value, const char *scheme)
{
	size_t len = strlen(scheme);

	if (value->len <= len || value->data[len] != ' ' || !http_same_word(slice_of(value->data, len), scheme))
		return false;
	*value = slice_of(value->data + len + 1, value->len - len - 1);
	return true;
}

/* Set *only to whether the logged-in user may see metrics and settings, and do nothing else. */
static Status
check_monitor(bool *only)
{
	Buf from = { 0 }, end = { 0 };
	bool last, reads = false;
	Status st;

	permissions_refresh();
	st = permissions_next_span(&from, slice_of(NULL, 0), true, &end, &last, &reads);
	*only = my_client->permissions.cluster == PERM_MONITOR && my_client->permissions.all == 0 && !reads &&
			permissions_command(ACCESS_WRITER, "HTTP") != ST_OK;
	buf_free(&from);
	buf_free(&end);
	return st;
}

/*
 * Log in with credentials that came from another machine without TLS. They may have been intercepted, so only the token
 * of a user who may do nothing but monitor is accepted.
 */
static Status
log_in_readably(Slice value)
{
	bool allowed = false;
	Status st = take_scheme(&value, "Bearer") ? login_token(value) : ST_LOGIN_FAILED;

	if (st == ST_OK)
		st = check_monitor(&allowed);
	if (st == ST_OK && allowed)
		return ST_OK;
	if (st == ST_OK)
		audit("refused", slice_of(NULL, 0), status_fail(ST_DENIED, "the token was sent without TLS"));
	identity_reset();
	if (st != ST_OK && st != ST_LOGIN_FAILED)
		return st;
	return status_fail(
		ST_LOGIN_FAILED,
		"passwords and tokens are only accepted over TLS or from this machine, since anybody could "
		"read them on their way: use https:// (settings tls, tls_cert_file, tls_key_file), or "
		"connect on the machine of the node. Only a valid token of a user who has nothing but --monitor "
		"needs neither");
}

Status
http_log_in(const HttpHead *h, bool is_private_connection)
{
	Slice value = h->authorization;
	Status st;

	KV_DEBUG_ASSERT(http_guard(h, false) == ST_OK);
	if (value.data == NULL) {
		if (identity()->login != LOGIN_NONE && identity()->login != LOGIN_CERTIFICATE)
			identity_reset();
		return ST_OK;
	}
	if (login_stands(h->authorization))
		return ST_OK;
	identity_reset();
	if (!is_private_connection && !users_ask_login(identity()))
		/* No login is required, and the header may be meant for a proxy. */
		return ST_OK;
	if (!is_private_connection)
		st = log_in_readably(value);
	else if (take_scheme(&value, "Basic"))
		st = login_basic(value);
	else if (take_scheme(&value, "Bearer"))
		st = login_token(value);
	else
		st = status_fail(ST_LOGIN_FAILED, "Authorization must be Basic or Bearer");
	if (st == ST_OK)
		login_keep(h->authorization);
	return st;
}
