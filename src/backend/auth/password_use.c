/*
 * password_use.c - a table in shared memory of when passwords were last used (backend/password_use.h). Any backend.
 *
 * It has no lock. If all places for a password are taken, the oldest one is given up, and the node then claims to know
 * only of later uses.
 */
#include "backend/password_use.h"

#include <stdatomic.h>
#include <stdio.h>

#include "backend/users.h"
#include "common/coding.h"
#include "common/user.h"
#include "login_check.h"
#include "port/clock.h"
#include "port/secret.h"

#define PLACES 4096
/* A password may be at this many consecutive places. */
#define PROBES 8

/* Any backend writes all fields. */
typedef struct Uses {
	_Atomic uint64_t since_ms;
	struct Use {
		/* The first bytes of the credential's id, or 0 for a free place. */
		_Atomic uint64_t password;
		_Atomic uint64_t last_ms;
	} place[PLACES + PROBES];
} Uses;

static Uses *uses;

size_t
password_use_shmem_size(void)
{
	return sizeof *uses;
}

void
password_use_shmem_init(void *mem)
{
	uses = mem;
	memset(mem, 0, sizeof *uses);
	atomic_init(&uses->since_ms, clock_wall_ms());
}

static uint64_t
name_of(const Credential *credential)
{
	return get_u64(credential->id) | 1;
}

void
password_use_record(const Credential *credential)
{
	uint64_t password = name_of(credential), now_ms = clock_wall_ms();
	struct Use *first, *oldest;

	if (credential->kind != LOGIN_PASSWORD || uses == NULL)
		return;
	first = oldest = &uses->place[password / 2 % PLACES];
	for (struct Use *u = first; u < first + PROBES; u++) {
		uint64_t there = 0;

		if (atomic_compare_exchange_strong(&u->password, &there, password) || there == password) {
			atomic_store(&u->last_ms, now_ms);
			return;
		}
		if (atomic_load(&u->last_ms) < atomic_load(&oldest->last_ms))
			oldest = u;
	}
	if (atomic_load(&oldest->last_ms) > atomic_load(&uses->since_ms))
		atomic_store(&uses->since_ms, atomic_load(&oldest->last_ms));
	atomic_store(&oldest->password, password);
	atomic_store(&oldest->last_ms, now_ms);
}

static uint64_t
last_use_ms(const Credential *credential)
{
	uint64_t password = name_of(credential);
	const struct Use *first = &uses->place[password / 2 % PLACES];

	for (const struct Use *u = first; u < first + PROBES; u++)
		if (atomic_load(&u->password) == password)
			return atomic_load(&u->last_ms);
	return 0;
}

Status
password_use_of(Slice user, PasswordUse *out)
{
	char name[USER_NAME_MAX + 1];
	UserLogin u;

	snprintf(name, sizeof name, "%.*s", (int) user.len, (const char *) user.data);
	if (!user_name_ok(user) || !users_exist(name))
		return status_fail(ST_NOT_FOUND, "there is no such user");
	KV_TRY(users_login(name, &u));
	*out = (PasswordUse){ .n = u.n };
	for (int i = 0; i < u.n; i++) {
		const Credential credential = credential_of_password(&u.keys[i]);

		out->last_ms[i] = last_use_ms(&credential);
	}
	out->since_ms = atomic_load(&uses->since_ms);
	secret_wipe(&u, sizeof u);
	return ST_OK;
}
