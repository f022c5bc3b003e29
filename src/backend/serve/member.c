/*
 * member.c - the scheduler of a pool backend (member.h).
 *
 * One process serves many clients, its *members*, and none may block or starve the others. This file keeps the queue
 * of those that are ready, the list of those that wait for the log, and a heap of timers. It runs the ready ones for
 * a bounded time in each iteration of the loop.
 */
#include "member.h"

#include "backend/activity.h"
#include "backend/conflict_queue.h"
#include "backend/ops.h"
#include "backend/pool_shared.h"
#include "backend/seat.h"
#include "client_life.h"
#include "common/integer.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/rare_way.h"
#include "ipc/shortcut.h"
#include "serve_log.h"
#include "storage/wait.h"
#include "backend/events.h"

/* A client begins no further request after SLICE_NS, and an iteration runs no further client after ITERATION_NS. */
#define SLICE_NS (2 * MS_NS)
#define ITERATION_NS (10 * MS_NS)
/*
 * This process syncs the log by itself after LONE_BATCHES consecutive batches of one client. A single node also does so
 * after WRITE_BATCHES short batches of writes. With longer ones, or with replicas, the process has enough to do while
 * the WAL writer syncs.
 */
#define LONE_BATCHES 32
#define WRITE_BATCHES 256
#define SHORT_BATCH_REQUESTS 8

uint64_t loop_now_ns;

static struct {
	ListNode all, ready, on_log, on_round, on_copies, on_conflict;
	size_t count;
	/* The members that have a timer, as a heap ordered by due_ns. It has room for all members. */
	ARRAY_OF(PoolMember *) timers;
	/* The member that has begun the most recent batch. */
	const PoolMember *last;
	uint64_t batches_of_last, batches_of_writes;
	/* True if a member has begun to wait for the log in this members_run(). */
	bool have_written;
	/* True if a member that is not urgent has just run for longer than a whole iteration should. */
	bool have_overrun;
	/* The generation of the gate at the last check. */
	uint32_t generation;
} members = { .all = { &members.all, &members.all },
			  .ready = { &members.ready, &members.ready },
			  .on_log = { &members.on_log, &members.on_log },
			  .on_copies = { &members.on_copies, &members.on_copies },
			  .on_conflict = { &members.on_conflict, &members.on_conflict },
			  .on_round = { &members.on_round, &members.on_round } };

/* ---- timers */

static PoolMember **
timer_heap(size_t *n)
{
	*n = ARRAY_COUNT(members.timers);
	return members.timers.items;
}

/* Put `m` into the hole at `at`, or as far above or below it as its time demands. */
static void
sift_timer(PoolMember *m, size_t at)
{
	size_t n;
	PoolMember **h = timer_heap(&n);

	for (;;) {
		size_t child = 2 * at + 1, to;

		child += child + 1 < n && h[child + 1]->due_ns < h[child]->due_ns;
		if (at > 0 && h[(at - 1) / 2]->due_ns > m->due_ns)
			to = (at - 1) / 2;
		else if (child < n && h[child]->due_ns < m->due_ns)
			to = child;
		else
			break;
		h[at] = h[to];
		h[at]->timer = at;
		h[to] = m;
		at = to;
	}
	h[at] = m;
	m->timer = at;
}

static void
drop_timer(PoolMember *m)
{
	size_t n;
	PoolMember **h = timer_heap(&n);

	if (m->due_ns == 0)
		return;
	m->due_ns = 0;
	members.timers.buf.len -= sizeof(PoolMember *);
	if (h[n - 1] != m)
		sift_timer(h[n - 1], m->timer);
}

/* A timer is never postponed, so a busy client hardly touches the heap of timers. */
void
member_wake_at(PoolMember *m, uint64_t at_ns)
{
	if (at_ns == 0 || at_ns == WAIT_FOREVER || (m->due_ns != 0 && m->due_ns <= at_ns))
		return;
	if (m->due_ns == 0) {
		m->timer = ARRAY_COUNT(members.timers);
		members.timers.buf.len += sizeof(PoolMember *);
	}
	m->due_ns = at_ns;
	sift_timer(m, m->timer);
}

uint64_t
members_wake_due(void)
{
	uint64_t queue_ns = list_node_is_alone(&members.on_conflict) ? WAIT_FOREVER : conflict_queue_due_ns();

	for (size_t n; members.timers.buf.len > 0;) {
		PoolMember *first = timer_heap(&n)[0];

		if (first->due_ns > loop_now_ns)
			return min_u64(first->due_ns, queue_ns);
		drop_timer(first);
		member_wake(first->client, WOKEN_DEADLINE);
	}
	return queue_ns;
}

/* ---- members */

Status
member_add(PoolMember *m, const MemberKind *kind, Client *c)
{
	KV_TRY(buf_reserve(&members.timers.buf,
					   (members.count + 1) * sizeof(PoolMember *) - members.timers.buf.len));
	*m = (PoolMember){ .kind = kind, .client = c };
	list_node_init(&m->waits);
	list_node_append(&members.all, &m->all);
	members.count++;
	c->pool.member = m;
	c->pooled = true;
	return ST_OK;
}

void
member_remove(PoolMember *m)
{
	client_free(m->client);
	drop_timer(m);
	list_node_remove(&m->waits);
	list_node_remove(&m->all);
	members.count--;
	if (members.last == m)
		members.last = NULL;
}

bool
members_exist(void)
{
	return members.count > 0;
}

/* ---- waking */

void
member_wake(Client *c, unsigned woken)
{
	PoolMember *m = c->pool.member;

	c->pool.woken |= woken;
	if (m->ready)
		return;
	m->ready = true;
	list_node_remove(&m->waits);
	list_node_append(&members.ready, &m->waits);
}

void
members_wake_all(unsigned woken)
{
	for (ListNode *at = members.all.next; at != &members.all; at = at->next) {
		Client *c = OWNER_OF(at, PoolMember, all)->client;

		if (client_is_parked(c) || c->subscribed || (woken & WOKEN_SIGNAL) != 0)
			member_wake(c, woken);
	}
}

void
members_wake_killed(void)
{
	for (ListNode *at = members.all.next; at != &members.all; at = at->next) {
		Client *c = OWNER_OF(at, PoolMember, all)->client;

		if (c->seat >= 0 && seat_is_asked(c->seat))
			member_wake(c, 0);
	}
}

/*
 * Wakes the members whose log positions are applied. Returns the lowest position that is still awaited, and sets *last
 * to the highest. Both are 0 if no member waits.
 */
static Lsn
wake_applied(Lsn *last)
{
	Lsn applied = kvstore_applied(), first = 0;

	*last = 0;
	for (ListNode *at = members.on_log.next, *next; at != &members.on_log; at = next) {
		Client *c = OWNER_OF(at, PoolMember, waits)->client;
		Lsn position = c->park.position;

		next = at->next;
		if (position <= applied) {
			member_wake(c, WOKEN_POSITION);
			continue;
		}
		first = first == 0 || position < first ? position : first;
		*last = position > *last ? position : *last;
	}
	return first;
}

/*
 * Wakes the readers whose ReadIndex round has ended. The answer of a voter, or the consensus worker, wakes this process
 * when a round ends.
 */
static void
wake_confirmed(void)
{
	for (ListNode *at = members.on_round.next, *next; at != &members.on_round; at = next) {
		Client *c = OWNER_OF(at, PoolMember, waits)->client;
		Lsn index;

		next = at->next;
		if (replstate_read_poll(c->op_wait.read_round, c->op_wait.generation, &index) != ST_OK || index != 0)
			member_wake(c, 0);
	}
}

/*
 * Wakes the clients whose writes have enough copies. The consensus worker wakes this process when further nodes answer.
 */
static void
wake_copied(void)
{
	for (ListNode *at = members.on_copies.next, *next; at != &members.on_copies; at = next) {
		Client *c = OWNER_OF(at, PoolMember, waits)->client;

		next = at->next;
		if (replstate_await_copies(c->park.position, c->park.copies))
			member_wake(c, 0);
	}
}

/*
 * Makes the members that wait for the conflict queue run before all others, because this process is the head of that
 * queue for one iteration only.
 */
static void
wake_conflicting(void)
{
	while (!list_node_is_alone(&members.on_conflict)) {
		PoolMember *m = OWNER_OF(members.on_conflict.previous, PoolMember, waits);

		m->ready = true;
		list_node_remove(&m->waits);
		list_node_append(members.ready.next, &m->waits);
	}
}

/*
 * Moves the urgent members to the front of the ready ones. Behind a queue of long requests, a link would seem silent,
 * and the other node would send those requests again and again.
 */
static void
put_urgent_first(void)
{
	ListNode *front = members.ready.next;

	for (ListNode *at = front, *next; at != &members.ready; at = next) {
		next = at->next;
		if (!OWNER_OF(at, PoolMember, waits)->is_urgent)
			continue;
		if (at == front) {
			front = next;
		} else {
			list_node_remove(at);
			list_node_append(front, at);
		}
	}
}

void
members_tend_log(void)
{
	bool undisturbed = members.batches_of_last >= LONE_BATCHES ||
					   (members.batches_of_writes >= WRITE_BATCHES && wal_alone());
	uint32_t generation;
	Lsn last, first = wake_applied(&last);

	wake_confirmed();
	wake_copied();
	serve_log_want(first, last, undisturbed && !members_are_ready());
	if (first != 0 && kvstore_applied() >= first)
		(void) wake_applied(&last);
	generation = wal_generation();
	if (generation != members.generation)
		members_wake_all(WOKEN_ROLE);
	members.generation = generation;
}

/* ---- running */

static void
count_batch(const PoolMember *m, uint64_t requests)
{
	bool writes = m->client->park.on == PARK_LOG;

	members.batches_of_last = members.last == m ? members.batches_of_last + 1 : 0;
	members.batches_of_writes =
		writes && requests <= SHORT_BATCH_REQUESTS ? members.batches_of_writes + 1 : 0;
	members.have_written |= writes && members.batches_of_last < LONE_BATCHES;
	members.last = m;
	shortcut_count(SHORTCUT_POOL);
}

static void
begin_wait(PoolMember *m)
{
	static const WaitsFor shown[] = {
		[PARK_NONE] = WAITS_FOR_REQUEST,    [PARK_ITERATION] = WAITS_FOR_BACKEND,
		[PARK_TIME] = WAITS_FOR_SERVER,     [PARK_LOG] = WAITS_FOR_LOG,
		[PARK_CHANGE] = WAITS_FOR_CHANGE,   [PARK_LINK] = WAITS_FOR_NODE,
		[PARK_BACKEND] = WAITS_FOR_NOTHING, [PARK_CONFLICT_QUEUE] = WAITS_FOR_KEY,
		[PARK_COPIES] = WAITS_FOR_NODE,
	};
	Client *c = m->client;
	bool listens = c->subscribed && (c->park.on == PARK_NONE || c->park.on == PARK_CHANGE);

	(void) activity_wait(listens                            ? WAITS_FOR_CHANGE
						 : c->park.spent == SPENT_CONFLICTS ? WAITS_FOR_KEY
															: shown[c->park.on]);
	if (listens)
		member_wake_at(m, c->due_ns != 0 ? c->due_ns : loop_now_ns + CLIENT_DUE_MS * MS_NS);
	member_wake_at(m, c->park.until_ns);
	if (c->park.on == PARK_ITERATION || (client_is_parked(c) && rare_way_is_forced(RARE_WAKE)))
		member_wake(c, 0);
	else if (c->park.on == PARK_CONFLICT_QUEUE && !m->ready)
		list_node_append(&members.on_conflict, &m->waits);
	else if (c->park.on == PARK_COPIES && !m->ready)
		list_node_append(&members.on_copies, &m->waits);
	else if (c->park.position != 0 && !m->ready)
		list_node_append(&members.on_log, &m->waits);
	else if (c->op_wait.parked && c->op_wait.read_round != 0 && c->op_wait.index == 0 && !m->ready)
		list_node_append(&members.on_round, &m->waits);
}

Status
member_run_client(PoolMember *m)
{
	Client *c = m->client;
	bool begins = !client_is_parked(c) && c->in_at < c->in.len && c->protocol->pool != NULL;
	uint64_t requests = c->activity->requests;
	Status st;

	c->pool.slice_ends_ns = rare_way_is_forced(RARE_YIELD) ? 0 : loop_now_ns + SLICE_NS;
	(void) activity_wait(WAITS_FOR_NOTHING);
	procslot_forbid_sleep(&my_pool->sleeps);
	st = client_run(c);
	procslot_forbid_sleep(NULL);
	KV_ASSERT(my_client == c && !kvstore_is_reading());
	c->pool.woken = m->ready ? c->pool.woken : 0;
	pool_count(&my_pool->requests, c->activity->requests - requests);
	if (begins)
		count_batch(m, c->activity->requests - requests);
	begin_wait(m);
	return st == ST_PARKED ? ST_OK : st;
}

/* Members that are woken meanwhile run in the next call, after the loop has polled the sockets. */
bool
members_run(void)
{
	uint64_t until_ns = loop_now_ns + ITERATION_NS;
	const ListNode *last;
	bool more;

	if (!list_node_is_alone(&members.on_conflict) && conflict_queue_enter())
		wake_conflicting();
	if (members.have_overrun)
		put_urgent_first();
	members.have_overrun = false;
	last = members.ready.previous;
	more = members_are_ready();
	members.have_written = false;
	while (more && loop_now_ns < until_ns) {
		PoolMember *m = OWNER_OF(members.ready.next, PoolMember, waits);
		uint64_t overrun_ns = m->is_urgent ? WAIT_FOREVER : loop_now_ns + ITERATION_NS;

		child_end_if_quit();
		more = &m->waits != last;
		list_node_remove(&m->waits);
		m->ready = false;
		client_switch(m->client);
		m->kind->run(m);
		loop_now_ns = clock_mono_ns();
		members.have_overrun = loop_now_ns >= overrun_ns;
	}
	client_switch(&no_client);
	/* If members wait for the conflict queue, this process keeps its position there, even if it is the head by now. */
	if (list_node_is_alone(&members.on_conflict))
		conflict_queue_leave();
	return members.have_written;
}

bool
members_are_ready(void)
{
	return !list_node_is_alone(&members.ready);
}

bool
members_await_lone_client(void)
{
	return members.batches_of_last >= LONE_BATCHES && members.last != NULL &&
		   !client_is_parked(members.last->client);
}
