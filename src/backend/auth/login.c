/*
 * login.c - a client logs in: by SCRAM, by its password, by a token.
 *
 * A name that is nobody's takes the same steps and the same time as any other, and gets the same answer.
 *
 * A failed login by SCRAM or by password leaves the connection with its user. Credentials that come with each request
 * (Basic, tokens and tickets) first log the last request's user out.
 */
#include <stdio.h>
#include <string.h>

#include "backend/audit.h"
#include "backend/rights.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/escape.h"
#include "common/integer.h"
#include "common/process_local.h"
#include "common/user.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/stopwatch.h"
#include "login_check.h"
#include "login_internal.h"
#include "port/clock.h"
#include "port/proc.h"
#include "port/tls.h"
#include "storage/access.h"

static ScramServer scram; /* between the two steps; one client at a time */
static UserLogin scram_user;

static Credential
credential_of(const char *user, const ScramKeys *keys)
{
	return strcmp(user, USER_HOUSE) == 0 ? (Credential){ .kind = LOGIN_HOUSE } : credential_of_password(keys);
}

/* ---- turns, and the delay after a failure */

static CLIENT_STATE bool is_sleepless;
static CLIENT_STATE uint64_t delayed_until_ns; /* a failed login keeps its turn until then; 0: none does */

void
login_set_sleepless(bool sleepless)
{
	is_sleepless = sleepless;
}

uint64_t
login_delayed_until(void)
{
	if (delayed_until_ns != 0 &&
		(child_stop || access_number() == 0 || clock_mono_ns() >= delayed_until_ns)) {
		delayed_until_ns = 0;
		login_end_turn();
	}
	return delayed_until_ns;
}

void
login_sleep_out_delay(void)
{
	stopwatch_wait();
	while (login_delayed_until() != 0)
		procslot_sleep_until(procslot_prepare_sleep(), delayed_until_ns);
	stopwatch_waited(SPENT_ON_PURPOSE);
}

static Status
take_turn(void)
{
	if (!is_sleepless)
		return login_take_turn();
	if (login_delayed_until() == 0 && login_try_turn())
		return ST_OK;
	return status_fail(ST_BUSY, "other logins are being checked");
}

static void
end_turn(void)
{
	if (delayed_until_ns == 0)
		login_end_turn();
}

/*
 * The answer comes later with each failure, unless there is nobody whose password could be found out. since_ns: when
 * the request came, so that what it cost does not show.
 */
static Status
fail(const char *user, uint64_t since_ns)
{
	delayed_until_ns = since_ns + MS_NS * (uint64_t) login_penalty_ms(user);
	if (!is_sleepless)
		login_sleep_out_delay();
	audit_login(user, ST_LOGIN_FAILED);
	return status_fail(ST_LOGIN_FAILED, "wrong user or password, or this user may not log in from here");
}

/* The proof was right. */
static Status
admit(const char *user, Credential credential, uint64_t since_ns)
{
	Status st = users_admit(user, credential, identity());

	if (st == ST_LOGIN_FAILED || st == ST_DENIED) {
		elog(LOG_LEVEL_LOG, "a login was refused although the password was right: %s", status_detail());
		return fail(user, since_ns);
	}
	if (st == ST_TOO_MANY_CONNECTIONS)
		audit_login(user, st);
	KV_TRY(st);
	if (credential.kind == LOGIN_HOUSE) /* any other user has just taken a place of its own */
		login_leave_place();
	identity_set(user, credential);
	audit_login(user, ST_OK);
	login_pass();
	return ST_OK;
}

/* ---- SCRAM-SHA-256 */

static void
scram_end(void)
{
	scram_server_end(&scram);
	secret_wipe(&scram_user, sizeof scram_user);
}

Status
login_begin(Slice text, Slice binding, Buf *out)
{
	uint8_t random[SCRAM_NONCE];
	Buf nonce = { 0 };
	Status st;

	KV_TRY(scram_server_begin(&scram, text, binding));
	KV_TRY(users_login(scram.user, &scram_user));
	KV_TRY(proc_random(random, sizeof random));
	st = base64_encode(&nonce, slice_of(random, sizeof random));
	if (st == ST_OK)
		st = scram_server_challenge(&scram, slice_buf(&nonce), slice_of(scram_user.salt, SCRAM_SALT),
									scram_user.rounds, out);
	buf_free(&nonce);
	return st;
}

Status
login_finish(Slice text, Buf *out)
{
	uint64_t now;
	char user[USER_NAME_MAX + 1];
	size_t at = out->len;
	Credential credential;
	Status st;

	if (scram.user[0] == '\0')
		return status_fail(ST_BAD_REQUEST, "a login begins with its first step");
	KV_TRY(take_turn());
	memcpy(user, scram.user, sizeof user);
	now = clock_mono_ns();
	st = scram_server_finish(&scram, text, scram_user.keys, scram_user.n, out);
	credential = credential_of(user, &scram_user.keys[scram.matched]);
	scram_end();
	if (st == ST_LOGIN_FAILED)
		st = fail(user, now);
	else if (st == ST_OK)
		st = admit(user, credential, now);
	end_turn();
	secret_wipe(user, sizeof user);
	if (st != ST_OK)
		out->len = at; /* our proof is only for who comes in */
	return st;
}

/* ---- credentials that come again */

CLIENT_STATE KeptLogin login_kept;

void
login_keep(Slice credentials)
{
	login_digest(credentials, login_kept.digest);
	login_kept.number = access_number();
}

bool
login_stands(Slice credentials)
{
	return login_stands_by(&login_kept, credentials);
}

bool
login_stands_by(const KeptLogin *kept, Slice credentials)
{
	uint8_t digest[SHA256_SIZE];

	if (identity()->login == LOGIN_NONE || access_number() != kept->number || rights_login_valid() != ST_OK)
		return false;
	login_digest(credentials, digest);
	return secret_equal(digest, kept->digest, sizeof digest);
}

void
login_forget(void)
{
	login_leave_place();
	scram_end();
}

/* ---- the password itself */

/* Which of the user's keys are made of this password? -1: none. */
static int
key_of(Slice password, const UserLogin *u)
{
	uint8_t salted[SHA256_SIZE];
	ScramKeys keys;
	int found = -1;

	for (int i = 0; i < u->n; i++)
		if (login_remembered(password, u, i))
			return i;
	scram_salt(password, slice_of(u->salt, SCRAM_SALT), u->rounds, salted);
	scram_keys(salted, &keys);
	for (int i = 0; i < u->n; i++)
		if (secret_equal(keys.stored, u->keys[i].stored, SHA256_SIZE))
			found = i;
	secret_wipe(salted, sizeof salted);
	secret_wipe(&keys, sizeof keys);
	return found;
}

static Status
check_password(const char *name, Slice password)
{
	uint64_t now = clock_mono_ns();
	Credential credential;
	UserLogin u;
	int key;

	if (name[0] == '\0')
		return fail("", now);
	KV_TRY(users_login(name, &u));
	key = key_of(password, &u);
	if (key >= 0)
		login_remember(password, &u, key);
	credential = credential_of(name, &u.keys[key >= 0 ? key : 0]);
	secret_wipe(&u, sizeof u);
	return key >= 0 ? admit(name, credential, now) : fail(name, now);
}

Status
login_password(Slice user, Slice password)
{
	char name[USER_NAME_MAX + 1] = "";
	Status st;

	KV_TRY(take_turn());
	if (user.len > 0 && user.len < sizeof name && memchr(user.data, '\0', user.len) == NULL)
		memcpy(name, user.data, user.len);
	stopwatch_wait(); /* anybody can fail to log in, and that must not empty the log of slow requests */
	st = check_password(name, password);
	stopwatch_waited(st == ST_OK ? SPENT_CPU : SPENT_ON_PURPOSE);
	end_turn();
	secret_wipe(name, sizeof name); /* it may be a mistyped password */
	return st;
}

Status
login_basic(Slice value)
{
	Buf text = { 0 };
	const uint8_t *colon;
	Status st;

	identity_reset();
	st = base64_decode(&text, (const char *) value.data, value.len);
	colon = st == ST_OK && text.len > 0 ? memchr(text.data, ':', text.len) : NULL;
	if (colon != NULL) {
		size_t user = (size_t) (colon - text.data);

		st = login_password(slice_of(text.data, user), slice_of(colon + 1, text.len - user - 1));
	} else if (st != ST_OUT_OF_MEMORY) {
		st = status_fail(ST_LOGIN_FAILED, "Authorization: Basic needs USER:PASSWORD in base64");
	}
	secret_wipe(text.data, text.cap);
	buf_free(&text);
	return st;
}

/* The name is only for logs and lists, so it may be cut, and it has only visible characters. */
static bool
name_holder(const Conn *c, char user[USER_NAME_MAX + 1])
{
	char name[256];

	if (!tls_user(c, name, sizeof name))
		name[0] = '\0';
	snprintf(user, USER_NAME_MAX + 1, USER_HOLDER_PREFIX "%.*s",
			 (int) (USER_NAME_MAX - strlen(USER_HOLDER_PREFIX)), name);
	for (char *p = user; *p != '\0'; p++)
		if (*p <= ' ' || *p > '~')
			*p = '_';
	return tls_has_certificate(c);
}

static bool
admit_named_user(const Conn *c, Credential credential, char user[USER_NAME_MAX + 1])
{
	if (!tls_user(c, user, USER_NAME_MAX + 1) || !user_name_ok(slice_str(user)))
		return false;
	if (users_admit(user, credential, identity()) == ST_OK)
		return true;
	/* It may have another way, or need none. */
	elog(LOG_LEVEL_LOG, "user %s may not log in: %s", user, status_detail());
	return false;
}

void
login_certificate(const Conn *c)
{
	Credential credential = { .kind = LOGIN_CERTIFICATE };
	char user[USER_NAME_MAX + 1];

	if (config.tls == TLS_CERTIFICATE ? !name_holder(c, user) : !admit_named_user(c, credential, user))
		return;
	identity_set(user, credential);
	audit_login(user, ST_OK);
	login_pass();
}

static Status
check_token(Slice token)
{
	uint64_t now = clock_mono_ns();
	char name[USER_NAME_MAX + 1] = "";
	Credential credential = { .kind = LOGIN_TOKEN };
	Sha256 h;
	Status st;

	sha256_begin(&h);
	sha256_add(&h, token.data, token.len);
	sha256_end(&h, credential.id);
	st = users_of_token(credential.id, name);
	if (st == ST_NOT_FOUND)
		return fail(name, now);
	KV_TRY(st);
	return admit(name, credential, now);
}

Status
login_token(Slice token)
{
	Status st;

	identity_reset();
	KV_TRY(take_turn());
	st = check_token(token);
	end_turn();
	return st;
}

/*
 * ---- tickets: "ticket.", the end in ms since 1970, ".", the name, ".", and the HMAC of all that in hex
 *
 * Only older releases give a ticket an end that can be reached. Some clients log in once, and no node can know when
 * another one has last seen their ticket.
 */

#define TICKET_PREFIX "ticket."
#define TICKET_END_MS UINT64_MAX
#define TICKET_SEAL (2 * SHA256_SIZE)

static void
seal_ticket(const ScramKeys *keys, Slice text, char out[TICKET_SEAL + 1])
{
	uint8_t hash[SHA256_SIZE];

	hmac_sha256(slice_of(keys, sizeof *keys), &text, 1, hash);
	for (size_t i = 0; i < sizeof hash; i++)
		snprintf(out + 2 * i, 3, "%02x", hash[i]);
}

Status
login_make_ticket(Buf *out)
{
	const Identity *who = identity();
	size_t at = out->len;
	char seal[TICKET_SEAL + 1] = "";
	UserLogin u;

	KV_TRY(buf_printf(out, TICKET_PREFIX "%llu.%s.", (unsigned long long) TICKET_END_MS, who->user));
	KV_TRY(users_login(who->user, &u));
	for (int i = 0; i < u.n; i++)
		if (memcmp(credential_of(who->user, &u.keys[i]).id, who->credential.id, SHA256_SIZE) == 0)
			seal_ticket(&u.keys[i], slice_of(out->data + at, out->len - at), seal);
	secret_wipe(&u, sizeof u);
	if (seal[0] == '\0')
		return status_fail(ST_LOGIN_FAILED, "the password of user %s has just been changed", who->user);
	return buf_append(out, seal, TICKET_SEAL);
}

bool
login_is_ticket(Slice text)
{
	return slice_has_prefix(text, slice_str(TICKET_PREFIX));
}

/* False: it is malformed or over. */
static bool
read_ticket(Slice ticket, char name[USER_NAME_MAX + 1])
{
	const size_t prefix = sizeof TICKET_PREFIX - 1;
	const uint8_t *dot;
	uint64_t until_ms;
	Slice rest, end;

	if (!login_is_ticket(ticket) || ticket.len <= prefix + 1 + TICKET_SEAL)
		return false;
	rest = slice_of(ticket.data + prefix, ticket.len - prefix - 1 - TICKET_SEAL);
	dot = memchr(rest.data, '.', rest.len);
	if (dot == NULL)
		return false;
	end = slice_of(rest.data, (size_t) (dot - rest.data));
	rest = slice_of(dot + 1, rest.len - end.len - 1);
	if (!integer_parse_u64(end, &until_ms) || until_ms <= clock_wall_ms() || rest.len > USER_NAME_MAX)
		return false;
	snprintf(name, USER_NAME_MAX + 1, "%.*s", (int) rest.len, (const char *) rest.data);
	return rest.len > 0 && strlen(name) == rest.len;
}

/* A guess of the password gives a ticket, so a wrong one is delayed like a wrong password. */
static Status
check_ticket(const char *name, Slice ticket)
{
	uint64_t now = clock_mono_ns();
	Slice text = slice_of(ticket.data, ticket.len - TICKET_SEAL);
	Credential credential = { .kind = LOGIN_NONE };
	char seal[TICKET_SEAL + 1];
	UserLogin u;

	KV_TRY(users_login(name, &u));
	for (int i = 0; i < u.n; i++) {
		seal_ticket(&u.keys[i], text, seal);
		if (secret_equal(seal, text.data + text.len, TICKET_SEAL))
			credential = credential_of(name, &u.keys[i]);
	}
	secret_wipe(&u, sizeof u);
	return credential.kind != LOGIN_NONE ? admit(name, credential, now) : fail(name, now);
}

Status
login_ticket(Slice ticket)
{
	char name[USER_NAME_MAX + 1];
	Status st;

	if (!read_ticket(ticket, name)) {
		identity_reset();
		return status_fail(ST_LOGIN_FAILED, "the token is no longer valid: log in again");
	}
	if (login_stands(ticket))
		return ST_OK;
	identity_reset();
	KV_TRY(take_turn());
	st = check_ticket(name, ticket);
	end_turn();
	if (st == ST_OK)
		login_keep(ticket);
	return st;
}
