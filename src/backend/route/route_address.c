/*
 * route_address.c - the addresses of the leader and of other shards, and the errors if they do not answer.
 *
 * A request is forwarded on its client's own connection or on a shared one, and both ways use these functions. Raft
 * tells who leads this shard. Of another shard only a list of nodes is known, so they are tried in turn. A request that
 * has left without an answer may have been done, so it gets another error than one that has reached no node.
 */
#include "backend/ops.h"
#include "backend/shards.h"
#include "replication/leaderless.h"
#include "replication/replstate.h"
#include "route_internal.h"

bool
route_leader_address(bool direct, char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	const ReplPeer *leader;
	ReplView v;

	replstate_view(&v);
	leader = v.leader == 0 ? NULL : replview_peer(&v, v.leader);
	out[0] = '\0';
	if (leader == NULL)
		return false;
	direct = direct && leader->direct_address[0] != '\0';
	memcpy(out, direct ? leader->direct_address : leader->client_address, MEMBERSHIP_ADDRESS_MAX + 1);
	return direct;
}

void
route_nth_address(Slice nodes, int address_index, char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	size_t len = 0;
	int n = 1;

	for (size_t i = 0; i < nodes.len; i++)
		n += nodes.data[i] == ',';
	address_index %= n;
	for (size_t i = 0; i < nodes.len && address_index >= 0; i++)
		if (nodes.data[i] == ',')
			address_index--;
		else if (address_index == 0 && len <= MEMBERSHIP_ADDRESS_MAX)
			out[len++] = (char) nodes.data[i];
	out[len <= MEMBERSHIP_ADDRESS_MAX ? len : 0] = '\0';
}

Status
route_lost_at(const char *address)
{
	return status_fail(ST_OUTCOME_UNKNOWN,
					   "the request was sent to %s and no answer came: it may have been done or not",
					   address);
}

Status
route_timed_out(RouteDestination destination)
{
	const char *leaderless = leaderless_reason();
	const ShardInfo *shard;

	if (destination <= ROUTE_LEADER)
		return status_fail(ST_TIMEOUT, "%s",
						   leaderless != NULL ? leaderless : "no leader could be reached in time");
	shard = shard_map_shard(shards_map(), (uint16_t) destination);
	if (shard == NULL)
		return status_fail(ST_TIMEOUT, "no node of the shard that has this key could be reached in time");
	return status_fail(ST_TIMEOUT, "no node of the shard %.*s could be reached in time: %.*s",
					   (int) shard->name.len, (const char *) shard->name.data, (int) shard->addresses.len,
					   shard->addresses.len > 0 ? (const char *) shard->addresses.data : "");
}
