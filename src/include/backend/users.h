/*
 * users.h - users and the mode of a cluster, as clients change them, and what a process knows of them.
 *
 * What a login asks of users is in backend/identity.h, what somebody may do in backend/rights.h.
 */
#ifndef BACKEND_USERS_H
#define BACKEND_USERS_H

#include "backend/client.h"
#include "backend/identity.h"
#include "common/proto.h"
#include "common/user.h"

/* Who has to log in. Not within a read. */
UserMode users_mode(void);
/* LOGIN_NEEDED, with the ways out. */
KV_CHECK Status users_refuse(void);
/* Is there a user of this name? False also if that cannot be read. Not within a read. */
bool users_exist(const char *name);
/* STARTING: this node has just joined and copies the cluster's log, so it may not know yet who has to log in. */
KV_CHECK Status users_known(void);

/* ---- op_user.c: what the command USER does. All but LIST, SHOW and TOKENS are for the leader. */
typedef struct UserRequest {
	ProtoUserAction action;
	Slice name;
	Slice changes; /* each behind its length (u16): WORD=VALUE */
	int timeout_ms;
} UserRequest;
/*
 * Do it, and append text that tells what there is, or was done: doc/protocol.md. Once a change is answered with OK,
 * nothing more is written, on any node, with a right that it took away.
 */
KV_CHECK Status op_user(Client *c, const UserRequest *q, Buf *out);

#endif
