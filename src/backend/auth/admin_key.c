/*
 * admin_key.c - admin.key: random at each start, and only for whoever may read the data directory.
 *
 * It keeps an operator from being locked out: "kvctl -D DIR" logs in as an administrator with this file as the
 * password. The server keeps only a SCRAM verifier of it in memory.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backend/dump_login.h"
#include "backend/first_auth.h"
#include "backend/identity.h"
#include "common/elog.h"
#include "port/fs.h"
#include "port/launcher_shared.h"
#include "port/proc.h"

#define KEY_SIZE 32
#define FILE_MAX 4096
/* The index of the launcher's key for dumps in login.keys. It is also the first byte of that key's credential. */
#define DUMP_KEY 1

/* The SCRAM verifiers of the admin key and of the key for dumps. They check a login, but are not enough to make one. */
static UserLogin login;

static void
add_verifier(Slice key)
{
	uint8_t salted[SHA256_SIZE];

	scram_salt(key, slice_of(login.salt, sizeof login.salt), login.rounds, salted);
	scram_keys(salted, &login.keys[login.n++]);
	secret_wipe(salted, sizeof salted);
}

/* Replaces the verifiers by those of the admin key `text`, which has 2 * KEY_SIZE digits, and of the key for dumps. */
static Status
set_admin_verifier(const char *text)
{
	KV_TRY(proc_random(login.salt, sizeof login.salt));
	login.rounds = SCRAM_ROUNDS_RANDOM;
	login.n = 0;
	add_verifier(slice_of(text, (size_t) 2 * KEY_SIZE));
	if (launcher != NULL && launcher->dump_key[0] != '\0')
		add_verifier(slice_of(launcher->dump_key, LAUNCHER_KEY_DIGITS));
	return ST_OK;
}

/* Accepts the key that is already in admin.key. This is for a start at which the file cannot be replaced. */
static Status
know_old(void)
{
	char *text;
	size_t len;
	Status st;

	login = (UserLogin){ 0 };
	KV_TRY(fs_read_file(ADMIN_KEY_FILE, FILE_MAX, &text, &len));
	st = len == (size_t) 2 * KEY_SIZE + 1 ? set_admin_verifier(text)
										  : status_fail(ST_CORRUPT, "%s holds no key", ADMIN_KEY_FILE);
	secret_wipe(text, len);
	free(text);
	return st;
}

void
admin_key_make(void)
{
	uint8_t key[KEY_SIZE];
	char text[2 * KEY_SIZE + 2], why[STATUS_DETAIL_MAX];
	Status st = proc_random(key, sizeof key);

	for (size_t i = 0; i < sizeof key && st == ST_OK; i++)
		snprintf(text + 2 * i, sizeof text - 2 * i, "%02x", key[i]);
	text[2 * KEY_SIZE] = '\n';
	if (st == ST_OK)
		st = set_admin_verifier(text);
	if (st == ST_OK)
		st = fs_replace_file(ADMIN_KEY_FILE, text, (size_t) 2 * KEY_SIZE + 1);
	secret_wipe(key, sizeof key);
	secret_wipe(text, sizeof text);
	if (st == ST_OK)
		return;
	snprintf(why, sizeof why, "%s", status_detail());
	elog(LOG_LEVEL_WARNING, "%s could not be renewed at this start%s: %s", ADMIN_KEY_FILE,
		 know_old() == ST_OK ? "" : ", and kvctl -D cannot log in", why);
}

void
admin_key_login(UserLogin *out)
{
	*out = login;
}

/* ---- the key with which the launcher's dumps log in (backend/dump_login.h) */

Credential
dump_login_credential(const ScramKeys *keys)
{
	bool is_dump = login.n > DUMP_KEY && secret_equal(keys->stored, login.keys[DUMP_KEY].stored, SHA256_SIZE);

	return (Credential){ .kind = LOGIN_ADMIN_KEY, .id = { is_dump ? DUMP_KEY : 0 } };
}

bool
dump_login_is(const Identity *who, const char *command)
{
	if (launcher == NULL || !atomic_load(&launcher->is_exporting))
		return false;
	if (who->login == LOGIN_NONE)
		return strcmp(command, "HELLO") == 0 || strcmp(command, "AUTH") == 0;
	return who->login == LOGIN_ADMIN_KEY && who->credential.id[0] == DUMP_KEY;
}

bool
dump_login_is_automatic(const char *command)
{
	return launcher != NULL && atomic_load(&launcher->dump_is_automatic) &&
		   dump_login_is(identity(), command);
}
