/*
 * permissions_channels.c - checks the current client's permissions for Redis' channels. A backend runs it.
 *
 * Grants for channels lie over those for keys. Where one covers a channel, it decides. Any other channel has the
 * permissions of the key with its name, so a user needs no second set of grants unless the names differ.
 *
 * A *notification* is a message that tells of a key. Its receiver has to be able to read that key, so its channel is
 * open to every user, unless a grant for channels covers it.
 */
#include "backend/key.h"
#include "backend/permissions.h"
#include "backend/refusals.h"
#include "permissions_internal.h"

/* Returns the range of the grant for channels that decides for this name, or nullptr if there is no such grant. */
static const GrantRange *
find_channel_grant(Slice name)
{
	const GrantRange *r =
		permissions_have_channels() ? grants_find(&my_client->permissions.channels, name) : nullptr;

	return r != nullptr && r->prefix >= 0 ? r : nullptr;
}

static Status
check_grant(const Grants *grants, const GrantRange *r, Slice name, unsigned wanted)
{
	if (r != nullptr && (r->permissions & wanted) == wanted)
		return ST_OK;
	return refusals_about(permissions_deny(grants, r, wanted, "this channel"), REFUSED_CHANNEL, name);
}

Status
permissions_channel(Slice name, unsigned wanted)
{
	const Permissions *p = &my_client->permissions;
	const GrantRange *r = find_channel_grant(name);

	if (r != nullptr)
		return check_grant(&p->channels, r, name, wanted);
	return permissions_on_all(wanted) ? ST_OK
									  : check_grant(&p->grants, grants_find(&p->grants, name), name, wanted);
}

Status
permissions_notification(Slice channel)
{
	const GrantRange *r = find_channel_grant(channel);

	return r != nullptr ? check_grant(&my_client->permissions.channels, r, channel, PERM_READ) : ST_OK;
}

/* Checks each part of the range. With `by_keys`, the grants for keys decide the parts without a grant for channels. */
static Status
check_range(const KeyRange *range, bool by_keys)
{
	const Grants *channels = &my_client->permissions.channels;
	const GrantRange *all;
	size_t n = grants_ranges(channels, &all);
	KeyRange part = *range;

	if (!permissions_have_channels())
		return by_keys ? permissions_range(range, PERM_READ) : ST_OK;
	for (const GrantRange *r = grants_find(channels, range->start);; r++) {
		bool is_last = r + 1 == all + n ||
					   (!range->unbounded && slice_cmp(grants_start(channels, r + 1), range->end) >= 0);

		part.end = is_last ? range->end : grants_start(channels, r + 1);
		part.unbounded = is_last && range->unbounded;
		if (r->prefix >= 0)
			KV_TRY(check_grant(channels, r, part.start, PERM_READ));
		else if (by_keys)
			KV_TRY(permissions_range(&part, PERM_READ));
		if (is_last)
			return ST_OK;
		part.start = part.end;
	}
}

Status
permissions_channel_range(const KeyRange *range)
{
	return check_range(range, true);
}

Status
permissions_notification_range(const KeyRange *range)
{
	return check_range(range, false);
}

bool
permissions_grant_any_channel(Slice name)
{
	const GrantRange *r = find_channel_grant(name);

	return r != nullptr ? r->permissions != 0 : permissions_grant_any(name);
}

bool
permissions_grant_publishing(void)
{
	const GrantRange *r;
	size_t n = grants_ranges(&my_client->permissions.channels, &r);

	for (size_t i = 0; i < n; i++)
		if ((r[i].permissions & PERM_WRITE) != 0)
			return true;
	return false;
}

Status
permissions_each_channel_grant(GrantVisit visit, void *arg)
{
	return grants_each(&my_client->permissions.channels, visit, arg);
}
