/*
 * pool_loop.c - a pool backend from fork to exit: it waits for its connections, and runs what they have sent.
 *
 * It does not sleep while a pipeline waits. In place of each sleep it receives, runs reads, and sends answers. Writes
 * that come meanwhile gather for the next sync. That is the WAL writer's, unless nobody reads and the disk is quick.
 */
#include <stdlib.h>

#include "backend/slow.h"
#include "backend_internal.h"
#include "common/block_reuse.h"
#include "common/config.h"
#include "common/elog.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "pool_internal.h"
#include "port/child.h"
#include "port/proc.h"

#define MS UINT64_C(1000000)
/* Active connections are counted so often. All are looked at as often, or less often if they are many or idle. */
#define TICK_NS (100 * MS)
#define IDLE_TICK_NS (500 * MS)
#define LOOK_EACH_TICK 1000
/* After so many writes without a read, it syncs by itself. That spares two switches for each sync. */
#define ONLY_WRITES 256
/* With so many active connections, others that are active join them. */
#define BUSY_ACTIVE 10
/* Descriptors that are kept for tables, links to the leader, the queues and other files. */
#define OTHER_FDS 384

Pool pool;

/* The poller's tags for descriptors that are no members. */
static char wake_tag, queue_tag, link_tag;
static volatile sig_atomic_t killed; /* a member may have been named by CLIENT KILL */
static uint64_t ticked_ns;

/* ---- waiting */

static bool
any_ready(PoolClass last)
{
	for (int i = 0; i <= (int) last; i++)
		if (!link_is_alone(&pool.ready[i]))
			return true;
	return false;
}

/*
 * Wait until something comes, at most until `until_ns`, and take it in. token: of procslot_prepare_sleep(). True: the
 * link of a pipeline that waits is readable.
 */
static bool
receive(uint32_t token, uint64_t until_ns)
{
	void *ready[NET_POLLER_READY_MAX];
	uint64_t now = until_ns != 0 ? clock_mono_ns() : 0;
	uint32_t seen = token;
	bool sleeps = until_ns > now && procslot_prepare_pipe_sleep(&seen), woken = false, link = false;
	int n = net_poller_wait(&pool.poller, sleeps ? (int) ((until_ns - now + MS - 1) / MS) : 0, ready);

	for (int i = 0; i < n; i++)
		woken |= ready[i] == &wake_tag;
	procslot_end_pipe_sleep(&seen, woken);
	pool.now_ns = clock_mono_ns();
	for (int i = 0; i < n; i++)
		if (ready[i] == &queue_tag)
			members_admit();
		else if (ready[i] == &link_tag)
			link = true;
		else if (ready[i] != &wake_tag)
			member_receive(ready[i]);
	return link;
}

static void
tick(void)
{
	static uint64_t looked_ns;
	static int incoming;
	PoolFigures *f = pool.figures;
	bool due = pool.now_ns >= ticked_ns + TICK_NS;

	if (killed || child_stop || child_retire ||
		(due && (atomic_load(&f->connections) < LOOK_EACH_TICK || pool.now_ns >= looked_ns + IDLE_TICK_NS))) {
		killed = 0;
		looked_ns = pool.now_ns;
		members_look_at_all();
	}
	if (!due)
		return;
	/* A backend that was killed in the middle of a move has left its count. */
	if (incoming > 0 && pool.arrivals == 0)
		(void) atomic_compare_exchange_strong(&f->incoming, &incoming, 0);
	incoming = atomic_load(&f->incoming);
	if (pool.active >= BUSY_ACTIVE)
		atomic_store(&f->busy_until_ns, pool.now_ns + 2 * TICK_NS);
	count_cpu();
	ticked_ns = pool.now_ns;
	pool.tick++;
	pool.active = pool.arrivals = 0;
}

/* How long may it wait before members need it again? */
static uint64_t
tend_members(uint64_t until_ns)
{
	uint64_t due_ns;

	members_send();
	due_ns = members_return() ? pool.now_ns + MS : ticked_ns + (pool.active > 0 ? TICK_NS : IDLE_TICK_NS);
	return due_ns < until_ns ? due_ns : until_ns;
}

/* ---- while a pipeline waits */

typedef struct Sleep {
	uint32_t token;
	uint64_t until_ns;
	const Conn *link; /* it ends when this is readable; may be NULL */
} Sleep;

static void
serve_meanwhile(void *arg)
{
	const Sleep *s = arg;
	uint64_t look_ns = UINT64_MAX, until_ns = tend_members(s->until_ns);
	bool reads = lanes_let_reads_run(&look_ns), over;
	bool watches = s->link != NULL && net_poller_add(&pool.poller, s->link->fd, &link_tag) == ST_OK;

	if (s->link != NULL && !watches)
		until_ns = pool.now_ns + MS;
	if (any_ready(POOL_READ) && look_ns < until_ns)
		until_ns = look_ns;
	over = receive(s->token, any_ready(reads ? POOL_READ : POOL_LOCAL) ? 0 : until_ns);
	if (watches)
		net_poller_remove(&pool.poller, s->link->fd);
	if (over)
		return;
	tick();
	(void) lanes_run(POOL_LOCAL);
	if (lanes_let_reads_run(&look_ns))
		(void) lanes_run(POOL_READ);
	members_send();
}

/* ProcSleep */
static bool
instead_of_sleep(uint32_t token, uint64_t timeout_us)
{
	return lanes_meanwhile(serve_meanwhile, &(Sleep){ token, clock_mono_ns() + timeout_us * 1000, NULL });
}

bool
pool_wait_for(void *unused, const Conn *conn, uint64_t until_ns)
{
	Sleep s = { procslot_prepare_sleep(), until_ns, conn };

	(void) unused;
	if (!lanes_meanwhile(serve_meanwhile, &s))
		procslot_sleep(s.token, 1000);
	return true;
}

/* ---- the loop */

static void
on_end_client(int signo)
{
	(void) signo;
	killed = 1;
	procslot_wake(my_slot_no);
}

static void
on_continue(int signo)
{
	(void) signo;
	pool.continues = (pool.continues + 1) % INT16_MAX;
}

static Status
start(int number)
{
	PoolFigures *f = &pool_shared->pool[number];
	int fds = proc_most_fds(), capacity = fds - OTHER_FDS;

	pool = (Pool){ .number = number, .figures = f, .now_ns = clock_mono_ns(), .tick = 1 };
	link_init(&pool.all);
	link_init(&pool.unsent);
	link_init(&pool.leaving);
	for (int i = 0; i < POOL_CLASSES; i++)
		link_init(&pool.ready[i]);
	KV_TRY(net_poller_open(&pool.poller));
	KV_TRY(net_poller_add(&pool.poller, procslot_use_pipe(PROC_PIPE_POOL + number), &wake_tag));
	KV_TRY(net_poller_add(&pool.poller, pool_queue_fd(number), &queue_tag));
	pool_calls = &lanes_calls;
	slow_pooled_seat = lanes_seat_at;
	procslot_sleep_by(instead_of_sleep);
	kvstore_leave_syncs(true);
	atomic_store(&f->connections, 0);
	atomic_store(&f->returning, 0);
	atomic_store(&f->capacity, capacity > 0 ? capacity : 0);
	atomic_store(&f->generation, atomic_load(&my_slot->generation));
	atomic_store(&f->slot, my_slot_no + 1);
	return ST_OK;
}

static void
warn_if_full(void)
{
	static bool warned;
	int capacity = atomic_load(&pool.figures->capacity);

	if (warned || atomic_load(&pool.figures->connections) < capacity)
		return;
	warned = true;
	elog(LOG_LEVEL_WARNING,
		 "this pool backend is full with %d connections, because a process may have only %d open files. "
		 "Further "
		 "clients each need a process. Raise the hard limit to %d (ulimit -Hn; LimitNOFILE of systemd)",
		 capacity, proc_most_fds(), (int) config.max_connections + OTHER_FDS);
}

static void
turn(void)
{
	bool has_writes = !link_is_alone(&pool.ready[POOL_TXN]) || !link_is_alone(&pool.ready[POOL_WRITE]);
	uint32_t token = procslot_prepare_sleep();
	uint64_t until_ns = has_writes ? 0 : tend_members(idle_memory_tend());
	bool ran, syncs;

	(void) receive(token, any_ready(POOL_WRITE) || killed ? 0 : until_ns);
	child_end_if_orphaned();
	if (pool.active == 0)
		kvstore_release_files();
	(void) reload_if_asked();
	ran = lanes_run(POOL_LOCAL);
	ran |= lanes_run(POOL_READ);
	syncs = pool.writes_in_a_row >= ONLY_WRITES && kvstore_sync_ms() == 0;
	if (ran || syncs) /* else the answers of the last writes leave while the next ones wait */
		members_send();
	kvstore_leave_syncs(!syncs);
	lanes_run_writes();
	kvstore_leave_syncs(true);
	if (has_writes || child_stop)
		(void) tend_members(0);
	tick();
	lanes_end_idle();
	warn_if_full();
}

void
pool_main(const Protocol *const *protocols, int number)
{
	backend_protocols = protocols;
	procslot_set_duty(DUTY_POOL);
#ifndef KV_DEBUG /* the sanitizers have to see each block freed */
	block_reuse_start();
#endif
	count_process();
	proc_signal(CHILDSIG_END_CLIENT, on_end_client);
	proc_signal(SIGCONT, on_continue);
	if (start(number) != ST_OK) {
		elog(LOG_LEVEL_ERROR, "a pool backend cannot start: %s", status_detail());
		procslot_sleep(procslot_prepare_sleep(), 1000000); /* its successor would come at once */
		child_exit(EXIT_FATAL);
	}
	do
		turn();
	while (!(child_stop || child_retire) || !link_is_alone(&pool.all));
	procslot_detach();
	child_exit(EXIT_SUCCESS);
}
