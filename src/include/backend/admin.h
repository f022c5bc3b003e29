/*
 * admin.h - administration: statistics, settings, health, the nodes of the cluster, users.
 *
 * Several protocols offer the same administration. So it is implemented once, in these functions, and a protocol only
 * decodes the request and encodes the result. The protocol checks the command's permission first
 * (permissions_command()). The metrics are the named numbers that the command STATS lists.
 */
#ifndef BACKEND_ADMIN_H
#define BACKEND_ADMIN_H

#include "backend/client.h"
#include "backend/counters.h"
#include "common/proto.h"
#include "replication/replstate.h"

/* ---- administration: op_admin.c */
/* Calls `emit` once for each metric of this node. */
KV_CHECK Status op_stats(StatsEmit emit, void *arg);
/* Measures the data directory, and calls `emit` for each figure of common/disk_report.h. */
KV_CHECK Status op_disk_figures(StatsEmit emit, void *arg);
/*
 * Changes a setting permanently, and applies it. A NULL value restores the default. Returns BAD_SETTING if the change
 * is refused.
 */
KV_CHECK Status op_config_set(const char *name, const char *value);
/*
 * Changes the cluster's value of a setting (common/config_cluster.h), or removes it if `value` is NULL. Runs on the
 * leader of the coordinator shard. Returns BAD_SETTING if the change is refused.
 */
KV_CHECK Status op_cluster_setting(const char *name, const char *value);
/* Waits briefly until this node follows such a change, which is stored already. */
KV_CHECK Status op_await_cluster_setting(const char *name, const char *value);
/* Does this cluster store settings? That needs a feature level in each shard. If not, each node has its own. */
bool op_cluster_has_settings(void);
/* Returns BAD_SETTING if this node's command line sets `name`, so that a stored value would have no effect. */
KV_CHECK Status op_config_check_command_line(const char *name);
/* Makes all processes of the node read the configuration files again. */
KV_CHECK Status op_config_reload(void);
/*
 * Writes the memtables to tables. With `compact`, also merges all tables. *target is set to the log position up to
 * which all writes are then certainly in tables.
 */
KV_CHECK Status op_checkpoint(bool compact, int timeout_ms, Lsn *target);

/* ---- health: op_health.c */
#define HEALTH_CHECKS 4
typedef struct HealthCheck {
	/* The check's name, one word. */
	const char *name;
	/* Why this node should get no requests for now, or NULL if the check passes. */
	const char *trouble;
} HealthCheck;
/* Runs all health checks of this node. It never waits. */
void op_health(HealthCheck out[HEALTH_CHECKS]);

/* ---- the cluster: op_cluster.c */
/* A member of the cluster as this node sees it. `role` and `state` use the words of doc/dev/protocol.md. */
typedef struct OpMember {
	/* The member's entry in the ReplView from which this struct was filled. */
	const ReplPeer *peer;
	const char *role, *state;
	/* The address at which clients reach the member, or "" if it is not known. */
	char client_address[MEMBERSHIP_ADDRESS_MAX + 1];
	bool self, lag_known, heard;
	/* How far the member is behind the leader, if lag_known is set. */
	uint64_t lag_bytes, lag_ms;
	/* The age of the member's newest message, if `heard` is set. */
	uint64_t heard_ms;
} OpMember;
/* Describes the i-th member of a view that replstate_view() has filled. */
void op_member(const ReplView *v, int i, OpMember *out);
/*
 * Appends two tables, separated by an empty line: the cluster, and its nodes. Each has a header line, and tabs between
 * its fields.
 */
KV_CHECK Status op_cluster_status(Buf *out);
/* Has the consensus worker carry out the request, and appends a sentence about the result to `out`. */
KV_CHECK Status op_cluster_change(const ReplRequest *q, int timeout_ms, Buf *out);

/*
 * ---- op_user.c: what the command USER does. It runs on the leader. A node that knows no leader still answers LIST,
 * SHOW, TOKENS, and MODE without a change.
 */
typedef struct UserRequest {
	ProtoUserAction action;
	Slice name;
	/* The requested changes to the user: a list of WORD=VALUE, each after its length (u16). */
	Slice changes;
	int timeout_ms;
} UserRequest;
/*
 * Carries out a USER request, and appends its textual answer (doc/dev/protocol.md). Once a change is answered with OK,
 * no node writes anything further under a permission that the change has revoked.
 */
KV_CHECK Status op_user(Client *c, const UserRequest *q, Buf *out);
/*
 * op_users_each() visits this node's copy of the users, from the name `from` on (user_list.c). If `visit` returns
 * NOT_FOUND, the walk ends without an error.
 */
struct User;
typedef Status (*UserVisit)(void *arg, const char *name, const struct User *u);
KV_CHECK Status op_users_each(Slice from, UserVisit visit, void *arg);

#endif
