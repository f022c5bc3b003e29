/*
 * gateway_proxy.c - copies a gateway's link to the leader and back (backend/gateway_proxy.h). Runs in a follower.
 *
 * Each proxy has its own link to the leader. This node opens it with the proof of a node, so that the leader believes
 * where the gateway connects from. FRAME_PROXY then turns it into the link of that gateway, without any permission.
 *
 * The gateway's link stays an unauthenticated connection at this node, with the limits of one. If either connection
 * ends, the other one is closed, too. The gateway then recalls its lost writes, as after the end of any link.
 */
#include "backend/gateway_proxy.h"

#include <stdlib.h>

#include "backend/gateway_frames.h"
#include "backend/login.h"
#include "backend/park.h"
#include "ipc/childsig.h"
#include "link.h"
#include "port/clock.h"
#include "port/net.h"
#include "replication/replstate.h"
#include "route_internal.h"

/* No more is read from the gateway while this many bytes wait for the leader. */
#define UNSENT_BYTES LINK_PIECE_BYTES
/* A proxy that waits checks its timeouts this often, and whether the name service has answered. */
#define CHECK_NS (100 * MS_NS)
#define LOOKUP_NS (2 * MS_NS)
/* Each look-up of the leader's name takes a process, and anybody may ask for a proxy. A gateway tries again. */
#define LOOKUPS_MAX 16

struct GatewayProxy {
	Client *gateway;
	/* The link to the leader, or NULL once it has ended. */
	NodeLink *link;
	/* The list that contains only that link. */
	ListNode links;
	/* The id and the payload of FRAME_PROXY. */
	uint64_t greeting_id;
	Buf greeting;
	/* The leader has answered FRAME_PROXY with its clock, and so treats the link as a gateway's. */
	bool is_accepted;
	/* The proxy is counted in proxies.lookups. */
	bool looks_up;
};

static struct {
	int count;
	/* The number of proxies that wait for the name service. */
	int lookups;
	/* Which of the leader's two addresses the next proxy tries. */
	int address_index;
} proxies;

bool
gateway_proxy_is_needed(const Frame *greeting)
{
	GatewayHello hello;
	ReplView v;

	if (!gateway_read_hello(greeting->payload, &hello) || !hello.wants_proxy)
		return false;
	replstate_view(&v);
	return v.leader != 0 && v.leader != v.self;
}

/* This is the EventSource.ready() of the link to the leader. Only gateway_proxy_run() knows whether it may be read. */
static void
on_leader_ready(EventSource *s)
{
	NodeLink *l = OWNER_OF(s, NodeLink, source);

	events_forget(s);
	if (l->stage == LINK_CONNECTS)
		dial_connected(l);
	links_wake(l->proxy->gateway);
}

static void
count_lookup(GatewayProxy *p)
{
	bool looks_up = p->link != NULL && p->link->stage == LINK_LOOKS_UP;

	proxies.lookups += looks_up - p->looks_up;
	p->looks_up = looks_up;
}

Status
gateway_proxy_open(const Frame *greeting, GatewayProxy **out)
{
	const Identity *who = identity();
	GatewayOrigin origin = { .is_local = who->loopback,
							 .is_encrypted = who->tls,
							 .family = who->family,
							 .address_text = slice_str(my_client->activity->address),
							 .hello = greeting->payload };
	GatewayProxy *p = *out = calloc(1, sizeof *p);

	if (p == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the link of a gateway");
	proxies.count++;
	if (proxies.lookups >= LOOKUPS_MAX)
		return status_fail(ST_CLOSED, "too many proxies wait for the name service");
	p->gateway = my_client;
	p->greeting_id = greeting->id;
	list_node_init(&p->links);
	memcpy(origin.address, who->address, sizeof origin.address);
	KV_TRY(gateway_put_origin(&p->greeting, &origin));
	p->link = node_link_new(&p->links, clock_mono_ns());
	if (p->link == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the link of a gateway");
	p->link->proxy = p;
	p->link->source.ready = on_leader_ready;
	p->link->destination = ROUTE_LEADER;
	p->link->address_index = proxies.address_index;
	(void) route_leader_address(p->link->address_index != 0, p->link->address);
	dial_begin(p->link, clock_mono_ns());
	count_lookup(p);
	return ST_OK;
}

void
gateway_proxy_greet_leader(GatewayProxy *p)
{
	static const char not_encrypted[] =
		"its link to the leader is not encrypted, so it passes no passwords on "
		"(setting peer_tls)";

	if (p->gateway->identity.tls && conn_is_plain(&p->link->conn))
		gateway_proxy_take_frame(p, &(Frame){ .kind = FRAME_DECLINE, .payload = slice_str(not_encrypted) });
	else
		node_link_put(p->link, FRAME_PROXY, p->greeting_id, slice_buf(&p->greeting));
}

/* Only whole frames are copied, so a refusal by this node can never become a part of an answer. */
void
gateway_proxy_take_frame(GatewayProxy *p, const Frame *f)
{
	if (frame_put(&p->gateway->out, (FrameKind) f->kind, f->id, f->payload) != ST_OK ||
		f->kind == FRAME_DECLINE) {
		p->link->stage = LINK_BROKEN;
	} else if (f->kind == FRAME_CLOCK) {
		p->is_accepted = true;
		p->link->stage = LINK_READY;
	}
	/* The leader closes a link that has been without a login for too long, so this node need not do that. */
	if (f->kind == FRAME_CLOCK || f->kind == FRAME_STATUS)
		login_listens();
}

/* Continues to open the link. A leader that was replaced meanwhile may be frozen, so it is not waited for. */
static void
continue_opening(NodeLink *l, uint64_t now_ns)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1];

	(void) route_leader_address(l->address_index != 0, address);
	if (strcmp(address, l->address) == 0)
		dial_tend(l, now_ns);
	else
		l->stage = LINK_BROKEN;
}

static void
end_link(GatewayProxy *p)
{
	if (p->link == NULL)
		return;
	if (!p->is_accepted)
		proxies.address_index = p->link->address_index == 0;
	node_link_free(p->link);
	p->link = NULL;
	count_lookup(p);
}

/*
 * Rule Y10: until the leader has accepted FRAME_PROXY, the link has the permissions of a node, so no byte of the
 * gateway may enter it.
 */
static void
copy_input(GatewayProxy *p)
{
	Client *c = p->gateway;

	if (!p->is_accepted || c->in_at == c->in.len)
		return;
	if (buf_append_slice(&p->link->out.bytes, slice_after(slice_buf(&c->in), c->in_at)) != ST_OK)
		p->link->stage = LINK_BROKEN;
	c->in_at = c->in.len;
}

Status
gateway_proxy_run(GatewayProxy *p, bool gateway_is_behind)
{
	NodeLink *l = p->link;
	uint64_t now_ns = clock_mono_ns();

	/* A gateway gives its requests up by a reset, and those may have waited in this node's socket (rule G8). */
	if (l == NULL || child_stop || child_retire || net_was_reset(p->gateway->conn.fd)) {
		end_link(p);
		return status_fail(ST_CLOSED, "the link of a gateway to the leader has ended");
	}
	l->is_paused = gateway_is_behind;
	if (l->stage >= LINK_GREETS && l->stage <= LINK_READY && !l->is_paused)
		node_link_receive(l);
	if (l->stage < LINK_READY)
		continue_opening(l, now_ns);
	count_lookup(p);
	copy_input(p);
	node_link_send(l);
	if (l->stage > LINK_READY) {
		end_link(p);
		p->gateway->closing = p->gateway->pool.lingers = true;
		return ST_OK;
	}
	if (p->is_accepted && queue_bytes(&l->out).len < UNSENT_BYTES)
		return ST_OK;
	now_ns += l->stage == LINK_LOOKS_UP ? LOOKUP_NS : CHECK_NS;
	return client_park(p->gateway, (Park){ .on = PARK_LINK, .needs_client = true, .until_ns = now_ns });
}

void
gateway_proxy_free(GatewayProxy *p)
{
	if (p == NULL)
		return;
	end_link(p);
	buf_free(&p->greeting);
	proxies.count--;
	free(p);
}

int
gateway_proxy_count(void)
{
	return proxies.count;
}
