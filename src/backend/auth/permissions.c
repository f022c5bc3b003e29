/*
 * permissions.c - loads the permissions of the current client's user, and checks requests against them.
 *
 * Each access to a key is checked, so the check has to be cheap. A *grant* gives permissions for the keys with a
 * prefix. The grants of the user and of its groups are turned into sorted ranges (grants.h), which the client keeps
 * until its login or the stored users change or expire. The last range that allowed an access is cached as a few
 * integers (a KeySpan or a KeyGlance), so most requests only compare the first bytes of their key with these.
 */
#include "backend/permissions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backend/key.h"
#include "backend/refusals.h"
#include "common/kv_assert.h"
#include "deleted_names.h"
#include "port/secret.h"
#include "replication/first_start.h"
#include "storage/kvstore.h"
#include "storage/message.h"
#include "storage/size_limit.h"
#include "storage/wait.h"
#include "backend/share.h"
#include "backend/users.h"
#include "common/config.h"
#include "common/escape.h"
#include "common/process_local.h"
#include "grants.h"
#include "ipc/epoch.h"
#include "login_check.h"
#include "permissions_internal.h"
#include "user_source.h"

/* The most bytes of a key prefix that an error message shows. */
#define SHOWN_MAX 80

/* A KeyGlance that lets no key pass, because none has this length. */
#define NO_GLANCE ((KeyGlance){ .shortest = SIZE_MAX })

CLIENT_STATE bool key_accesses_are_tracked;
unsigned permissions_reloads;

/* Drops the cached permissions. Nothing is allowed until they have been read again. */
static void
clear_permissions(Permissions *r)
{
	free(r->why);
	grants_clear(&r->grants);
	grants_clear(&r->channels);
	*r = (Permissions){ .number = PERMISSIONS_UNKNOWN,
						.checked_epoch = PERMISSIONS_UNKNOWN,
						.fresh = PERMISSIONS_UNKNOWN,
						.since = UINT64_MAX,
						.glance = NO_GLANCE,
						.account = r->account,
						.reloads = permissions_reloads,
						.grants = r->grants,
						.channels = r->channels,
						.refused = ST_DENIED,
						.own_user = r->own_user,
						.by_certificate = config.tls == TLS_CERTIFICATE };
}

static Status
stored_refusal(void)
{
	const Permissions *r = &my_client->permissions;

	return status_fail(r->refused, "%s",
					   r->why != NULL ? r->why : "the permissions of this client are not known yet");
}

/*
 * Sets the quick test of permissions_at_a_glance() to the keys with `prefix`, which the client may read. With shards,
 * tracked accesses or a long prefix, the test lets no key pass.
 */
static void
set_glance(Slice prefix)
{
	uint8_t front[2 * GLANCE_FRONT] = { 0 };
	KeyGlance g = { .shortest = GLANCE_FRONT + (prefix.len > 0 ? prefix.len : 1) };

	my_client->permissions.glance = NO_GLANCE;
	if (shard_number() != 0 || key_accesses_are_tracked || prefix.len > sizeof front - GLANCE_FRONT)
		return;
	if (prefix.len > 0)
		memcpy(front + GLANCE_FRONT, prefix.data, prefix.len);
	g.more = GLANCE_FRONT + op_key_max() - g.shortest;
	g.at[1] = GLANCE_FRONT + prefix.len - 8;
	g.at[0] = prefix.len > 8 ? g.at[1] - 8 : g.at[1];
	g.is[0] = key_word_at(front + g.at[0]);
	g.is[1] = key_word_at(front + g.at[1]);
	my_client->permissions.glance = g;
}

/* ---- reading ---------------------------------------------------------------- */

static Status
add_grants(const User *u, bool group)
{
	Permissions *p = &my_client->permissions;

	p->cluster |= user_cluster_permissions(u);
	for (const UserGrant *g = u->grant; g < u->grant + u->grants; g++) {
		if (g->kind == GRANT_PREFIX || g->kind == GRANT_CHANNEL)
			KV_TRY(grants_add(g->kind == GRANT_PREFIX ? &p->grants : &p->channels, g->text, g->permissions,
							  !group));
		else if (g->kind == GRANT_DENIAL)
			p->denied |= user_deniable(g->text);
	}
	return ST_OK;
}

/*
 * Adds the grants of the user's groups. A group that is disabled or has expired gives nothing. REQUIRES an open read.
 */
static Status
add_groups(Snapshot *s, const User *u)
{
	static User group;
	uint8_t key[USER_KEY_MAX];
	Entry e;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	for (int i = 0; i < u->grants; i++) {
		uint64_t since = my_client->permissions.since;
		Status st;

		if (u->grant[i].kind != GRANT_GROUP)
			continue;
		my_client->permissions.since = UINT64_MAX;
		st = kvstore_get(s, user_key(u->grant[i].text, key), &e);
		if (st == ST_NOT_FOUND)
			continue;
		KV_TRY(st);
		KV_TRY(user_decode(e.value, &group));
		if ((group.flags & USER_DISABLED) != 0 || login_time_is_over(group.until_ms))
			continue;
		my_client->permissions.since = e.version > since ? e.version : since;
		my_client->permissions.until_ms = login_earlier_end(my_client->permissions.until_ms, group.until_ms);
		KV_TRY(add_grants(&group, true));
	}
	return ST_OK;
}

static Status
read_user(Snapshot *s, const Identity *who, CheckedLogin *login)
{
	KV_TRY(login_check(s, who, who->login != LOGIN_NONE, login));
	my_client->permissions.until_ms = login->until_ms;
	my_client->permissions.since = login->version;
	my_client->permissions.no_flush = (login->user.flags & USER_NO_FLUSH) != 0;
	my_client->permissions.confined = (login->user.flags & USER_CONFINED) != 0;
	KV_TRY(add_grants(&login->user, false));
	return add_groups(s, &login->user);
}

/* Builds the client's sorted ranges from its grants, and works out which permissions it has for all keys. */
static Status
build_ranges(void)
{
	const GrantRange *r;

	KV_TRY(grants_settle(&my_client->permissions.grants));
	if ((my_client->permissions.cluster & PERM_ADMIN) != 0) {
		my_client->permissions.cluster = PERM_ALL & ~(unsigned) PERM_READ_WRITE;
		my_client->permissions.all = PERM_READ_WRITE;
		my_client->permissions.denied = 0;
		grants_clear(&my_client->permissions.channels);
	} else if (grants_ranges(&my_client->permissions.grants, &r) == 1)
		my_client->permissions.all = r->permissions;
	return grants_settle(&my_client->permissions.channels);
}

static Status
allow_all(void)
{
	my_client->permissions.cluster = PERM_ADMIN;
	return build_ranges();
}

Status
permissions_grant_unchecked(bool is_admin)
{
	if (is_admin)
		return allow_all();
	KV_TRY(grants_add(&my_client->permissions.grants, slice_str(""), PERM_READ_WRITE, true));
	my_client->permissions.cluster = PERM_SCRIPT;
	return build_ranges();
}

/*
 * Is this a client that tls = certificate admits by its certificate alone? For a forwarded request, the setting of the
 * node to which the client is connected decides.
 */
static bool
is_holder(const Identity *who)
{
	return who->credential.kind == LOGIN_CERTIFICATE &&
		   slice_has_prefix(slice_str(who->user), slice_str(USER_HOLDER_PREFIX)) &&
		   (config.tls == TLS_CERTIFICATE || who->login == LOGIN_NODE);
}

Status
permissions_grant_stored(const Identity *who)
{
	static CheckedLogin login;
	Snapshot s;
	Status st;

	/* A client without a login may still have a name, from a node that lacks the cluster's secret. */
	if (who->login == LOGIN_NONE)
		KV_TRY(users_known());
	if (who->login == LOGIN_ADMIN_KEY || strcmp(who->user, USER_OF_ADMIN_KEY) == 0 || is_holder(who) ||
		((who->login == LOGIN_NONE || who->login == LOGIN_NODE) && who->user[0] == '\0'))
		return allow_all();
	kvstore_begin_read(&s, 0);
	st = read_user(&s, who, &login);
	kvstore_end_read();
	buf_free(&login.stored);
	return st == ST_OK ? build_ranges() : st;
}

/* Loads the permissions of `who` for the client. REQUIRES that no read is open. */
static Status
read_permissions(const Identity *who)
{
	KV_DEBUG_ASSERT(!kvstore_is_reading());
	return users_ask_login(who) ? users_refuse() : user_source->grant(who);
}

static void
renew_glance(void)
{
	key_accesses_are_tracked = audit_keys_on() || size_limits_exist() || size_limits_had_no_sync();
	my_client->permissions.glance = NO_GLANCE;
	if ((my_client->permissions.all & PERM_READ) != 0)
		set_glance(slice_of(NULL, 0));
}

/*
 * Reloads the client's permissions. Returns whether they reflect the change of users with access_number() `number`. If
 * not, the next request reads them again.
 */
static bool
read_again(Permissions *r, uint64_t number)
{
	bool is_applied;
	Status st = users_await_change(number, &is_applied);

	clear_permissions(r);
	r->since = 0;
	r->account = share_account();
	wait_charge_to(r->account);
	if (st == ST_OK)
		st = read_permissions(identity());
	if (st != ST_OK) {
		clear_permissions(r);
		r->why = strdup(status_detail());
	}
	r->refused = st;
	return is_applied && (st == ST_OK || st == ST_DENIED || st == ST_LOGIN_NEEDED);
}

void
permissions_renew(void)
{
	Permissions *r = &my_client->permissions;
	uint64_t checked_epoch = access_epoch(), number = access_number();

	/* Reads do not nest, so within a read the permissions stay as they were when it began. */
	if (epoch_pinned())
		return;
	if ((number == r->number && !login_time_is_over(r->until_ms)) || read_again(r, number)) {
		r->number = number;
		r->checked_epoch = checked_epoch;
		if (r->until_ms == 0)
			r->fresh = checked_epoch;
	}
	r->were_refreshed = true;
	/* Forget the cached spans, because keys may begin with hash slots now. */
	r->reads = r->writes = (KeySpan){ 0 };
	renew_glance();
}

void
permissions_forget(void)
{
	clear_permissions(&my_client->permissions);
}

void
permissions_free(void)
{
	permissions_forget();
	grants_free(&my_client->permissions.grants);
	grants_free(&my_client->permissions.channels);
}

void
permissions_reload(void)
{
	permissions_reloads++;
	key_accesses_are_tracked |= audit_keys_on();
	permissions_take_settings();
}

void
permissions_take_settings(void)
{
	Permissions *r = &my_client->permissions;

	if (r->by_certificate != (config.tls == TLS_CERTIFICATE) || user_source->is_remote)
		r->number = PERMISSIONS_UNKNOWN;
	r->fresh = PERMISSIONS_UNKNOWN;
	r->glance = NO_GLANCE;
	r->reloads = permissions_reloads;
}

Status
permissions_login_valid(void)
{
	permissions_refresh();
	return !PERMISSIONS_ARE_CHECKED || my_client->permissions.refused == ST_OK ? ST_OK : stored_refusal();
}

Status
permissions_change_own(bool may)
{
	my_client->permissions.own_user = may && my_client->permissions.refused == ST_OK;
	return may && my_client->permissions.refused != ST_OK ? stored_refusal() : ST_OK;
}

static bool
is_own_user(Slice key)
{
	uint8_t own[USER_KEY_MAX];

	return my_client->permissions.own_user && slice_eq(key, user_key(slice_str(identity()->user), own));
}

/* ---- checking --------------------------------------------------------------- */

static const char *
who_is_it(void)
{
	return identity()->user;
}

Status
permissions_deny(const Grants *grants, const GrantRange *range, unsigned wanted, const char *what)
{
	bool granted = range != NULL && range->prefix >= 0;
	const char *word =
		(wanted & PERM_WRITE) == 0 || (granted && (range->permissions & PERM_WRITE) != 0) ? "read" : "write";
	Slice prefix;
	Buf shown = { 0 };
	Status st;

	if (my_client->permissions.refused != ST_OK)
		return stored_refusal();
	if (!granted)
		return status_fail(ST_DENIED, "user %s may not %s %s: no grant has its prefix", who_is_it(), word,
						   what);
	prefix = grants_prefix(grants, range);
	st = escape_text(&shown, slice_of(prefix.data, prefix.len < SHOWN_MAX ? prefix.len : SHOWN_MAX));
	if (st == ST_OK)
		st = buf_append(&shown, "", 1);
	if (st == ST_OK)
		st = status_fail(ST_DENIED, "user %s may not %s %s: the grant for \"%s%s\" is %s", who_is_it(), word,
						 what, grants == &my_client->permissions.channels ? "&" : "",
						 (const char *) shown.data, user_letters(range->permissions));
	buf_free(&shown);
	return st;
}

static Status
deny_access(const GrantRange *range, unsigned wanted, const char *what)
{
	return permissions_deny(&my_client->permissions.grants, range, wanted, what);
}

Status
permissions_check_key(Slice internal, unsigned wanted)
{
	const GrantRange *r = grants_find(&my_client->permissions.grants, op_key_given(internal));

	if (r == NULL || (r->permissions & wanted) != wanted)
		return refusals_about(deny_access(r, wanted, "this key"), REFUSED_KEY, op_key_given(internal));
	if (internal.data[0] == KEYSPACE_SYSTEM || shard_is_hashed())
		return ST_OK;
	if ((r->permissions & PERM_READ) != 0) {
		Slice prefix;

		my_client->permissions.reads = grants_span(&my_client->permissions.grants, r, internal.data[0]);
		if (internal.data[0] == KEYSPACE_USER && grants_whole(&my_client->permissions.grants, r, &prefix))
			set_glance(prefix);
	}
	if (r->permissions == PERM_READ_WRITE)
		my_client->permissions.writes = grants_span(&my_client->permissions.grants, r, internal.data[0]);
	return ST_OK;
}

bool
permissions_grant_read(Slice internal)
{
	const GrantRange *r = grants_find(&my_client->permissions.grants, op_key_given(internal));

	return r != NULL && (r->permissions & PERM_READ) != 0;
}

bool
permissions_grant_span(Slice start, Slice end, unsigned any_of)
{
	const Grants *grants = &my_client->permissions.grants;
	const GrantRange *all, *r = grants_find(grants, start);
	size_t n = grants_ranges(grants, &all);

	while (r != NULL && (r->permissions & any_of) != 0)
		if (++r == all + n || slice_cmp(grants_start(grants, r), end) >= 0)
			return true;
	return false;
}

bool
permissions_grant_any(Slice name)
{
	const GrantRange *r;

	if (permissions_on_all(PERM_READ))
		return true;
	r = grants_find(&my_client->permissions.grants, name);
	return r != NULL && (r->permissions & PERM_READ_WRITE) != 0;
}

Status
permissions_check_name(Slice name, unsigned wanted, const char *what)
{
	const GrantRange *r = grants_find(&my_client->permissions.grants, name);

	if (r != NULL && (r->permissions & wanted) == wanted)
		return ST_OK;
	return refusals_about(deny_access(r, wanted, what), REFUSED_KEY, name);
}

static Status
check_message(const Op *op)
{
	Slice channel = message_channel(op), name = slice_after(channel, 1);

	return channel.data[0] > CHANNEL_CAUSES ? permissions_name(name, PERM_WRITE, "this key")
											: permissions_channel(name, PERM_WRITE);
}

/* Checks that the client has the permissions `wanted` for all keys from `start` on, and before `end` if bounded. */
static Status
check_span(Slice start, Slice end, bool unbounded, unsigned wanted)
{
	const GrantRange *all, *r = grants_find(&my_client->permissions.grants, start);
	size_t n = grants_ranges(&my_client->permissions.grants, &all);

	if (r == NULL)
		return deny_access(NULL, wanted, "all of this range");
	do {
		if ((r->permissions & wanted) != wanted)
			return deny_access(r, wanted, "all of this range");
		r++;
	} while (r < all + n &&
			 (unbounded || slice_cmp(grants_start(&my_client->permissions.grants, r), end) < 0));
	return ST_OK;
}

Status
permissions_check_range(const KeyRange *range, unsigned wanted)
{
	/* Keys of any name lie between two sort keys, so the client needs the permission for all keys. */
	if (range->sort_keys && shard_is_hashed())
		return check_span(slice_of(NULL, 0), slice_of(NULL, 0), true, wanted);
	return check_span(range->start, range->end, range->unbounded, wanted);
}

Status
permissions_next_span(Buf *from, Slice to, bool unbounded, Buf *end, bool *last, bool *found)
{
	const GrantRange *r = grants_find(&my_client->permissions.grants, slice_buf(from)), *first = r, *stop;
	size_t n = grants_ranges(&my_client->permissions.grants, &stop);

	stop += n;
	*found = false;
	while (r != NULL && r < stop && (r->permissions & PERM_READ) == 0)
		r++;
	if (r == NULL || r == stop)
		return ST_OK;
	if (r != first)
		KV_TRY(buf_set(from, grants_start(&my_client->permissions.grants, r)));
	if (!unbounded && slice_cmp(slice_buf(from), to) >= 0)
		return ST_OK;
	*found = true;
	while (r < stop && (r->permissions & PERM_READ) != 0)
		r++;
	*last = unbounded && r == stop;
	if (*last)
		return ST_OK;
	return buf_set(
		end, r < stop && (unbounded || slice_cmp(grants_start(&my_client->permissions.grants, r), to) < 0)
				 ? grants_start(&my_client->permissions.grants, r)
				 : to);
}

Status
permissions_each_grant(GrantVisit visit, void *arg)
{
	if (my_client->permissions.all != 0)
		return visit(arg, slice_str(""), my_client->permissions.all);
	return grants_each(&my_client->permissions.grants, visit, arg);
}

static Status
check_deleted(const Op *op)
{
	DeletedNames names = deleted_names(op);

	return check_span(names.start, names.end, names.end.len == 0, PERM_WRITE);
}

Status
permissions_flush(void)
{
	KV_DEBUG_ASSERT(permissions_were_refreshed());
	if (!my_client->permissions.no_flush)
		return ST_OK;
	return status_fail(ST_DENIED,
					   "user %s may not flush or swap databases, or delete ranges of keys: it has the "
					   "restriction no-flush",
					   who_is_it());
}

Status
permissions_not_denied(const char *command)
{
	permissions_refresh();
	if (my_client->permissions.denied == 0 ||
		(my_client->permissions.denied & user_deniable(slice_str(command))) == 0)
		return ST_OK;
	return refusals_about(status_fail(ST_DENIED, "user %s may not send %s: it has the restriction deny:%s",
									  who_is_it(), command, command),
						  REFUSED_COMMAND, slice_str(command));
}

Status
permissions_check_op(const Op *op)
{
	unsigned wanted = op->kind == OP_CHECK ? PERM_READ : PERM_WRITE;

	if (op->kind == OP_MESSAGE)
		return check_message(op);
	/* Parts need no permission: no request names a part, and the collection's head is checked. */
	if (is_parts_keyspace(op->key.data[0]))
		return ST_OK;
	if (op->key.data[0] == KEYSPACE_SYSTEM)
		return op->kind == OP_CHECK || !access_is_about(op->key) || is_own_user(op->key)
				   ? ST_OK
				   : permissions_command(ACCESS_ADMIN, "user");
	if (op->kind == OP_DELETE_RANGE)
		KV_TRY(permissions_flush());
	if ((my_client->permissions.all & PERM_READ_WRITE) == PERM_READ_WRITE)
		return ST_OK;
	if (op->kind == OP_DELETE_RANGE)
		return check_deleted(op);
	/* A client that learns whether a condition held, or what the result was, learns what is stored. */
	if (op->condition != COND_NONE || op->kind == OP_INCR || op->kind == OP_TOUCH)
		wanted |= PERM_READ;
	return permissions_check_key(op->key, wanted);
}

Status
permissions_command(Access access, const char *name)
{
	static const struct {
		unsigned right;
		const char *word;
	} asks[] = { [ACCESS_UNKNOWN] = { PERM_ADMIN, "admin" },
				 [ACCESS_MONITOR] = { PERM_MONITOR, "monitor" },
				 [ACCESS_BACKUP] = { PERM_BACKUP, "backup" },
				 [ACCESS_SCRIPT] = { PERM_SCRIPT, "script" },
				 [ACCESS_ADMIN] = { PERM_ADMIN, "admin" } };
	const GrantRange *r;
	size_t n;
	bool writer;

	if (access == ACCESS_FREE || access == ACCESS_KEYS || access == ACCESS_OWN)
		return ST_OK;
	/* A shard that has lost its data has lost its users, too. Shards without a secret have none. */
	if (access == ACCESS_ADMIN && identity()->login == LOGIN_NONE && secret_required())
		KV_TRY(first_start_serves());
	permissions_refresh();
	n = grants_ranges(&my_client->permissions.grants, &r);
	writer = (my_client->permissions.all & PERM_WRITE) != 0;
	for (size_t i = 0; i < n && access == ACCESS_WRITER; i++)
		writer |= (r[i].permissions & PERM_WRITE) != 0;
	if (access == ACCESS_WRITER ? writer : (my_client->permissions.cluster & asks[access].right) != 0)
		return ST_OK;
	if (my_client->permissions.refused != ST_OK)
		return stored_refusal();
	if (access == ACCESS_WRITER)
		return status_fail(ST_DENIED, "user %s may not write anything (%s)", who_is_it(), name);
	return refusals_about(status_fail(ST_DENIED, "%s needs the permission %s, which user %s does not have",
									  name, asks[access].word, who_is_it()),
						  REFUSED_COMMAND, slice_str(name));
}
