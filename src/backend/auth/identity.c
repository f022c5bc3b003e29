/*
 * identity.c - who the client of this backend is.
 *
 * Permissions depend on the user, the address and TLS, which together are the Identity (backend/identity.h). It
 * changes at a login, and when another node *speaks for* a client whose requests it forwards. The client's permissions
 * are cached, so such a change also drops them.
 */
#include "backend/identity.h"

#include <stdio.h>
#include <string.h>

#include "backend/activity.h"
#include "backend/permissions.h"
#include "port/net.h"

const Identity *
identity(void)
{
	return &my_client->identity;
}

void
identity_begin(const Conn *c)
{
	Identity *now = &my_client->identity;

	*now = (Identity){ .tls = !conn_is_plain(c) };
	now->family = net_peer_address(c->fd, now->address, &now->loopback);
	permissions_forget();
}

void
identity_set_local(bool local)
{
	Identity *now = &my_client->identity;

	if (now->loopback == local)
		return;
	now->loopback = local;
	permissions_forget();
}

void
identity_set(const char *user, Credential credential)
{
	Identity *now = &my_client->identity;

	snprintf(now->user, sizeof now->user, "%s", user);
	now->login = credential.kind;
	now->credential = credential;
	if (now->login == LOGIN_CERTIFICATE)
		memcpy(now->certified, now->user, sizeof now->certified);
	permissions_forget();
	activity_set_user(now);
}

void
identity_speak(const Identity *client)
{
	Identity *now = &my_client->identity;

	now->loopback = client->loopback;
	now->tls = client->tls;
	now->family = client->family;
	memcpy(now->address, client->address, sizeof now->address);
	identity_set(client->user, (Credential){ .kind = client->user[0] != '\0' ? LOGIN_NODE : LOGIN_NONE });
	now->credential = client->credential;
	activity_set_user(now);
}

bool
identity_same(const Identity *a, const Identity *b, bool by_address)
{
	return strcmp(a->user, b->user) == 0 && a->login == b->login &&
		   a->credential.kind == b->credential.kind &&
		   memcmp(a->credential.id, b->credential.id, sizeof a->credential.id) == 0 &&
		   a->loopback == b->loopback && a->tls == b->tls && strcmp(a->certified, b->certified) == 0 &&
		   (!by_address ||
			(a->family == b->family && memcmp(a->address, b->address, sizeof a->address) == 0));
}

bool
identity_is(const Identity *who)
{
	return identity_same(identity(), who, true);
}

void
identity_become(const Identity *who)
{
	if (identity_is(who))
		return;
	my_client->identity = *who;
	permissions_forget();
}

void
identity_reset(void)
{
	char user[USER_NAME_MAX + 1];

	memcpy(user, identity()->certified, sizeof user);
	identity_set(user, (Credential){ .kind = user[0] != '\0' ? LOGIN_CERTIFICATE : LOGIN_NONE });
}
