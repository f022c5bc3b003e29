/*
 * pool_join.c - a backend decides that its connection moves to the pool, and takes connections back from there.
 */
#include "backend/activity.h"
#include "backend/login.h"
#include "backend/seat.h"
#include "backend/slow.h"
#include "backend_internal.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "crowd.h"
#include "ipc/childsig.h"
#include "ipc/delegate.h"
#include "ipc/procslot.h"
#include "ipc/shortcut.h"
#include "backend/pool_shared.h"

#define MS UINT64_C(1000000)
/* Among many backends, a connection moves after so long a silence. */
#define IDLE_NS (5 * MS)
/* If no pool backend can take it, the next try comes after these times. */
#define STARTING_NS (2 * MS)
#define FULL_NS (1000 * MS)

/* Of the client that is served. */
static CLIENT_STATE struct {
	int strikes;
	uint64_t away_until_ns, next_try_ns;
} stay;

void
pool_count_backends(void)
{
	if (pool_shared != NULL)
		atomic_store(&pool_shared->serving, procslot_count_duty(DUTY_SERVING));
}

void
pool_forget_client(void)
{
	memset(&stay, 0, sizeof stay);
	if (my_seat >= 0)
		seat_free(my_seat);
	my_seat = -1;
	client_number_keep(0);
}

/* ---- to the pool */

/* Is it between two requests, with nothing that only this process knows? A silent one has no protocol yet. */
static bool
describe(const Client *c, PoolRecord *r)
{
	if (c->in_at < c->in.len || c->discard > 0 || c->out.len > 0 || client_has_ahead() || c->subscribed ||
		c->reserved_slot || login_door.watched || !conn_is_plain(&c->conn) || child_retire || child_stop ||
		(c->own_version != 0 && c->own_version >= kvstore_applied()))
		return false;
	*r = (PoolRecord){
		.protocol = c->protocol, .known = c->known, .own_port = c->own_port, .guest = c->guest
	};
	r->told_version = c->told_version;
	return !c->known || c->protocol->pool->save(c, &r->state);
}

static bool
pool_is_busy(uint64_t now_ns)
{
	for (int i = 0; i < pool_backends_most(); i++)
		if (now_ns < atomic_load_explicit(&pool_shared->pool[i].busy_until_ns, memory_order_relaxed))
			return true;
	return false;
}

/* The pool backend with the fewest connections; -1: none can take one now. */
static int
choose(uint64_t now_ns)
{
	int best = -1, fewest = INT32_MAX;

	stay.next_try_ns = now_ns + FULL_NS;
	for (int i = 0; i < pool_backends_most(); i++) {
		PoolFigures *f = &pool_shared->pool[i];
		int n = atomic_load(&f->connections) + atomic_load(&f->incoming);

		if (!pool_lives(f)) {
			if (!atomic_exchange(&f->wished, true))
				child_report(REPORT_POOL_WISHED);
			stay.next_try_ns = now_ns + STARTING_NS;
		} else if (n < fewest && n < atomic_load(&f->capacity)) {
			best = i;
			fewest = n;
		}
	}
	return best;
}

static bool
move(const Client *c, PoolMove *m, uint64_t heard_ns)
{
	uint64_t now = clock_mono_ns();
	int number = choose(now);

	if (number < 0 || !seat_take())
		return false;
	m->fd = c->conn.fd;
	m->record.seat = my_seat;
	m->record.client = client_number();
	m->record.strikes = stay.strikes;
	m->record.heard_ns = heard_ns;
	m->record.who = *identity();
	delegate_wait(); /* answers keep their order */
	slow_answers_sent();
	seat_count_for(my_seat, identity()->user);
	login_leave_place(); /* or it would count twice for its user */
	activity_leave();
	atomic_fetch_add(&pool_shared->pool[number].incoming, 1);
	if (pool_queue_put(number, m) == ST_OK) {
		my_seat = -1;
		return true;
	}
	atomic_fetch_sub(&pool_shared->pool[number].incoming, 1);
	activity_resume();
	if (identity()->user[0] != '\0' && login_take_place(identity()->user, 0) == ST_OK)
		seat_count_for(my_seat, "");
	stay.next_try_ns = now + STARTING_NS;
	return false;
}

/* It waits for the connection's next request, and moves the connection if none comes in time. */
static bool
move_if_idle(const Client *c, PoolMove *m, uint64_t idle_ns)
{
	uint64_t since = clock_mono_ns();

	do {
		uint64_t until = since + idle_ns;

		if (stay.away_until_ns > until && !pool_backends_are_scarce())
			until = stay.away_until_ns;
		if (stay.next_try_ns > until)
			until = stay.next_try_ns;
		if (conn_wait(&c->conn, CONN_READ, until) != 0 || clock_mono_ns() + MS < until)
			return false;
		if (move(c, m, since))
			return true;
	} while (stay.next_try_ns < since + FULL_NS);
	return false;
}

static __attribute__((noinline)) bool
consider(const Client *c, bool crowded)
{
	PoolMove m = { 0 };
	uint64_t now;

	if (!describe(c, &m.record))
		return false;
	if (shortcut_hook.pooled)
		return c->known && (move(c, &m, clock_mono_ns()) || move_if_idle(c, &m, 0));
	now = clock_mono_ns();
	if (crowded && now >= stay.away_until_ns && now >= stay.next_try_ns && move(c, &m, now))
		return true;
	return pool_backends_are_many() && move_if_idle(c, &m, IDLE_NS);
}

bool
pool_takes(const Client *c)
{
	bool crowded;

	if ((c->known && c->protocol->pool == NULL) || pool_shared == NULL || pool_backends_most() == 0 ||
		!shortcut_is_on(SHORTCUT_POOL))
		return false;
	crowded = c->known && (crowd_is_there() || pool_is_busy(crowd_sampled_ns()));
	return (crowded || shortcut_hook.pooled || pool_backends_are_many()) && consider(c, crowded);
}

/* ---- back from the pool */

Status
pool_resume(Client *c, PoolMove *m)
{
	const PoolRecord *r = &m->record;

	my_seat = r->seat;
	client_number_keep(r->client);
	activity_resume();
	stay.strikes = r->strikes;
	stay.away_until_ns = r->away_until_ns;
	c->known = r->known;
	c->own_port = r->own_port;
	c->guest = r->guest;
	c->told_version = r->told_version;
	c->out = m->out;
	client_put_ahead(m->in);
	identity_become(&r->who);
	if (r->who.user[0] != '\0')
		KV_TRY(login_take_place(r->who.user, 0));
	seat_count_for(r->seat, "");
	KV_TRY(r->known ? r->protocol->pool->restore(c, &r->state) : ST_OK);
	return seat_is_asked(r->seat) ? status_fail(ST_CLOSED, "another client has ended this connection")
								  : ST_OK;
}
