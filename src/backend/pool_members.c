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
#include "backend/users.h"
#include "backend_internal.h"
#include "common/config.h"
#include "common/elog.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/shortcut.h"
#include "pool_internal.h"
#include "port/net.h"
#include "port/net_state.h"

#define MS UINT64_C(1000000)
/* Larger buffers are given back when they are empty. */
#define KEEP_BYTES 2048
/* A connection that has to leave stays away for this time, doubled for each further stay that was short. */
#define AWAY_NS (10 * MS)
#define STRIKES_MAX 10
#define LONG_STAY_NS (10000 * MS)
#define STALLED_NS (500 * MS)
/*
 * A request that has waited so long for its pipeline runs only if its connection is not reset; only if its client has
 * not closed its side; not at all, because its deadline has passed.
 */
#define SOCKET_LOOK_NS (20 * MS)
#define INPUT_ENDED_NS (1000 * MS)
#define TOO_LATE_NS (30000 * MS)
/* So many connections wait for a backend in the shared queue. More would make the postmaster start too many. */
#define RETURNING_MAX 32
/* A connection is refused after it has waited so long for a backend, if all are in use. */
#define REFUSE_MS 1000
/* A busy connection with so many requests in a tick leaves if so few are active. */
#define BUSY_REQUESTS 100
#define FEW_ACTIVE 4

static struct {
	int seat;
	uint64_t client;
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
	count_sent((uint64_t) n);
	activity_at(move->record.seat)->bytes_out += (uint64_t) n;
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
	m->next_ns = pool.now_ns;
	link_init(&m->all);
	link_init(&m->waits);
	link_init(&m->unsent);
	link_append(&pool.all, &m->all);
	add_connections(1);
	pool_count(&pool.figures->arrived, 1);
	if (move->in.len + move->out.len > 0) /* it was on its way back */
		member_dismiss(m, POOL_FOR_BUDGET);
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

	if (n == -1)
		return;
	m->broken |= n < 0;
	n = n < 0 ? 0 : n;
	if (m->move.in.len == m->in_at)
		m->next_ns = pool.now_ns;
	if (m->tick != pool.tick) {
		m->tick = pool.tick;
		m->requests = 0;
		pool.active++;
	}
	m->move.record.heard_ns = pool.now_ns;
	m->ended = n == 0;
	m->broken |= buf_append(&m->move.in, bytes, (size_t) n) != ST_OK;
	secret_wipe(bytes, (size_t) n); /* it may be a password */
	count_received((uint64_t) n);
	member_activity(m)->bytes_in += (uint64_t) n;
	member_activity(m)->heard_ns = pool.now_ns;
	if ((size_t) n == room)
		member_dismiss(m, POOL_FOR_BUDGET);
	if (m->ended || m->broken)
		stop_listening(m);
	if (!m->busy && (link_is_alone(&m->waits) || m->leaves || m->broken))
		member_review(m);
}

/* The client learns that nothing of the request that waits has been done. */
static void
put_refusal(Pooled *m, Status code, const char *text)
{
	const PoolRecord *r = &m->move.record;

	if (r->known && m->move.in.len > 0)
		m->broken |= r->protocol->refuse(&m->move.out, slice_buf(&m->move.in), code, text) != ST_OK;
}

bool
member_is_given_up(Pooled *m)
{
	uint64_t waited_ns = pool.now_ns - m->next_ns;
	bool looks = m->continues != pool.continues || waited_ns > SOCKET_LOOK_NS;
	NetState state = looks ? net_state(m->move.fd) : NET_OPEN;

	m->continues = pool.continues;
	if (waited_ns > TOO_LATE_NS) {
		login_log_refusal("its request has waited 30 s in the pool behind earlier writes: check the disk and "
						  "the other nodes");
		pool_count(&pool.figures->refused, 1);
		put_refusal(m, ST_TIMEOUT, "earlier writes have waited for the log all this time: nothing was done");
		(void) send_some(&m->move);
	}
	return waited_ns > TOO_LATE_NS || seat_is_asked(m->move.record.seat) || state == NET_ENDED ||
		   (state == NET_INPUT_ENDED && waited_ns > INPUT_ENDED_NS);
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
	m->next_ns = pool.now_ns;
	m->needs_log &= in->len > 0;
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
	if (unit.class == POOL_READ && m->needs_log)
		unit.class = POOL_TXN;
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
	member_activity(m)->waits_for = m->next.class == POOL_MORE ? WAITS_FOR_REQUEST : WAITS_FOR_BACKEND;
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
refuse(Pooled *m)
{
	const PoolRecord *r = &m->move.record;
	char text[STATUS_DETAIL_MAX];

	snprintf(text, sizeof text,
			 "the request needs a process of its own, and all %d are in use (max_backends)",
			 (int) config.max_backends);
	login_log_refusal(text);
	pool_count(&pool.figures->refused, 1);
	m->broken |= backend_put_refusal(&m->move.out, r->known ? r->protocol : NULL, m->move.fd,
									 slice_buf(&m->move.in), ST_TOO_MANY_CONNECTIONS, text) != ST_OK;
	m->closes = true;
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
is_past(uint64_t since_ns, int64_t ms)
{
	return ms > 0 && pool.now_ns > since_ns + MS * (uint64_t) ms;
}

static bool
waits_in_vain(uint64_t since_ns)
{
	return is_past(since_ns, REFUSE_MS) && is_past(taken_ns, REFUSE_MS);
}

/* No backend is free. It gets the answers that it has, and it stays if it has sent nothing more. */
static void
wait_for_backend(Pooled *m)
{
	m->broken |=
		!send_some(&m->move) || (m->move.out.len > 0 && is_past(m->leaves_ns, config.client_timeout));
	if (!m->broken && (m->move.out.len > 0 || (m->move.in.len > 0 && !waits_in_vain(m->leaves_ns))))
		return;
	if (!m->broken && m->move.in.len > 0)
		refuse(m);
	m->leaves = m->repeats = false;
	m->listening = !m->ended && net_poller_add(&pool.poller, m->move.fd, m) == ST_OK;
	m->broken |= !m->ended && !m->listening;
	member_review(m);
}

/* False: the queue is full. */
static bool
pass_on(Pooled *m)
{
	Status st;

	set_time_away(m);
	st = nreturning < RETURNING_MAX ? pool_queue_put(POOL_QUEUE_BACK, &m->move) : ST_BUSY;
	if (st == ST_BUSY)
		return false;
	if (st == ST_OK) {
		returning[nreturning].seat = m->move.record.seat;
		returning[nreturning++].client = m->move.record.client;
		atomic_store(&pool.figures->returning, nreturning);
		pool_count(&pool.figures->left[m->reason], 1);
	} else {
		elog(LOG_LEVEL_WARNING, "a connection was closed in the pool: %s", status_detail());
		end_connection(&m->move);
	}
	add_connections(-1);
	forget(m);
	return true;
}

/* New clients have taken the last backends first. */
static void
take_back_returning(void)
{
	uint64_t before = taken_ns;
	PoolMove move;

	while (nreturning > 0 && pool_queue_take(POOL_QUEUE_BACK, &move)) {
		admit(&move);
		look_at_returning();
		taken_ns = before;
	}
}

bool
members_return(void)
{
	int before, room;

	if (nreturning == 0 && link_is_alone(&pool.leaving))
		return false;
	look_at_returning();
	room = (int) config.max_backends - procslot_count_duty(DUTY_SERVING);
	if (room <= 0)
		take_back_returning();
	before = nreturning;
	/* During a stop no backend would take them, and look_at() refuses them. */
	for (Link *l = pool.leaving.next, *next; l != &pool.leaving && !child_stop && !child_retire; l = next) {
		next = l->next;
		if (nreturning >= room)
			wait_for_backend(member_at(l, waits));
		else if (!pass_on(member_at(l, waits)))
			break;
	}
	atomic_store(&pool.figures->returning, nreturning);
	if (nreturning > before && procslot_count_duty(DUTY_WAITING) < nreturning)
		child_report(REPORT_FEW_WAIT);
	return nreturning > 0 || !link_is_alone(&pool.leaving);
}

/* ---- the passing of time */

/* A login has become necessary since it arrived. */
static bool
is_late_for_login(Pooled *m)
{
	if (users_are_changing()) /* the answer would have to wait, so a later tick asks */
		return false;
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
		put_refusal(m, ST_SHUTTING_DOWN, "the server is shutting down");
	if (child_stop || (child_retire && (idle || m->leaves)) || is_late_for_login(m) ||
		(idle && is_past(r->heard_ns, *r->protocol->idle_timeout)) || seat_is_asked(r->seat))
		m->closes = true;
	else if (!m->leaves && !idle && link_is_alone(&m->waits) && pool.now_ns > m->next_ns + STALLED_NS)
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
