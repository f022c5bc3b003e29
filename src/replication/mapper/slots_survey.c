/*
 * slots_survey.c - asks all nodes whether any client of Redis Cluster has shown up (replication/slots_read.h).
 *
 * A cluster client sends a command on all keys, such as SCAN, to each shard itself. An ordinary client expects one node
 * to answer for all shards. A cluster client reveals itself by reading the map of hash slots, but may do so at any
 * node. So a backend that is in doubt has the mapper, a background process, ask each node for a metric that tells.
 */
#include "mapper_internal.h"

#include "common/elog.h"
#include "ipc/nodestate.h"
#include "replication/slots_read.h"
#include "shard/names.h"

#define METRIC "shard.slots_unread"
#define ANSWER_MS 2000

/*
 * Asks one node whether a client has read the map of hash slots there. A node that is down is skipped, because its
 * clients read the map again at another node.
 */
static void
ask_node(Slice address)
{
	ShardClient remote = SHARD_CLIENT_CLOSED;
	Slice answer;

	remote.client.answer_ms = ANSWER_MS;
	if (shard_client_request(&remote, address, PROTO_STATS, slice_str(METRIC), &answer) != ST_OK)
		elog(LOG_LEVEL_INFO, "cannot ask a node for clients of Redis Cluster: %s", status_detail());
	else if (!slice_has_prefix(answer, slice_str(METRIC " 1")))
		slots_record_read();
	shard_client_close(&remote);
}

void
slots_answer_backends(void)
{
	uint64_t question = atomic_load(&nodestate()->slots_asked), version;
	const ShardInfo *shard = NULL;
	Coordinator h = { 0 };
	size_t n = 0;

	if (slots_nodes_were_asked(question))
		return;
	if (map_load(&h, &version) == ST_OK)
		shard = shard_map_shards(&h.map, &n);
	else
		elog(LOG_LEVEL_WARNING, "cannot ask the nodes for clients of Redis Cluster: %s", status_detail());
	for (size_t i = 0; i < n; i++)
		for (Slice rest = shard[i].addresses, one; slots_are_unread() && shard_next_address(&rest, &one);)
			ask_node(one);
	coordinator_free(&h);
	atomic_store(&nodestate()->slots_answered, question);
}
