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
#include "backend/permissions.h"
#include "backend_internal.h"
#include "backend/pool_shared.h"

#define FIRST_BYTES_MS 20
/* Clients for the pool that follow each other within this time count as a stream of connections. */
#define STREAM_GAP_NS UINT64_C(1000000)
/* In such a stream, the spare waits for the first bytes of only one client in this many. */
#define STREAM_CLIENTS 16
/* While the pool's queue is full, the spare sleeps this long between tries. */
#define POOL_NAP_US 5000
/* After this many tries, the spare serves the client itself. */
#define POOL_NAPS 2000
/* A spare checks its queues and its postmaster at least this often (rule P2). */
#define LOOK_MS 1000
/* The pause after a failed accept, in which other processes may free descriptors. */
#define TROUBLE_US 100000
/* A process exits after this many clients, so that whatever grows slowly starts again. */
#define CLIENTS_MAX 10000
/* A process also exits when its private memory exceeds this many bytes. */
#define PRIVATE_MAX 8388608
/* The private memory is measured after a client that has sent and received more than this. */
#define LARGE_BYTES 1048576
/* The private memory is also measured once in this many clients. */
#define LOOK_CLIENTS 64

static CLIENT_STATE NetAcceptor acceptor = { .waiter = -1, .also = -1 };
/* The number of clients that this process has waited for. */
static CLIENT_STATE int clients;
/* The value of counted_bytes() when the last client arrived. */
static CLIENT_STATE uint64_t bytes_at_client;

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
	/* The postmaster logs what is wrong with a new secret or new certificates. The old ones then stay in force. */
	(void) !secret_load();
	permissions_reload();
	slow_review_limit();
	/* Load the certificate now. Later, only one file of a new pair may be there. */
	(void) !tls_own_load();
	return true;
}

/* Returns true if this process has served enough clients, or has grown large enough, for a new one to replace it. */
static bool
worn_out(void)
{
	bool look = clients % LOOK_CLIENTS == LOOK_CLIENTS - 1 || counted_bytes() - bytes_at_client > LARGE_BYTES;

	return clients >= CLIENTS_MAX || (look && proc_private_bytes(0) > PRIVATE_MAX);
}

static bool
spare_is_wanted(void)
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
 * Called when no client has come for LOOK_MS. Returns true if there are enough spares without this one. The process
 * first says that it leaves, and then counts. So of two that do this at once, at least one sees the other, and they
 * never all leave.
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

/*
 * Passes a new socket to the pool if it belongs there, and then returns true. The first bytes usually follow at once,
 * and waiting for them saves a binary client the detour through the pool.
 */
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

/* Waits once for a client, and sets m->fd if one has come. Returns false if this process should exit. */
static bool
wait_once(Arrival *m)
{
	bool silent;
	Status st;

	(void) reload_if_asked();
	if (take_from_pool(m))
		return true;
	if (!spare_is_wanted())
		return false;
	(void) idle_memory_tend();
	st = net_acceptor_next(&acceptor, LOOK_MS, &m->fd, &silent);
	/* CLOSED means that the node stops. */
	if (st == ST_CLOSED)
		return false;
	if (st != ST_OK) {
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
		procslot_sleep(procslot_prepare_sleep(), TROUBLE_US);
		return true;
	}
	if (m->fd >= 0 && passes_on(m->fd))
		m->fd = -1;
	if (m->fd < 0)
		kvstore_release_files();
	if (!silent)
		return true;
	child_end_if_orphaned();
	/* All clients may be at followers, where they wait for the first user. */
	if (first_auth_waits)
		first_auth_found();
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
	pool_set_borrowed(m->fd >= 0 && m->kind == ARRIVAL_BORROWER);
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
