/*
 * import_logins.c - kvd --import-etcd: the users of the new directory, and who has to log in there.
 *
 * The import makes a data directory from etcd's data, offline. etcd's users are taken over, and its roles become
 * groups. Passwords cannot be imported, so the operator is told whose to set.
 *
 * The move must not expose protected data. So if etcd asked for logins, kvd does too, even if no user could be
 * imported; the file admin.key in the directory lets the operator in. Otherwise the setting first_auth says who has to
 * log in. The setting first_user adds an administrator, as in any new directory.
 */
#include <stdio.h>

#include "backend/etcd_snapshot.h"
#include "backend/first_auth.h"
#include "common/config.h"
#include "port/proc.h"
#include "postmaster_internal.h"
#include "storage/op.h"

static UserMode
mode_for(const EtcdUsers *users)
{
	return users->logins ? USER_MODE_REQUIRED : (UserMode) config.first_auth;
}

/* Adds the administrator from the setting first_user, which replaces an imported user of that name. */
static Status
add_first_user(EtcdUsers *users)
{
	static User first;
	ImportedUser *u;

	KV_TRY(first_auth_make_user(&first));
	users->all.entry_size = sizeof *u;
	u = key_table_entry(&users->all, slice_str(config.first_user));
	if (u == NULL)
		return ST_OUT_OF_MEMORY;
	/* If first_user named a role, that role's members would become administrators. */
	if (u->is_group)
		return status_fail(ST_BAD_SETTING,
						   "first_user is the name of a role of this etcd: choose another name");
	u->had_password = false;
	buf_clear(&u->stored);
	return user_encode(&first, &u->stored);
}

/*
 * Does etcd have users or require logins? If not, the import writes no login state, and the first start follows the
 * settings.
 */
static bool
has_any(const EtcdUsers *users)
{
	return users->logins || users->all.n > 0;
}

Status
import_logins_prepare(EtcdUsers *users)
{
	return has_any(users) && config.first_user[0] != '\0' ? add_first_user(users) : ST_OK;
}

Status
import_logins_write(const EtcdUsers *users, Status (*put)(void *arg, const Op *op), void *arg)
{
	uint8_t mode[USER_MODE_SIZE] = { 1, (uint8_t) mode_for(users) }, key[USER_KEY_MAX];

	if (!has_any(users))
		return ST_OK;
	KV_TRY(proc_random(mode + USER_MODE_SIZE - SHA256_SIZE, SHA256_SIZE));
	KV_TRY(put(arg, &(Op){ .kind = OP_PUT,
						   .key = slice_of(USER_MODE_KEY, USER_MODE_KEY_SIZE),
						   .value = slice_of(mode, sizeof mode) }));
	for (size_t i = 0; i < users->all.n; i++) {
		const ImportedUser *u = key_table_at(&users->all, i);

		KV_TRY(
			put(arg, &(Op){ .kind = OP_PUT, .key = user_key(u->key, key), .value = slice_buf(&u->stored) }));
	}
	return ST_OK;
}

static void
tell_passwords(const EtcdUsers *users, const char *shown)
{
	bool begun = false;

	for (size_t i = 0; i < users->all.n; i++) {
		const ImportedUser *u = key_table_at(&users->all, i);

		if (!u->had_password)
			continue;
		if (!begun)
			printf(
				"etcd's passwords cannot be imported. These users cannot log in until you set theirs, after "
				"the start.\nAdd --password-file FILE to keep the password that their programs use:\n");
		begun = true;
		printf("  kvctl -D %s user passwd %s%.*s\n", shown, u->key.data[0] == '-' ? "-- " : "",
			   (int) u->key.len, (const char *) u->key.data);
	}
}

void
import_logins_tell(const EtcdUsers *users, const char *shown)
{
	size_t groups = 0;

	for (size_t i = 0; i < users->all.n; i++)
		groups += ((const ImportedUser *) key_table_at(&users->all, i))->is_group;
	if (users->all.n > 0)
		printf("made %zu users and %zu groups\n", users->all.n - groups, groups);
	if (users->remarks.len > 0)
		printf("%.*s", (int) users->remarks.len, (const char *) users->remarks.data);
	tell_passwords(users, shown);
	if (users->logins)
		printf("etcd asked for logins, so this server does, too. kvctl -D %s needs no password\n", shown);
	else if (mode_for(users) == USER_MODE_OPEN)
		printf("this server asks for no login. etcd's TLS settings are not imported (doc/etcd.md)\n");
	else if (mode_for(users) == USER_MODE_LOCAL)
		printf("etcd asked for no login, but this server asks other machines for one. To let them in as etcd "
			   "did, run "
			   "kvctl -D %s auth open after the start. etcd's TLS settings are not imported (doc/etcd.md)\n",
			   shown);
}
