/*
 * op_health.c - is this node ready to serve clients? Looks at shared memory only: no disk, no other node.
 *
 * Load balancers and supervisors ask this, and need the answer at once even if the disk or the network hangs. Each
 * check returns NULL, or the reason why the node should get no requests for now. *Reach* is the stored result of a
 * follower's attempt to contact the leader's port for clients.
 */
#include "admin_internal.h"
#include "backend/shards.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "replication/claim.h"
#include "replication/first_start.h"
#include "storage/shard.h"
#include "storage/metadata.h"

#define REACH_KEPT_NS (10000 * MS_NS)

static const char *
check_running(const ReplView *v)
{
	(void) v;
	return child_stop || child_retire || atomic_load(&nodestate()->phase) == NODE_STOPPING
			   ? "the server is shutting down"
			   : NULL;
}

/* Without a pool backend, no process repeats a check that has failed. So its result expires. */
uint16_t
health_unreachable_port(const ReplView *v)
{
	const NodeState *n = nodestate();
	bool applies = v->leader != 0 && atomic_load(&n->reach_term) == v->term &&
				   clock_mono_ns() < atomic_load(&n->reach_ns) + REACH_KEPT_NS;

	return applies ? (uint16_t) atomic_load(&n->unreachable_port) : 0;
}

static const char *
check_leader(const ReplView *v)
{
	if (v->leader == 0)
		return "no leader is known";
	if (v->leader == v->self && atomic_load(&nodestate()->gate_open) == 0)
		return "this node is becoming the leader";
	if (v->leader != v->self)
		atomic_store(&nodestate()->reach_wanted, 1);
	if (health_unreachable_port(v) != 0)
		return "the leader does not answer at its port for clients: open that port between the nodes";
	return NULL;
}

static const char *
check_data(const ReplView *v)
{
	if (shard_number() != 0 && (shards_is_copy() || claim_serves() != ST_OK))
		return "this node is a copy of a shard whose original may be running, or has lost its data";
	if (first_start_serves() != ST_OK)
		return "this shard is new, and waits until all shards have answered";
	if (claim_awaits_confirmation())
		return "this shard has restarted, and waits until another shard has answered";
	if (v->recovering && atomic_load(&nodestate()->refilling) != 0)
		return "this node is replacing its data with that of another one";
	if (v->recovering)
		return "this node lost log to damage and is getting it back from another one";
	if (v->fetching)
		return "this node is copying data from another one";
	if (atomic_load(&nodestate()->damaged) != 0)
		return v->n > 1 ? "this node has a damaged table: run kvctl cluster repair with its name"
						: "this node has a damaged table: stop it, run kvd --check, and restore a backup";
	return replview_is_behind(v) ? "this node is behind in applying the log" : NULL;
}

static const char *
check_space(const ReplView *v)
{
	(void) v;
	if (kvstore_metadata_is_full())
		return "writes are refused: metadata_size is full";
	return kvstore_no_space() ? "writes are refused: the disk is full" : NULL;
}

void
op_health(HealthCheck out[HEALTH_CHECKS])
{
	static const struct {
		const char *name;
		const char *(*trouble)(const ReplView *v);
	} checks[HEALTH_CHECKS] = { { "running", check_running },
								{ "leader", check_leader },
								{ "data", check_data },
								{ "space", check_space } };
	ReplView v;

	replstate_view(&v);
	for (int i = 0; i < HEALTH_CHECKS; i++)
		out[i] = (HealthCheck){ checks[i].name, checks[i].trouble(&v) };
}
