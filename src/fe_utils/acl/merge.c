/*
 * merge.c - applies the edits of a user's line to permissions that kvctl has changed meanwhile. The launcher runs it.
 *
 * This is a three-way merge of the earlier line, the present line and the stored user. Wherever the two lines agree,
 * the stored user decides, and elsewhere the present line does. The merge compares what is allowed, not how it is
 * written: `~a:*` and `~a:1*` agree on the key a:1, and an administrator has all keys and channels.
 */
#include <stdlib.h>

#include "acl_internal.h"
#include "common/escape.h"
#include "common/slice_take.h"

#define CLUSTER_PERMISSIONS (PERM_ALL & ~PERM_READ_WRITE)

enum { BEFORE, PRESENT, STORED, SIDES };

typedef struct Merge {
	const User *side[SIDES];
	User *result;
	/* An administrator of one side counts as having each permission. That is so unless the result is one, too. */
	bool expands_admin;
} Merge;

/* ---- reading a description */

static Status
take_prefix_grant(User *u, GrantKind kind, Slice value)
{
	unsigned permissions = 0;

	while (value.len > 0 && value.data[--value.len] != '=')
		permissions |= value.data[value.len] == 'r'   ? PERM_READ
					   : value.data[value.len] == 'w' ? PERM_WRITE
													  : 0;
	return user_grant(u, (UserGrant){ (uint8_t) kind, (uint8_t) permissions, value });
}

static Status
take_property(AclUser *u, Slice word, Slice value)
{
	static const struct {
		const char *word;
		unsigned permission;
	} of_cluster[] = { { "admin", PERM_ADMIN },
					   { "backup", PERM_BACKUP },
					   { "monitor", PERM_MONITOR },
					   { "script", PERM_SCRIPT } };
	User *r = &u->rights;

	if (slice_eq(word, slice_str("grant")))
		return take_prefix_grant(r, GRANT_PREFIX, value);
	if (slice_eq(word, slice_str("channel")))
		return take_prefix_grant(r, GRANT_CHANNEL, value);
	if (slice_eq(word, slice_str("deny")))
		return user_grant(r, (UserGrant){ .kind = GRANT_DENIAL, .text = value });
	if (slice_eq(word, slice_str("group")))
		return user_grant(r, (UserGrant){ .kind = GRANT_GROUP, .text = value });
	u->is_on &= !slice_eq(word, slice_str("disabled"));
	r->flags |= slice_eq(word, slice_str("no_flush")) ? USER_NO_FLUSH : 0;
	for (size_t i = 0; i < sizeof of_cluster / sizeof *of_cluster; i++)
		if (slice_eq(word, slice_str(of_cluster[i].word)))
			return user_grant(r, (UserGrant){ .kind = GRANT_CLUSTER,
											  .permissions = (uint8_t) (user_cluster_permissions(r) |
																		of_cluster[i].permission) });
	return ST_OK;
}

/* Call acl_free() in any case. */
static Status
read_description(Slice text, AclUser *out)
{
	Buf value = {};
	Status st = ST_OK;

	out->is_on = true;
	while (text.len > 0 && st == ST_OK) {
		Slice line = slice_take_until(&text, '\n'), word, kept;

		(void) slice_take_until(&line, '\t');
		word = slice_take_until(&line, '\t');
		buf_clear(&value);
		st = unescape(&value, (const char *) line.data, line.len);
		if (st == ST_OK)
			st = acl_keep(&out->memory, slice_buf(&value), &kept);
		if (st == ST_OK)
			st = take_property(out, word, kept);
	}
	buf_free(&value);
	return st;
}

/* ---- what a user is allowed */

static bool
counts_as_admin(const Merge *m, const User *u)
{
	return m->expands_admin && (user_cluster_permissions(u) & PERM_ADMIN) != 0;
}

static const UserGrant *
longest_grant(const User *u, GrantKind kind, Slice name)
{
	const UserGrant *found = nullptr;

	for (const UserGrant *g = u->grant; g < u->grant + u->grants; g++)
		if (g->kind == kind && slice_has_prefix(name, g->text) &&
			(found == nullptr || g->text.len > found->text.len))
			found = g;
	return found;
}

/* Returns the permissions on the key or the channel of this name. */
static unsigned
permissions_on(const Merge *m, const User *u, GrantKind kind, Slice name)
{
	const UserGrant *g = longest_grant(u, kind, name);

	if (counts_as_admin(m, u))
		return PERM_READ_WRITE;
	g = g != nullptr ? g : longest_grant(u, GRANT_PREFIX, name);
	return g != nullptr ? g->permissions : 0;
}

static bool
has_grant(const User *u, GrantKind kind, Slice text)
{
	const UserGrant *g = longest_grant(u, kind, text);

	return g != nullptr && g->text.len == text.len;
}

/* ---- the merge */

static unsigned
merge_bits(unsigned before, unsigned present, unsigned stored)
{
	unsigned edited = before ^ present;

	return (present & edited) | (stored & ~edited);
}

static Status
merge_cluster(Merge *m)
{
	unsigned own[SIDES], all[SIDES], merged;

	for (int i = 0; i < SIDES; i++)
		own[i] = user_cluster_permissions(m->side[i]);
	m->expands_admin = (merge_bits(own[BEFORE], own[PRESENT], own[STORED]) & PERM_ADMIN) == 0;
	for (int i = 0; i < SIDES; i++)
		all[i] = counts_as_admin(m, m->side[i]) ? CLUSTER_PERMISSIONS : own[i];
	merged = merge_bits(all[BEFORE], all[PRESENT], all[STORED]);
	return merged != 0 ? user_grant(m->result, (UserGrant){ GRANT_CLUSTER, (uint8_t) merged, {} }) : ST_OK;
}

/* Merges the denials and the groups, which a user either has or lacks. */
static Status
merge_names(const Merge *m, const User *from)
{
	for (const UserGrant *g = from->grant; g < from->grant + from->grants; g++)
		if ((g->kind == GRANT_DENIAL || g->kind == GRANT_GROUP) &&
			merge_bits(has_grant(m->side[BEFORE], g->kind, g->text),
					   has_grant(m->side[PRESENT], g->kind, g->text),
					   has_grant(m->side[STORED], g->kind, g->text)) != 0)
			KV_TRY(user_grant(m->result, *g));
	return ST_OK;
}

static int
by_length(const void *a, const void *b)
{
	size_t first = ((const Slice *) a)->len, second = ((const Slice *) b)->len;

	return (first > second) - (first < second);
}

/*
 * Permissions change only where a prefix of some side begins. So it is enough to merge them there, the shortest prefix
 * first, and to add a grant wherever the shorter ones give something else.
 */
static Status
merge_prefixes(const Merge *m, GrantKind kind)
{
	Slice prefix[SIDES * USER_GRANTS_MAX + 1] = { slice_str("") };
	size_t n = 1;

	for (int i = 0; i < SIDES; i++)
		for (const UserGrant *g = m->side[i]->grant; g < m->side[i]->grant + m->side[i]->grants; g++)
			if (g->kind == GRANT_PREFIX || g->kind == kind)
				prefix[n++] = g->text;
	qsort(prefix, n, sizeof *prefix, by_length);
	for (const Slice *p = prefix; p < prefix + n; p++) {
		unsigned of[SIDES], merged;

		for (int i = 0; i < SIDES; i++)
			of[i] = permissions_on(m, m->side[i], kind, *p);
		merged = merge_bits(of[BEFORE], of[PRESENT], of[STORED]);
		/* A stored grant that is still right stays, because it may matter after a later change by kvctl. */
		if (merged != permissions_on(m, m->result, kind, *p) ||
			(merged == of[STORED] && has_grant(m->side[STORED], kind, *p)))
			KV_TRY(user_grant(m->result, (UserGrant){ (uint8_t) kind, (uint8_t) merged, *p }));
	}
	return ST_OK;
}

static Status
merge_users(const AclUser *before, const AclUser *present, const AclUser *stored, AclUser *out)
{
	Merge m = { { &before->rights, &present->rights, &stored->rights }, &out->rights, false };

	out->is_on = merge_bits(before->is_on, present->is_on, stored->is_on) != 0;
	out->rights.flags =
		(uint8_t) merge_bits(before->rights.flags, present->rights.flags, stored->rights.flags);
	KV_TRY(merge_cluster(&m));
	KV_TRY(merge_names(&m, &present->rights));
	KV_TRY(merge_names(&m, &stored->rights));
	KV_TRY(merge_prefixes(&m, GRANT_PREFIX));
	return merge_prefixes(&m, GRANT_CHANNEL);
}

static Status
compare_rights(const AclUser *u, Slice description, bool *is_equal)
{
	AclChanges changes = {};
	Status st = acl_change_rights(u, description, &changes);

	*is_equal = ARRAY_COUNT(changes.texts) == 0;
	acl_changes_free(&changes);
	return st;
}

static Status
change_to_merge(const AclUser *u, Slice before, Slice shown, AclUser *earlier, AclUser *stored, AclChanges *c)
{
	AclUser merged = {};
	bool is_equal;

	KV_TRY(compare_rights(u, before, &is_equal));
	if (is_equal)
		return ST_OK;
	KV_TRY(read_description(before, earlier));
	KV_TRY(compare_rights(earlier, shown, &is_equal));
	if (is_equal)
		return acl_change_rights(u, shown, c);
	KV_TRY(read_description(shown, stored));
	KV_TRY(merge_users(earlier, u, stored, &merged));
	return acl_change_rights(&merged, shown, c);
}

Status
acl_change_edited_rights(const AclUser *u, Slice before, Slice shown, AclChanges *c)
{
	AclUser earlier = {}, stored = {};
	Status st = change_to_merge(u, before, shown, &earlier, &stored, c);

	acl_free(&earlier);
	acl_free(&stored);
	return st;
}
