/*
 * admin.h - what operators can have done: statistics, settings, health, the nodes of the cluster, users.
 *
 * Several protocols offer the same administration. So it is implemented once, in these functions, and a protocol only
 * decodes the request and encodes the result. The protocol checks the command's permission first (rights_command()).
 * *Figures* are the named metrics that the command STATS lists.
 */
#ifndef BACKEND_ADMIN_H
#define BACKEND_ADMIN_H

#include "backend/client.h"
#include "backend/counters.h"
#include "common/proto.h"
#include "replication/replstate.h"

/* ---- administration: op_admin.c */
/* All figures of this node, one call each. */
KV_CHECK Status op_stats(StatsEmit emit, void *arg);
/* Change a setting for good (value NULL: back to its default), and use it. BAD_SETTING. */
KV_CHECK Status op_config_set(const char *name, const char *value);
/* All processes read the configuration files again. */
KV_CHECK Status op_config_reload(void);
/* Write memtables out; compact: merge all tables too. *target: the position that is in tables for certain. */
KV_CHECK Status op_checkpoint(bool compact, int timeout_ms, Lsn *target);

/* ---- health: op_health.c */
#define HEALTH_CHECKS 4
typedef struct HealthCheck {
	const char *name;    /* one word */
	const char *trouble; /* why this node should get no requests for now; NULL: it may */
} HealthCheck;
/* At once, whatever else goes on. */
void op_health(HealthCheck out[HEALTH_CHECKS]);

/* ---- the cluster: op_cluster.c */
/* A member as this node sees it. The words are those of doc/dev/protocol.md. */
typedef struct OpMember {
	const ReplPeer *peer; /* in the view */
	const char *role, *state;
	char client_address[MEMBERSHIP_ADDRESS_MAX + 1]; /* "": not known */
	bool self, lag_known, heard;
	uint64_t lag_bytes, lag_ms; /* behind the leader, if lag_known */
	uint64_t heard_ms;          /* since its newest message, if heard */
} OpMember;
/* The i-th of a view that replstate_view() has given. */
void op_member(const ReplView *v, int i, OpMember *out);
/* Two tables with a header line each, fields separated by tabs: the cluster, an empty line, its nodes. */
KV_CHECK Status op_cluster_status(Buf *out);
/* Have the consensus worker do it; a sentence about it is appended to `out`. */
KV_CHECK Status op_cluster_change(const ReplRequest *q, int timeout_ms, Buf *out);

/* ---- op_user.c: what the command USER does. All but LIST, SHOW and TOKENS are for the leader. */
typedef struct UserRequest {
	ProtoUserAction action;
	Slice name;
	Slice changes; /* each behind its length (u16): WORD=VALUE */
	int timeout_ms;
} UserRequest;
/*
 * Do it, and append text that tells what there is, or was done: doc/dev/protocol.md. Once a change is answered with OK,
 * nothing more is written, on any node, with a right that it took away.
 */
KV_CHECK Status op_user(Client *c, const UserRequest *q, Buf *out);
/* user_list.c: this node's copy of the users from this name on. NOT_FOUND of `visit` ends the walk without an error. */
struct User;
typedef Status (*UserVisit)(void *arg, const char *name, const struct User *u);
KV_CHECK Status op_users_each(Slice from, UserVisit visit, void *arg);

#endif
