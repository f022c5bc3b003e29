/*
 * peer_check.c - decides from the hello, the first message of a connecting node, whether that node is admitted.
 *
 * A node that has lost its disk could vote twice, and one of another cluster has another log. Names and addresses do
 * not show that. So a node is identified by its cluster's id and its *incarnation*, a random number made with its data
 * directory (rule C1). Each refusal names its cause for the operator.
 *
 * The decision depends only on the hello and on what this node knows of the cluster. A *blank* node has no cluster yet.
 * The answer also tells the caller which members have new addresses.
 */
#include <stdio.h>

#include "common/no_leader.h"
#include "peer_internal.h"

static Status
refuse_unknown(const PeerHello *h)
{
	const Member *same_name = membership_named(&peer_self.members, h->name);

	if (same_name != NULL)
		return status_fail(ST_NOT_FOUND, "node %s " REFUSED_AS_REPLACED " of the same name", h->name);
	return status_fail(ST_NOT_FOUND, "node %s " REFUSED_AS_REMOVED ": it was removed, or not added yet",
					   h->name);
}

/*
 * Refuses a node of another cluster. If this node was promoted out of that cluster, the refusal tells the node to stop
 * (rule C16).
 */
static Status
refuse_other_cluster(const PeerHello *h)
{
	char notice[FENCE_NOTICE_SIZE];
	Status st = fence_find_promotion(h->cluster_id, notice);

	if (st == ST_OK)
		return status_fail(ST_DENIED, "%s", notice);
	if (st != ST_NOT_FOUND)
		return status_prefix(ST_FOREIGN, "it cannot tell whether the other node has to be fenced");
	return status_fail(ST_FOREIGN, "node %s belongs to another cluster", peer_self.name);
}

/* A node is identified by its cluster id and its incarnation, not by its name or address (rule C1). */
Status
peer_check_hello(const PeerHello *h)
{
	uint64_t self = peer_self.control.node_incarnation;
	const Member *meant;

	if (h->purpose == PEER_IDENTIFY)
		return h->expected == 0 || h->expected == self
				   ? ST_OK
				   : status_fail(ST_FOREIGN, "another node has this address");
	/*
	 * This node has dialled another member at what is now its own address. That member has moved, or this node has
	 * replaced it.
	 */
	if (h->self == self && h->expected != self && strcmp(h->peer_address, peer_self.peer_address) == 0)
		return status_fail(ST_FOREIGN,
						   "this node connected to itself: it has the address that another node had");
	if (h->self == self)
		return status_fail(ST_FOREIGN, "two nodes have the same identity: was a data directory copied?");
	if (!peer_self.blank && memcmp(h->cluster_id, peer_self.control.cluster_id, sizeof h->cluster_id) != 0)
		return refuse_other_cluster(h);
	if (peer_self.told_notice[0] != '\0')
		return status_fail(ST_DENIED, "%s", peer_self.told_notice);
	meant = membership_find(&peer_self.members, h->expected);
	if (h->expected != self && !peer_self.blank && meant != NULL)
		return status_fail(ST_FOREIGN, "node %s has this address now; node %s has moved to another one",
						   peer_self.name, meant->name);
	if (h->expected != self)
		return status_fail(
			ST_FOREIGN,
			"node %s has lost its data directory. To let it join again with an empty one: kvctl "
			"cluster replace %s %s",
			peer_self.name, peer_self.name, peer_self.peer_address);
	/* A caller with a newer configuration knows better which nodes are members. A removed node has an older one. */
	if (peer_self.blank || membership_find(&peer_self.members, h->self) != NULL ||
		h->config_at > peer_self.at)
		return ST_OK;
	return refuse_unknown(h);
}

bool
peer_check_same(const PeerHello *h)
{
	return h->purpose == PEER_MEMBER && !peer_self.blank &&
		   memcmp(h->cluster_id, peer_self.control.cluster_id, sizeof h->cluster_id) == 0;
}

/*
 * Two nodes that have both moved find each other through the nodes that both reach. A caller with an older
 * configuration also gets the recorded addresses, because it may be looking for the very leader that could send them.
 */
void
peer_check_moved(const PeerHello *h, PeerAnswer *a)
{
	const Membership *m = &peer_self.members;

	for (int i = 0; i < m->n; i++) {
		const PeerOut *o = peer_out_find(m->node[i].incarnation);
		const char *at = o != NULL ? peer_out_whereabouts(o) : "";

		if (at[0] == '\0' || m->node[i].incarnation == h->self ||
			(strcmp(at, m->node[i].peer_address) == 0 && h->config_at >= peer_self.at))
			continue;
		a->moved[a->nmoved].id = m->node[i].incarnation;
		snprintf(a->moved[a->nmoved++].address, sizeof a->moved[0].address, "%s", at);
	}
}
