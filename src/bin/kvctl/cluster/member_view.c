/*
 * member_view.c - reads the members of a cluster, and connects to them (member_view.h).
 *
 * Commands such as doctor and config --all have to ask every node, but the user names only one. A *view* is that
 * node's list of members. Another server may have taken a member's address, so each new connection is checked for the
 * right cluster and node name.
 */
#include "member_view.h"

#include <stdlib.h>

#include "common/kv_assert.h"
#include "terminal/answer_table.h"
#include "kv_raw.h"

Status
member_view_read(kv_client *node, MemberView *v)
{
	char *members;
	Table t;

	KV_TRY((Status) kv_cluster(node, KV_CLUSTER_STATUS, NULL, NULL, 0, 0, &v->text));
	members = table_behind(v->text.data);
	if (members != NULL)
		table_open(&t, v->text.data);
	if (members == NULL || !table_next(&t)) {
		(void) status_fail(ST_PROTOCOL, "its answer has no list of members");
		return ST_PROTOCOL;
	}
	v->cluster = cell(&t, "cluster");
	v->node = cell(&t, "node");
	v->leader = cell(&t, "leader");
	v->alarm = cell(&t, "alarm");
	v->election_ms = strtoull(cell(&t, "election_ms"), NULL, 10);
	v->applied_time_ms = strtoull(cell(&t, "applied_time_ms"), NULL, 10);
	table_open(&t, members);
	for (v->members = 0; v->members < CHECKLIST_MEMBERS_MAX && table_next(&t); v->members++) {
		const char *trouble = cell(&t, "trouble");
		bool node_tells_it = strncmp(trouble, "its clock", 9) == 0;

		v->address[v->members] = cell(&t, "client_address");
		v->member[v->members] = (ChecklistMember){ .name = cell(&t, "name"),
												   .peer_address = cell(&t, "peer_address"),
												   .trouble = node_tells_it ? "" : trouble,
												   .voter = strcmp(cell(&t, "voter"), "1") == 0,
												   .standby = strcmp(cell(&t, "role"), "standby") == 0,
												   .lag_ms = strtoull(cell(&t, "lag_ms"), NULL, 10),
												   .down = strcmp(cell(&t, "state"), "down") == 0 };
	}
	return v->members > 0 ? ST_OK : status_fail(ST_FOREIGN, "it belongs to no cluster yet");
}

Status
member_view_open(Ctl *ctl, const MemberView *v, int i, kv_client **node, MemberView *own)
{
	if (v->address[i][0] == '\0')
		return status_fail(ST_CANNOT_CONNECT, "its address is not known");
	KV_TRY((Status) kv_raw_open(node, ctl->client, v->address[i]));
	KV_TRY(member_view_read(*node, own));
	if (strcmp(own->cluster, v->cluster) == 0 && own->node[0] == '\0')
		return status_fail(ST_STARTING, "it is still joining, and copies the data");
	if (strcmp(own->cluster, v->cluster) != 0 || strcmp(own->node, v->member[i].name) != 0)
		return status_fail(ST_FOREIGN, "another server answers at its advertise_address, %s", v->address[i]);
	return ST_OK;
}

const ChecklistMember *
member_view_self(const MemberView *v)
{
	for (int i = 0; i < v->members; i++)
		if (strcmp(v->member[i].name, v->node) == 0)
			return &v->member[i];
	return NULL;
}

/* ---- all members of all shards */

typedef struct Tour {
	Ctl *ctl;
	MemberVisit visit;
	void *arg;
} Tour;

static void
visit_member(const Tour *t, const char *shard, kv_client *entry, const MemberView *v, int i)
{
	kv_client *node = NULL;
	MemberView own = { 0 };
	Status st = strcmp(v->member[i].name, v->node) == 0 ? ST_OK : member_view_open(t->ctl, v, i, &node, &own);
	char name[MEMBER_NAME_TEXT];

	snprintf(name, sizeof name, "%s%s%s", shard, shard[0] != '\0' ? "/" : "", v->member[i].name);
	t->visit(t->arg, name, node != NULL ? node : entry, st);
	kv_value_free(&own.text);
	kv_close(node);
}

/*
 * Visits each member of the shard `s`, which is NULL without shards. An empty server may stand at a shard's address,
 * and must not count as that shard.
 */
static void
visit_shard(const Tour *t, const kv_shard *s, bool is_connected)
{
	kv_client *entry = is_connected ? t->ctl->client : NULL;
	Status st = is_connected ? ST_OK : (Status) kv_raw_open(&entry, t->ctl->client, s->addresses);
	MemberView v = { 0 };

	if (st == ST_OK && !is_connected && shard_node_is_other(entry, s))
		st = status_fail(ST_FOREIGN, "another server answers at its address");
	if (st == ST_OK)
		st = member_view_read(entry, &v);
	if (st != ST_OK)
		t->visit(t->arg, s != NULL ? s->name : "the cluster", NULL, st);
	for (int i = 0; st == ST_OK && i < v.members && !ctl_interrupted; i++)
		visit_member(t, s != NULL ? s->name : "", entry, &v, i);
	kv_value_free(&v.text);
	if (!is_connected)
		kv_close(entry);
}

void
member_visit_all(Ctl *ctl, MemberVisit visit, void *arg)
{
	const Tour t = { ctl, visit, arg };
	kv_shard_map map;
	Status st = (Status) kv_shards(ctl->client, 0, &map);

	KV_DEBUG_ASSERT(ctl->client != NULL);
	if (st != ST_OK)
		visit(arg, "any other shard", NULL, st);
	if (st != ST_OK || map.self == 0)
		visit_shard(&t, NULL, true);
	for (size_t i = 0; st == ST_OK && map.self != 0 && i < map.shard_count && !ctl_interrupted; i++)
		visit_shard(&t, &map.shards[i], map.shards[i].id == map.self);
	kv_shards_free(&map);
}
