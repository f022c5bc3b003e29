/*
 * translate.c - chooses kvd's permissions for the rules of a line, and says how they differ. Pure.
 *
 * The user gets each class of commands of which its line allows one, so that its programs keep working. The other
 * commands of that class are then *more* than Redis gave, unless kvd can deny them. Three classes are too powerful
 * for that. A user may flush, monitor or administer only if its line allows all of the class.
 */
#include "acl_internal.h"

typedef struct Translation {
	const AclRules *rules;
	AclUser *user;
	const AclCommand *command;
	size_t commands;
	/* Whether the line allows a command of the class that is not minor, and whether it denies any. */
	bool wants[ACL_NEEDS], denies[ACL_NEEDS];
	/* Whether the user gets the commands of the class. */
	bool gets[ACL_NEEDS];
	/* The bits of user_deniable(). */
	unsigned denied;
} Translation;

static bool
is_in_redis(const Translation *t, const AclCommand *c)
{
	return t->rules->origin.commands == nullptr || acl_list_has(t->rules->origin.commands, c->name);
}

static Status
add_grant(AclUser *u, GrantKind kind, Slice text, unsigned permissions)
{
	Status st = user_grant(&u->rights, (UserGrant){ (uint8_t) kind, (uint8_t) permissions, text });

	if (st == ST_BATCH_TOO_LARGE)
		acl_object(u, "it needs more than the %d grants that a user of kvd can have", USER_GRANTS_MAX);
	return st == ST_BATCH_TOO_LARGE ? ST_OK : st;
}

/* ---- keys and channels */

/*
 * Adds up the permissions of the patterns whose prefixes cover this one. Redis adds up all patterns that match, but in
 * kvd the longest prefix decides. With `surely`, only patterns count that match all names with their prefixes.
 */
static unsigned
permissions_at(const AclPatterns *all, Slice prefix, bool surely)
{
	unsigned permissions = 0;

	for (size_t i = 0; i < ARRAY_COUNT(*all); i++)
		if (slice_has_prefix(prefix, all->items[i].prefix) && (all->items[i].is_prefix || !surely))
			permissions |= all->items[i].permissions;
	return permissions;
}

/* Redis allows a command that reads and writes, such as INCR, only if one and the same pattern allows both. */
static bool
has_both_in_one(const AclPatterns *all, Slice prefix)
{
	for (const AclPattern *p = all->items; p < all->items + ARRAY_COUNT(*all); p++) {
		unsigned permissions = 0;

		for (const AclPattern *q = all->items; q < all->items + ARRAY_COUNT(*all); q++)
			permissions |= q->is_prefix && slice_eq(q->prefix, p->prefix) ? q->permissions : 0;
		if (permissions == PERM_READ_WRITE && slice_has_prefix(prefix, p->prefix))
			return true;
	}
	return false;
}

static Status
tell_wider(AclUser *u, const AclPattern *p, GrantKind kind, unsigned beyond)
{
	static const char *const for_keys[] = { "", "read", "write", "read and write" };

	KV_TRY(buf_printf(&u->more, "it could %s all %s", kind == GRANT_CHANNEL ? "use" : for_keys[beyond],
					  kind == GRANT_CHANNEL ? "channels" : "keys"));
	if (p->prefix.len > 0)
		KV_TRY(buf_printf(&u->more, " that begin with %.*s", (int) p->prefix.len,
						  (const char *) p->prefix.data));
	return buf_printf(&u->more, ", but the line has only %.*s\n", (int) p->rule.len,
					  (const char *) p->rule.data);
}

/* Grants the patterns, as far as commands need them. *granted gets the permissions of all grants together. */
static Status
grant_patterns(Translation *t, GrantKind kind, unsigned needed, unsigned *granted)
{
	const AclPatterns *all = kind == GRANT_CHANNEL ? &t->rules->channels : &t->rules->keys;

	*granted = 0;
	for (size_t i = 0; i < ARRAY_COUNT(*all); i++) {
		const AclPattern *p = &all->items[i];
		unsigned permissions = permissions_at(all, p->prefix, false) & needed, beyond;

		/* Most of kvd's writes reveal what is stored, and so need the permission to read. */
		if (kind == GRANT_PREFIX && permissions != 0)
			permissions |= PERM_READ;
		if (permissions == 0)
			continue;
		beyond = permissions & ~permissions_at(all, p->prefix, true);
		if (beyond == 0 && permissions == PERM_READ_WRITE && !has_both_in_one(all, p->prefix))
			beyond = PERM_READ_WRITE;
		if (beyond != 0)
			KV_TRY(tell_wider(t->user, p, kind, beyond));
		KV_TRY(add_grant(t->user, kind, p->prefix, permissions));
		*granted |= permissions;
	}
	return ST_OK;
}

/* Returns the permissions that the user's grants of this kind give for all names with the prefix. */
static unsigned
granted_at(const User *u, GrantKind kind, Slice prefix)
{
	unsigned permissions = 0;

	for (const UserGrant *g = u->grant; g < u->grant + u->grants; g++)
		if (g->kind == kind && slice_has_prefix(prefix, g->text))
			permissions |= g->permissions;
	return permissions;
}

bool
acl_drop_channel_grants(AclUser *u)
{
	User *r = &u->rights;

	for (const UserGrant *g = r->grant; g < r->grant + r->grants; g++) {
		unsigned keys = granted_at(r, GRANT_PREFIX, g->text),
				 channels = granted_at(r, GRANT_CHANNEL, g->text);

		if ((g->kind == GRANT_PREFIX || g->kind == GRANT_CHANNEL) &&
			((keys & ~channels) != 0 || (keys == 0) != (channels == 0)))
			return false;
	}
	for (int i = r->grants; i-- > 0;)
		if (r->grant[i].kind == GRANT_CHANNEL)
			(void) user_revoke(r, GRANT_CHANNEL, r->grant[i].text);
	return true;
}

static Status
grant_names(Translation *t)
{
	const Slice all = slice_str("");
	unsigned keys, channels;
	User *rights = &t->user->rights;

	KV_TRY(grant_patterns(t, GRANT_PREFIX,
						  (t->wants[NEED_READ] ? PERM_READ : 0) | (t->wants[NEED_WRITE] ? PERM_WRITE : 0),
						  &keys));
	KV_TRY(grant_patterns(
		t, GRANT_CHANNEL,
		(t->wants[NEED_SUBSCRIBE] ? PERM_READ : 0) | (t->wants[NEED_PUBLISH] ? PERM_WRITE : 0), &channels));
	t->gets[NEED_READ] = (keys & PERM_READ) != 0;
	t->gets[NEED_WRITE] = (keys & PERM_WRITE) != 0;
	t->gets[NEED_SUBSCRIBE] = (channels & PERM_READ) != 0;
	t->gets[NEED_PUBLISH] = (channels & PERM_WRITE) != 0;
	/* Without this grant, the user would have the channels that are named like its keys, and their notifications. */
	if (granted_at(rights, GRANT_CHANNEL, all) == 0)
		return add_grant(t->user, GRANT_CHANNEL, all, 0);
	return ST_OK;
}

/* ---- commands */

static Status
restrict_commands(Translation *t)
{
	User *rights = &t->user->rights;

	t->gets[NEED_FLUSH] =
		!t->denies[NEED_FLUSH] && granted_at(rights, GRANT_PREFIX, slice_str("")) == PERM_READ_WRITE;
	if (t->denies[NEED_FLUSH] && t->gets[NEED_WRITE])
		rights->flags |= USER_NO_FLUSH;
	for (size_t i = 0; i < t->commands; i++) {
		const AclCommand *c = &t->command[i];
		unsigned bit = user_deniable(c->name);

		if (t->rules->allows[i] || !t->gets[c->need] || (bit & ~t->denied) == 0)
			continue;
		t->denied |= bit;
		KV_TRY(add_grant(t->user, GRANT_DENIAL, c->name, 0));
	}
	return ST_OK;
}

static bool
is_given(const Translation *t, const AclCommand *c)
{
	return t->gets[c->need] && (user_deniable(c->name) & t->denied) == 0;
}

typedef enum Difference { SAME, MORE, NEW, LESS } Difference;

static Difference
difference_of(const Translation *t, size_t i)
{
	const AclCommand *c = &t->command[i];
	/* Without keys or channels for it, a command is of no use in Redis either. */
	bool is_useless = !t->gets[c->need] && c->need != NEED_FLUSH && c->need < NEED_SCRIPT;

	if (c->need == NEED_NOTHING || c->need == NEED_UNMET || is_useless ||
		is_given(t, c) == t->rules->allows[i])
		return SAME;
	if (is_given(t, c))
		return is_in_redis(t, c) ? MORE : NEW;
	return is_in_redis(t, c) ? LESS : SAME;
}

static Status
tell_commands(const Translation *t, Difference d, const char *head, Buf *out)
{
	size_t n = 0;

	for (size_t i = 0; i < t->commands; i++)
		if (difference_of(t, i) == d)
			KV_TRY(buf_printf(out, "%s %.*s", n++ == 0 ? head : "", (int) t->command[i].name.len,
							  (const char *) t->command[i].name.data));
	return n > 0 ? buf_printf(out, "\n") : ST_OK;
}

/* Redis lets a consumer group read a stream with %R~, but kvd stores the group's progress in the stream. */
static bool
loses_groups(const Translation *t)
{
	const User *u = &t->user->rights;
	bool only_reads = false;

	for (const UserGrant *g = u->grant; g < u->grant + u->grants; g++)
		only_reads |= g->kind == GRANT_PREFIX && g->permissions == PERM_READ;
	return only_reads && t->wants[NEED_WRITE];
}

static bool
names_notifications(const Translation *t)
{
	for (size_t i = 0; i < ARRAY_COUNT(t->rules->channels); i++)
		if (slice_has_prefix(t->rules->channels.items[i].prefix, slice_str("__key")) ||
			slice_has_prefix(slice_str("__key"), t->rules->channels.items[i].prefix))
			return t->wants[NEED_SUBSCRIBE];
	return false;
}

static bool
loses_statistics(const Translation *t)
{
	for (size_t i = 0; i < t->commands; i++)
		if (slice_eq(t->command[i].name, slice_str("info")))
			return t->rules->allows[i] && !t->gets[NEED_MONITOR];
	return false;
}

static Status
tell_differences(const Translation *t)
{
	AclUser *u = t->user;

	KV_TRY(tell_commands(t, MORE, "it could also send", &u->more));
	KV_TRY(tell_commands(t, NEW, "it gets commands that its Redis does not have:", &u->remarks));
	KV_TRY(tell_commands(t, LESS, "it cannot send", &u->remarks));
	if (t->gets[NEED_READ] && granted_at(&u->rights, GRANT_PREFIX, slice_str("")) == 0)
		KV_TRY(
			buf_printf(&u->remarks, "it can list and count only its own keys, as in SCAN 0 MATCH PREFIX*\n"));
	if (loses_statistics(t))
		KV_TRY(buf_printf(&u->remarks, "most sections of INFO need kvctl user grant NAME --monitor\n"));
	if (loses_groups(t))
		KV_TRY(
			buf_printf(&u->remarks, "it cannot use xreadgroup and bitfield on keys that it may only read\n"));
	if ((t->wants[NEED_SUBSCRIBE] || t->wants[NEED_PUBLISH]) && ARRAY_COUNT(t->rules->channels) == 0)
		KV_TRY(buf_printf(&u->remarks, "its line names no channels, so it has none, as in Redis 7\n"));
	if (names_notifications(t) && (granted_at(&u->rights, GRANT_PREFIX, slice_str("")) & PERM_READ) == 0)
		KV_TRY(
			buf_printf(&u->remarks, "it hears keyspace notifications only for the keys that it may read\n"));
	return ST_OK;
}

/* ---- a user */

static bool
is_admin(const Translation *t)
{
	for (AclNeed need = NEED_READ; need < NEED_UNMET; need++)
		if (t->denies[need])
			return false;
	return has_both_in_one(&t->rules->keys, slice_str(""));
}

static Status
make_admin(Translation *t)
{
	const AclPatterns *channels = &t->rules->channels;

	/* Lines from the time before Redis 6.2 name no channels. */
	if (ARRAY_COUNT(*channels) == 0)
		KV_TRY(buf_printf(&t->user->remarks,
						  "as an administrator it has all channels, which it could give itself in Redis\n"));
	else if (permissions_at(channels, slice_str(""), true) == 0)
		KV_TRY(buf_printf(&t->user->more, "as an administrator it could use all channels\n"));
	return add_grant(t->user, GRANT_CLUSTER, slice_of(nullptr, 0), PERM_ADMIN);
}

static Status
make_program(Translation *t)
{
	unsigned cluster;

	t->gets[NEED_SCRIPT] = t->wants[NEED_SCRIPT];
	t->gets[NEED_MONITOR] = !t->denies[NEED_MONITOR];
	cluster = (t->gets[NEED_SCRIPT] ? PERM_SCRIPT : 0) | (t->gets[NEED_MONITOR] ? PERM_MONITOR : 0);
	KV_TRY(grant_names(t));
	KV_TRY(restrict_commands(t));
	if (cluster != 0)
		KV_TRY(add_grant(t->user, GRANT_CLUSTER, slice_of(nullptr, 0), cluster));
	return tell_differences(t);
}

static bool
may_select_any(const Translation *t)
{
	for (size_t i = 0; i < t->commands; i++)
		if (slice_eq(t->command[i].name, slice_str("select")))
			return t->rules->allows[i] && !t->rules->limits_select && !t->rules->limits_databases;
	return false;
}

Status
acl_choose_rights(const AclRules *r, AclUser *u)
{
	Translation t = { .rules = r, .user = u };

	t.commands = acl_commands(&t.command);
	for (size_t i = 0; i < t.commands; i++) {
		const AclCommand *c = &t.command[i];

		t.wants[c->need] |= r->allows[i] && !c->is_minor && is_in_redis(&t, c);
		t.denies[c->need] |=
			!r->allows[i] && (c->need == NEED_MONITOR || c->need == NEED_ADMIN || is_in_redis(&t, c));
	}
	u->gets_common_commands = t.denies[NEED_NOTHING];
	if (r->unknown.len > 0)
		KV_TRY(buf_printf(&u->more, "these rules name no known command, and so would deny nothing:%.*s\n",
						  (int) r->unknown.len, (const char *) r->unknown.data));
	KV_TRY(is_admin(&t) ? make_admin(&t) : make_program(&t));
	if (may_select_any(&t) || !(t.gets[NEED_READ] || acl_is_admin(u)))
		return ST_OK;
	return buf_printf(&u->more, "it could use its keys in all databases, but its line may not select each\n");
}

bool
acl_is_admin(const AclUser *u)
{
	return (user_cluster_permissions(&u->rights) & PERM_ADMIN) != 0;
}
