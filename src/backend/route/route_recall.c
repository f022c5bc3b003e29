/*
 * route_recall.c - asks the leader what became of forwarded writes whose answers were lost. Runs in a pool backend.
 *
 * A *pool backend* is a process that serves many clients, and forwards their writes. If the leader fails before it
 * answers, repeating the writes might do them twice, and an error would leave the client in doubt. So their message
 * (*frame*) is sent again as a *recall*, which the leader answers from its log (backend/outcome_log.h). That is
 * repeated until a leader answers or the time is over. A recall ends as if the first frame had been answered up to some
 * request, and refused from there on. So the rest is routed again in the usual way.
 */
#include "backend/counters.h"
#include "backend/park.h"
#include "common/integer.h"
#include "ipc/nodestate.h"
#include "link.h"
#include "link_origin.h"
#include "port/proc.h"
#include "replication/leaderless.h"
#include "route_internal.h"

#define PAUSE_NS (20 * MS_NS)
/* A request is refused after more lost tries than this, because it may be what crashes the processes that run it. */
#define RECALLS_MAX 5
/* A heavy request is refused when this many leaders in a row have ended while they ran it (rule N6). */
#define LEADERS_MAX 2
/*
 * A leader without a pool takes no recall, and may lead for months. So even a recall without a deadline ends after it
 * has been declined for this long.
 */
#define DECLINED_MAX_NS (10000 * MS_NS)

/* The source of request ids. Each process draws its own random numbers when it first needs an id. */
static struct {
	uint64_t random[2], serial;
} ids;

/*
 * The first two bytes of an id select a fence, which refuses late copies of the frame after a recall. Nodes use the
 * lower half of the fences, and the upper half is for ids from clients.
 */
void
recall_give_id(Exchange *x, Lsn since)
{
	RequestId *id = &x->identified.id;

	if (!x->once || x->recall_ms == 0 || x->identified.recalls ||
		(ids.serial == 0 && proc_random(ids.random, sizeof ids.random) != ST_OK))
		return;
	x->term = atomic_load(&nodestate()->term);
	ids.serial++;
	put_u64(id->bytes, ids.random[0]);
	put_u16(id->bytes, (uint16_t) ((ids.random[0] + ids.serial) % (REQUEST_FENCES / 2)));
	put_u64(id->bytes + 8, ids.random[1] + ids.serial);
	/* A follower's own position is newer than that of a link which has been idle. */
	id->since = x->destination == ROUTE_LEADER ? max_u64(since, link_origin->known_position()) : since;
}

bool
recall_is_possible(const Exchange *x)
{
	return x->identified.id.since != 0 && !(x->cut && x->client->linked);
}

static void
end_recall(Exchange *x, ExchangeState how)
{
	x->state = how;
	x->borrows = x->not_leader = x->moved = false;
	x->recall_at_ns = 0;
}

static void
take_outcome(Router *r, Exchange *x)
{
	if (x->lacks_outcomes)
		count_lost_answer(LOST_UNKNOWN);
	else if (x->done > x->identified.answered)
		count_lost_answer(LOST_FOUND);
	r->has_lost_write |= x->lacks_outcomes;
	x->was_recalled = true;
	x->identified.recalls = false;
	end_recall(x, x->done == x->requests.len ? EXCHANGE_ANSWERED : EXCHANGE_REFUSED);
	if (x->state == EXCHANGE_REFUSED)
		count_lost_answer(LOST_REPEATED);
}

/*
 * Returns when recalls are given up. The time that a request has spent at a living leader does not shorten the wait for
 * the next leader.
 */
static uint64_t
recall_deadline(const Router *r, uint64_t deadline_ns)
{
	const Exchange *x = r->exchange;
	uint64_t from_ns = r->kind->silence_ms != 0 ? max_u64(r->tries.since_ns, x->alive_ns) : r->tries.since_ns;

	return max_u64(deadline_ns, from_ns + MS_NS * (uint64_t) x->recall_ms);
}

uint64_t
recall_ends_at(const Exchange *x)
{
	if (x->client->is_dismissed || (x->recall_ms == ROUTE_RECALL_FOREVER && leaderless_is_removed()))
		return 0;
	return x->recall_until_ns;
}

static bool
is_declined_for_good(Exchange *x, uint64_t now_ns)
{
	if (x->state != EXCHANGE_NO_LINK)
		x->recall_declined_ns = 0;
	else if (x->recall_declined_ns == 0)
		x->recall_declined_ns = now_ns;
	return x->recall_declined_ns != 0 && now_ns - x->recall_declined_ns >= DECLINED_MAX_NS;
}

bool
recall_is_next(Router *r, uint64_t now_ns, uint64_t deadline_ns)
{
	Exchange *x = r->exchange;

	if (x->destination == ROUTE_BORROWED)
		return false;
	if (x->state == EXCHANGE_RECALLED) {
		take_outcome(r, x);
		return false;
	}
	if (!x->identified.recalls) {
		x->identified.recalls = recall_is_possible(x);
		x->recall_until_ns = recall_deadline(r, deadline_ns);
		x->recall_at_ns = now_ns;
	}
	if (x->identified.recalls && now_ns < recall_ends_at(x) && !is_declined_for_good(x, now_ns) &&
		!(x->slow && x->client->input_ended)) {
		if (x->recall_at_ns == 0)
			x->recall_at_ns = now_ns + PAUSE_NS;
		return true;
	}
	if (x->identified.recalls)
		end_recall(x, EXCHANGE_LOST);
	if (x->once && !x->borrows)
		count_lost_answer(LOST_UNKNOWN);
	return false;
}

RouteTries
recall_count_try(const Router *r)
{
	const Exchange *x = r->exchange;
	bool has_new_leader = x->recalled_elsewhere ||
						  (x->destination == ROUTE_LEADER && x->term != atomic_load(&nodestate()->term));

	return (RouteTries){ .recalls = r->tries.recalls + 1, .leaders = r->tries.leaders + has_new_leader };
}

/*
 * A request with ROUTE_RECALL_FOREVER is exempt from RECALLS_MAX. It is a blocking pop, which does little, and the
 * application's worker would exit after an error.
 */
const char *
recall_reason_to_give_up(const Exchange *x, const RouteTries *tries)
{
	if (x->is_heavy && tries->leaders >= LEADERS_MAX)
		return "two leaders in a row have failed while they ran this request or its pipeline, so it is not "
			   "sent "
			   "to a third: nothing was done. See their logs before you send it again";
	if (tries->recalls > RECALLS_MAX && x->recall_ms != ROUTE_RECALL_FOREVER)
		return "this request or its pipeline was lost six times on its way, or with the process that ran it: "
			   "nothing was done. See the leader's log before you send it again";
	return NULL;
}

/*
 * A write must not take effect long after its client gave up (rule G8): that client may have written newer values
 * through another node. If the client is still there, its library repeats the write after the close.
 */
Status
route_check_expiry(const Router *r, uint64_t since_ns)
{
	if (!r->write_expires || clock_mono_ns() < since_ns + MS_NS * (uint64_t) r->kind->rereads_ms)
		return ST_OK;
	return status_fail(ST_CLOSED, "the write was not done, and has waited too long to be sent again");
}

Status
recall_check_expiry(const Router *r)
{
	const Exchange *x = r->exchange;

	if (x->recall_ms != ROUTE_RECALL_FOREVER)
		return ST_OK;
	return route_check_expiry(r, x->recall_until_ns - MS_NS * (uint64_t) x->recall_ms);
}

/*
 * Prepares the exchange for a recall. If this node has been elected meanwhile, the recall goes to one of its own
 * backends.
 */
void
recall_prepare(Exchange *x)
{
	x->borrows = x->destination == ROUTE_LEADER && wal_generation_open(wal_generation());
	x->identified.answered = (uint32_t) x->done;
	x->recall_at_ns = 0;
	x->seen = (AnswerPart){ 0 };
	x->state = EXCHANGE_IDLE;
}

bool
route_had_request_id(const Router *r)
{
	return r->exchange != NULL && r->exchange->identified.id.since != 0;
}

/* ---- at the leader */

Status
route_recall_borrowed(Router *r)
{
	Client *c = r->client;
	const RouteRequest q = { .bytes = slice_buf(&c->in) };
	ExchangeState how = EXCHANGE_REFUSED;
	const Exchange *x;

	if (!r->asks)
		route_begin_batch(r);
	if (r->asks || wal_generation_open(wal_generation()))
		KV_TRY(pooled_exchange(r, ROUTE_BORROWED, &q, &how));
	if (how != EXCHANGE_RECALLED)
		return ST_NOT_LEADER;
	x = r->exchange;
	c->outcome_log->lacks_outcomes = x->lacks_outcomes;
	c->in.len = c->in_at = x->done;
	return buf_append_slice(&c->out, slice_buf(&x->answers));
}
