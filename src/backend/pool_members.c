/*
 * pool_members.c - the connections of a pool backend: they arrive, send requests, get answers, and leave.
 *
 * Nothing here waits. A connection that would make it wait, because it reads slowly or stalls inside a request, goes
 * back to a backend of its own, which has the timeouts for that.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backend/counters.h"
#include "backend/login.h"
#include "backend/seat.h"
#include "backend_internal.h"
#include "common/config.h"
#include "common/elog.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/shortcut.h"
#include "pool_internal.h"
#include "port/net.h"

#define MS UINT64_C(1000000)
/* Larger buffers are given back when they are empty. */
#define KEEP_BYTES 2048
/* A connection that has to leave stays away for this time, doubled for each further stay that was short. */
#define AWAY_NS (10 * MS)
#define STRIKES_MAX 10
#define LONG_STAY_NS (10000 * MS)
#define STALLED_NS (500 * MS)
/* So many connections wait for a backend in the shared queue. More would make the postmaster start too many. */
#define RETURNING_MAX 32
/* A connection is refused after it has waited so long for a backend, if all are in use. */
#define REFUSE_NS (1000 * MS)
/* A busy connection with so many requests in a tick leaves if so few are active. */
#define BUSY_REQUESTS 100
#define FEW_ACTIVE 4

static struct {
	int seat;
	uint64_t client, since_ns;
} returning[RETURNING_MAX];
static int nreturning;
static uint64_t taken_ns; /* when a backend last took one of them */

static void
add_connections(int n)
{
	atomic_store(&pool.figures->connections, atomic_load(&pool.figures->connections) + n);
}

static void
stop_listening(Pooled *m)
{
	if (m->listening)
		net_poller_remove(&pool.poller, m->move.fd);
	m->listening = false;
}

static void
free_move(PoolMove *move)
{
	net_close(move->fd);
	secret_wipe(move->in.data, move->in.cap);
	buf_free(&move->in);
	buf_free(&move->out);
}

static void
end_connection(PoolMove *move)
{
	seat_free(move->record.seat);
	net_shutdown(move->fd); /* the WAL writer may still have a copy of the socket */
}

static void
forget(Pooled *m)
{
	stop_listening(m);
	link_remove(&m->all);
	link_remove(&m->waits);
	link_remove(&m->unsent);
	free_move(&m->move);
	free(m);
}

static void
close_member(Pooled *m)
{
	add_connections(-1);
	end_connection(&m->move);
	forget(m);
}

/* False: the connection is broken. */
static bool
send_some(PoolMove *move)
{
	Buf *out = &move->out;
	int n = out->len > 0 ? net_send_some(move->fd, out->data, out->len) : 0;

	if (n <= 0)
		return n == 0;
	count_bytes(0, (uint64_t) n);
	out->len -= (size_t) n;
	memmove(out->data, out->data + n, out->len);
	if (out->len == 0 && out->cap > KEEP_BYTES)
		buf_free(out);
	return true;
}

/* ---- arrivals and requests */

static void
admit(PoolMove *move)
{
	Pooled *m = calloc(1, sizeof *m);

	if (m == NULL || net_poller_add(&pool.poller, move->fd, m) != ST_OK) {
		elog(LOG_LEVEL_WARNING, "a connection was closed in the pool: %s",
			 m == NULL ? "there is no memory for it" : status_detail());
		end_connection(move);
		free_move(move);
		free(m);
		return;
	}
	*m = (Pooled){ .move = *move, .listening = true, .arrived_ns = pool.now_ns, .continues = -1 };
	link_init(&m->all);
	link_init(&m->waits);
	link_init(&m->unsent);
	link_append(&pool.all, &m->all);
	add_connections(1);
	pool_count(&pool.figures->arrived, 1);
	member_review(m);
}

void
members_admit(void)
{
	PoolMove move;

	for (int n = 0; n < NET_POLLER_READY_MAX && pool_queue_take(pool.number, &move); n++) {
		admit(&move);
		pool.arrivals++;
		if (atomic_load(&pool.figures->incoming) > 0)
			atomic_fetch_sub(&pool.figures->incoming, 1);
	}
}

void
member_receive(Pooled *m)
{
	static uint8_t bytes[POOL_IN_BYTES];
	size_t room = POOL_IN_BYTES - (m->move.in.len - m->in_at);
	int n = net_receive_some(m->move.fd, bytes, room);

	if (n < 0)
		return;
	if (m->tick != pool.tick) {
		m->tick = pool.tick;
		m->requests = 0;
		pool.active++;
	}
	m->move.record.heard_ns = pool.now_ns;
	m->ended = n == 0;
	m->broken |= buf_append(&m->move.in, bytes, (size_t) n) != ST_OK;
	secret_wipe(bytes, (size_t) n); /* it may be a password */
	count_bytes((uint64_t) n, 0);
	if ((size_t) n == room)
		member_dismiss(m, POOL_FOR_BUDGET);
	if (m->ended || m->broken)
		stop_listening(m);
	if (!m->busy && (link_is_alone(&m->waits) || m->leaves))
		member_review(m);
}

bool
member_is_given_up(Pooled *m)
{
	bool was_stopped = m->continues != pool.continues;

	m->continues = pool.continues;
	return seat_is_asked(m->move.record.seat) || (was_stopped && net_was_reset(m->move.fd));
}

void
member_dismiss(Pooled *m, PoolReason reason)
{
	if (m->leaves)
		return;
	m->leaves = true;
	m->reason = reason;
	m->leaves_ns = pool.now_ns;
	stop_listening(m);
}

static void
drop_answered(Pooled *m)
{
	Buf *in = &m->move.in;

	if (m->in_at == 0)
		return;
	in->len -= m->in_at;
	memmove(in->data, in->data + m->in_at, in->len);
	secret_wipe(in->data + in->len, m->in_at);
	m->in_at = 0;
	if (in->len == 0 && in->cap > KEEP_BYTES)
		buf_free(in);
}

static PoolUnit
next_unit(const Pooled *m)
{
	const PoolRecord *r = &m->move.record;
	PoolUnit unit;

	if (m->move.in.len == 0)
		return (PoolUnit){ .class = POOL_MORE };
	if (!r->known)
		return (PoolUnit){ .class = POOL_LEAVES };
	unit = r->protocol->pool->next_unit(slice_buf(&m->move.in), &r->state);
	if (unit.class == POOL_READ && r->told_version != 0 && r->told_version >= kvstore_applied())
		unit.class = POOL_LEAVES; /* it has to wait until this node has the connection's forwarded write */
	return unit;
}

void
member_review(Pooled *m)
{
	if (m->busy)
		return;
	link_remove(&m->waits);
	drop_answered(m);
	if (m->closes && !m->broken)
		(void) send_some(&m->move);
	if (m->broken || m->closes || seat_is_asked(m->move.record.seat)) {
		close_member(m);
		return;
	}
	m->next = m->leaves ? (PoolUnit){ .class = POOL_LEAVES } : next_unit(m);
	if (m->next.class == POOL_LEAVES) {
		member_dismiss(m, POOL_FOR_REQUEST);
		link_append(&pool.leaving, &m->waits);
	} else if (m->next.class != POOL_MORE) {
		link_append(&pool.ready[m->next.class], &m->waits);
	} else if (m->ended && m->move.out.len == 0) {
		close_member(m);
	}
}

/* ---- answers */

void
members_send(void)
{
	while (!link_is_alone(&pool.unsent)) {
		Pooled *m = member_at(pool.unsent.next, unsent);

		link_remove(&m->unsent);
		m->broken |= !m->broken && !send_some(&m->move);
		if (m->move.out.len > 0)
			member_dismiss(m, POOL_FOR_BUDGET);
		if (m->broken || m->leaves || m->ended)
			member_review(m);
	}
}

/* ---- back to backends of their own */

static void
set_time_away(Pooled *m)
{
	PoolRecord *r = &m->move.record;

	if (!r->known)
		return;
	r->strikes = pool.now_ns - m->arrived_ns > LONG_STAY_NS ? 0 : r->strikes + (r->strikes < STRIKES_MAX);
	r->away_until_ns = pool.now_ns + (AWAY_NS << r->strikes);
}

/* Nothing of the request that waits has been done. */
static void
refuse(PoolMove *move)
{
	const PoolRecord *r = &move->record;
	char text[STATUS_DETAIL_MAX];

	snprintf(text, sizeof text,
			 "the request needs a process of its own, and all %d are in use (max_backends)",
			 (int) config.max_backends);
	login_log_refusal(text);
	pool_count(&pool.figures->refused, 1);
	if (send_some(move) && move->out.len == 0 &&
		backend_put_refusal(&move->out, r->known ? r->protocol : NULL, move->fd, slice_buf(&move->in),
							ST_TOO_MANY_CONNECTIONS, text) == ST_OK)
		(void) send_some(move);
	end_connection(move);
}

/* Forget those that a backend has taken. */
static void
look_at_returning(void)
{
	int kept = 0;

	for (int i = 0; i < nreturning; i++)
		if (seat_slot(returning[i].seat) < 0 && seat_client(returning[i].seat) == returning[i].client)
			returning[kept++] = returning[i];
	if (kept < nreturning)
		taken_ns = pool.now_ns;
	nreturning = kept;
}

static bool
waits_in_vain(uint64_t since_ns)
{
	return pool.now_ns > since_ns + REFUSE_NS && pool.now_ns > taken_ns + REFUSE_NS &&
		   procslot_count_duty(DUTY_SERVING) >= config.max_backends;
}

/* False: it has to wait. */
static bool
pass_on(Pooled *m)
{
	Status st = ST_BUSY;

	set_time_away(m);
	if (nreturning < RETURNING_MAX)
		st = pool_queue_put(POOL_QUEUE_BACK, &m->move);
	if (st == ST_BUSY && !waits_in_vain(m->leaves_ns))
		return false;
	if (st == ST_OK) {
		returning[nreturning].seat = m->move.record.seat;
		returning[nreturning].client = m->move.record.client;
		returning[nreturning++].since_ns = m->leaves_ns;
		atomic_store(&pool.figures->returning, nreturning);
		pool_count(&pool.figures->left[m->reason], 1);
	} else if (st == ST_BUSY) {
		refuse(&m->move);
	} else {
		elog(LOG_LEVEL_WARNING, "a connection was closed in the pool: %s", status_detail());
		end_connection(&m->move);
	}
	add_connections(-1);
	forget(m);
	return true;
}

static void
refuse_returning(void)
{
	uint64_t before = taken_ns;
	PoolMove move;

	while (nreturning > 0 && waits_in_vain(returning[0].since_ns) &&
		   pool_queue_take(POOL_QUEUE_BACK, &move)) {
		refuse(&move);
		free_move(&move);
		look_at_returning();
		taken_ns = before;
	}
}

bool
members_return(void)
{
	int before;

	if (nreturning == 0 && link_is_alone(&pool.leaving))
		return false;
	look_at_returning();
	refuse_returning();
	before = nreturning;
	/* During a stop no backend would take them, and look_at() refuses them. */
	while (!child_stop && !child_retire && !link_is_alone(&pool.leaving) &&
		   pass_on(member_at(pool.leaving.next, waits)))
		continue;
	atomic_store(&pool.figures->returning, nreturning);
	if (nreturning > before && procslot_count_duty(DUTY_WAITING) < nreturning)
		child_report(REPORT_FEW_WAIT);
	return nreturning > 0 || !link_is_alone(&pool.leaving);
}

/* ---- the passing of time */

static bool
is_past(uint64_t since_ns, int64_t ms)
{
	return ms > 0 && pool.now_ns > since_ns + MS * (uint64_t) ms;
}

/* A login has become necessary since it arrived. */
static bool
is_late_for_login(Pooled *m)
{
	if (!users_ask_login(&m->move.record.who)) {
		m->stranger_ns = 0;
		return false;
	}
	if (m->stranger_ns == 0)
		m->stranger_ns = pool.now_ns;
	return is_past(m->stranger_ns, config.login_timeout);
}

static bool
is_faster_alone(const Pooled *m)
{
	return pool.active <= FEW_ACTIVE && m->tick == pool.tick && m->requests >= BUSY_REQUESTS &&
		   !pool_backends_are_scarce() && !shortcut_hook.pooled;
}

/* The client learns that nothing of the request that waits has been done. */
static void
refuse_for_stop(Pooled *m)
{
	const PoolRecord *r = &m->move.record;

	if (r->known && m->move.in.len > 0)
		m->broken |= r->protocol->refuse(&m->move.out, slice_buf(&m->move.in), ST_SHUTTING_DOWN,
										 "the server is shutting down") != ST_OK;
}

static void
look_at(Pooled *m)
{
	const PoolRecord *r = &m->move.record;
	uint8_t first;
	bool idle = m->move.in.len == 0 && m->move.out.len == 0 &&
				(!child_retire || net_peek(m->move.fd, &first, 1) <= 0);

	/* A smart stop waits for a client that still reads its answers. */
	if (child_retire && !child_stop && m->leaves && !is_past(m->leaves_ns, config.client_timeout) &&
		send_some(&m->move) && m->move.out.len > 0)
		return;
	if (child_stop || (child_retire && m->leaves))
		refuse_for_stop(m);
	if (child_stop || (child_retire && (idle || m->leaves)) || is_late_for_login(m) ||
		(idle && is_past(r->heard_ns, *r->protocol->idle_timeout)) || seat_is_asked(r->seat))
		m->closes = true;
	else if (!m->leaves && !idle && link_is_alone(&m->waits) && pool.now_ns > r->heard_ns + STALLED_NS)
		member_dismiss(m, POOL_FOR_BUDGET);
	else if (!m->leaves && is_faster_alone(m))
		member_dismiss(m, POOL_FOR_SPEED);
	else
		return;
	member_review(m);
}

void
members_look_at_all(void)
{
	for (Link *l = pool.all.next, *next; l != &pool.all; l = next) {
		next = l->next;
		if (!member_at(l, all)->busy)
			look_at(member_at(l, all));
	}
}
