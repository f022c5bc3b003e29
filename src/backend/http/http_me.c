/*
 * http_me.c - GET /v1/me: who the client is, what it may do, and whether this node forwards for it, as JSON.
 *
 * The web console asks this so that it can offer only the actions that will be allowed. That has to work for every
 * user, so the page needs no permission. Therefore it tells nothing of other users, and of the node only what /,
 * /leader and the map of shards tell everybody. A *grant* is the user's permissions for the keys with a prefix.
 */
#include "backend/shards.h"
#include "common/config.h"
#include "common/escape.h"
#include "common/json.h"
#include "http_json.h"
#include "ipc/nodestate.h"

static Status
put_letters(Buf *b, unsigned granted)
{
	KV_TRY(http_json_flag(b, "read", (granted & PERM_READ) != 0));
	return http_json_flag(b, "write", (granted & PERM_WRITE) != 0);
}

/* A GrantVisit that appends one of the user's grants to the answer. */
static Status
put_grant(void *arg, Slice prefix, unsigned granted)
{
	Buf *b = arg;

	KV_TRY(http_json_element(b, '{'));
	KV_TRY(json_put_bytes(b, "prefix", prefix));
	KV_TRY(put_letters(b, granted));
	return http_json_close(b, '}');
}

static Status
put_user(Buf *b)
{
	KV_TRY(http_json_text(b, "user", identity()->user));
	KV_TRY(http_json_flag(b, "monitor", (my_client->permissions.cluster & PERM_MONITOR) != 0));
	KV_TRY(http_json_flag(b, "admin", (my_client->permissions.cluster & PERM_ADMIN) != 0));
	KV_TRY(http_json_flag(b, "script", (my_client->permissions.cluster & PERM_SCRIPT) != 0));
	KV_TRY(http_json_open(b, "grants", '['));
	KV_TRY(permissions_each_grant(put_grant, b));
	return http_json_close(b, ']');
}

static Status
put_shard(Buf *b)
{
	const ShardInfo *own = shards_self() != 0 ? shard_map_shard(shards_map(), shards_self()) : NULL;

	KV_TRY(http_json_name(b, "shard"));
	return own != NULL ? escape_json(b, own->name) : buf_append(b, "null", 4);
}

static Status
put_node(const HttpClient *k, Buf *b)
{
	char leader[MEMBERSHIP_ADDRESS_MAX + 1];
	ReplView v;

	replstate_view(&v);
	op_leader_address(&k->client, leader);
	KV_TRY(http_json_text(b, "node", config.node_name));
	KV_TRY(put_shard(b));
	KV_TRY(http_json_flag(b, "leads", v.role == NODE_LEADER));
	KV_TRY(http_json_text(b, "leader_address", leader));
	KV_TRY(http_json_flag(b, "forwards", route_forwards(&k->router, false)));
	KV_TRY(http_json_number(b, "databases", true, op_has_databases() ? CUT_DATABASES : 1));
	return http_json_flag(b, "hashed", shard_is_hashed());
}

Status
http_me(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	Buf *b = &k->body;

	(void) h;
	a->type = "application/json";
	permissions_refresh();
	KV_TRY(buf_append(b, "{", 1));
	KV_TRY(put_user(b));
	KV_TRY(put_node(k, b));
	return buf_append(b, "}\n", 2);
}
