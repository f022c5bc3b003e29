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

/* The size of a buffer for a member's name in the form SHARD/NODE. */
#define MEMBER_NAME_TEXT 128

/* A cluster's members as one node reports them in its answer to CLUSTER. The strings point into `text`. */
typedef struct MemberView {
	kv_value text;
	const char *cluster, *node, *leader, *alarm;
	ChecklistMember member[CHECKLIST_MEMBERS_MAX];
	const char *address[CHECKLIST_MEMBERS_MAX];
	int members;
	uint64_t election_ms;
	/*
	 * The time of the node's newest applied write, in ms since 1970. It is 0 while the node is still copying the data.
	 */
	uint64_t applied_time_ms;
} MemberView;

KV_CHECK Status member_view_read(kv_client *node, MemberView *v);
/*
 * Connects to member i of `v`, reads that node's own view into *own, and makes sure that no other server has answered.
 * Close *node in any case.
 */
KV_CHECK Status member_view_open(Ctl *ctl, const MemberView *v, int i, kv_client **node, MemberView *own);
/*
 * The callback of member_visit_all() for each node. `name` is SHARD/NODE, or NODE without shards. If `st` is not OK,
 * status_detail() says why there is no connection, and `name` may stand for a whole shard.
 */
typedef void (*MemberVisit)(void *arg, const char *name, kv_client *node, Status st);
/* Visits each member of each shard, until the user interrupts. REQUIRES a connected ctl->client. */
void member_visit_all(Ctl *ctl, MemberVisit visit, void *arg);
/* Returns the entry of the node that has reported this view, or NULL if that node is still joining. */
const ChecklistMember *member_view_self(const MemberView *v);

#endif
