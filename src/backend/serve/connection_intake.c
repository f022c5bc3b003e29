/*
 * connection_intake.c - gives out the allowances for large requests, in the order in which clients ask
 * (connection_intake.h). Runs in a gateway.
 *
 * The first connection of the queue gets whatever it needs, so half-received requests never wait for each other.
 */
#include "connection_intake.h"

#include "backend/buffer_budget.h"
#include "backend/events.h"
#include "backend/park.h"
#include "ipc/childsig.h"

/* Less input than this needs no allowance. */
#define FREE_BYTES 65536
#define STEP_BYTES ((size_t) 512 << 10)
/* A client that does not use its allowance within this time has to ask again, so that it keeps no other waiting. */
#define UNUSED_NS (1000 * MS_NS)
/* The same for a client whose requests are under way, because they may wait for another client's large request. */
#define PARKED_NS (10000 * MS_NS)
/* How often a client with Intake.is_full looks whether there is room again. */
#define FULL_NS (100 * MS_NS)

static struct {
	ListNode queue;
	size_t allowed_bytes, waiting, exempt_bytes;
} intakes = { .queue = { &intakes.queue, &intakes.queue } };

void
intake_begin(Intake *in, PoolMember *m)
{
	*in = (Intake){ .member = m };
	list_node_init(&in->queue);
}

static bool
has_room_for(const Intake *in)
{
	return intakes.queue.next == &in->queue ||
		   intakes.allowed_bytes - in->allowance + in->held + STEP_BYTES <= buffer_budget_for_requests();
}

static void
set_allowance(Intake *in, size_t allowance)
{
	intakes.allowed_bytes = intakes.allowed_bytes - in->allowance + allowance;
	intakes.waiting -= in->waits;
	in->allowance = allowance;
	in->allowed_ns = loop_now_ns;
	in->waits = false;
}

/* The wait for an allowance is the gateway's delay, so it does not count for client_timeout. */
static void
excuse_delay(Client *c)
{
	if (c->receiving.request_since_ns != 0)
		c->receiving.request_since_ns = loop_now_ns;
}

static void
allow_waiting(void)
{
	for (ListNode *at = intakes.queue.next; intakes.waiting > 0 && at != &intakes.queue; at = at->next) {
		Intake *in = OWNER_OF(at, Intake, queue);

		if (!in->waits)
			continue;
		if (!has_room_for(in))
			return;
		set_allowance(in, in->held + STEP_BYTES);
		excuse_delay(in->member->client);
		member_wake(in->member->client, 0);
	}
}

/* Gives up the allowance, and the place in the queue. */
static void
intake_release(Intake *in)
{
	if (list_node_is_alone(&in->queue))
		return;
	set_allowance(in, 0);
	list_node_remove(&in->queue);
	allow_waiting();
}

static void
ask_for_allowance(Intake *in)
{
	if (list_node_is_alone(&in->queue))
		list_node_append(&intakes.queue, &in->queue);
	if (intakes.waiting == 0 && has_room_for(in)) {
		set_allowance(in, in->held + STEP_BYTES);
		return;
	}
	intakes.waiting += !in->waits;
	in->waits = true;
	allow_waiting();
}

/* A parked client still has the requests that are under way. */
static size_t
input_of(const Client *c)
{
	return c->in.len - (client_is_parked(c) ? 0 : c->in_at) + c->receiving.ahead.len - c->receiving.ahead_at;
}

/* Such a client may have to send all before it reads, or may wait for ever, so it takes no turn. */
static bool
is_exempt(const Client *c)
{
	return c->pool.congested || c->park.on == PARK_CHANGE || c->input_ended || child_stop || child_retire;
}

/* Those that take no turn share a budget of their own. When it is used up, only their small requests are received. */
static void
count_exempt(Intake *in, size_t bytes)
{
	intakes.exempt_bytes = intakes.exempt_bytes - in->exempt_bytes + bytes;
	in->exempt_bytes = bytes;
	in->is_full = bytes >= FREE_BYTES && intakes.exempt_bytes > 4 * buffer_budget_for_requests();
	if (!in->is_full)
		return;
	excuse_delay(in->member->client);
	member_wake_at(in->member, loop_now_ns + FULL_NS);
}

void
intake_end(Intake *in)
{
	count_exempt(in, 0);
	intake_release(in);
}

void
intake_update(Intake *in)
{
	Client *c = in->member->client;
	size_t before = in->held;
	uint64_t patience_ns = client_is_parked(c) ? PARKED_NS : UNUSED_NS;
	bool is_unused;

	if (!buffer_budget_is_set())
		return;
	in->held = is_exempt(c) ? 0 : input_of(c);
	count_exempt(in, input_of(c) - in->held);
	is_unused = !in->waits && in->held < in->allowance && loop_now_ns >= in->allowed_ns + patience_ns;
	/* After some of its requests have ended, a pipeline lets the others go first. */
	if (in->held < FREE_BYTES || in->held < before || is_unused)
		intake_release(in);
	if (in->held >= FREE_BYTES && in->held != before && in->held >= in->allowance)
		ask_for_allowance(in);
	if (!in->waits && in->held < in->allowance)
		member_wake_at(in->member, in->allowed_ns + patience_ns);
	if (in->waits)
		excuse_delay(c);
}

size_t
intake_portion(const Intake *in, size_t most)
{
	return in->allowance == 0 && intakes.waiting > 0 ? 1 : most;
}
