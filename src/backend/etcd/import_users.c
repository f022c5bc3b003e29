/*
 * import_users.c - converts the users and roles of an etcd snapshot to kvd's users and groups, for kvd --import-etcd.
 *
 * Users should keep their access, and must not gain any, but the two models differ. In etcd all permissions that cover
 * a key add up. kvd grants permissions only for key prefixes, and the longest matching one decides. So a prefix also
 * gets the permissions of the shorter ones, and a user gets a grant of its own wherever its groups would give it too
 * little. A permission for a single key or another range is dropped, with a remark for the operator, because the
 * nearest prefix would allow more. Passwords are not imported. The caller does the I/O (backend/etcd_snapshot.h).
 */
#include "backend/etcd_snapshot.h"
#include "common/escape.h"
#include "common/user.h"

/* The most bytes of a name or a key that a message to the operator shows. */
#define SHOWN_MAX 200

/* ---- etcd's messages */

typedef struct StoredUser {
	Slice name, password;
	PbList roles;
} StoredUser;

typedef struct StoredRole {
	Slice name;
	PbList permissions;
} StoredRole;

typedef struct Permission {
	/* etcd's kind of permission: 0 is read, 1 is write, and 2 is both. */
	int64_t type;
	Slice key, end;
} Permission;

#define MEMBER(no, kind, S, member)                                                                          \
	.number = (no), .type = PB_##kind, .name = #member, .offset = offsetof(S, member)

static const PbField permission_fields[] = {
	{ MEMBER(1, INT64, Permission, type) },
	{ MEMBER(2, BYTES, Permission, key) },
	{ MEMBER(3, BYTES, Permission, end) },
};
static const PbField role_fields[] = {
	{ MEMBER(1, BYTES, StoredRole, name) },
	{ MEMBER(2, BYTES, StoredRole, permissions), .label = PB_REPEATED },
};
static const PbField user_fields[] = {
	{ MEMBER(1, BYTES, StoredUser, name) },
	{ MEMBER(2, BYTES, StoredUser, password) },
	{ MEMBER(3, BYTES, StoredUser, roles), .label = PB_REPEATED },
};
static const PbMessage pb_permission = { permission_fields, 3, sizeof(Permission) };
static const PbMessage pb_role = { role_fields, 2, sizeof(StoredRole) };
static const PbMessage pb_user = { user_fields, 3, sizeof(StoredUser) };

/* ---- what is known so far */

typedef struct Prefix {
	Slice key;
	unsigned permissions;
} Prefix;

typedef struct Role {
	/* The name of the role. */
	Slice key;
	/* A Prefix for each key prefix on which the role has permissions. */
	KeyTable prefixes;
	bool is_group;
	/* The number of prefixes, from the first on, that became grants of the group. */
	size_t granted;
} Role;

typedef struct Import {
	EtcdUsers *out;
	KeyTable roles;
	/* The user or group that is being built. */
	User user;
} Import;

static Status
fail_unreadable(const char *what)
{
	return status_fail(ST_CORRUPT, "it is damaged: %s cannot be read", what);
}

static Status
put_quoted(Buf *out, const char *before, Slice text)
{
	KV_TRY(buf_printf(out, "%s\"", before));
	KV_TRY(escape_text(out, slice_of(text.data, text.len < SHOWN_MAX ? text.len : SHOWN_MAX)));
	return buf_printf(out, "%s\"", text.len > SHOWN_MAX ? "..." : "");
}

static Status
add_remark(Import *im, const char *before, Slice name, const char *after)
{
	KV_TRY(put_quoted(&im->out->remarks, before, name));
	return buf_printf(&im->out->remarks, "%s\n", after);
}

static Status
add_prefix(KeyTable *prefixes, Slice key, unsigned permissions)
{
	Prefix *p = key_table_entry(prefixes, key);

	if (p == NULL)
		return ST_OUT_OF_MEMORY;
	p->permissions |= permissions;
	return ST_OK;
}

/* Returns the permissions that etcd gives on all keys with this prefix, which include those of all shorter prefixes. */
static unsigned
sum_of_permissions(const KeyTable *prefixes, Slice key)
{
	unsigned permissions = 0;

	for (size_t len = 0; len <= key.len; len++) {
		const Prefix *p = key_table_find(prefixes, slice_of(key.data, len));

		permissions |= p != NULL ? p->permissions : 0;
	}
	return permissions;
}

static Status
store_user(Import *im, Slice name, bool is_group, bool had_password)
{
	ImportedUser *u = key_table_entry(&im->out->all, name);

	if (u == NULL)
		return ST_OUT_OF_MEMORY;
	u->is_group = is_group;
	u->had_password = had_password;
	return user_encode(&im->user, &u->stored);
}

/* ---- roles */

/* Set *is to whether the permission covers exactly the keys with one prefix, and *prefix to that prefix. */
static Status
as_prefix(const Permission *p, Slice *prefix, bool *is)
{
	/* In etcd, a single zero byte is the first key. As the end of a range, it means all further keys. */
	const Slice zero = slice_of("", 1);
	Buf end = { 0 };
	bool unbounded;

	*prefix = slice_eq(p->end, zero) && slice_eq(p->key, zero) ? slice_of(NULL, 0) : p->key;
	KV_TRY(slice_prefix_end(*prefix, &end, &unbounded));
	*is = slice_eq(p->end, unbounded ? zero : slice_buf(&end));
	buf_free(&end);
	return ST_OK;
}

static Status
remark_lost_permission(Import *im, Slice role, const Permission *p, unsigned permissions, bool is_prefix)
{
	Buf *remarks = &im->out->remarks;

	KV_TRY(put_quoted(remarks, "role ", role));
	KV_TRY(buf_printf(remarks, " loses %s on ", user_letters(permissions)));
	KV_TRY(put_quoted(remarks, p->end.len == 0 ? "the single key " : "the keys from ", p->key));
	if (p->end.len > 0 && !slice_eq(p->end, slice_of("", 1)))
		KV_TRY(put_quoted(remarks, " up to ", p->end));
	if (is_prefix)
		return buf_printf(remarks, ": a prefix has at most %d bytes\n", USER_PREFIX_MAX);
	return buf_printf(remarks, ": kvd grants only prefixes\n");
}

static Status
read_permission(Import *im, Role *role, Slice bytes)
{
	static const unsigned permissions[] = { PERM_READ, PERM_WRITE, PERM_READ_WRITE };
	Permission p;
	Slice prefix;
	bool is_prefix = false;

	if (pb_decode(&pb_permission, bytes, &p) != ST_OK || p.type < 0 || p.type > 2)
		return fail_unreadable("a permission");
	KV_TRY(as_prefix(&p, &prefix, &is_prefix));
	if (is_prefix && prefix.len <= USER_PREFIX_MAX)
		return add_prefix(&role->prefixes, prefix, permissions[p.type]);
	return remark_lost_permission(im, role->key, &p, permissions[p.type], is_prefix);
}

static Status
read_role(void *arg, Slice name, Slice value)
{
	Import *im = arg;
	StoredRole stored;
	Slice permission;
	Role *role;

	if (pb_decode(&pb_role, value, &stored) != ST_OK || !slice_eq(stored.name, name))
		return fail_unreadable("a role");
	/* The role root is not imported, because its users become administrators. */
	if (slice_eq(name, slice_str("root")))
		return ST_OK;
	role = key_table_entry(&im->roles, name);
	if (role == NULL)
		return ST_OUT_OF_MEMORY;
	role->prefixes.entry_size = sizeof(Prefix);
	role->is_group = user_name_ok(name);
	while (pb_next(&stored.permissions, &permission))
		KV_TRY(read_permission(im, role, permission));
	return ST_OK;
}

/* If a role has this user's name, keep it from becoming a group. Users and groups share one namespace in kvd. */
static Status
reserve_name(void *arg, Slice name, Slice value)
{
	Role *role = key_table_find(&((Import *) arg)->roles, name);

	(void) value;
	if (role != NULL)
		role->is_group = false;
	return ST_OK;
}

static Status
make_group(Import *im, Role *role)
{
	if (!role->is_group)
		return add_remark(
			im, "role ", role->key,
			user_name_ok(role->key)
				? " is no group, because a user has that name: its users get its permissions directly"
				: " is no group, because kvd has no such names: its users get its permissions directly");
	im->user = (User){ .rounds = SCRAM_ROUNDS_RANDOM };
	role->granted = role->prefixes.n < USER_GRANTS_MAX ? role->prefixes.n : USER_GRANTS_MAX;
	for (size_t i = 0; i < role->granted; i++) {
		const Prefix *p = key_table_at(&role->prefixes, i);

		KV_TRY(user_grant(
			&im->user,
			(UserGrant){ GRANT_PREFIX, (uint8_t) sum_of_permissions(&role->prefixes, p->key), p->key }));
	}
	if (role->granted < role->prefixes.n)
		KV_TRY(add_remark(im, "role ", role->key,
						  " has more prefixes than a group can have: its users get the others directly"));
	return store_user(im, role->key, true, false);
}

/* ---- users */

/* Two tables of Prefix for one user: the permissions that it had in etcd, and those that its groups give it in kvd. */
typedef struct Permissions {
	KeyTable wanted, given;
} Permissions;

static Status
join_role(Import *im, const Role *role, Permissions *r)
{
	bool joins = role->is_group && im->user.grants < USER_GRANTS_MAX;

	if (joins)
		KV_TRY(user_grant(&im->user, (UserGrant){ GRANT_GROUP, 0, role->key }));
	for (size_t i = 0; i < role->prefixes.n; i++) {
		const Prefix *p = key_table_at(&role->prefixes, i);

		KV_TRY(add_prefix(&r->wanted, p->key, p->permissions));
		if (joins && i < role->granted)
			KV_TRY(add_prefix(&r->given, p->key, sum_of_permissions(&role->prefixes, p->key)));
	}
	return ST_OK;
}

static Status
grant_the_rest(Import *im, Slice name, const Permissions *r)
{
	for (size_t i = 0; i < r->wanted.n; i++) {
		const Prefix *p = key_table_at(&r->wanted, i), *given = key_table_find(&r->given, p->key);
		unsigned permissions = sum_of_permissions(&r->wanted, p->key);

		if (given != NULL && given->permissions == permissions)
			continue;
		if (im->user.grants < USER_GRANTS_MAX) {
			KV_TRY(user_grant(&im->user, (UserGrant){ GRANT_PREFIX, (uint8_t) permissions, p->key }));
			continue;
		}
		KV_TRY(put_quoted(&im->out->remarks, "user ", name));
		KV_TRY(add_remark(im, " loses permissions on the prefix ", p->key, ": it has too many grants"));
	}
	return ST_OK;
}

static bool
has_root(PbList roles)
{
	Slice role;

	while (pb_next(&roles, &role))
		if (slice_eq(role, slice_str("root")))
			return true;
	return false;
}

/* Convert one user. If it has no password, it may log in by a certificate, which was its only way in etcd. */
static Status
make_user(Import *im, StoredUser *stored, Permissions *r)
{
	Slice name;

	im->user =
		(User){ .rounds = SCRAM_ROUNDS_RANDOM, .flags = stored->password.len == 0 ? USER_CERTIFICATE : 0 };
	if (has_root(stored->roles))
		KV_TRY(user_grant(&im->user, (UserGrant){ .kind = GRANT_CLUSTER, .permissions = PERM_ADMIN }));
	while (pb_next(&stored->roles, &name)) {
		const Role *role = key_table_find(&im->roles, name);

		if (role != NULL)
			KV_TRY(join_role(im, role, r));
	}
	KV_TRY(grant_the_rest(im, stored->name, r));
	return store_user(im, stored->name, false, stored->password.len > 0);
}

static Status
read_user(void *arg, Slice name, Slice value)
{
	Permissions r = { .wanted.entry_size = sizeof(Prefix), .given.entry_size = sizeof(Prefix) };
	StoredUser stored;
	Status st;

	if (pb_decode(&pb_user, value, &stored) != ST_OK || !slice_eq(stored.name, name))
		return fail_unreadable("a user");
	if (!user_name_ok(name))
		return add_remark(arg, "user ", name,
						  " is left out: a name has up to 63 letters, digits and . _ - @");
	st = make_user(arg, &stored, &r);
	key_table_free(&r.wanted);
	key_table_free(&r.given);
	return st;
}

/* ---- all of it */

/* Read whether etcd had authentication enabled. An unknown entry is an error, because it might mean that it had. */
static Status
read_switch(void *arg, Slice key, Slice value)
{
	if (slice_eq(key, slice_str("authRevision")))
		return ST_OK;
	if (!slice_eq(key, slice_str("authEnabled")) || value.len != 1 || value.data[0] > 1)
		return fail_unreadable("the setting that enables authentication");
	((EtcdUsers *) arg)->logins = value.data[0] == 1;
	return ST_OK;
}

static Status
read_all(const Bolt *file, Import *im)
{
	KV_TRY(bolt_walk(file, "auth", read_switch, im->out));
	KV_TRY(bolt_walk(file, "authRoles", read_role, im));
	KV_TRY(bolt_walk(file, "authUsers", reserve_name, im));
	for (size_t i = 0; i < im->roles.n; i++)
		KV_TRY(make_group(im, key_table_at(&im->roles, i)));
	return bolt_walk(file, "authUsers", read_user, im);
}

Status
etcd_snapshot_users(const EtcdSnapshot *s, EtcdUsers *out)
{
	Import im = { .out = out, .roles.entry_size = sizeof(Role) };
	Status st;

	out->all.entry_size = sizeof(ImportedUser);
	st = read_all(&s->file, &im);
	for (size_t i = 0; i < im.roles.n; i++)
		key_table_free(&((Role *) key_table_at(&im.roles, i))->prefixes);
	key_table_free(&im.roles);
	return st;
}

void
etcd_users_free(EtcdUsers *u)
{
	for (size_t i = 0; i < u->all.n; i++)
		buf_free(&((ImportedUser *) key_table_at(&u->all, i))->stored);
	key_table_free(&u->all);
	buf_free(&u->remarks);
}
