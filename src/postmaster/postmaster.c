/*
 * postmaster.c - the postmaster's event loop: signals, dead children, clients; does what pmstate.c decides.
 *
 * The first process. It never touches shared memory after the children run, but for their slots (procslot.h) and
 * the figures of nodestate.h that it writes before it forks; so nothing a mad child does can take it down.
 *
 * Invariants:
 * 1. Only pids that fork() gave us and waitpid() has not are signalled.
 * 2. A slot is given to a child only if the last one in it was reaped and the slot is FREE.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backend/audit_file.h"
#include "backend/key_count.h"
#include "backend/pool.h"
#include "backend/shards.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "common/user.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "pmstate.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "port/fs.h"
#include "port/launcher_shared.h"
#include "port/log_file.h"
#include "port/proc.h"
#include "port/secret.h"
#include "postmaster_internal.h"
#include "storage/lease.h"
#include "spares.h"

#define TICK_MS 1000     /* looking for stuck processes; more often if stuck_timeout is short */
#define BUSY_TICK_MS 20  /* while children are being ended */
#define POLL_FDS 128     /* signal pipe, report pipe, listeners, refused clients */
#define STUCK_SYNC_FACTOR 10 /* a sync may take this many times stuck_timeout */
#define FULL_MS 100      /* many times what a backend takes to notice that its client has left */
#define FORK_WARNING_MS 10000 /* a fork that fails again and again is logged this often */
#define STUCK_LOOKS 3    /* a clock that jumped over a suspend makes everybody look stuck once */

typedef struct Child {
	pid_t pid;               /* 0: none */
	uint64_t stay;           /* as seen by the last look for stuck processes (ipc/procslot.h); 0: it stays nowhere */
	uint64_t seen_ns;        /* when that was seen first */
	int looks;               /* in a row that saw the same */
	int pool;                /* of a pool backend its number + 1; else 0 */
} Child;

static CLIENT_STATE PmState state;
static CLIENT_STATE bool children_were_aborted; /* since shared memory was made */
static Child *children;      /* by slot */
static int nslots;
static int signal_pipe[2];
static const Control *control;
static const char *data_dir;
static uint64_t started_ms;
static int real_port;
static uint32_t restarts;
static uint64_t run_began_ms;
static CLIENT_STATE int ignored;      /* looks in a row that found clients in the queue and nobody who takes them */
static CLIENT_STATE int next_regular; /* where the search for a free slot begins: spreads reuse */

static void
on_signal(int signo)
{
	child_pipe_put(signal_pipe[1], (char) signo);
}

static void
close_signal_pipe(void)
{
	if (fs_close(signal_pipe[0]) != ST_OK || fs_close(signal_pipe[1]) != ST_OK)
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
}

static void
close_in_child(void)
{
	clients_close_in_child();
	close_signal_pipe();
}

static void
close_in_backend(void)
{
	clients_close_in_backend();
	close_signal_pipe();
}

static ProcKind
kind_of(int slot)
{
	return slot < PROC_AUX_COUNT ? (ProcKind) slot : PROC_BACKEND;
}

static void
signal_kinds(unsigned mask, int signo)
{
	for (int i = 0; i < nslots && mask != 0; i++) /* 0 at nearly every turn */
		if (children[i].pid != 0 && (mask & PM_BIT(kind_of(i))))
			child_signal(children[i].pid, signo);
}

/* ---- doing what was decided */

static void
write_pidfile(void)
{
	if (announce_state(data_dir, started_ms, real_port, pm_state_name(&state)) != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot write " PIDFILE ": %s", status_detail());
}

static void
log_addresses(void)
{
	if (real_port != 0)
		elog(LOG_LEVEL_LOG, "accepting clients on %s, port %d", config.listen_addresses, real_port);
	if (unix_socket_path()[0] != '\0')
		elog(LOG_LEVEL_LOG, "accepting clients on the socket %s", unix_socket_path());
}

static void
announce_ready(void)
{
	char host[sizeof config.listen_addresses];

	static bool announced;

	if (announced) {
		elog(LOG_LEVEL_LOG, "the node is ready again after %" PRIu64 " ms", clock_mono_ms() - run_began_ms);
		return;
	}
	announced = true;
	log_addresses();
	if (launcher != NULL)
		atomic_store(&launcher->counts_changes, true);
	snprintf(host, sizeof host, "%s", config.listen_addresses);
	host[strcspn(host, ", ")] = '\0';
	if (real_port == 0)
		printf("kvd %s is ready, listening on the socket %s, data in %s\n", KVD_VERSION, unix_socket_path(), data_dir);
	else
		printf("kvd %s is ready, listening on %s:%d, data in %s\n", KVD_VERSION, host, real_port, data_dir);
	if (config.http_port != 0)
		printf("HTTP also on port %d\n", (int) config.http_port);
	if (config.redis_port != 0)
		printf("Redis protocol also on port %d\n", (int) config.redis_port);
	if (config.etcd_port != 0)
		printf("etcd's API also on port %d\n", (int) config.etcd_port);
	if (config.first_auth == USER_MODE_REQUIRED || real_port == 0 || config.redis_only)
		printf("try: kvctl -D '%s' put hello world\n", data_dir);
	else if (strcmp(host, "*") == 0 || strcmp(host, "127.0.0.1") == 0 || strcmp(host, "0.0.0.0") == 0)
		printf("try: kvctl -p %d put hello world\n", real_port);
	else
		printf("try: kvctl -h %s -p %d put hello world\n", host, real_port);
	fflush(stdout);
}

static void step(PmEvent e);

/* For a process that the node can do without for a while. Every turn of the loop tries to start it again. */
static void
warn_not_started(ProcKind kind)
{
	static uint64_t warned_ms[PM_KINDS];

	if (warned_ms[kind] != 0 && clock_mono_ms() - warned_ms[kind] < FORK_WARNING_MS)
		return;
	warned_ms[kind] = clock_mono_ms();
	elog(LOG_LEVEL_WARNING, "cannot start a %s process for now: %s. Check free memory and the limit on processes",
	     launch_name(kind), status_detail());
}

static void
launch_kinds(unsigned mask)
{
	for (int kind = 0; kind < PROC_AUX_COUNT; kind++) {
		PmEvent failed = { .event = PM_EV_FORK_FAILED, .kind = (ProcKind) kind };

		if (!(mask & PM_BIT(kind)))
			continue;
		/* A failed fork may have changed the phase: then the rest of the mask is not started either. */
		if (state.phase == PM_STARTING || pm_serves(&state)) {
			if (launch_child((ProcKind) kind, kind, -1, close_in_child, &children[kind].pid) == ST_OK)
				continue;
			if (pm_is_like_backend((ProcKind) kind))
				warn_not_started((ProcKind) kind);
			else
				elog(LOG_LEVEL_ERROR, "cannot start the %s process: %s", launch_name((ProcKind) kind), status_detail());
		}
		step(failed);
	}
}

static Status
fresh_memory(void)
{
	char stale[64];

	while (child_pipe_get(launch_pipes.report[0], stale, sizeof stale) > 0)
		;
	KV_TRY(shmem_create(control));
	for (int i = 0; launcher != NULL && i < LAUNCHER_DOWNLOADS_MAX; i++)
		atomic_store(&launcher->downloads[i], 0);
	KV_TRY(shards_await());
	nodestate()->started_ms = started_ms;
	nodestate()->restarts = restarts;
	nodestate()->port = (uint32_t) real_port;
	nodestate()->postmaster_pid = (uint32_t) child_self();
	return ST_OK;
}

static void
step(PmEvent e)
{
	const char *before = pm_state_name(&state);
	PmActions a;

	e.now_ms = clock_mono_ms();
	a = pm_step(&state, &e);
	if (a.why != NULL)
		elog(LOG_LEVEL_LOG, "%s", a.why);
	if (a.quit != 0)
		run_began_ms = e.now_ms;
	children_were_aborted = !a.fresh && (children_were_aborted || a.quit != 0);
	if (a.give_notice)
		signal_kinds(PM_BIT(PROC_CONSENSUS), RETIRE_CONSENSUS_SIGNAL);
	if (pm_accept(&state) == ST_SHUTTING_DOWN)
		clients_stop_listening(); /* before any client is closed (rule P9) */
	signal_kinds(a.quit, SIGQUIT);
	signal_kinds(a.term & PM_BIT(PROC_BACKEND), CHILDSIG_STOP_BACKEND);
	signal_kinds(a.term & ~PM_BIT(PROC_BACKEND), CHILDSIG_STOP_WORKER);
	signal_kinds(a.kill, SIGKILL);
	if (a.retire)
		signal_kinds(PM_BIT(PROC_BACKEND), CHILDSIG_RETIRE_BACKEND);
	if (a.ready)
		announce_ready();
	if (strcmp(pm_state_name(&state), before) != 0)
		write_pidfile();
	if (a.fresh) {
		restarts += !a.planned;
		if (fresh_memory() != ST_OK) {
			elog(LOG_LEVEL_FATAL, "%s", status_detail());
			state.exit_code = EXIT_FATAL;
			state.phase = PM_DONE;
			return;
		}
		step((PmEvent){ .event = PM_EV_BEGIN });
	}
	launch_kinds(a.launch);
}

/* ---- children */

static void
report_end(const ChildEnd *end, ProcKind kind, bool critical)
{
	bool wanted = state.phase == PM_KILLING || (kind == PROC_BACKEND && end->signal == 0 && end->code == 0) ||
		(kind == PROC_FETCHER && end->signal == 0 && end->code == EXIT_INSTALL) ||
		(state.phase != PM_STARTING && state.phase != PM_RUNNING && end->signal == 0 && end->code == 0);

	if (wanted)
		elog(LOG_LEVEL_DEBUG, "%s process %ld ended", launch_name(kind), (long) end->pid);
	else if (end->signal != 0)
		elog(LOG_LEVEL_WARNING, "%s process %ld was ended by signal %d%s", launch_name(kind), (long) end->pid,
		     end->signal, critical ? " inside a critical section" : "");
	else
		elog(LOG_LEVEL_WARNING, "%s process %ld ended with exit code %d%s", launch_name(kind), (long) end->pid,
		     end->code, critical ? " inside a critical section" : "");
}

static void
reap_children(void)
{
	ChildEnd end;

	while (child_reap(&end)) {
		PmEvent e = { .event = PM_EV_ENDED, .signal = end.signal, .code = end.code };
		int slot = 0;

		while (slot < nslots && children[slot].pid != end.pid)
			slot++;
		if (slot == nslots)
			continue; /* not ours: inherited from whoever executed us */
		children[slot] = (Child){ 0 };
		e.kind = kind_of(slot);
		e.critical = procslot_was_critical(slot);
		report_end(&end, e.kind, e.critical);
		if (state.phase != PM_KILLING) {
			procslot_mark_dead(slot); /* harmless if all memory is replaced next */
			if (children[PROC_WALWRITER].pid != 0)
				child_signal(children[PROC_WALWRITER].pid, SIGUSR1);
		}
		step(e);
	}
}

/*
 * Is a process where it must not stay: inside a critical section (rule G2), or with a pin that keeps memory from
 * everybody (rule A6)? Gives a number that is another one for each such stay; 0: it is not. A sync is the disk's
 * business and is waited for longer: killing who waits does not end it.
 */
static uint64_t
stay_of(const ProcSlot *s, const char **where, uint64_t *limit_ns)
{
	*limit_ns = (uint64_t) config.stuck_timeout * 1000000;
	if (atomic_load(&s->critical) > 0) {
		if (atomic_load(&s->syncing))
			*limit_ns *= STUCK_SYNC_FACTOR;
		*where = "inside a critical section";
		return 2 * atomic_load(&s->critical_stay);
	}
	*where = "holding a pin";
	return atomic_load(&s->pin_epoch) != PROC_NO_PIN ? 2 * atomic_load(&s->pin_stay) + 1 : 0;
}

/*
 * A process that stays inside one critical section (stopped, or looping) holds up all others (rule G2). Only its own
 * slot can accuse it, and the pid is ours.
 */
static void
kill_stuck(void)
{
	uint64_t now = clock_mono_ns();

	for (int i = 0; i < nslots; i++) {
		Child *c = &children[i];
		const char *where;
		uint64_t stay, limit_ns;

		if (c->pid == 0)
			continue;
		stay = stay_of(procslot_get(i), &where, &limit_ns);
		c->looks = stay != 0 && stay == c->stay ? c->looks + 1 : 0;
		if (c->looks == 0)
			c->seen_ns = now;
		c->stay = stay;
		if (c->looks < STUCK_LOOKS || now - c->seen_ns < limit_ns)
			continue;
		elog(LOG_LEVEL_WARNING, "%s process %ld has been %s for %" PRIu64 " ms, ending it (stuck_timeout)",
			launch_name(kind_of(i)), (long) c->pid, where, (now - c->seen_ns) / 1000000);
		c->looks = 0;
		child_signal(c->pid, SIGKILL);
	}
}

/* ---- clients */

static int
free_slot(int from, int to, int begin)
{
	for (int i = 0; i < to - from; i++) {
		int slot = from + (begin + i) % (to - from);

		if (children[slot].pid == 0 && procslot_is_free(slot))
			return slot;
	}
	return -1;
}

static int
used_slots(int from, int to)
{
	int n = 0;

	for (int i = from; i < to; i++)
		n += children[i].pid != 0;
	return n;
}

static SparesView
look_at_spares(void)
{
	SparesView v = { .wanted = (int) config.spare_backends, .returning = pool_returning() };
	int backends = 0;

	for (int i = PROC_AUX_COUNT; i < shmem_first_reserved(); i++) {
		ProcDuty duty = procslot_duty(i);

		if (children[i].pid == 0 || children[i].pool != 0)
			continue;
		backends++;
		v.waiting += duty == DUTY_WAITING;
		v.coming += duty == DUTY_NONE || duty == DUTY_LEAVING;
	}
	v.room = pool_room_for_backends(backends);
	v.connection_room = pool_room_for_connections(backends);
	v.process_room = (int) config.max_backends - backends;
	v.expected = procslot_expected_clients();
	v.ignored = ignored >= STUCK_LOOKS;
	return v;
}

/* Spares that are stopped (SIGSTOP, a debugger) look like any that wait, but take no client. */
static void
look_at_queue(void)
{
	static CLIENT_STATE uint32_t seen;
	uint32_t taken = procslot_clients_taken();

	ignored = clients_queued() && taken == seen ? ignored + 1 : 0;
	seen = taken;
}

static Status
start_backend(int slot, int client_fd)
{
	bool reserved = slot >= shmem_first_reserved();

	KV_TRY(launch_child(PROC_BACKEND, slot, client_fd, reserved ? close_in_child : close_in_backend,
	                    &children[slot].pid));
	step((PmEvent){ .event = PM_EV_BACKEND });
	return ST_OK;
}

static int
next_free_slot(void)
{
	int slot = free_slot(PROC_AUX_COUNT, shmem_first_reserved(), next_regular);

	next_regular = slot >= 0 ? slot - PROC_AUX_COUNT + 1 : next_regular;
	return slot;
}

static bool
pool_runs(int number)
{
	for (int i = PROC_AUX_COUNT; i < shmem_first_reserved(); i++)
		if (children[i].pool == number + 1)
			return true;
	return false;
}

static void
start_pools(void)
{
	for (int number = 0; number < pool_backends_most(); number++) {
		int slot;

		if (!pool_is_needed(number) || pool_runs(number) || (slot = next_free_slot()) < 0)
			continue;
		if (launch_pool(number, slot, close_in_child, &children[slot].pid) != ST_OK) {
			warn_not_started(PROC_BACKEND);
			continue;
		}
		children[slot].pool = number + 1;
		step((PmEvent){ .event = PM_EV_BACKEND });
	}
}

static bool spare_has_failed; /* the last one could not be forked */

/* Start the backends that are missing. True: nobody takes clients, so the postmaster has to. */
static bool
keep_spares(void)
{
	SparesView v;

	if (pm_accept(&state) != ST_OK)
		return true;
	start_pools();
	v = look_at_spares();
	for (int n = spares_to_start(&v); n > 0; n--) {
		int slot = next_free_slot();

		/* No process to be had: then a client that comes is told so, or waits until slots are cleared. */
		if (slot < 0)
			break;
		spare_has_failed = start_backend(slot, -1) != ST_OK;
		if (spare_has_failed) {
			warn_not_started(PROC_BACKEND);
			break;
		}
		v.coming++;
		v.room--;
		ignored = 0; /* one more is tried at a time */
	}
	return spares_leave_clients(&v);
}

/*
 * All backends serve somebody. Who closes a connection and opens the next one may be here before the backend has
 * noticed: so nobody is refused until for FULL_MS no backend has taken a client.
 */
static bool
just_full(void)
{
	static CLIENT_STATE uint32_t seen;
	static uint64_t since_ms;
	uint32_t taken = procslot_clients_taken();

	if (taken != seen)
		since_ms = clock_mono_ms();
	seen = taken;
	return clock_mono_ms() - since_ms < FULL_MS;
}

void
postmaster_place(bool accepted, ClientPlace *out)
{
	int first = shmem_first_reserved();
	SparesView v;

	memset(out, 0, sizeof *out);
	out->code = pm_accept(&state);
	out->what = PLACE_REFUSE;
	if (out->code == ST_STARTING) {
		snprintf(out->text, sizeof out->text, "the server is starting, try again in a moment");
		return;
	}
	if (out->code == ST_SHUTTING_DOWN) {
		snprintf(out->text, sizeof out->text, "the server is shutting down");
		return;
	}
	v = look_at_spares();
	out->pools = pool_is_on() && v.connection_room > 0 && (accepted || spares_leave_clients(&v));
	out->lends = (v.process_room > 0 && !spare_has_failed) || v.waiting + v.coming > 0;
	if (!accepted && !spares_leave_clients(&v)) {
		out->what = PLACE_WAIT; /* somebody waits for it after all */
	} else if (v.room > 0) {
		out->slot = next_free_slot();
		out->what = out->slot >= 0 ? PLACE_SERVE : PLACE_WAIT;
	} else if (v.wanted > 0 && just_full()) {
		out->what = PLACE_WAIT;
	} else if (used_slots(first, nslots) < config.reserved_connections) {
		out->slot = free_slot(first, nslots, 0);
		out->what = out->slot >= 0 ? PLACE_SERVE : PLACE_WAIT;
	} else {
		ConnectionLimit limit = pool_limit_reached();

		out->code = ST_TOO_MANY_CONNECTIONS;
		snprintf(out->text, sizeof out->text, "all %d connections (%s) and %d reserved ones are in use", limit.most,
		         limit.setting, (int) config.reserved_connections);
	}
}

Status
postmaster_serve(int slot, int client_fd)
{
	return start_backend(slot, client_fd);
}

/* ---- the loop */

/* Log rotation has renamed the file. Every process opens it for itself. */
static void
reopen_log(void)
{
	int err = log_file_reopen();

	if (err != 0)
		elog(LOG_LEVEL_WARNING, "cannot reopen the log file, going on with the old one: %s", strerror(err));
	signal_kinds(PM_ALL, SIGUSR1);
}

/* A node that runs serves all the same, and /v1/status warns. */
static void
check_audit_log(void)
{
	if (audit_file_check() != ST_OK)
		elog(LOG_LEVEL_ERROR, "%s", status_detail());
}

static void
reload(void)
{
	int waiting = 0;

	(void) nodestate_take_reload(); /* Children that are forked from now on have these settings. */
	if (config_load(".", true, &waiting) != ST_OK) {
		elog(LOG_LEVEL_ERROR, "settings not reloaded: %s", status_detail());
		return;
	}
	worker_apply_settings();
	if (config_warning()[0] != '\0')
		elog(LOG_LEVEL_WARNING, "%s", config_warning());
	check_audit_log();
	if (secret_load() != ST_OK)
		elog(LOG_LEVEL_ERROR, "the secret of the cluster stays as it was: %s", status_detail());
	certificate_reload();
	signal_kinds(PM_ALL, SIGHUP);
	elog(LOG_LEVEL_LOG, "settings reloaded%s",
	     waiting > 0 ? "; some take effect only after a restart (kvctl config)" : "");
}

/*
 * To process 1 of a container TERM comes from whoever stops the container, and kills all of it some seconds later
 * (docker 10, Kubernetes 30). Clients that keep their connections would use that time up.
 */
static PmEventKind
term_means(void)
{
	return proc_is_first() ? PM_EV_FAST : PM_EV_SMART;
}

/* The consensus worker gives up a hand-over after one election timeout. The limit here is for one that is stuck. */
static void
begin_stop(PmEventKind mode)
{
	PmEvent e = { .event = mode };

	if (state.phase == PM_RUNNING && nodestate_is_polled())
		e.notice_ms = (uint64_t) config.stop_notice;
	if (state.peers && atomic_load(&nodestate()->role) == NODE_LEADER)
		e.hand_over_ms = 2 * (uint64_t) config.election_timeout;
	step(e);
	if (e.notice_ms > 0)
		elog(LOG_LEVEL_LOG, "serving for another %" PRIu64 " ms, so that load balancers see /readyz fail (stop_notice)",
		     e.notice_ms);
}

static void
handle_signals(void)
{
	char got[64];
	int n;

	while ((n = child_pipe_get(signal_pipe[0], got, sizeof got)) > 0)
		for (int i = 0; i < n; i++)
			switch (got[i]) {
			case SIGTERM:
				begin_stop(term_means());
				break;
			case SIGINT:
				begin_stop(PM_EV_FAST);
				break;
			case SIGQUIT:
				step((PmEvent){ .event = PM_EV_IMMEDIATE });
				break;
			case SIGHUP:
				reopen_log();
				reload();
				break;
			case SIGUSR1:
				reopen_log();
				break;
			default: /* SIGCHLD: every turn of the loop reaps */
				break;
			}
}

/* Only a signal reaches a backend that waits for its client, and only we know its pid (rule P2). */
static void
interrupt_backends(void)
{
	for (int i = PROC_AUX_COUNT; i < nslots; i++)
		if (children[i].pid != 0 && procslot_take_interrupt(i))
			child_signal(children[i].pid, CHILDSIG_INTERRUPT);
}

static void
handle_reports(void)
{
	char got[64];
	int n = child_pipe_get(launch_pipes.report[0], got, sizeof got);

	for (int i = 0; i < n; i++)
		if (got[i] == REPORT_MANIFEST_OPEN)
			step((PmEvent){ .event = PM_EV_MANIFEST_OPEN });
		else if (got[i] == REPORT_REPLAYED)
			step((PmEvent){ .event = PM_EV_REPLAYED });
		else if (got[i] == REPORT_READY)
			step((PmEvent){ .event = PM_EV_READY });
		else if (got[i] == REPORT_HANDED_OVER)
			step((PmEvent){ .event = PM_EV_HANDED_OVER });
		else if (got[i] == REPORT_INTERRUPT)
			interrupt_backends();
}

/* Is a process for other shards missing, and could it be started? Its slot has to be clean. */
static bool
misses_shard_process(void)
{
	static const ProcKind kinds[] = { PROC_MAPPER, PROC_MOVER };
	bool misses = false;

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
		if (state.alive[kinds[i]] > 0)
			continue;
		if (!procslot_is_free(kinds[i]))
			return false;
		misses = true;
	}
	return misses;
}

static void
turn(void)
{
	static CLIENT_STATE uint64_t looked_ms;
	int share_ms = (int) config.stuck_timeout / (STUCK_LOOKS + 1), look_ms = share_ms < TICK_MS ? share_ms : TICK_MS;
	int fds[POLL_FDS] = { signal_pipe[0], launch_pipes.report[0] };
	bool ready[POLL_FDS];
	int n = 2 + clients_poll_fds(fds + 2, POLL_FDS - 2, keep_spares());
	bool quiet = state.phase == PM_STARTING || state.phase == PM_RUNNING || state.phase == PM_SMART;

	/* Waiters are not woken until a killed notifier's slot is clean and has a new one. */
	if (state.alive[PROC_NOTIFIER] == 0 && !procslot_is_free(PROC_NOTIFIER))
		quiet = false;
	child_poll(fds, ready, n, clients_timeout(quiet ? look_ms : BUSY_TICK_MS));
	handle_signals();
	/* Reports first: who died after its report did its work. */
	handle_reports();
	reap_children();
	if (state.phase == PM_DONE)
		return;
	if (pm_accept(&state) != ST_STARTING)
		clients_release_held();
	clients_ready(fds + 2, ready + 2, n - 2);
	clients_tick();
	certificate_tick();
	if (shard_number() != 0 && !shards_apart() && misses_shard_process())
		step((PmEvent){ .event = PM_EV_SHARDS });
	if (state.alive[PROC_NOTIFIER] == 0 && procslot_is_free(PROC_NOTIFIER))
		step((PmEvent){ .event = PM_EV_NOTIFIER });
	if (state.alive[PROC_REAPER] == 0 && procslot_is_free(PROC_REAPER) &&
	    (reaper_is_needed() || key_count_is_wanted()))
		step((PmEvent){ .event = PM_EV_REAPER });
	step((PmEvent){ .event = PM_EV_TICK });
	if (clock_mono_ms() - looked_ms >= (uint64_t) look_ms) {
		looked_ms = clock_mono_ms();
		kill_stuck();
		look_at_queue();
		if (log_file_was_replaced())
			reopen_log();
	}
}

static Status
prepare(void)
{
	static const int signals[] = { SIGTERM, SIGINT, SIGQUIT, SIGHUP, SIGUSR1, SIGCHLD };

	nslots = shmem_slots();
	children = calloc((size_t) nslots, sizeof *children);
	if (children == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for %d process slots", nslots);
	KV_TRY(child_pipe(signal_pipe));
	KV_TRY(launch_make_pipes());
	proc_signal(SIGPIPE, SIG_IGN);
	for (size_t i = 0; i < sizeof signals / sizeof *signals; i++)
		proc_signal(signals[i], on_signal);
	real_port = (int) config.port;
	if (clients_listen(&real_port) != ST_OK)
		return ST_IO_ERROR; /* worth another start: the port may become free, or the address may come up */
	return fresh_memory();
}

int
postmaster_run(const Control *c, const char *dir)
{
	Status st;

	control = c;
	data_dir = dir;
	started_ms = clock_wall_ms();
	run_began_ms = clock_mono_ms();
	pm_init(&state);
	state.peers = config.peer_port != 0;
	st = audit_file_check();
	if (st == ST_OK)
		st = prepare();
	if (st != ST_OK) {
		elog(LOG_LEVEL_FATAL, "%s", status_detail());
		unix_socket_remove();
		free(children);
		return announce_exit_code(st);
	}
	write_pidfile();
	step((PmEvent){ .event = PM_EV_BEGIN });
	while (state.phase != PM_DONE)
		turn();
	unix_socket_remove();
	pidfile_remove(state.exit_code == 0 && !children_were_aborted);
	elog(LOG_LEVEL_LOG, "the server has stopped%s", state.exit_code == 0 ? "" : " because of an error");
	free(children);
	return state.exit_code;
}
