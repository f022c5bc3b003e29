/*
 * member_view.h - the members of a cluster as one node sees them, for commands that ask each member.
 *
 * kvctl doctor and config --all need every node, but the user names only one. That node's list of members, its *view*,
 * leads to the others. Another server may have taken a member's address, so each new connection is checked for the
 * right cluster and node name.
 */
#ifndef MEMBER_VIEW_H
#define MEMBER_VIEW_H

#include "common/checklist.h"
#include "kvctl.h"

#define MEMBER_NAME_TEXT 128 /* SHARD/NODE */

/* A node's answer to CLUSTER. The strings point into the text. */
typedef struct MemberView {
	kv_value text;
	const char *cluster, *node, *leader, *alarm;
	ChecklistMember member[CHECKLIST_MEMBERS_MAX];
	const char *address[CHECKLIST_MEMBERS_MAX];
	int members;
	uint64_t election_ms;
	uint64_t applied_time_ms; /* of its newest write, since 1970; 0: it is still copying the data */
} MemberView;

KV_CHECK Status member_view_read(kv_client *node, MemberView *v);
/* Connects to the i-th member, and makes sure that no other server has answered. Close *node in any case. */
KV_CHECK Status member_view_open(Ctl *ctl, const MemberView *v, int i, kv_client **node, MemberView *own);
/*
 * It is called for each node. `name` is SHARD/NODE, or NODE without shards. If `st` is not OK, status_detail() says why
 * there is no connection, and `name` may stand for a whole shard.
 */
typedef void (*MemberVisit)(void *arg, const char *name, kv_client *node, Status st);
/* Visits each member of each shard, until the user interrupts. REQUIRES a connected ctl->client. */
void member_visit_all(Ctl *ctl, MemberVisit visit, void *arg);
/* The node that has answered. NULL: it is still joining. */
const ChecklistMember *member_view_self(const MemberView *v);

#endif
