/*
 * link_destinations.c - keeps a pool backend connected to the leader, and to each other shard that it needs (link.h).
 *
 * A *pool backend* is a process that serves many clients, and forwards the requests that this node cannot run. The node
 * behind each destination changes with elections and failures. The clients share one connection to each destination, a
 * *link*. An *exchange* is one client's requests on it, with their answers.
 *
 * This node does not know who leads another shard, so its nodes are tried in turn. A link that is replaced stays until
 * its exchanges have ended. Large requests have a second link to each destination, so that small ones do not wait for
 * them.
 *
 * A gateway that cannot reach a leader asks a follower to act as a proxy (backend/gateway_proxy.h). For its own leader,
 * gateway_nodes.c decides that. For another shard, the greetings of that shard's nodes do.
 */
#include "link.h"

#include <stdio.h>
#include <stdlib.h>

#include "backend/links.h"
#include "backend/ops.h"
#include "common/elog.h"
#include "common/integer.h"
#include "link_origin.h"
#include "link_position.h"
#include "replication/leaderless.h"
#include "route_internal.h"
#include "storage/wait.h"

/* The pause before the next node is tried. */
#define PAUSE_NS (20 * MS_NS)
/* A node that takes no link is asked again after this time. */
#define DECLINED_NS (2000 * MS_NS)
/* A gateway without requests tries this often to open its link to the leader. */
#define IDLE_TRY_NS (250 * MS_NS)
/* A link that is not ready after this time counts as one that cannot be opened. */
#define SLOW_OPENING_NS (1000 * MS_NS)
#define LOOK_NS (100 * MS_NS)
/* A gateway asks the other nodes which node leads when the leader has owed a sign of life for this long. */
#define DOUBT_NS (100 * MS_NS)
/*
 * Clocks drift apart. So the other node's clock is read again after at most CLOCK_READ_NS, and no request is sent with
 * a reading that is older than CLOCK_TRUSTED_NS.
 */
#define CLOCK_READ_NS (10000 * MS_NS)
#define CLOCK_TRUSTED_NS (60000 * MS_NS)
/* A gateway asks for a proxy if the followers of another shard have named the same leader for this long. */
#define PROXY_AFTER_NS (1000 * MS_NS)
/* While it uses a proxy, a gateway tries one node directly at this interval, and gives it this long to answer. */
#define TRIAL_EVERY_NS (1000 * MS_NS)
#define TRIAL_NS (3000 * MS_NS)

/* A gateway's choice between the direct way to the leader of another shard and the way through a follower. */
typedef struct ShardWay {
	/* New links ask their node to act as a proxy. */
	bool wants_proxy;
	/* The term of the leader that followers have named, or 0, and when one first did. */
	uint64_t leader_term, named_ns;
	/* The link that tries whether the leader can be reached directly again, or NULL. It carries no requests. */
	NodeLink *trial;
	/* When the last trial began, and the number that has selected its address. */
	uint64_t trial_ns;
	int trial_index;
} ShardWay;

typedef struct Destination {
	struct Destination *next;
	RouteDestination id;
	/* This entry serves the large requests for `id`. Small requests have an entry of their own. */
	bool large;
	/* The exchanges that wait for a link. */
	ListNode queue;
	ListNode links;
	/* The member of `links` that new requests take, or NULL. */
	NodeLink *current;
	/* Counts the nodes that were tried, and so selects the address for the next link. */
	int address_index;
	uint64_t next_try_ns, declined_until_ns;
	char declined[MEMBERSHIP_ADDRESS_MAX + 1];
	ShardWay way;
	/* When the last link was begun. */
	uint64_t dialed_ns;
	/* The last link that was tried has become ready. Otherwise `failure` says why not, once that is known. */
	bool opens;
	char failure[384];
} Destination;

static Destination *destinations;

/* Finds or makes the entry for the large or the small requests to `id`. Returns NULL if there is no memory. */
static Destination *
destination_of(RouteDestination id, bool large)
{
	Destination *p = destinations;

	while (p != NULL && (p->id != id || p->large != large))
		p = p->next;
	if (p != NULL || (p = malloc(sizeof *p)) == NULL)
		return p;
	*p = (Destination){ .next = destinations, .id = id, .large = large };
	list_node_init(&p->queue);
	list_node_init(&p->links);
	return destinations = p;
}

static Destination *
destination_for(const Exchange *x)
{
	return destination_of(x->destination, x->requests.len > LINK_SMALL_BYTES && !x->keeps_link);
}

const NodeLink *
destinations_link_for(const Exchange *x)
{
	const Destination *p = destination_for(x);

	return p != NULL && p->current != NULL && p->current->stage == LINK_READY ? p->current : NULL;
}

Status
destinations_enqueue(Exchange *x)
{
	Destination *p = destination_for(x);

	if (p == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to forward a request");
	list_node_append(link_origin->sends_agents_first && x->client->seat < 0 ? p->queue.next : &p->queue,
					 &x->waits);
	return ST_OK;
}

Status
destinations_add_leader(void)
{
	return destination_of(ROUTE_LEADER, false) != NULL ? ST_OK : ST_OUT_OF_MEMORY;
}

static bool
carries_questions(const Destination *p)
{
	return p->id == ROUTE_LEADER && !p->large;
}

void
links_renew(void)
{
	for (Destination *p = destinations; p != NULL; p = p->next) {
		p->current = NULL;
		p->declined_until_ns = 0;
		for (ListNode *at = p->links.next; at != &p->links; at = at->next)
			OWNER_OF(at, NodeLink, all)->set_aside = false;
	}
}

/*
 * Copies the address for try number `address_index` to `out`, which is empty if none is known. A leader has two
 * addresses.
 */
static void
address_of(const Destination *p, int address_index, char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	if (p->id == ROUTE_LEADER)
		(void) route_leader_address(address_index % 2 != 0, out);
	else
		route_nth_address(op_shard_addresses((uint16_t) p->id), address_index, out);
}

/* Is an address known for the destination's present try, and does it differ from the link's address? */
static bool
has_other(const Destination *p, const NodeLink *l)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1];

	address_of(p, p->address_index, address);
	return address[0] != '\0' && strcmp(address, l->address) != 0;
}

static void
try_next_node(Destination *p, uint64_t now_ns)
{
	p->address_index = (p->address_index + 1) % INT16_MAX;
	p->next_try_ns = now_ns + PAUSE_NS;
}

/*
 * Ends the exchanges on a silent link that can continue elsewhere. Those are the ones that are harmless when done
 * twice, unless a part of their answer was forwarded. With `recalls`, another link is open, so writes that can be
 * recalled there are ended, too.
 */
static void
take_back_requests(NodeLink *l, bool recalls)
{
	for (ListNode *at = l->sent.next, *next; at != &l->sent; at = next) {
		Exchange *x = OWNER_OF(at, Exchange, waits);

		next = at->next;
		if ((x->cut || x->once) && !(recalls && recall_is_possible(x)))
			continue;
		node_link_put(l, FRAME_CANCEL, x->id, slice_of(NULL, 0));
		exchange_end(x, EXCHANGE_LOST);
	}
}

static bool
has_open_link(const Destination *p)
{
	return p->current != NULL && p->current->stage == LINK_READY;
}

static void
set_aside(Destination *p, NodeLink *l, uint64_t now_ns)
{
	if (l->stage == LINK_READY)
		elog(LOG_LEVEL_LOG, "the link to %s is silent, so further requests take a new one", l->address);
	if (!has_other(p, l))
		try_next_node(p, now_ns);
	l->set_aside = true;
	p->current = NULL;
}

/* Reacts to a link's silence. A busy node is no quicker on a new link, so the first link that is heard is used. */
static void
check_silence(Destination *p, NodeLink *l, uint64_t now_ns)
{
	uint64_t since_ns = node_link_silent_since(l, now_ns);
	Slice nodes = slice_of(NULL, 0);
	SilenceVerdict verdict;

	if (p->id != ROUTE_LEADER && since_ns < now_ns) {
		nodes = op_shard_addresses((uint16_t) p->id);
		/* If the shard has left the map, it has no addresses, so keep the address of the link. */
		nodes = nodes.len > 0 ? nodes : slice_str(l->address);
	}
	verdict = silence_check(&l->silence, l->address, nodes, since_ns, now_ns);
	if (verdict == SILENCE_HARMLESS) {
		if (l->set_aside && l->stage == LINK_READY && !has_open_link(p)) {
			p->current = l;
			p->address_index = l->address_index;
			l->set_aside = false;
		}
		return;
	}
	if (l == p->current)
		set_aside(p, l, now_ns);
	if (verdict == SILENCE_GIVE_UP)
		l->stage = LINK_BROKEN;
	else if (verdict == SILENCE_MOVE_READS || has_open_link(p))
		take_back_requests(l, has_open_link(p));
}

/* Takes the requests back from a former leader that neither answers nor refuses them, so that the next one is asked. */
static void
check_former_leader(NodeLink *l, uint64_t now_ns)
{
	const Exchange *oldest = first_exchange(&l->sent);

	if (oldest == NULL || now_ns < oldest->sent_ns + LINK_SIGN_NS || now_ns < l->piece_ns + LINK_SIGN_NS) {
		l->silence.deposed_ns = 0;
	} else if (silence_is_stuck(&l->silence, l->address, now_ns)) {
		elog(LOG_LEVEL_LOG, "the former leader at %s leaves requests unanswered, so the next one is asked",
			 l->address);
		l->silence.deposed_ns = 0;
		take_back_requests(l, true);
	}
}

static bool
is_needed(const Destination *p, const NodeLink *l)
{
	return l == p->current || l == p->way.trial || !list_node_is_alone(&l->sent) ||
		   (l->set_aside && l->stage < LINK_READY && !list_node_is_alone(&p->queue));
}

static uint64_t
clock_interval_ns(const NodeLink *l)
{
	/* A node below LEVEL_OLDEST is refused, and that has to end as soon as the operator has raised its level. */
	if (!l->local && l->since == 0 && l->proxy == NULL)
		return LOOK_NS;
	return l->destination == ROUTE_LEADER ? link_origin->leader_clock_ns : link_origin->shard_clock_ns;
}

/*
 * Asks for the other node's clock if the link is silent, if the reading is old, or after a refusal. The refusal may
 * come from a deadline that was too early, because the last reading arrived late.
 */
static void
ask_for_clock(NodeLink *l, uint64_t now_ns)
{
	const Exchange *oldest = first_exchange(&l->sent);
	bool silent =
		oldest != NULL && now_ns >= oldest->sent_ns + LINK_SIGN_NS && now_ns >= l->heard_ns + LINK_SIGN_NS;
	bool is_old = now_ns >= l->clock_ns + clock_interval_ns(l);

	if (l->asked_ns != 0 || (!silent && !l->refused && !is_old))
		return;
	l->asked_ns = now_ns;
	node_link_put(l, FRAME_CLOCK, 0, slice_of(NULL, 0));
}

/* Records whether the destination's newest link has opened. A link that ends after that says nothing about the next. */
static void
record_opening(Destination *p, const NodeLink *l, uint64_t now_ns)
{
	bool has_opened = l->clock_ns != 0;

	if (has_opened ? p->opens : l->stage <= LINK_READY && now_ns < p->dialed_ns + SLOW_OPENING_NS)
		return;
	p->opens = has_opened;
	if (!has_opened)
		(void) snprintf(p->failure, sizeof p->failure, "%.90s: %s", l->address, dial_failure(l));
	if (p->id != ROUTE_LEADER && l->via[0] == '\0')
		link_origin->record_outcome(l->address, has_opened ? NULL : dial_failure(l));
}

/* Advances the link's opening, checks its health, and frees it if it is broken or no longer needed. */
static void
review_link(Destination *p, NodeLink *l, uint64_t now_ns)
{
	if (l->stage < LINK_READY)
		dial_tend(l, now_ns);
	else if (l->stage == LINK_READY)
		ask_for_clock(l, now_ns);
	if (l->stage == LINK_READY && l->heard_ns >= l->shared_ns + LINK_SIGN_NS) {
		l->shared_ns = l->heard_ns;
		probe_record_heard(l->address, l->heard_ns);
	}
	if (l == p->current)
		record_opening(p, l, now_ns);
	if (l->stage <= LINK_READY)
		check_silence(p, l, now_ns);
	if (l->stage == LINK_READY && p->id == ROUTE_LEADER)
		check_former_leader(l, now_ns);
	if (!link_origin->has_backends && l->stage == LINK_DECLINED)
		l->stage = LINK_BROKEN;
	if ((l == p->current || l->set_aside) && l->stage == LINK_DECLINED) {
		memcpy(p->declined, l->address, sizeof p->declined);
		p->declined_until_ns = now_ns + DECLINED_NS;
	} else if (l == p->current && (l->refused || l->stage == LINK_BROKEN) && !has_other(p, l)) {
		/* Advance only once for each failed node, or the next node would be skipped. */
		try_next_node(p, now_ns);
	}
	if (p->id == ROUTE_LEADER &&
		(l->refused || l->stage != LINK_READY || node_link_silent_since(l, now_ns) < now_ns - DOUBT_NS))
		link_origin->doubt_leader(now_ns);
	l->refused = false;
	if (l == p->current && l->stage > LINK_READY)
		p->current = NULL;
	if (l->stage <= LINK_READY && is_needed(p, l))
		return;
	if (l == p->way.trial)
		p->way.trial = NULL;
	/* Send first, so that a proxy which still delivers the link's requests also delivers their cancellation. */
	node_link_send(l);
	node_link_free(l);
}

/* Begins to open a link for try number `address_index`. `via` is "" for a direct one. Returns NULL without memory. */
static NodeLink *
open_link(Destination *p, int address_index, const char *via, uint64_t now_ns)
{
	NodeLink *l = node_link_new(&p->links, now_ns);

	if (l == NULL)
		return NULL;
	p->dialed_ns = now_ns;
	l->destination = p->id;
	l->address_index = address_index;
	address_of(p, address_index, l->address);
	(void) snprintf(l->via, sizeof l->via, "%s", via);
	dial_begin(l, now_ns);
	return l;
}

/* ---- a gateway's way through a follower */

/* Returns the address of the node that a new link to `address` asks to act as a proxy, or "". */
static const char *
proxy_for(const Destination *p, const char *address)
{
	if (p->id == ROUTE_LEADER)
		return link_origin->way_to_leader();
	return p->way.wants_proxy ? address : "";
}

/* Returns true if the current link of a gateway takes another way to its leader than a new link would. */
static bool
has_outdated_way(const Destination *p)
{
	return p->id == ROUTE_LEADER && p->current != NULL &&
		   strcmp(p->current->via, link_origin->way_to_leader()) != 0;
}

/*
 * Learns from the greeting of the current link. The nodes are tried in turn, so a follower is only reached again if the
 * leader has failed the gateway in between. During an election, followers name no leader or a new one.
 */
static void
take_greeting(ShardWay *w, LinkGreeting *g, uint64_t now_ns)
{
	g->is_new = false;
	if (g->leader_term != w->leader_term) {
		w->leader_term = g->leader_term;
		w->named_ns = now_ns;
	}
	w->wants_proxy =
		g->serves ? g->is_proxied : w->leader_term != 0 && now_ns >= w->named_ns + PROXY_AFTER_NS;
	w->trial_ns = now_ns;
}

/* Chooses a gateway's way to another shard. A link through a follower is replaced as soon as a direct one works. */
static void
review_way_to_shard(Destination *p, uint64_t now_ns)
{
	ShardWay *w = &p->way;
	bool uses_proxy = has_open_link(p) && p->current->greeting.is_proxied;

	if (p->current != NULL && p->current->greeting.is_new)
		take_greeting(w, &p->current->greeting, now_ns);
	if (w->trial != NULL && w->trial->stage == LINK_READY && w->trial->greeting.serves) {
		p->current = w->trial;
		p->address_index = w->trial->address_index;
		w->trial = NULL;
	} else if (w->trial != NULL && (w->trial->stage >= LINK_READY || now_ns >= w->trial_ns + TRIAL_NS)) {
		w->trial = NULL;
	} else if (w->trial == NULL && uses_proxy && now_ns >= w->trial_ns + TRIAL_EVERY_NS) {
		w->trial_index = (w->trial_index + 1) % INT16_MAX;
		w->trial_ns = now_ns;
		w->trial = open_link(p, w->trial_index, "", now_ns);
	}
}

/* ---- the queue */

static void
end_queue(Destination *p, ExchangeState how)
{
	while (!list_node_is_alone(&p->queue))
		exchange_end(first_exchange(&p->queue), how);
}

void
destinations_route_again(void)
{
	for (Destination *p = destinations; p != NULL; p = p->next)
		end_queue(p, EXCHANGE_REFUSED);
}

void
destinations_leave_leader(uint16_t shard)
{
	for (Destination *p = destinations; p != NULL; p = p->next) {
		if (p->id != ROUTE_LEADER)
			continue;
		p->id = shard;
		for (ListNode *at = p->links.next; at != &p->links; at = at->next)
			OWNER_OF(at, NodeLink, all)->destination = shard;
	}
	exchanges_leave_leader(shard);
}

/* Fails the exchanges that wait for this destination with the error in status_detail(). */
static void
deny_queue(Destination *p)
{
	char why[STATUS_DETAIL_MAX];

	(void) snprintf(why, sizeof why, "%s", status_detail());
	while (!list_node_is_alone(&p->queue))
		exchange_deny(first_exchange(&p->queue), slice_str(why));
}

static void
carry_queue(Destination *p, uint64_t now_ns)
{
	NodeLink *l = p->current;

	if (l == NULL || l->stage != LINK_READY || now_ns >= l->clock_ns + CLOCK_TRUSTED_NS)
		return;
	if (carries_questions(p))
		position_send(l, now_ns);
	while (!list_node_is_alone(&p->queue) && queue_bytes(&l->out).len < LINK_WINDOW_BYTES)
		node_link_carry(l, first_exchange(&p->queue), now_ns);
}

/*
 * Refuses all queued requests of a node that was removed from its cluster. No leader will come, so they need not wait
 * for their deadlines. Those that were waiting when the node learned of its removal go to its last leader, which
 * refuses them if it no longer leads.
 */
static void
expire_queue(Destination *p, uint64_t now_ns)
{
	if (now_ns < p->next_try_ns + LINK_SIGN_NS)
		carry_queue(p, now_ns);
	p->next_try_ns = 0;
	for (ListNode *at = p->queue.next; at != &p->queue; at = at->next)
		OWNER_OF(at, Exchange, waits)->deadline_ns = now_ns;
	end_queue(p, EXCHANGE_REFUSED);
}

static void
serve_queue(Destination *p, uint64_t now_ns)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	NodeLink *l = p->current;

	address_of(p, p->address_index, address);
	/* If this node leads meanwhile, or the shard has left the map, the clients route their requests again. */
	if (p->id == ROUTE_LEADER ? wal_generation_open(wal_generation()) : address[0] == '\0')
		end_queue(p, EXCHANGE_REFUSED);
	else if (p->id == ROUTE_LEADER && !has_open_link(p) && link_origin->check_obstacle() != ST_OK)
		deny_queue(p);
	else if (address[0] == '\0' && leaderless_is_removed() && leaderless_lacks_majority())
		expire_queue(p, now_ns);
	else if (address[0] == '\0')
		p->next_try_ns = now_ns + PAUSE_NS;
	else if (now_ns < p->declined_until_ns && strcmp(address, p->declined) == 0)
		end_queue(p, EXCHANGE_NO_LINK);
	else if (l == NULL || strcmp(address, l->address) != 0 || has_outdated_way(p))
		p->current = open_link(p, p->address_index, proxy_for(p, address), now_ns);
	else
		carry_queue(p, now_ns);
	if (carries_questions(p) &&
		(p->current == NULL || address[0] == '\0' || wal_generation_open(wal_generation())))
		position_lacks_link();
}

/* Was a silent link set aside without a successor? Its reads need a new link, even if no further request comes. */
static bool
lacks_replacement(const Destination *p)
{
	for (const ListNode *at = p->links.next; p->current == NULL && at != &p->links; at = at->next)
		if (OWNER_OF(at, NodeLink, all)->set_aside)
			return true;
	return false;
}

static bool
lacks_standing_link(const Destination *p)
{
	return carries_questions(p) && link_origin->keeps_link() &&
		   (p->current == NULL || has_other(p, p->current));
}

const char *
destinations_leader_failure(void)
{
	const Destination *p = destination_of(ROUTE_LEADER, false);

	if (p != NULL && p->opens)
		return NULL;
	return p != NULL && p->failure[0] != '\0' ? p->failure : "the link is being opened";
}

uint16_t
destinations_answering_shard(uint64_t silent_ns)
{
	uint64_t now_ns = clock_mono_ns();

	for (const Destination *p = destinations; p != NULL; p = p->next)
		if (p->id != ROUTE_LEADER && has_open_link(p) &&
			now_ns < node_link_silent_since(p->current, now_ns) + silent_ns)
			return (uint16_t) p->id;
	return 0;
}

/* Reviews the destination's links, and sends its queue. Returns the nanoseconds until it needs another call. */
static uint64_t
tend_destination(Destination *p, uint64_t now_ns)
{
	uint64_t rest_ns = CLOCK_READ_NS;

	if (link_origin->uses_proxies && p->id != ROUTE_LEADER)
		review_way_to_shard(p, now_ns);
	for (ListNode *at = p->links.next, *next; at != &p->links; at = next) {
		next = at->next;
		review_link(p, OWNER_OF(at, NodeLink, all), now_ns);
	}
	if ((!list_node_is_alone(&p->queue) || lacks_replacement(p) || has_outdated_way(p) ||
		 (carries_questions(p) && position_wants_link(now_ns)) ||
		 (now_ns >= p->dialed_ns + IDLE_TRY_NS && lacks_standing_link(p))) &&
		now_ns >= p->next_try_ns)
		serve_queue(p, now_ns);
	for (ListNode *at = p->links.next; at != &p->links; at = at->next) {
		NodeLink *l = OWNER_OF(at, NodeLink, all);
		bool was_full = queue_bytes(&l->out).len >= LINK_WINDOW_BYTES;

		node_link_send(l);
		if (l->stage > LINK_READY || (was_full && l->out.bytes.len == 0))
			rest_ns = 0;
		else if (l->stage < LINK_READY || !list_node_is_alone(&l->sent))
			rest_ns = min_u64(rest_ns, l->stage == LINK_LOOKS_UP ? 2 * MS_NS : LOOK_NS);
		else if (l->asked_ns == 0)
			rest_ns = min_u64(rest_ns, l->clock_ns + clock_interval_ns(l) - now_ns);
	}
	return list_node_is_alone(&p->queue) ? rest_ns : min_u64(rest_ns, PAUSE_NS);
}

uint64_t
destinations_tend(uint64_t now_ns)
{
	uint64_t due_ns = WAIT_FOREVER;

	for (Destination *p = destinations; p != NULL; p = p->next)
		due_ns = min_u64(due_ns, now_ns + tend_destination(p, now_ns));
	return due_ns;
}
