/*
 * link_origin.c - the links of a node's pool backend (link_origin.h).
 *
 * Raft tells a node who leads, and its own log which writes are committed. So it has no use for a node's status, and a
 * relay reports what is wrong with a link.
 */
#include "link_origin.h"

#include "common/integer.h"
#include "link_position.h"
#include "link_round.h"
#include "route_internal.h"

static uint64_t
tend(uint64_t now_ns)
{
	uint64_t due_ns = position_tend(now_ns);

	due_ns = min_u64(due_ns, round_tend(now_ns));
	due_ns = min_u64(due_ns, reach_tend(now_ns));
	return min_u64(due_ns, borrow_tend(now_ns));
}

static bool
refuse_status(NodeLink *, Slice)
{
	return false;
}

static void
leave_trouble_to_relay(NodeLink *, Slice)
{
}

static void
leave_outcome_to_doctor(const char *, const char *)
{
}

static Status
describe_sender(const Identity *who, Buf *out)
{
	uint8_t step[RELAY_SPOKEN_MAX];

	return buf_set(out, slice_of(step, relay_put_client(who, step)));
}

static Lsn
known_position(void)
{
	return outcome_log_since() > OUTCOME_LOG_SINCE_UNKNOWN ? outcome_log_since() : 0;
}

static void
leave_doubt_to_raft(uint64_t)
{
}

static const char *
direct_way(void)
{
	return "";
}

static Status
no_obstacle(void)
{
	return ST_OK;
}

static bool
opens_link_on_demand(void)
{
	return false;
}

/* The position of another shard is read more often than the leader's, because a recall searches from it (rule N7). */
static const LinkOrigin of_node = { .open = round_open,
									.tend = tend,
									.greet = dial_greet_as_node,
									.take_status = refuse_status,
									.record_trouble = leave_trouble_to_relay,
									.record_outcome = leave_outcome_to_doctor,
									.describe_sender = describe_sender,
									.known_position = known_position,
									.leader_clock_ns = 10000 * MS_NS,
									.shard_clock_ns = 4000 * MS_NS,
									.doubt_leader = leave_doubt_to_raft,
									.doubt_map = route_doubt_map_of_node,
									.way_to_leader = direct_way,
									.check_obstacle = no_obstacle,
									.keeps_link = opens_link_on_demand,
									.has_backends = true };

const LinkOrigin *link_origin = &of_node;
