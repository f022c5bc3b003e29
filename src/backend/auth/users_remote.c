/*
 * users_remote.c - the users as a gateway knows them (user_source.h).
 *
 * The leader checks each login, each key and each forwarded command. A gateway only learns from it who has to log in.
 */
#include "backend/permissions.h"
#include "user_source.h"

/* Until a leader has told the mode, requests are forwarded, and the leader refuses them if need be. */
static struct {
	bool is_known;
	UserMode mode;
} told = { .mode = USER_MODE_OPEN };

static UserMode
told_mode(void)
{
	return told.mode;
}

static bool
knows_no_login(const Identity *)
{
	return false;
}

/* Where no login is needed, a client without one is an administrator. For other clients, the leader is asked. */
static Status
grant(const Identity *who)
{
	return permissions_grant_unchecked(who->login == LOGIN_NONE && told.is_known);
}

void
users_leave_to_leader(void)
{
	static const UserSource remote = { told_mode, knows_no_login, grant, .is_remote = true };

	user_source = &remote;
}

void
users_follow_mode(UserMode mode)
{
	if (told.is_known && told.mode == mode)
		return;
	told.is_known = true;
	told.mode = mode;
	permissions_reload();
}
