/*
 * pool_loop.c - the event loop of a pool backend, from fork to exit.
 *
 * A process for each connection would cost too much memory. So a *pool backend* serves many clients, its *members*,
 * whose requests must not sleep. Each iteration runs the ready ones, sends their answers, admits new connections, and
 * waits for events. After a write it looks briefly for further requests, so that they share one sync of the log.
 */
#include <stdlib.h>

#include "backend/activity.h"
#include "backend/agent.h"
#include "backend/backend.h"
#include "backend/buffer_budget.h"
#include "backend/spin.h"
#include "backend/counters.h"
#include "backend/gateway_proxy.h"
#include "backend/links.h"
#include "backend/pool_shared.h"
#include "backend/slow_log.h"
#include "backend/users.h"
#include "backend/work.h"
#include "backend_internal.h"
#include "backend/node_memory.h"
#include "common/block_reuse.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/integer.h"
#include "connection.h"
#include "gateway_accept.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "link_confirm.h"
#include "port/child.h"
#include "port/proc.h"
#include "replication/leaderless.h"
#include "serve_changes.h"
#include "storage/access.h"
#include "storage/wait.h"
#include "storage/submit.h"
#include "storage/wal.h"

#define TICK_NS (100 * MS_NS)
#define SLEEP_NS (500 * MS_NS)
/* A fast stop gives the requests that are under way this long to finish. */
#define STOP_NS (3000 * MS_NS)
/* After STOP_NS, the clients whose writes are still in doubt have this long to get their errors. */
#define DISMISS_NS (200 * MS_NS)
/* Requests that arrive while writes run may join their sync, for this many further rounds and this long. */
#define GATHER_ROUNDS 4
#define GATHER_NS (2 * MS_NS)
#define ARRIVALS_AT_ONCE 16
/* A gateway has no tables, so it keeps at most this fraction of its descriptors for its links and its log. */
#define GATEWAY_OTHER_FDS_PART 4
/* If two iterations begin this far apart, the process has stood still for longer than some libraries wait. */
#define STANDSTILL_NS (3000 * MS_NS)

static struct {
	EventSource wakes, arrivals;
	bool was_woken, has_arrivals;
	uint32_t wakes_seen;
	int capacity, tunnels;
	bool warned_full;
	int stale_incoming;
	uint64_t ticked_ns, iteration_began_ns;
	uint64_t users_seen;
	/* The stop that the loop has noticed: 0 for none, 1 for a smart stop, and 2 for a fast one. */
	int stop_seen;
	uint64_t stop_ends_ns;
	Spin spin;
	/* True if a member may have been named by CLIENT KILL, or the space of deleted files is needed. */
	volatile sig_atomic_t interrupted;
	/* The process accepts its clients and takes its interrupts itself, as a gateway does. */
	bool lacks_postmaster;
} loop;

/* ---- new connections */

static void
publish_room(void)
{
	int room = loop.capacity - atomic_load(&my_pool->connections) - 2 * loop.tunnels - gateway_proxy_count();

	/* Open table files have to give their descriptors up to sockets. */
	kvstore_allow_files(room);
	if (room != atomic_load(&my_pool->room))
		atomic_store(&my_pool->room, room);
	if (room > 0 || loop.warned_full)
		return;
	loop.warned_full = true;
	elog(LOG_LEVEL_WARNING,
		 "this pool backend is full with %d connections, because a process may have only %d open files. "
		 "Further clients "
		 "each need a process. Raise the hard limit to %d (ulimit -Hn; LimitNOFILE of systemd)",
		 atomic_load(&my_pool->connections), proc_most_fds(), (int) config.max_connections + POOL_OTHER_FDS);
}

bool
loop_has_spare_descriptor(void)
{
	publish_room();
	return atomic_load(&my_pool->room) > 0;
}

static void
admit_connections(void)
{
	int fd;

	loop.has_arrivals = false;
	for (int n = 0; n < ARRIVALS_AT_ONCE && pool_take(&fd); n++) {
		connection_open(fd);
		publish_room();
		loop.stale_incoming = 0;
		pool_count_taken(&my_pool->incoming);
	}
}

/* Accepts new clients at a gateway, which has no postmaster and so takes them from the listening sockets itself. */
static void
accept_connections(void)
{
	if (child_stop || child_retire) {
		gateway_stop_listening();
	} else if (gateway_accept(atomic_load(&my_pool->room)) != ST_OK) {
		elog(LOG_LEVEL_FATAL, "the gateway cannot wait for clients: %s", status_detail());
		child_exit(EXIT_FATAL);
	}
}

/* ---- what concerns all members */

static void
look_at_membership(void)
{
	if (!leaderless_is_removed() || !leaderless_lacks_majority()) {
		loop_removed_ns = 0;
	} else if (loop_removed_ns == 0) {
		loop_removed_ns = loop_now_ns;
		members_wake_all(WOKEN_SIGNAL);
	}
}

static void
run_periodic_work(void)
{
	loop.ticked_ns = loop_now_ns;
	count_cpu();
	look_at_membership();
	kvstore_release_files();
	/* A process that was killed while it passed a socket on has left its count. */
	if (loop.stale_incoming > 0 && !loop.has_arrivals)
		(void) atomic_compare_exchange_strong(&my_pool->incoming, &loop.stale_incoming, 0);
	loop.stale_incoming = atomic_load(&my_pool->incoming);
	/* After users have changed, a login may have become necessary. */
	if (access_number() != loop.users_seen && !users_are_changing()) {
		loop.users_seen = access_number();
		/* Rule W7: subscribers first learn which log they have slept through. */
		serve_changes_look();
		members_wake_all(WOKEN_SIGNAL);
	}
}

/*
 * The time tells of a standstill, because a paused container gets no SIGCONT. The clients of a gateway have no other
 * way to their keys, so their requests still run.
 */
static void
look_for_standstill(void)
{
	if (loop_now_ns >= loop.iteration_began_ns + STANDSTILL_NS && !node_is_gateway())
		given_up_note_standstill(loop_now_ns);
	loop.iteration_began_ns = loop_now_ns;
}

static void
look_at_signals(void)
{
	int stop = child_stop ? 2 : child_retire != 0;
	bool reloaded = reload_if_asked();

	child_end_if_orphaned();
	if (reloaded)
		links_renew();
	if (stop != loop.stop_seen && child_stop)
		loop.stop_ends_ns = loop_now_ns + STOP_NS;
	if (reloaded || stop != loop.stop_seen)
		members_wake_all(WOKEN_SIGNAL);
	loop.stop_seen = stop;
	if (loop_now_ns >= loop.stop_ends_ns && !loop_dismisses) {
		loop_dismisses = true;
		loop.stop_ends_ns = loop_now_ns + DISMISS_NS;
		members_wake_all(WOKEN_SIGNAL);
	}
	if (loop.interrupted || (loop.lacks_postmaster && procslot_take_interrupt(my_slot_no))) {
		loop.interrupted = 0;
		members_wake_killed();
		kvstore_release_files();
	}
}

static bool
has_stopped(void)
{
	return loop.stop_seen > 0 &&
		   ((!members_exist() && loop.tunnels == 0) || (loop_dismisses && loop_now_ns >= loop.stop_ends_ns));
}

/* ---- the loop */

/* Runs the ready clients, and sends their answers. Returns the time by which the loop has to run again. */
static uint64_t
run_ready_clients(void)
{
	uint64_t due_ns, until_ns = loop_now_ns + GATHER_NS;
	int rounds = 0;
	bool wrote;

	kvstore_gather();
	do {
		wrote = members_run();
		confirmations_tend();
		due_ns = links_tend(loop_now_ns);
		connections_send();
	} while (wrote && rounds++ < GATHER_ROUNDS && loop_now_ns < until_ns && events_wait(0) > 0);
	kvstore_announce();
	members_tend_log();
	serve_changes_look();
	return min_u64(due_ns, members_wake_due());
}

/* Returns true if the loop has something to do. This is the SpinProbe that is polled while the process spins. */
static bool
has_events(int unused)
{
	(void) unused;
	return events_wait(0) > 0 || atomic_load(&my_slot->wake) != loop.wakes_seen;
}

static void
wait_until(uint64_t until_ns)
{
	bool sleeps = until_ns > loop_now_ns && !members_are_ready() && !has_stopped();

	loop.was_woken = false;
	if (!sleeps || !members_await_lone_client() || !spin_wait_for(&loop.spin, has_events, 0)) {
		sleeps = sleeps && procslot_prepare_pipe_sleep(&loop.wakes_seen);
		(void) events_wait(sleeps ? (int) ((until_ns - loop_now_ns + MS_NS - 1) / MS_NS) : 0);
	}
	procslot_end_pipe_sleep(&loop.wakes_seen, loop.was_woken);
	loop_now_ns = clock_mono_ns();
}

/*
 * Runs one iteration of the pool backend's loop. New connections are not admitted while TLS handshakes wait, so their
 * login_timeout does not begin yet.
 */
static void
run_loop_iteration(void)
{
	uint64_t due_ns;

	look_for_standstill();
	look_at_signals();
	if (loop_now_ns >= loop.ticked_ns + TICK_NS)
		run_periodic_work();
	due_ns = run_ready_clients();
	connections_shake_hands();
	if (loop.has_arrivals && !connections_await_handshake())
		admit_connections();
	if (loop.lacks_postmaster)
		accept_connections();
	/* Members may be ready again, usually because their records have just been applied. */
	if (members_are_ready())
		due_ns = run_ready_clients();
	loop.tunnels = tunnels_tend();
	publish_room();
	due_ns = min_u64(min_u64(due_ns, idle_memory_tend()), loop_now_ns + SLEEP_NS);
	wait_until(connections_await_handshake() ? 0 : min_u64(due_ns, loop.stop_ends_ns));
}

static void
on_wake(EventSource *s)
{
	(void) s;
	loop.was_woken = true;
}

static void
on_arrival(EventSource *s)
{
	(void) s;
	loop.has_arrivals = true;
}

static void
on_interrupt(int signo)
{
	(void) signo;
	loop.interrupted = 1;
	procslot_wake(my_slot_no);
}

static void
on_continue(int signo)
{
	(void) signo;
	loop_continues = loop_continues % INT16_MAX + 1;
}

static Status
start_pool_backend(int number, int other_fds)
{
	loop_now_ns = clock_mono_ns();
	loop.stop_ends_ns = WAIT_FOREVER;
	loop.capacity = proc_most_fds() - other_fds;
	pool_attach(number, loop.capacity);
	loop.wakes = (EventSource){ on_wake, procslot_use_pipe(PROC_PIPE_POOL + number), 0 };
	loop.arrivals = (EventSource){ on_arrival, pool_queue_fd(), 0 };
	links_open(member_wake, agents_wake_for_lost_link);
	work_serve(-1);
	slow_review_limit();
	serve_changes_look();
	KV_TRY(events_open());
	KV_TRY(events_want(&loop.wakes, CONN_READ));
	return events_want(&loop.arrivals, CONN_READ);
}

static void
prepare_process(void)
{
	procslot_set_duty(DUTY_POOL);
#ifndef KV_DEBUG /* The sanitizers have to see each block freed. */
	block_reuse_start();
#endif
	node_memory_start();
	count_process();
	proc_signal(CHILDSIG_INTERRUPT, on_interrupt);
	proc_signal(SIGCONT, on_continue);
}

Status
gateway_serve(const int *listeners, int n)
{
	prepare_process();
	KV_TRY(start_pool_backend(
		0, (int) min_u64(POOL_OTHER_FDS, (uint64_t) proc_most_fds() / GATEWAY_OTHER_FDS_PART)));
	loop.lacks_postmaster = true;
	/* A supervisor stops a node in the fast way, but a gateway by TERM, and its program has stopped before. */
	loop_stop_stall_ns = STOP_NS;
	buffer_budget_start();
	KV_TRY(gateway_listen(listeners, n));
	while (!has_stopped())
		run_loop_iteration();
	return ST_OK;
}

void
pool_main(int number)
{
	prepare_process();
	if (start_pool_backend(number, POOL_OTHER_FDS) != ST_OK) {
		elog(LOG_LEVEL_ERROR, "a pool backend cannot start: %s", status_detail());
		procslot_sleep(procslot_prepare_sleep(),
					   1000000); /* otherwise its successor would fail again at once */
		child_exit(EXIT_FATAL);
	}
	child_before_quit(connections_abandon);
	while (!has_stopped())
		run_loop_iteration();
	connections_abandon();
	procslot_detach();
	child_exit(EXIT_SUCCESS);
}
