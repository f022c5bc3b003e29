/*
 * gateway_origin.c - the links of a gateway (link_origin.h).
 *
 * A gateway has no log, so it asks the nodes for what a follower would know (gateway_nodes.c). It has no users and no
 * secret, so each frame brings the signature of its client's login.
 */
#include "backend/gateway.h"
#include "backend/gateway_frames.h"
#include "backend/gateway_map.h"
#include "link_origin.h"

static void
open_nothing(void)
{
}

/* A gateway keeps the signature of a client's token as the id of its credential. */
static Status
describe_sender(const Identity *who, Buf *out)
{
	GatewaySender sender = { .is_local = who->loopback, .is_encrypted = who->tls };

	memcpy(sender.user, who->user, sizeof sender.user);
	memcpy(sender.signature, who->credential.id, sizeof sender.signature);
	buf_clear(out);
	return gateway_put_sender(out, &sender);
}

static Lsn
no_position(void)
{
	return 0;
}

static void
doubt_map(Router *, RouteDestination, const RouteTries *)
{
	shards_doubt_at_gateway();
}

/* With an open link, /readyz knows whether a request can be sent. */
static bool
has_leader(void)
{
	return !gateway_lacks_leader();
}

/* A recall searches from a position that has come with the clock, so the clock is read often (rule N7). */
const LinkOrigin link_origin_of_gateway = { .open = open_nothing,
											.tend = gateway_tend,
											.greet = dial_greet_as_gateway,
											.take_status = gateway_take_status,
											.record_trouble = gateway_record_trouble,
											.record_outcome = gateway_record_outcome,
											.describe_sender = describe_sender,
											.known_position = no_position,
											.leader_clock_ns = 1000 * MS_NS,
											.shard_clock_ns = 1000 * MS_NS,
											.doubt_leader = gateway_doubt_leader,
											.doubt_map = doubt_map,
											.way_to_leader = gateway_way_to_leader,
											.check_obstacle = gateway_check_obstacle,
											.keeps_link = has_leader,
											.uses_proxies = true,
											.hides_broken_links = true,
											.leader_checks_logins = true,
											.sends_agents_first = true };
