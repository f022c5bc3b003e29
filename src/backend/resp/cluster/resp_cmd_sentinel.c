/*
 * resp_cmd_sentinel.c - SENTINEL: tells Redis clients which node is the leader.
 *
 * With Redis, separate Sentinel processes manage failover, and clients ask them for the master's address. kvd elects
 * its leader by Raft and needs none. So that such clients work unchanged, every node answers as a sentinel would, with
 * the same fields: the leader is the master, and the followers are its replicas. There is only one master, so any name
 * is accepted for it. Lists and messages call it by the setting sentinel_master_name.
 *
 * A gateway runs these commands, too, and names itself (resp_endpoints.h). It leaves only CKQUORUM to the leader.
 */
#include <stdio.h>

#include "common/config.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_endpoints.h"

#define ID_SIZE 41
/* The number of fields that put_node() writes. */
#define NODE_FIELDS 11
#define COUNT(array) (sizeof(array) / sizeof *(array))

/* A name and its value in an answer of SENTINEL. Numbers are sent as strings, too. */
typedef struct Field {
	const char *name;
	/* The value, or NULL if `number` is the value. */
	const char *text;
	uint64_t number;
} Field;

static Status
put_fields(RespClient *k, const Field *f, size_t n)
{
	char digits[24];

	for (; n > 0; n--, f++) {
		snprintf(digits, sizeof digits, "%llu", (unsigned long long) f->number);
		KV_TRY(resp_text(k, f->name));
		KV_TRY(resp_text(k, f->text != NULL ? f->text : digits));
	}
	return ST_OK;
}

/* Makes a node's id of 40 hexadecimal digits, which is the same whichever node is asked. */
static void
make_id(uint64_t node, char id[ID_SIZE])
{
	for (int i = 0; i < 8; i++)
		snprintf(id + 2 * i, 3, "%02x", kvstore_control()->cluster_id[i]);
	snprintf(id + 16, ID_SIZE - 16, "%024llx", (unsigned long long) node);
}

/* Begin the map of a node with the fields that all kinds have. `more` fields follow. */
static Status
put_node(RespClient *k, const RespEndpoints *all, const RespEndpoint *p, Slice name, const char *flags,
		 size_t more)
{
	char id[ID_SIZE];
	const Field fields[NODE_FIELDS - 1] = {
		{ "ip", p->host, 0 },
		{ "port", NULL, p->port },
		{ "runid", id, 0 },
		{ "flags", flags, 0 },
		{ "link-pending-commands", NULL, 0 },
		{ "link-refcount", NULL, 1 },
		{ "last-ping-sent", NULL, 0 },
		{ "last-ok-ping-reply", NULL, p->silent_ms },
		{ "last-ping-reply", NULL, p->silent_ms },
		{ "down-after-milliseconds", NULL, all->election_ms },
	};

	make_id(p->id, id);
	KV_TRY(resp_map(k, NODE_FIELDS + more));
	KV_TRY(resp_text(k, "name"));
	KV_TRY(resp_bulk(k, name));
	return put_fields(k, fields, COUNT(fields));
}

static int
quorum(const RespEndpoints *all)
{
	return (all->others + 1) / 2 + 1;
}

static Status
put_master(RespClient *k, const RespEndpoints *all, Slice name)
{
	const Field fields[] = {
		{ "info-refresh", NULL, all->leader.silent_ms },
		{ "role-reported", "master", 0 },
		{ "role-reported-time", NULL, 0 },
		{ "config-epoch", NULL, all->term },
		{ "num-slaves", NULL, (uint64_t) all->others },
		{ "num-other-sentinels", NULL, (uint64_t) all->others },
		{ "quorum", NULL, (uint64_t) quorum(all) },
		{ "failover-timeout", NULL, all->election_ms },
		{ "parallel-syncs", NULL, (uint64_t) all->others },
	};

	KV_TRY(put_node(k, all, &all->leader, name, "master", COUNT(fields)));
	return put_fields(k, fields, COUNT(fields));
}

static Status
put_replica(RespClient *k, const RespEndpoints *all, const RespEndpoint *p)
{
	char name[sizeof p->host + 8];
	const Field fields[] = {
		{ "info-refresh", NULL, p->silent_ms },
		{ "role-reported", "slave", 0 },
		{ "role-reported-time", NULL, 0 },
		{ "master-link-down-time", NULL, 0 },
		{ "master-link-status", p->in_step && all->leader.port != 0 ? "ok" : "err", 0 },
		{ "master-host", all->leader.port != 0 ? all->leader.host : "?", 0 },
		{ "master-port", NULL, all->leader.port },
		{ "slave-priority", NULL, 100 },
	};
	const Field offset = { "slave-repl-offset", NULL, p->acked }, last = { "replica-announced", NULL, 1 };
	/* A follower knows only its own offset. */
	size_t knows_offset = p->acked != 0;

	snprintf(name, sizeof name, "%s:%u", p->host, p->port);
	KV_TRY(put_node(k, all, p, slice_str(name), p->in_step ? "slave" : "slave,s_down",
					COUNT(fields) + knows_offset + 1));
	KV_TRY(put_fields(k, fields, COUNT(fields)));
	KV_TRY(put_fields(k, &offset, knows_offset));
	return put_fields(k, &last, 1);
}

static Status
put_sentinel(RespClient *k, const RespEndpoints *all, const RespEndpoint *p)
{
	char id[ID_SIZE];
	const Field fields[] = {
		{ "last-hello-message", NULL, p->silent_ms },
		{ "voted-leader", "?", 0 },
		{ "voted-leader-epoch", NULL, 0 },
	};

	make_id(p->id, id);
	KV_TRY(put_node(k, all, p, slice_str(id), p->up ? "sentinel" : "sentinel,s_down", COUNT(fields)));
	return put_fields(k, fields, COUNT(fields));
}

static Status
cmd_sentinel_address(RespClient *k, const RespRequest *r)
{
	RespEndpoints p;
	char port[8];

	(void) r;
	resp_endpoints(&k->client, &p);
	if (p.leader.port == 0)
		return resp_null_array(k);
	snprintf(port, sizeof port, "%u", p.leader.port);
	KV_TRY(resp_array(k, 2));
	KV_TRY(resp_text(k, p.leader.host));
	return resp_text(k, port);
}

static Status
cmd_sentinel_masters(RespClient *k, const RespRequest *r)
{
	RespEndpoints p;

	(void) r;
	resp_endpoints(&k->client, &p);
	KV_TRY(resp_array(k, p.leader.port != 0));
	return p.leader.port != 0 ? put_master(k, &p, slice_str(config.sentinel_master_name)) : ST_OK;
}

static Status
cmd_sentinel_master(RespClient *k, const RespRequest *r)
{
	RespEndpoints p;

	resp_endpoints(&k->client, &p);
	if (p.leader.port == 0)
		return resp_error(k, "ERR No such master with that name");
	return put_master(k, &p, r->arg[2]);
}

/* Leaves out the nodes whose address is not known: clients would try to connect to port 0. */
static Status
put_nodes(RespClient *k, const RespEndpoints *all, const RespEndpoint *node, int n,
		  Status (*put)(RespClient *k, const RespEndpoints *all, const RespEndpoint *p))
{
	size_t known = 0;

	for (int i = 0; i < n; i++)
		known += node[i].port != 0;
	KV_TRY(resp_array(k, known));
	for (int i = 0; i < n; i++)
		if (node[i].port != 0)
			KV_TRY(put(k, all, &node[i]));
	return ST_OK;
}

static Status
cmd_sentinel_replicas(RespClient *k, const RespRequest *r)
{
	RespEndpoints p;

	(void) r;
	resp_endpoints(&k->client, &p);
	return put_nodes(k, &p, p.follower, p.followers, put_replica);
}

static Status
cmd_sentinel_sentinels(RespClient *k, const RespRequest *r)
{
	RespEndpoints p;

	(void) r;
	resp_endpoints(&k->client, &p);
	return put_nodes(k, &p, p.other, p.others, put_sentinel);
}

static Status
cmd_sentinel_myid(RespClient *k, const RespRequest *r)
{
	RespEndpoints p;
	char id[ID_SIZE];

	(void) r;
	resp_endpoints(&k->client, &p);
	make_id(p.self, id);
	return resp_text(k, id);
}

static Status
cmd_sentinel_ckquorum(RespClient *k, const RespRequest *r)
{
	RespEndpoints p;
	char text[96];
	int usable = 1;

	(void) r;
	resp_endpoints(&k->client, &p);
	for (int i = 0; i < p.others; i++)
		usable += p.other[i].up;
	if (usable < quorum(&p))
		return resp_error(k, "NOQUORUM %d usable Sentinels. An election needs %d nodes", usable, quorum(&p));
	snprintf(text, sizeof text, "OK %d usable Sentinels. Quorum and failover authorization can be reached",
			 usable);
	return resp_simple(k, text);
}

const RespCommand resp_sentinel_commands[] = {
	{ "sentinel", cmd_sentinel_masters, -2, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_PARENT, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_CLUSTER, "sentinel", "", "Commands for clients that look for the leader." },
	{ "sentinel|ckquorum", cmd_sentinel_ckquorum, 3, RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER,
	  "sentinel", "master-name", "Tells whether enough nodes are up for an election." },
	{ "sentinel|get-master-addr-by-name", cmd_sentinel_address, 3,
	  RESP_GATEWAY_RUNS | RESP_ALONE | RESP_BEFORE_LOGIN, ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER,
	  "sentinel", "master-name", "Returns host and port of the leader." },
	{ "sentinel|get-primary-addr-by-name", cmd_sentinel_address, 3,
	  RESP_GATEWAY_RUNS | RESP_ALONE | RESP_BEFORE_LOGIN, ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER,
	  "sentinel", "master-name", "Is Valkey's name for SENTINEL GET-MASTER-ADDR-BY-NAME." },
	{ "sentinel|master", cmd_sentinel_master, 3, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_BEFORE_LOGIN,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "sentinel", "master-name", "Describes the leader." },
	{ "sentinel|masters", cmd_sentinel_masters, 2, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_BEFORE_LOGIN,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "sentinel", "", "Describes the leader." },
	{ "sentinel|myid", cmd_sentinel_myid, 2, RESP_GATEWAY_RUNS | RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_CLUSTER, "sentinel", "", "Returns the id of this node." },
	{ "sentinel|primaries", cmd_sentinel_masters, 2, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_BEFORE_LOGIN,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "sentinel", "", "Is Valkey's name for SENTINEL MASTERS." },
	{ "sentinel|primary", cmd_sentinel_master, 3, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_BEFORE_LOGIN,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "sentinel", "master-name",
	  "Is Valkey's name for SENTINEL MASTER." },
	{ "sentinel|replicas", cmd_sentinel_replicas, 3, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_BEFORE_LOGIN,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "sentinel", "master-name", "Describes the followers." },
	{ "sentinel|sentinels", cmd_sentinel_sentinels, 3, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_BEFORE_LOGIN,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "sentinel", "master-name", "Describes the other nodes." },
	{ "sentinel|slaves", cmd_sentinel_replicas, 3, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_BEFORE_LOGIN,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "sentinel", "master-name", "Describes the followers." },
	{ 0 },
};
