/*
 * shard_client.c - a request to the leader of another shard.
 *
 * The shard map lists a shard's nodes, but its leader may change at any time. So this file tries the nodes in turn,
 * beginning with the one that answered last. The connection is kept for the next request.
 *
 * Any node may be asked first, because one that does not lead names the leader. Backends and the mapper run this.
 */
#include <stdio.h>

#include "common/proto.h"
#include "replication/shard_client.h"

#include "shard/names.h"
#include "storage/kvstore.h"

/* The most nodes that are asked in one chain of redirections, since two nodes may take each other for the leader. */
#define HINTS_MAX 3

void
shard_client_close(ShardClient *l)
{
	fetch_client_close(&l->client);
	l->address[0] = '\0';
}

static Status
connect_to(ShardClient *l, const char *address)
{
	Control self = *kvstore_control();
	Status st;

	if (fetch_client_is_open(&l->client) && strcmp(l->address, address) == 0)
		return ST_OK;
	shard_client_close(l);
	/* Each shard has its own cluster id, so any id is accepted. */
	memset(self.cluster_id, 0, sizeof self.cluster_id);
	st = fetch_client_meet(&l->client, address, &self);
	if (st == ST_OK)
		snprintf(l->address, sizeof l->address, "%s", address);
	return st;
}

/*
 * If the failure st was the other node's answer, returns the status and message of that answer. Otherwise returns st.
 */
static Status
refusal(const FetchClient *c, Status st)
{
	ProtoHeader h;
	int len;

	if (!fetch_client_is_open(c) || c->in.len < PROTO_HEADER_SIZE)
		return st;
	proto_get_header(c->in.data, &h);
	len = h.length > 8 ? (int) (h.length - 8) : 0;
	if (h.status == ST_OK || c->in.len < PROTO_HEADER_SIZE + (size_t) h.length)
		return st;
	return status_fail((Status) h.status, "%.*s", len, (const char *) c->in.data + PROTO_HEADER_SIZE + 8);
}

static Status
ask(ShardClient *l, const char *address, int command, Slice request, Slice *answer)
{
	Status st;

	KV_TRY(connect_to(l, address));
	st = fetch_client_call(&l->client, command, request, answer);
	return st == ST_OK ? ST_OK : refusal(&l->client, st);
}

/* After this failure at one node, is it worth asking another node of the shard? */
static bool
goes_on(Status st)
{
	return st == ST_NOT_LEADER || st == ST_CLOSED || st == ST_TIMEOUT || st == ST_CANNOT_CONNECT ||
		   st == ST_STARTING || st == ST_SHUTTING_DOWN || st == ST_TOO_MANY_CONNECTIONS;
}

/* Sends the request to the node `first`, and follows its redirections to the leader. */
static Status
ask_from(ShardClient *l, Slice first, int command, Slice request, Slice *answer)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	Status st = ST_NOT_LEADER;

	if (first.len > MEMBERSHIP_ADDRESS_MAX)
		return status_fail(ST_CANNOT_CONNECT, "\"%.*s\" is not an address", (int) first.len,
						   (const char *) first.data);
	memcpy(address, first.data, first.len);
	address[first.len] = '\0';
	for (int i = 0; i < HINTS_MAX && st == ST_NOT_LEADER && address[0] != '\0'; i++) {
		st = ask(l, address, command, request, answer);
		if (st == ST_NOT_LEADER)
			snprintf(address, sizeof address, "%.*s", MEMBERSHIP_ADDRESS_MAX, status_detail());
		else if (st != ST_OK)
			(void) status_prefix(st, "%s", address);
	}
	return st != ST_NOT_LEADER
			   ? st
			   : status_fail(ST_NOT_LEADER, "%.*s knows no leader", (int) first.len, first.data);
}

/* Is the client connected to one of these nodes? */
static bool
is_with(const ShardClient *l, Slice addresses)
{
	Slice one;

	while (fetch_client_is_open(&l->client) && shard_next_address(&addresses, &one))
		if (slice_eq(one, slice_str(l->address)))
			return true;
	return false;
}

Status
shard_client_request(ShardClient *l, Slice addresses, int command, Slice request, Slice *answer)
{
	Status st = ST_NOT_LEADER;
	Slice one;

	if (addresses.len == 0)
		return status_fail(ST_CANNOT_CONNECT, "no address of the other shard is known");
	/* The node that answered last time is asked first. */
	if (is_with(l, addresses))
		st = ask_from(l, slice_str(l->address), command, request, answer);
	while (goes_on(st) && shard_next_address(&addresses, &one))
		st = ask_from(l, one, command, request, answer);
	return st;
}
