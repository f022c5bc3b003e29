/*
 * resp_endpoints.c - lists the leader and the followers with the hosts and ports at which clients reach them.
 *
 * Redis clients discover servers through commands such as SENTINEL, and expect a master with replicas. This file
 * translates this node's view of its Raft cluster into that form (resp_endpoints.h).
 */
#include "resp_endpoints.h"

#include "backend/own_port.h"
#include <string.h>

#include "common/config.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "port/net.h"
#include "replication/address.h"

static void
take_address(const Client *c, const ReplPeer *node, RespEndpoint *out)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1];

	op_address_for(c, node, address);
	if (address[0] == '\0' || address_split(address, 0, out->host, &out->port) != ST_OK) {
		out->host[0] = '\0';
		out->port = 0;
	}
}

static void
describe_endpoint(const Client *c, const ReplView *v, const ReplPeer *p, RespEndpoint *out)
{
	uint64_t now_ms = clock_mono_ns() / 1000000;

	*out = (RespEndpoint){ .id = p->id, .up = !replview_is_down(v, p), .acked = p->acked };
	out->in_step = out->up && (p->ailments & AILS_BEHIND) == 0;
	out->silent_ms = p->heard_ms != 0 && p->heard_ms < now_ms ? now_ms - p->heard_ms : 0;
	memcpy(out->name, p->name, sizeof out->name);
	take_address(c, p, out);
}

/*
 * Completes this node's own entry. If the membership has no address for it, the node uses the one that it knows itself.
 */
static void
take_self(const Client *c, RespEndpoint *out)
{
	out->up = true;
	if (out->port == 0)
		take_address(c, NULL, out);
}

/*
 * A gateway may listen at all addresses of its machine, and the one that this client has reached is known to work. Only
 * the operator knows of a translated address, and a Unix socket has none that Sentinel's clients could use.
 */
static void
describe_gateway(const Client *c, RespEndpoints *out)
{
	char reached[MEMBERSHIP_ADDRESS_MAX + 1];
	RespEndpoint *self = &out->leader;

	out->leads = out->linked = self->in_step = true;
	if (config.advertise_address[0] == '\0' && net_local_port(c->conn.fd) != 0) {
		net_local_name(c->conn.fd, reached, sizeof reached);
		if (address_split(reached, 0, self->host, &self->port) != ST_OK)
			self->port = 0;
	}
	take_self(c, self);
}

void
resp_endpoints(const Client *c, RespEndpoints *out)
{
	ReplView v;

	*out = (RespEndpoints){ .leads = replstate_may_lead() };
	replstate_view(&v);
	out->term = v.term;
	out->self = v.self;
	out->election_ms = v.election_ms;
	if (node_is_gateway()) {
		describe_gateway(c, out);
		return;
	}
	for (int i = 0; i < v.n; i++) {
		bool self = v.peer[i].id == v.self, leader = out->leads ? self : v.peer[i].id == v.leader;
		RespEndpoint *p;

		if (!replview_is_listed(&v, &v.peer[i]))
			continue;
		p = leader ? &out->leader : &out->follower[out->followers++];
		describe_endpoint(c, &v, &v.peer[i], p);
		if (self)
			take_self(c, p);
		else
			out->other[out->others++] = *p;
	}
	if (out->leads)
		take_self(c, &out->leader);
	out->linked = out->leader.port != 0 && !replview_is_behind(&v);
}
