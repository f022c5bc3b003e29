/*
 * sleep.c - a backend sleeps within a request, or for a subscriber between requests (backend/sleep.h).
 *
 * A client may wait for a change for hours, while its process still has to notice a stop, a disconnection or an overdue
 * login. So the wait is a series of bounded sleeps with checks between them. A node that hears from no leader for three
 * election timeouts is *cut off*. It would see no changes, so a wait that needs the leader then fails.
 */
#include "backend/sleep.h"

#include "backend/activity.h"
#include "backend/login.h"
#include "backend/shards.h"
#include "backend_internal.h"
#include "common/config.h"
#include "common/integer.h"
#include "batch_sched.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/stopwatch.h"
#include "port/clock.h"
#include "replication/replstate.h"

#define LEADERLESS_TIMEOUTS 3
#define STOPPING_NAP_US 1000

/* When this node will count as cut off, unless it hears from a leader. The answer may be too early, but never late. */
static uint64_t
cut_off_at_ns(uint64_t now)
{
	static CLIENT_STATE uint64_t at_ns;
	ReplView view;

	if (wal_alone())
		return WAIT_FOREVER;
	if (now >= at_ns) {
		replstate_view(&view);
		at_ns = (view.leader_heard_ms + LEADERLESS_TIMEOUTS * (uint64_t) view.election_ms) * MS_NS;
	}
	return at_ns;
}

bool
client_is_cut_off(uint64_t now_ns)
{
	return now_ns >= cut_off_at_ns(now_ns);
}

Status
client_check_leader(void)
{
	return client_is_cut_off(clock_mono_ns()) ? replstate_not_leader() : ST_OK;
}

/*
 * Returns when to wake up in time to close deleted files, to give memory back, and to check a client that has yet to
 * log in.
 */
static uint64_t
housekeeping_ns(uint64_t now)
{
	return min_u64(now + MS_NS * (uint64_t) client_receive_ms(), idle_memory_tend());
}

Status
client_check_wait(bool needs_leader)
{
	if (child_stop || child_retire)
		return status_fail(ST_SHUTTING_DOWN, "the server is shutting down");
	return needs_leader ? client_check_leader() : ST_OK;
}

static Status
check_may_wait(const ClientSleep *how)
{
	KV_TRY(client_check_wait(how->needs_leader));
	return login_in_time();
}

/* Sleeps once for client_sleep(). *woken is 0 if nothing has happened that concerns the caller. */
static Status
sleep_once(Client *c, const ClientSleep *how, unsigned *woken)
{
	uint64_t now = clock_mono_ns();
	WaitSleep sleep = { .deadline_ns = min_u64(how->deadline_ns, housekeeping_ns(now)),
						.position = how->position,
						.client = client_may_receive_ahead(c) ? &c->conn : NULL,
						.other = how->other };

	if (how->needs_leader)
		sleep.deadline_ns = min_u64(sleep.deadline_ns, cut_off_at_ns(now));
	if (how->until_input && client_has_ahead(c))
		sleep.deadline_ns = 0;
	kvstore_release_files();
	(void) activity_wait(WAITS_FOR_CHANGE);
	*woken = wait_sleep(&sleep);
	(void) activity_wait(WAITS_FOR_NOTHING);
	/*
	 * Restart the stopwatch: waiting on purpose is not slow, and the parts of a long stream must not add up to a slow
	 * request.
	 */
	stopwatch_restart();
	(void) reload_if_asked();
	KV_TRY(check_may_wait(how));
	if ((*woken & WOKEN_CLIENT) != 0)
		KV_TRY(client_receive_ahead(c, how->until_input));
	*woken &= ~(unsigned) (WOKEN_CLIENT | WOKEN_SIGNAL | WOKEN_DEADLINE);
	if (how->until_input && client_has_ahead(c))
		*woken |= WOKEN_CLIENT;
	if (clock_mono_ns() >= how->deadline_ns)
		*woken |= WOKEN_DEADLINE;
	return ST_OK;
}

Status
client_sleep(Client *c, const ClientSleep *how, unsigned *woken)
{
	*woken = 0;
	op_end_read(c);
	KV_TRY(client_await_answer(c));
	request_time_drop();
	KV_TRY(client_send(c));
	KV_TRY(check_may_wait(how));
	while (*woken == 0)
		KV_TRY(sleep_once(c, how, woken));
	shards_look();
	return ST_OK;
}

Status
client_await(Client *c, const WaitSleep *how, bool receives, unsigned *woken)
{
	WaitSleep sleep = *how;

	request_time_drop();
	KV_TRY(client_send(c));
	/* Do not watch the client during a stop, which has already ended its input. */
	if (!child_stop && (receives || client_may_receive_ahead(c)))
		sleep.client = &c->conn;
	if (receives && client_has_ahead(c))
		sleep.deadline_ns = 0;
	if (sleep.deadline_ns != 0) {
		sleep.deadline_ns = min_u64(sleep.deadline_ns, housekeeping_ns(clock_mono_ns()));
		kvstore_release_files();
	}
	*woken = wait_sleep(&sleep);
	/* During a stop, wait_sleep() no longer sleeps, so nap here instead of spinning. */
	if (*woken == WOKEN_SIGNAL && child_stop)
		procslot_sleep(procslot_prepare_sleep(), STOPPING_NAP_US);
	if ((*woken & WOKEN_SIGNAL) != 0)
		(void) reload_if_asked();
	KV_TRY(login_in_time());
	if (child_stop || ((*woken & WOKEN_CLIENT) == 0 && !(receives && client_has_ahead(c))))
		return ST_OK;
	if (!receives)
		return client_receive_ahead(c, false);
	if (config.sched_batch)
		batch_sched_count_requests(my_slot_no, true);
	(void) reload_if_asked();
	shards_look();
	return client_receive_now(c);
}

static uint64_t
runs_again_ns(const Client *c, uint64_t now)
{
	const Park *park = &c->park;
	uint64_t until_ns = park->until_ns != 0 || park->on == PARK_ITERATION ? park->until_ns : WAIT_FOREVER;

	if (park->on == PARK_CHANGE && cut_off_at_ns(now) > now)
		until_ns = min_u64(until_ns, cut_off_at_ns(now));
	if (c->subscribed && (park->on == PARK_NONE || park->on == PARK_CHANGE))
		return min_u64(until_ns, c->due_ns != 0 ? c->due_ns : now + CLIENT_DUE_MS * MS_NS);
	return until_ns;
}

Status
client_sleep_parked(Client *c)
{
	uint64_t now = clock_mono_ns();
	bool parked = c->park.on != PARK_NONE;
	const WaitSleep sleep = { .deadline_ns = min_u64(housekeeping_ns(now), runs_again_ns(c, now)),
							  .position = c->park.position,
							  .client = client_may_receive_ahead(c) ? &c->conn : NULL };

	kvstore_release_files();
	(void) activity_wait(WAITS_FOR_CHANGE);
	c->pool.woken = wait_sleep(&sleep);
	if (!parked)
		return ST_OK;
	KV_TRY(login_in_time());
	return (c->pool.woken & WOKEN_CLIENT) != 0 && !child_stop ? client_receive_ahead(c, false) : ST_OK;
}
