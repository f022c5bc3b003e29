/*
 * given_up.c - decides whether a client still wants the requests that an interruption has delayed (given_up.h).
 *
 * Any backend. A client that has closed only its sending side counts as gone, too, because a proxy passes a close on
 * in that way.
 */
#include "given_up.h"

#include "backend/activity.h"
#include "backend/closing.h"
#include "backend/park.h"
#include "backend/pool.h"
#include "common/integer.h"
#include "first_bytes.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/net_state.h"
#include "replication/isolation.h"
#include "storage/wal.h"

/* Few libraries give a request up sooner, so a shorter delay is not worth holding requests. */
#define PATIENCE_NS (1000 * MS_NS)
/* How long a close or a reset may take to follow. It has to cover a delayed acknowledgement and a round trip. */
#define HOLD_NS (200 * MS_NS)
/* After a standstill, the delayed requests are already in the sockets, and are all seen within this time. */
#define AFTER_STANDSTILL_NS (2000 * MS_NS)
/* How many of a new connection's bytes are searched for a sign that it expects no answers. */
#define FIRST_BYTES 1024

static uint64_t standstill_ended_ns;

void
given_up_note_standstill(uint64_t now_ns)
{
	standstill_ended_ns = now_ns;
}

/* Returns when this process came to count as interrupted, or 0 if no request that this has delayed can still run. */
static uint64_t
interrupted_at_ns(uint64_t now_ns)
{
	uint64_t isolated_ns = isolation_began_ns(now_ns);

	return now_ns < standstill_ended_ns + AFTER_STANDSTILL_NS ? max_u64(isolated_ns, standstill_ended_ns)
															  : isolated_ns;
}

void
given_up_note_input_end(uint64_t now_ns)
{
	Client *c = my_client;

	c->has_timed_out = client_is_parked(c) && closing_is_timeout(now_ns);
}

/*
 * Returns true if my_client is a new connection that has waited unread during an interruption, and may have been given
 * up meanwhile. The kernel accepts connections for a process that stands still, so only it knows how long that was.
 */
static bool
has_closed_unread(uint64_t now_ns)
{
	const Client *c = my_client;
	uint8_t peeked[FIRST_BYTES];
	Slice came = slice_of(c->in.data, min_u64(c->in.len, FIRST_BYTES));
	const Protocol *p;

	if (interrupted_at_ns(now_ns) == 0 || wal_alone() || net_state(c->conn.fd) == NET_OPEN ||
		net_input_age_ms(c->conn.fd) * MS_NS < PATIENCE_NS)
		return false;
	if (came.len == 0) {
		int n = net_peek(c->conn.fd, peeked, sizeof peeked);

		came = slice_of(peeked, n > 0 ? (size_t) n : 0);
	}
	p = protocol_of(c->arrival.own_port ? c->protocol : NULL, came, true);
	return p != NULL && p->pool != NULL &&
		   (p->pool->will_close_when_done == NULL || !p->pool->will_close_when_done(came));
}

/*
 * Returns true if the client's requests have to wait for a check. New input is suspect only until the client has shown
 * once that it can reach this process. A request that the interruption keeps waiting is suspect when its client closes.
 * The clients of a single server have no other way to their keys, so their requests always run.
 */
static bool
needs_check(const GivenUpCheck *check, bool has_input, uint64_t now_ns)
{
	const Client *c = my_client;
	bool is_silent = now_ns >= c->activity->heard_ns + PATIENCE_NS;
	uint64_t interrupted_ns;

	if (c->input_ended)
		return false;
	if (!c->known)
		return has_input && has_closed_unread(now_ns);
	if (!is_silent && now_ns < check->advanced_ns + PATIENCE_NS)
		return false;
	interrupted_ns = interrupted_at_ns(now_ns);
	if (interrupted_ns == 0 || wal_alone() || closing_means_done())
		return false;
	if (has_input && is_silent && max_u64(c->activity->heard_ns, check->passed_ns) < interrupted_ns)
		return true;
	return client_is_parked(c) && net_state(c->conn.fd) != NET_OPEN;
}

Wanted
given_up_check(GivenUpCheck *check, bool has_input, uint64_t now_ns)
{
	if (!client_is_parked(my_client) || check->requests != my_client->activity->requests) {
		check->requests = my_client->activity->requests;
		check->advanced_ns = now_ns;
	}
	if (check->until_ns == 0) {
		if (!needs_check(check, has_input, now_ns))
			return REQUESTS_WANTED;
		check->until_ns = now_ns + HOLD_NS;
	}
	if (net_state(my_client->conn.fd) != NET_OPEN)
		return REQUESTS_GIVEN_UP;
	if (now_ns < check->until_ns)
		return REQUESTS_HELD;
	check->until_ns = 0;
	check->passed_ns = now_ns;
	return REQUESTS_WANTED;
}

Status
given_up_await_check(GivenUpCheck *check, uint64_t now_ns)
{
	Wanted wanted = given_up_check(check, true, now_ns);

	while (wanted == REQUESTS_HELD) {
		procslot_sleep_until(procslot_prepare_sleep(), check->until_ns);
		wanted = given_up_check(check, true, clock_mono_ns());
	}
	return wanted == REQUESTS_WANTED ? ST_OK : status_fail(ST_CLOSED, "the client has given its requests up");
}
