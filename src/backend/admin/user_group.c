/*
 * user_group.c - keeps the memberships in groups consistent.
 *
 * A group is stored as a user, and its members refer to it by name. If such a reference could dangle, a later user of
 * that name would have members that it was never given. So a user can join only a group that exists, and deleting a
 * group removes it from all its members.
 */
#include "user_change.h"
#include "user_store.h"

/* The most bytes of the list of groups in an error message. */
#define NAMES_SHOWN 200

/* ---- joining a group */

typedef struct GroupNames {
	Buf text;
	/* The list was cut, because more names exist than fit. */
	bool more;
} GroupNames;

/* Adds a user's name to the list if it has no password. Such users count as groups. */
static Status
add_name(void *arg, Slice key, Slice value, uint64_t version)
{
	static User u;
	GroupNames *n = arg;

	(void) version;
	KV_TRY(user_decode(value, &u));
	if (u.passwords > 0 || n->more)
		return ST_OK;
	n->more = n->text.len + key.len > NAMES_SHOWN;
	if (n->more)
		return buf_printf(&n->text, " ...");
	KV_TRY(buf_printf(&n->text, n->text.len > 0 ? ", " : ""));
	return buf_append(&n->text, key.data + 2, key.len - 2);
}

static Status
no_such_group(Slice name)
{
	GroupNames n = { .more = false };
	Status st = stored_each(USER_TAG, add_name, &n);

	if (st == ST_OK && n.text.len == 0)
		st = status_fail(ST_BAD_REQUEST,
						 "there is no group %.*s, nor any other: kvctl user add %.*s --no-password makes it",
						 (int) name.len, (const char *) name.data, (int) name.len, (const char *) name.data);
	else if (st == ST_OK)
		st = status_fail(ST_BAD_REQUEST, "there is no group %.*s. Groups are: %.*s", (int) name.len,
						 (const char *) name.data, (int) n.text.len, (const char *) n.text.data);
	buf_free(&n.text);
	return st;
}

/*
 * Refuses no-flush or confined for a group. A restriction applies only to its own user, so on a group it would only
 * seem to protect.
 */
static Status
refuse_restricted(Slice group)
{
	return status_fail(ST_BAD_REQUEST,
					   "the group %.*s cannot have no-flush or be confined: give that to each of its members",
					   (int) group.len, (const char *) group.data);
}

static Status
check_unrestricted(Slice name, Slice value)
{
	static User u;

	KV_TRY(user_decode(value, &u));
	return (u.flags & (USER_NO_FLUSH | USER_CONFINED)) == 0 ? ST_OK : refuse_restricted(name);
}

/* An EachStored that returns BAD_REQUEST if this user is a member of `group`, which is about to be restricted. */
static Status
check_no_member(void *group, Slice key, Slice value, uint64_t version)
{
	static User u;

	(void) key;
	(void) version;
	KV_TRY(user_decode(value, &u));
	return user_revoke(&u, GRANT_GROUP, *(Slice *) group) ? refuse_restricted(*(Slice *) group) : ST_OK;
}

Status
groups_check(Change *ch, Slice own, Slice changes)
{
	Reader r = reader_of(changes.data, changes.len);
	Stored group = { .version = 0 };
	uint8_t key[USER_KEY_MAX];
	Slice word, value;
	Status st = ST_OK, read;

	while (st == ST_OK && user_next_change(&r, &word, &value, &read)) {
		if ((slice_eq(word, slice_str("no_flush")) || slice_eq(word, slice_str("confined"))) &&
			slice_eq(value, slice_str("yes")))
			st = stored_each(USER_TAG, check_no_member, &own);
		if (!slice_eq(word, slice_str("group")))
			continue;
		if (slice_eq(value, own))
			st = status_fail(ST_BAD_REQUEST, "a user cannot be its own group");
		if (st == ST_OK)
			st = stored_read(user_key(value, key), &group);
		if (st == ST_OK && group.version == 0)
			st = no_such_group(value);
		if (st == ST_OK)
			st = check_unrestricted(value, slice_buf(&group.value));
		if (st == ST_OK)
			st = change_add(ch, OP_CHECK, slice_buf(&group.key), slice_of(NULL, 0), group.version);
	}
	stored_free(&group);
	return st;
}

/* ---- deleting a group */

typedef struct Leaving {
	Change *ch;
	Slice group;
	Buf value;
} Leaving;

static Status
remove_from_group(void *arg, Slice key, Slice value, uint64_t version)
{
	static User u;
	Leaving *l = arg;

	KV_TRY(user_decode(value, &u));
	if (slice_eq(slice_of(key.data + 2, key.len - 2), l->group) || !user_revoke(&u, GRANT_GROUP, l->group))
		return ST_OK;
	buf_clear(&l->value);
	KV_TRY(user_encode(&u, &l->value));
	return change_add(l->ch, OP_PUT, key, slice_buf(&l->value), version);
}

Status
group_drop(Change *ch, Slice name)
{
	Leaving l = { .ch = ch, .group = name };
	Status st = stored_each(USER_TAG, remove_from_group, &l);

	buf_free(&l.value);
	return st;
}
