/*
 * resp_cmd_sentinel.c - SENTINEL: clients that look for the master by themselves find the leader.
 *
 * Every node answers as a sentinel would. The cluster is one master, by whatever name it is asked for; in lists it is
 * called "mymaster", which is what clients take if nobody tells them another name.
 */
#include <stdio.h>

#include "common/config.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_places.h"

#define MASTER config.sentinel_master_name

static Status
put_pair(RespClient *k, const char *name, const char *value)
{
	KV_TRY(resp_text(k, name));
	return resp_text(k, value);
}

static Status
put_number_pair(RespClient *k, const char *name, int n)
{
	char text[16];

	snprintf(text, sizeof text, "%d", n);
	return put_pair(k, name, text);
}

/* A node, with `more` pairs behind. */
static Status
put_node(RespClient *k, const char *name, const RespPlace *p, const char *flags, size_t more)
{
	KV_TRY(resp_map(k, 4 + more));
	KV_TRY(put_pair(k, "name", name));
	KV_TRY(put_pair(k, "ip", p->host));
	KV_TRY(put_number_pair(k, "port", p->port));
	return put_pair(k, "flags", flags);
}

static Status
put_master(RespClient *k, const RespPlaces *p)
{
	int nodes = p->others + 1;

	KV_TRY(put_node(k, MASTER, &p->leader, "master", 3));
	KV_TRY(put_number_pair(k, "num-slaves", nodes - 1));
	KV_TRY(put_number_pair(k, "num-other-sentinels", nodes - 1));
	return put_number_pair(k, "quorum", nodes / 2 + 1);
}

Status
resp_cmd_sentinel_address(RespClient *k, const RespRequest *r)
{
	RespPlaces p;
	char port[8];

	(void) r;
	resp_places(&k->client, &p);
	if (p.leader.port == 0)
		return resp_null_array(k);
	snprintf(port, sizeof port, "%u", p.leader.port);
	KV_TRY(resp_array(k, 2));
	return put_pair(k, p.leader.host, port);
}

Status
resp_cmd_sentinel_masters(RespClient *k, const RespRequest *r)
{
	RespPlaces p;

	(void) r;
	resp_places(&k->client, &p);
	KV_TRY(resp_array(k, p.leader.port != 0));
	return p.leader.port != 0 ? put_master(k, &p) : ST_OK;
}

Status
resp_cmd_sentinel_master(RespClient *k, const RespRequest *r)
{
	RespPlaces p;

	(void) r;
	resp_places(&k->client, &p);
	return p.leader.port != 0 ? put_master(k, &p) : resp_error(k, "ERR No such master with that name");
}

static Status
put_nodes(RespClient *k, const RespPlace *node, int n, const char *kind)
{
	char flags[32];

	KV_TRY(resp_array(k, (size_t) n));
	for (int i = 0; i < n; i++) {
		snprintf(flags, sizeof flags, "%s%s", kind, node[i].up ? "" : ",s_down");
		KV_TRY(put_node(k, node[i].name, &node[i], flags, 0));
	}
	return ST_OK;
}

Status
resp_cmd_sentinel_replicas(RespClient *k, const RespRequest *r)
{
	RespPlaces p;

	(void) r;
	resp_places(&k->client, &p);
	return put_nodes(k, p.follower, p.followers, "slave");
}

Status
resp_cmd_sentinel_sentinels(RespClient *k, const RespRequest *r)
{
	RespPlaces p;

	(void) r;
	resp_places(&k->client, &p);
	return put_nodes(k, p.other, p.others, "sentinel");
}
