/*
 * login.c - a client logs in: by SCRAM, by its password, by a token.
 *
 * All protocols share this code, and so its defence against guessing (backend/login.h). Failures are answered after a
 * growing delay, and a check needs one of a limited number of permits (login_permits.c). A client of etcd's API gets a
 * signature for its password, and so does a gateway (login_signature.c).
 *
 * A login must not reveal which users exist. So an unknown name takes the same steps as a wrong password, and gets the
 * same answer after the same delay.
 *
 * A failed login by SCRAM or by password leaves the connection with its user. Credentials that come with each request
 * (Basic, stored tokens and signed tokens) first log the last request's user out.
 */
#include <stdio.h>
#include <string.h>
#include <stdlib.h>

#include "backend/audit.h"
#include "backend/dump_login.h"
#include "backend/park.h"
#include "backend/password_use.h"
#include "backend/permissions.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/escape.h"
#include "common/user.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/stop_point.h"
#include "ipc/stopwatch.h"
#include "login_check.h"
#include "login_internal.h"
#include "port/clock.h"
#include "port/proc.h"
#include "port/tls.h"
#include "storage/access.h"

typedef struct LoginScram {
	ScramServer server;
	UserLogin user;
} LoginScram;

static Credential
credential_of(const char *user, const ScramKeys *keys)
{
	return strcmp(user, USER_OF_ADMIN_KEY) == 0 ? dump_login_credential(keys) : credential_of_password(keys);
}

/* ---- permits, and the delay after a failure */

void
login_set_sleepless(bool sleepless)
{
	my_client->login.is_sleepless = sleepless;
}

uint64_t
login_delayed_until(void)
{
	Login *l = &my_client->login;

	if (l->delayed_until_ns != 0 &&
		(child_stop || access_number() == 0 || clock_mono_ns() >= l->delayed_until_ns))
		l->delayed_until_ns = 0;
	return l->delayed_until_ns;
}

static void
sleep_out_delay(void)
{
	stopwatch_wait();
	while (login_delayed_until() != 0)
		procslot_sleep_until(procslot_prepare_sleep(), my_client->login.delayed_until_ns);
	stopwatch_waited(SPENT_ON_PURPOSE);
}

/*
 * Returns LOGIN_FAILED after the delay of a failed login, or PARKED while a pooled client waits for that. A login that
 * must not sleep gets LOGIN_FAILED at once, and its caller delays the answer.
 */
static Status
answer_failure(void)
{
	Client *c = my_client;

	if (c->pooled && login_delayed_until() != 0)
		return client_park(c, (Park){ .on = PARK_TIME, .until_ns = c->login.delayed_until_ns });
	if (!c->login.is_sleepless)
		sleep_out_delay();
	return status_fail(ST_LOGIN_FAILED, "wrong user or password, or this user may not log in from here");
}

static void
end_attempt(Status st)
{
	my_client->login.scram_user = 0;
	my_client->login.is_parked = st == ST_PARKED;
	if (my_client->login.is_parked)
		return;
	login_hash_end();
	login_release_permit(0);
}

/*
 * A right password that is remembered is answered at once, so a guesser could disconnect instead of waiting for a
 * failure. Therefore an abandoned check keeps its permit as long as a failed one can.
 */
void
login_abandon(void)
{
	Login *l = &my_client->login;

	login_hash_end();
	login_release_permit(l->began_ns + PENALTY_MAX_MS * MS_NS);
	l->is_parked = false;
	l->delayed_until_ns = 0;
}

/*
 * Fails the login. The answer comes later with each failure, unless the cluster has no users whose passwords could be
 * guessed. The delay counts from the beginning of the check, so that the cost of the check does not show. Only a new
 * guess keeps its permit meanwhile.
 */
static Status
fail_login(const char *user)
{
	Login *l = &my_client->login;
	bool is_new_guess = login_record_failure(l->credentials);

	l->delayed_until_ns = l->began_ns + MS_NS * (uint64_t) login_penalty_ms(user);
	login_hash_end();
	login_release_permit(is_new_guess ? login_delayed_until() : 0);
	if (l->has_waiting_logins && !is_new_guess)
		l->delayed_until_ns = 0;
	audit_login(user, ST_LOGIN_FAILED);
	return answer_failure();
}

/*
 * Gets the permit for a login. `credentials` is from login_name_credentials(), or 0. Call end_attempt() afterwards,
 * whatever this returns.
 */
static Status
begin_attempt(const char *user, uint64_t credentials)
{
	Login *l = &my_client->login;
	Status st;

	if (l->is_parked && l->delayed_until_ns != 0)
		return answer_failure();
	l->credentials = credentials;
	if (my_client->link.of_gateway)
		l->scram_user = login_user_hash(user);
	if (!l->is_sleepless)
		st = login_acquire_permit();
	else if (login_delayed_until() != 0 || (st = login_try_permit()) == ST_BUSY)
		return status_fail(ST_BUSY, "other logins are being checked");
	return st == ST_LOGIN_FAILED ? fail_login(user) : st;
}

/* Logs the client in after its password or token was right, unless the user's restrictions refuse it. */
static Status
admit_user(const char *user, Credential credential)
{
	Status st = users_admit(user, credential, identity());

	if (st == ST_LOGIN_FAILED || st == ST_DENIED) {
		elog(LOG_LEVEL_LOG, "a login was refused although the password was right: %s", status_detail());
		return fail_login(user);
	}
	if (st == ST_TOO_MANY_CONNECTIONS)
		audit_login(user, st);
	KV_TRY(st);
	/* For any other kind of login, users_admit() has already counted the connection again. */
	if (credential.kind == LOGIN_ADMIN_KEY)
		login_release_slot();
	identity_set(user, credential);
	audit_login(user, ST_OK);
	login_pass();
	return ST_OK;
}

/* ---- SCRAM-SHA-256 */

static void
scram_end(void)
{
	LoginScram *scram = my_client->login.scram;

	if (scram == NULL)
		return;
	scram_server_end(&scram->server);
	secret_wipe(scram, sizeof *scram);
	free(scram);
	my_client->login.scram = NULL;
}

Status
login_begin(Slice text, Slice binding, Buf *out)
{
	uint8_t random[SCRAM_NONCE];
	Buf nonce = { 0 };
	LoginScram *scram;
	Status st;

	scram_end();
	scram = my_client->login.scram = calloc(1, sizeof *scram);
	if (scram == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a login");
	KV_TRY(scram_server_begin(&scram->server, text, binding));
	KV_TRY(users_login(scram->server.user, &scram->user));
	/* A proof could show only that the client knows Redis' hash of the password, which is in Redis' files. */
	if (scram->user.is_hashed)
		scram->user.n = 0;
	KV_TRY(proc_random(random, sizeof random));
	st = base64_encode(&nonce, slice_of(random, sizeof random));
	if (st == ST_OK)
		st = scram_server_challenge(&scram->server, slice_buf(&nonce), slice_of(scram->user.salt, SCRAM_SALT),
									scram->user.rounds, out);
	buf_free(&nonce);
	return st;
}

static Status
check_proof(LoginScram *scram, Slice text, Buf *out)
{
	char user[USER_NAME_MAX + 1];
	size_t at = out->len;
	Credential credential;
	Status st;

	memcpy(user, scram->server.user, sizeof user);
	st = scram_server_finish(&scram->server, text, scram->user.keys, scram->user.n, out);
	credential = credential_of(user, &scram->user.keys[scram->server.matched]);
	scram_end();
	if (st == ST_LOGIN_FAILED)
		st = fail_login(user);
	else if (st == ST_OK)
		st = admit_user(user, credential);
	secret_wipe(user, sizeof user);
	if (st != ST_OK)
		/* Only an admitted client gets the server's proof. */
		out->len = at;
	return st;
}

Status
login_finish(Slice text, Buf *out)
{
	LoginScram *scram = my_client->login.scram;
	Status st;

	if (scram == NULL || scram->server.user[0] == '\0')
		return status_fail(ST_BAD_REQUEST, "a login begins with its first step");
	my_client->login.scram_user = login_user_hash(scram->server.user);
	st = begin_attempt(scram->server.user, 0);
	if (st == ST_OK)
		st = check_proof(scram, text, out);
	end_attempt(st);
	return st;
}

/* ---- credentials that come again */

void
login_keep(Slice credentials)
{
	login_digest(credentials, my_client->login.kept);
	my_client->login.kept_number = access_number();
	my_client->login.kept_when_proving = login_signatures_prove();
}

bool
login_stands(Slice credentials)
{
	const Login *l = &my_client->login;
	uint8_t digest[SHA256_SIZE];

	if (identity()->login == LOGIN_NONE || access_number() != l->kept_number ||
		login_signatures_prove() != l->kept_when_proving || permissions_login_valid() != ST_OK)
		return false;
	login_digest(credentials, digest);
	return secret_equal(digest, l->kept, sizeof digest);
}

void
login_forget(void)
{
	password_use_record(&my_client->identity.credential);
	login_abandon();
	scram_end();
}

/* ---- the password itself */

/*
 * Sets *found to the index of the user's keys that were made from this password, or to -1 if there are none.
 * client_key gets the password's ClientKey.
 */
static Status
find_key(Slice password, const UserLogin *u, int *found, uint8_t client_key[SHA256_SIZE])
{
	uint8_t salted[SHA256_SIZE];

	for (*found = 0; *found < u->n; ++*found)
		if (login_remembered(password, u, *found, client_key))
			return ST_OK;
	*found = -1;
	KV_TRY(login_hash(password, u, salted));
	scram_client_key(salted, client_key);
	for (int i = 0; i < u->n; i++)
		if (scram_is_client_key(client_key, &u->keys[i]))
			*found = i;
	secret_wipe(salted, sizeof salted);
	if (*found >= 0)
		login_remember(password, u, *found, client_key);
	return ST_OK;
}

static Status
check_password(const char *name, Slice password, uint8_t *signature)
{
	uint8_t client_key[SHA256_SIZE], hash[SHA256_SIZE];
	Credential credential;
	Sha256 h;
	UserLogin u;
	int key;
	Status st;

	if (name[0] == '\0')
		return fail_login("");
	KV_TRY(users_login(name, &u));
	sha256_begin(&h);
	sha256_add(&h, password.data, password.len);
	sha256_end(&h, hash);
	st = find_key(u.is_hashed ? slice_of(hash, sizeof hash) : password, &u, &key, client_key);
	if (key >= 0 && signature != NULL)
		signature_make(name, &u, key, client_key, signature);
	secret_wipe(&h, sizeof h);
	secret_wipe(hash, sizeof hash);
	credential = credential_of(name, &u.keys[key >= 0 ? key : 0]);
	secret_wipe(client_key, sizeof client_key);
	secret_wipe(&u, sizeof u);
	KV_TRY(st);
	stop_point("password");
	return key >= 0 ? admit_user(name, credential) : fail_login(name);
}

Status
login_password(Slice user, Slice password, uint8_t *signature)
{
	char name[USER_NAME_MAX + 1] = "";
	Status st;

	if (user.len > 0 && user.len < sizeof name && memchr(user.data, '\0', user.len) == NULL)
		memcpy(name, user.data, user.len);
	/* Failed logins must not push entries out of the slow log. */
	stopwatch_wait();
	st = begin_attempt(name, login_name_credentials('p', name, password));
	if (st == ST_OK)
		st = check_password(name, password, signature);
	stopwatch_waited(st == ST_OK ? SPENT_CPU : SPENT_ON_PURPOSE);
	end_attempt(st);
	/* Wipe the name, because it may be a mistyped password. */
	secret_wipe(name, sizeof name);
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

		st = login_password(slice_of(text.data, user), slice_of(colon + 1, text.len - user - 1), NULL);
	} else if (st != ST_OUT_OF_MEMORY) {
		st = status_fail(ST_LOGIN_FAILED, "Authorization: Basic needs USER:PASSWORD in base64");
	}
	secret_wipe(text.data, text.cap);
	buf_free(&text);
	return st;
}

/*
 * Makes a user name for the holder of the connection's certificate. Returns false if it has shown none. The name is
 * only for logs and lists, so it may be cut, and it has only visible characters.
 */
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
	/* The client may log in another way, or need no login. Clients that were set up for Redis always have a way. */
	elog(config.redis_only ? LOG_LEVEL_INFO : LOG_LEVEL_LOG, "user %s may not log in: %s", user,
		 status_detail());
	return false;
}

void
login_certificate(const Conn *c)
{
	Credential credential = { .kind = LOGIN_CERTIFICATE };
	char user[USER_NAME_MAX + 1];

	admission_record_progress();
	if (config.tls == TLS_CERTIFICATE ? !name_holder(c, user) : !admit_named_user(c, credential, user))
		return;
	identity_set(user, credential);
	audit_login(user, ST_OK);
	login_pass();
}

static Status
check_token(Slice token)
{
	char name[USER_NAME_MAX + 1] = "";
	Credential credential = { .kind = LOGIN_TOKEN };
	Sha256 h;
	Status st;

	sha256_begin(&h);
	sha256_add(&h, token.data, token.len);
	sha256_end(&h, credential.id);
	st = users_of_token(credential.id, name);
	if (st == ST_NOT_FOUND)
		return fail_login(name);
	KV_TRY(st);
	return admit_user(name, credential);
}

Status
login_token(Slice token)
{
	Status st;

	identity_reset();
	st = begin_attempt("", login_name_credentials('t', "", token));
	if (st == ST_OK)
		st = check_token(token);
	end_attempt(st);
	return st;
}

/* ---- signatures (login_signature.c) */

/* A signature can be made from a guessed password, so a wrong one is delayed like a wrong password. */
static Status
check_signature(const char *name, const uint8_t signature[SHA256_SIZE])
{
	Credential credential = { .kind = LOGIN_NONE };
	UserLogin u;

	KV_TRY(users_login(name, &u));
	for (int i = 0; i < u.n; i++)
		if (signature_is_valid(name, &u, i, signature))
			credential = credential_of(name, &u.keys[i]);
	secret_wipe(&u, sizeof u);
	return credential.kind != LOGIN_NONE ? admit_user(name, credential) : fail_login(name);
}

Status
login_signature(const char *user, const uint8_t signature[SHA256_SIZE])
{
	Status st;

	identity_reset();
	st = begin_attempt(user, login_name_credentials('e', user, slice_of(signature, SHA256_SIZE)));
	if (st == ST_OK)
		st = check_signature(user, signature);
	end_attempt(st);
	return st;
}

Status
login_signed_token(Slice token)
{
	char name[USER_NAME_MAX + 1];
	uint8_t signature[SHA256_SIZE];
	Status st;

	if (login_stands(token))
		return ST_OK;
	identity_reset();
	st = signature_read_token(token, name, signature)
			 ? login_signature(name, signature)
			 : status_fail(ST_LOGIN_FAILED, "the token is no longer valid: log in again");
	secret_wipe(signature, sizeof signature);
	if (st == ST_OK)
		login_keep(token);
	return st;
}
