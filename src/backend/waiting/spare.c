/*
 * spare.c - a backend without a client waits for the next one.
 *
 * A new process is expensive, mostly for the pages that it touches for the first time. So a backend whose client has
 * left stays as a *spare*, and accepts the next one from the listening sockets itself. It passes Redis and HTTP clients
 * on to the *pool*, the processes that serve many connections each. Clients for which the pool needs a dedicated
 * backend wait in a separate queue (pool_shared.h), and go first.
 *
 * No client is left waiting when spares end:
 * - A client that was not accepted yet stays in the kernel's queue. Its wakeup may have gone to a spare that has ended,
 *   so every spare looks again within LOOK_MS. A process that dies after the accept loses only that connection.
 * - The postmaster learns that spares run out from REPORT_FEW_WAIT, or from their deaths. It starts others or, at the
 *   limit of processes, accepts clients itself to tell them why they are refused.
 */
#include "backend/backend.h"
#include "backend/first_auth.h"
#include "backend/slow_log.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "port/core.h"
#include "port/net.h"
#include "port/proc.h"
#include "port/secret.h"
#include "port/tls.h"
#include "backend/rights.h"
#include "backend_internal.h"
#include "backend/pool_shared.h"

#define FIRST_BYTES_MS 20
/* Clients of the pool that follow each other so closely are a stream, ... */
#define STREAM_GAP_NS UINT64_C(1000000)
#define STREAM_CLIENTS 16   /* ... in which it waits for the first bytes of only one in so many */
#define POOL_NAP_US 5000    /* while the queue of the pool is full, ... */
#define POOL_NAPS 2000      /* ... and then the spare serves the client itself */
#define LOOK_MS 1000        /* rule P2 */
#define TROUBLE_US 100000   /* out of descriptors: others may give some back */
#define CLIENTS_MAX 10000   /* then another process goes on: what grows slowly begins anew */
#define PRIVATE_MAX 8388608 /* the same for its memory in bytes, looked at ... */
#define LARGE_BYTES 1048576 /* ... after a client that moved so much */
#define LOOK_CLIENTS 64     /* ... and after so many others */

static CLIENT_STATE NetAcceptor acceptor = { .waiter = -1, .also = -1 };
static CLIENT_STATE int clients;              /* that this process has waited for */
static CLIENT_STATE uint64_t bytes_at_client; /* counted when the last one came */

void
backend_listeners(const Protocol *const *protocols, const int *fds, int n)
{
	backend_protocols = protocols;
	net_acceptor_init(&acceptor, fds, n);
}

bool
reload_if_asked(void)
{
	if (!nodestate_take_reload() && !child_reload)
		return false;
	child_reload = 0;
	if (config_load(".", true, NULL) != ST_OK) {
		elog(LOG_LEVEL_WARNING, "settings not reloaded: %s", status_detail());
	} else {
		elog_settings((LogLevel) config.log_level, config.log_format == 1);
		core_allow(config.core_dumps);
	}
	/* The postmaster says what is wrong with these; then the old ones stay in force. */
	(void) !secret_load();
	rights_reload();
	slow_review_limit();
	(void) !tls_own_load(); /* now: when a client comes, half of a new pair may be there */
	return true;
}

/* Time for a fresh process? */
static bool
worn_out(void)
{
	bool look = clients % LOOK_CLIENTS == LOOK_CLIENTS - 1 || counted_bytes() - bytes_at_client > LARGE_BYTES;

	return clients >= CLIENTS_MAX || (look && proc_private_bytes(0) > PRIVATE_MAX);
}

static bool
wanted(void)
{
	return !child_stop && !child_retire && config.spare_backends > 0 && acceptor.n > 0 &&
		   (pool_connections() == 0 || pool_room_for_backends(procslot_count_duty(DUTY_SERVING) +
															  procslot_count_duty(DUTY_WAITING)) >= 0);
}

static bool
take_from_pool(Arrival *m)
{
	acceptor.also = pool_back_fd();
	if (!child_stop && (acceptor.also_is_ready || pool_returning() > 0) && pool_take_back(m))
		return true;
	*m = (Arrival){ .fd = -1, .socket = -1 };
	return false;
}

/*
 * Nobody came for LOOK_MS. Are there enough without this one? It says first that it leaves, and then counts: of two
 * that do so at once, at least one sees the other, so that they never all go.
 */
static bool
too_many(void)
{
	int expected = procslot_expected_clients(), enough = (int) config.spare_backends;

	procslot_set_duty(DUTY_LEAVING);
	if (procslot_count_duty(DUTY_WAITING) >= (expected > enough ? expected : enough))
		return true;
	procslot_set_duty(DUTY_WAITING);
	return false;
}

/* The first bytes mostly follow at once. Waiting for them spares a binary client the way through the pool. */
static bool
passes_on(int fd)
{
	static struct {
		uint64_t last_ns;
		unsigned clients;
	} stream;
	Status st;

	if (!pool_is_on())
		return false;
	stream.clients = clock_mono_ns() < stream.last_ns + STREAM_GAP_NS ? stream.clients + 1 : 0;
	if (stream.clients % STREAM_CLIENTS == 0)
		net_acceptor_await_bytes(&acceptor, fd, FIRST_BYTES_MS);
	for (int naps = 0; (st = backend_pass_to_pool(fd)) == ST_BUSY && naps < POOL_NAPS && !child_stop; naps++)
		procslot_sleep(procslot_prepare_sleep(), POOL_NAP_US);
	stream.last_ns = st == ST_OK ? clock_mono_ns() : 0;
	return st == ST_OK;
}

/* One look at the queue. False: leave. */
static bool
wait_once(Arrival *m)
{
	bool silent;
	Status st;

	(void) reload_if_asked();
	if (take_from_pool(m))
		return true;
	if (!wanted())
		return false;
	(void) idle_memory_tend();
	st = net_acceptor_next(&acceptor, LOOK_MS, &m->fd, &silent);
	if (st == ST_CLOSED) /* the node stops */
		return false;
	if (st != ST_OK) {
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
		procslot_sleep(procslot_prepare_sleep(), TROUBLE_US);
		return true;
	}
	if (m->fd >= 0 && passes_on(m->fd))
		m->fd = -1;
	if (!silent)
		return true;
	child_end_if_orphaned();
	if (first_auth_waits) /* all clients may be at followers, where they wait for the first user */
		first_auth_found();
	kvstore_release_files();
	return !too_many();
}

bool
next_client(Arrival *m)
{
	m->fd = -1;
	if (!child_stop && !child_retire && !worn_out()) {
		procslot_set_duty(DUTY_WAITING);
		proc_title(BACKEND_SPARE_TITLE);
		while (m->fd < 0 && wait_once(m))
			;
		net_acceptor_leave(&acceptor);
	}
	pool_note_borrowed(m->fd >= 0 && m->kind == ARRIVAL_BORROWER);
	procslot_set_duty(m->fd >= 0 ? DUTY_SERVING : DUTY_LEAVING);
	if (m->fd < 0)
		return false;
	if (backend_few_wait(procslot_count_duty(DUTY_WAITING), (int) config.spare_backends))
		child_report(REPORT_FEW_WAIT);
	proc_title("backend");
	clients++;
	bytes_at_client = counted_bytes();
	return true;
}
