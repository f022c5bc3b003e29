/*
 * link_places.c - keeps one link to the leader, and one to each other shard that is needed (link.h). A pool backend.
 *
 * Nobody here knows who leads another shard, so its nodes are tried in turn. A link that is replaced stays until its
 * exchanges have ended.
 */
#include "link.h"

#include <stdlib.h>

#include "backend/links.h"
#include "backend/ops.h"
#include "common/integer.h"
#include "replication/leaderless.h"
#include "route_internal.h"
#include "storage/wait.h"

#define PAUSE_NS (20 * MS_NS)      /* before the next node is tried */
#define DECLINED_NS (2000 * MS_NS) /* a node that takes no link is asked again after this time */
#define LOOK_NS (100 * MS_NS)
/* A link with exchanges is asked for a sign of life after this time of silence. */
#define PROBE_NS (250 * MS_NS)
/* A node that gives none for so long is left: a failed leader; a node of another shard that has more nodes. */
#define DEPOSED_NS (250 * MS_NS)
#define SILENT_NS (2000 * MS_NS)
#define DEAD_NS (40000 * MS_NS) /* any node */
/* Clocks drift apart, so the other node's is read again after the first time, and not used after the second. */
#define CLOCK_READ_NS (10000 * MS_NS)
#define CLOCK_TRUSTED_NS (60000 * MS_NS)

typedef struct Place {
	struct Place *next;
	RoutePlace id;
	Link queue; /* exchanges */
	Link links;
	NodeLink *current; /* among them; NULL: there is none */
	int turn;          /* counts the nodes that were tried */
	uint64_t next_try_ns, declined_until_ns;
	char declined[MEMBERSHIP_ADDRESS_MAX + 1];
} Place;

static Place *places;

Status
places_enqueue(Exchange *x)
{
	Place *p = places;

	while (p != NULL && p->id != x->place)
		p = p->next;
	if (p == NULL) {
		p = malloc(sizeof *p);
		if (p == NULL)
			return status_fail(ST_OUT_OF_MEMORY, "no memory to forward a request");
		*p = (Place){ .next = places, .id = x->place };
		link_init(&p->queue);
		link_init(&p->links);
		places = p;
	}
	link_append(&p->queue, &x->waits);
	return ST_OK;
}

void
links_renew(void)
{
	for (Place *p = places; p != NULL; p = p->next) {
		p->current = NULL;
		p->declined_until_ns = 0;
	}
}

/* "": none is known. A leader has two addresses, which are tried in turn. */
static void
address_of(const Place *p, int turn, char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	if (p->id == ROUTE_LEADER)
		(void) route_leader_address(turn % 2 != 0, out);
	else
		route_address_in_turn(op_shard_addresses((uint16_t) p->id), turn, out);
}

/* Is there a node for this turn, and is it another one than the link's? */
static bool
has_other(const Place *p, int turn, const NodeLink *l)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1];

	address_of(p, turn, address);
	return address[0] != '\0' && strcmp(address, l->address) != 0;
}

static void
try_next_node(Place *p, uint64_t now_ns)
{
	p->turn = (p->turn + 1) % INT16_MAX;
	p->next_try_ns = now_ns + PAUSE_NS;
}

/* What does no harm when it is done twice need not wait for a silent node. */
static void
take_back_reads(NodeLink *l)
{
	for (Link *at = l->sent.next, *next; at != &l->sent; at = next) {
		Exchange *x = OWNER_OF(at, Exchange, waits);

		next = at->next;
		if (x->once)
			continue;
		node_link_put(l, FRAME_CANCEL, x->id, slice_of(NULL, 0));
		exchange_end(x, EXCHANGE_LOST);
	}
}

static void
check_silence(Place *p, NodeLink *l, uint64_t now_ns)
{
	uint64_t since_ns = l->asked_ns > l->heard_ns ? l->asked_ns : l->heard_ns;
	bool deposed;

	if ((l->stage == LINK_READY && l->asked_ns == 0) || now_ns < since_ns + DEPOSED_NS)
		return;
	deposed = p->id == ROUTE_LEADER && has_other(p, 0, l) && has_other(p, 1, l);
	if (deposed && route_awaits_former_leader(l->address, now_ns - since_ns)) {
		take_back_reads(l);
	} else if (deposed || now_ns >= since_ns + DEAD_NS) {
		l->stage = LINK_BROKEN;
	} else if (p->id != ROUTE_LEADER && l == p->current && l->stage != LINK_LOOKS_UP &&
			   now_ns >= since_ns + SILENT_NS && has_other(p, p->turn + 1, l)) {
		take_back_reads(l);
		l->refused = true;
	}
}

/* A refusal may come from a cutoff that was too early, because the clock was read late. */
static void
probe(NodeLink *l, uint64_t now_ns)
{
	const Exchange *oldest = first_exchange(&l->sent);
	bool silent = oldest != NULL && now_ns >= oldest->sent_ns + PROBE_NS && now_ns >= l->heard_ns + PROBE_NS;

	if (l->asked_ns != 0 || (!silent && !l->refused && now_ns < l->clock_ns + CLOCK_READ_NS))
		return;
	l->asked_ns = now_ns;
	node_link_put(l, FRAME_CLOCK, 0, slice_of(NULL, 0));
}

/* It may free the link. */
static void
review_link(Place *p, NodeLink *l, uint64_t now_ns)
{
	if (l->stage < LINK_READY)
		dial_tend(l, now_ns);
	else if (l->stage == LINK_READY)
		probe(l, now_ns);
	if (l->stage <= LINK_READY)
		check_silence(p, l, now_ns);
	if (l == p->current && l->stage == LINK_DECLINED) {
		memcpy(p->declined, l->address, sizeof p->declined);
		p->declined_until_ns = now_ns + DECLINED_NS;
	} else if (l == p->current && (l->refused || l->stage == LINK_BROKEN) && !has_other(p, p->turn, l)) {
		try_next_node(p, now_ns); /* only once for each node, or the next one would be skipped */
	}
	l->refused = false;
	if (l == p->current && l->stage > LINK_READY)
		p->current = NULL;
	if (l->stage > LINK_READY || (l != p->current && link_is_alone(&l->sent)))
		node_link_free(l);
}

static void
open_link(Place *p, const char address[MEMBERSHIP_ADDRESS_MAX + 1], uint64_t now_ns)
{
	p->current = node_link_new(&p->links, now_ns);
	if (p->current == NULL)
		return;
	p->current->place = p->id;
	memcpy(p->current->address, address, sizeof p->current->address);
	dial_begin(p->current, now_ns);
}

static void
end_queue(Place *p, ExchangeState how)
{
	while (!link_is_alone(&p->queue))
		exchange_end(first_exchange(&p->queue), how);
}

static void
carry_queue(Place *p, uint64_t now_ns)
{
	NodeLink *l = p->current;

	if (l == NULL || l->stage != LINK_READY || now_ns >= l->clock_ns + CLOCK_TRUSTED_NS)
		return;
	while (!link_is_alone(&p->queue) && queue_bytes(&l->out).len < LINK_WINDOW_BYTES)
		node_link_carry(l, first_exchange(&p->queue), now_ns);
}

/*
 * No leader will come to a removed node, so its requests need not wait for their deadlines. Those that were waiting
 * when it learned of that go to its last leader, which refuses them if it no longer leads.
 */
static void
expire_queue(Place *p, uint64_t now_ns)
{
	if (now_ns < p->next_try_ns + PROBE_NS)
		carry_queue(p, now_ns);
	p->next_try_ns = 0;
	for (Link *at = p->queue.next; at != &p->queue; at = at->next)
		OWNER_OF(at, Exchange, waits)->deadline_ns = now_ns;
	end_queue(p, EXCHANGE_REFUSED);
}

static void
serve_queue(Place *p, uint64_t now_ns)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	NodeLink *l = p->current;

	address_of(p, p->turn, address);
	/* If this node leads meanwhile, or the shard has left the map, the clients decide again. */
	if (p->id == ROUTE_LEADER ? wal_generation_open(wal_generation()) : address[0] == '\0')
		end_queue(p, EXCHANGE_REFUSED);
	else if (address[0] == '\0' && leaderless_is_removed() && leaderless_lacks_majority())
		expire_queue(p, now_ns);
	else if (address[0] == '\0')
		p->next_try_ns = now_ns + PAUSE_NS;
	else if (now_ns < p->declined_until_ns && strcmp(address, p->declined) == 0)
		end_queue(p, EXCHANGE_NO_LINK);
	else if (l == NULL || strcmp(address, l->address) != 0)
		open_link(p, address, now_ns);
	else
		carry_queue(p, now_ns);
}

/* Returns how long the place can be left alone. */
static uint64_t
tend(Place *p, uint64_t now_ns)
{
	uint64_t rest_ns = CLOCK_READ_NS;

	for (Link *at = p->links.next, *next; at != &p->links; at = next) {
		next = at->next;
		review_link(p, OWNER_OF(at, NodeLink, all), now_ns);
	}
	if (!link_is_alone(&p->queue) && now_ns >= p->next_try_ns)
		serve_queue(p, now_ns);
	for (Link *at = p->links.next; at != &p->links; at = at->next) {
		NodeLink *l = OWNER_OF(at, NodeLink, all);
		bool was_full = queue_bytes(&l->out).len >= LINK_WINDOW_BYTES;

		node_link_send(l);
		if (l->stage > LINK_READY || (was_full && l->out.bytes.len == 0))
			rest_ns = 0;
		else if (l->stage < LINK_READY || !link_is_alone(&l->sent))
			rest_ns = min_u64(rest_ns, l->stage == LINK_LOOKS_UP ? 2 * MS_NS : LOOK_NS);
	}
	return link_is_alone(&p->queue) ? rest_ns : min_u64(rest_ns, PAUSE_NS);
}

uint64_t
places_tend(uint64_t now_ns)
{
	uint64_t due_ns = WAIT_FOREVER;

	for (Place *p = places; p != NULL; p = p->next)
		due_ns = min_u64(due_ns, now_ns + tend(p, now_ns));
	return due_ns;
}
