/*
 * pool_shared.c - hands sockets between pool backends and the other processes (backend/pool_shared.h).
 *
 * A *pool backend* is a process that serves many connections in an event loop. Other processes accept connections, and
 * pass each socket to the least busy pool backend. The loop must not block, so it *borrows* an idle worker process (a
 * *spare*) for slow requests, by passing a socket the other way. Descriptors travel through *queues*, pairs of Unix
 * sockets that all processes inherit. Counts in shared memory show the load, and what is left of max_connections.
 */
#include "backend/pool_shared.h"

#include <stdlib.h>

#include "common/config.h"
#include "common/elog.h"
#include "common/prng.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/shortcut.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"

#define AUTO_POOL_BACKENDS_MAX 8
/* The index of the queue from the pool to the spare backends. */
#define QUEUE_BACK POOL_BACKENDS_MAX

typedef struct PoolShared {
	/* The approximate number of arrivals in QUEUE_BACK. Each process that adds or takes one updates it. */
	_Alignas(64) _Atomic int returning;
	PoolCounters pool[POOL_BACKENDS_MAX];
	/*
	 * For each process slot, whether its backend is borrowed. That backend writes it, and it counts only while it
	 * serves.
	 */
	_Atomic bool borrowed[];
} PoolShared;

PoolCounters *my_pool;
static PoolShared *pool_shared;
static int queues[QUEUE_BACK + 1][2];

/*
 * Returns how many pool backends a redis_only server needs for its limit on open files. Redis serves nearly as many
 * clients as a process may have open files. A pool backend needs more files for itself, so it may take a second one to
 * match that.
 */
static int
backends_for_files(void)
{
	int files = config.redis_only ? proc_most_fds() : 0, each = files - POOL_OTHER_FDS;
	int64_t clients = config.max_connections < files ? config.max_connections : files;

	return each > 0 ? (int) ((clients + each - 1) / each) : 1;
}

int
pool_backends_most(void)
{
	static int by_cpus;

	if (by_cpus == 0) {
		const char *for_test = getenv("KVD_TEST_POOL_BACKENDS");

		by_cpus = for_test != NULL ? (int) strtol(for_test, NULL, 10) : proc_cpu_count() - 1;
		if (by_cpus < backends_for_files())
			by_cpus = backends_for_files();
		by_cpus = by_cpus < 1 ? 1 : by_cpus > AUTO_POOL_BACKENDS_MAX ? AUTO_POOL_BACKENDS_MAX : by_cpus;
	}
	return config.pool_backends >= 0 ? (int) config.pool_backends : by_cpus;
}

bool
pool_is_on(void)
{
	return pool_shared != NULL && pool_backends_most() > 0 && shortcut_is_on(SHORTCUT_POOL);
}

size_t
pool_shmem_size(int slots)
{
	return sizeof *pool_shared + (size_t) slots * sizeof pool_shared->borrowed[0];
}

Status
pool_shmem_init(void *mem, int slots)
{
	bool again = pool_shared != NULL;

	pool_shared = memset(mem, 0, pool_shmem_size(slots));
	for (int i = 0; i <= QUEUE_BACK; i++) {
		if (again)
			net_close_pair(queues[i]);
		queues[i][0] = queues[i][1] = -1;
		if (i < pool_backends_most() || (i == QUEUE_BACK && pool_backends_most() > 0))
			KV_TRY(net_socket_pair(queues[i]));
	}
	return ST_OK;
}

/* ---- counts */

void
pool_attach(int number, int room)
{
	my_pool = &pool_shared->pool[number];
	atomic_store(&my_pool->connections, 0);
	atomic_store(&my_pool->open_links, 0);
	atomic_store(&my_pool->lacks_since_ns, 0);
	atomic_store(&my_pool->room, room);
	atomic_store(&my_pool->generation, atomic_load(&my_slot->generation));
	atomic_store(&my_pool->slot, my_slot_no + 1);
}

static bool
pool_lives(const PoolCounters *f)
{
	int slot = atomic_load(&f->slot) - 1;

	return slot >= 0 && atomic_load(&procslot_get(slot)->generation) == atomic_load(&f->generation) &&
		   atomic_load(&procslot_get(slot)->state) == PROC_LIVE;
}

int
pool_my_number(void)
{
	return (int) (my_pool - pool_shared->pool);
}

void
pool_wake(int number)
{
	const PoolCounters *f = &pool_shared->pool[number];

	if (pool_lives(f))
		procslot_wake(atomic_load(&f->slot) - 1);
}

bool
pool_is_needed(int number)
{
	const PoolCounters *f = &pool_shared->pool[number];

	return pool_is_on() && !pool_lives(f) && (number == 0 || atomic_load(&f->incoming) > 0);
}

int
pool_returning(void)
{
	int fd = pool_back_fd(), n;
	bool any = false;

	if (fd >= 0)
		child_poll(&fd, &any, 1, 0);
	n = any ? atomic_load(&pool_shared->returning) : 0;
	return n > 0 ? n : any;
}

static int
connections_of(const PoolCounters *f)
{
	int incoming = atomic_load(&f->incoming);

	return incoming + (pool_lives(f) ? atomic_load(&f->connections) : 0);
}

static int
links_of(const PoolCounters *f)
{
	return pool_lives(f) ? atomic_load(&f->open_links) : 0;
}

int
pool_connections(void)
{
	int n = 0;

	for (int i = 0; pool_shared != NULL && i < pool_backends_most(); i++)
		n += connections_of(&pool_shared->pool[i]);
	return n;
}

void
pool_set_borrowed(bool borrowed)
{
	if (pool_shared != NULL && atomic_load(&pool_shared->borrowed[my_slot_no]) != borrowed)
		atomic_store(&pool_shared->borrowed[my_slot_no], borrowed);
}

int
pool_borrowed(void)
{
	int n = 0;

	for (int i = 0, high = pool_shared != NULL ? procslot_high_water() : 0; i < high; i++)
		n += atomic_load_explicit(&pool_shared->borrowed[i], memory_order_relaxed) &&
			 procslot_duty(i) == DUTY_SERVING;
	return n;
}

int
pool_free_backends(void)
{
	return (int) config.max_backends - procslot_count_duty(DUTY_SERVING);
}

int
pool_others_lacking(uint64_t before_ns)
{
	int n = 0;

	for (int i = 0; i < pool_backends_most(); i++) {
		const PoolCounters *f = &pool_shared->pool[i];
		uint64_t since_ns = atomic_load(&f->lacks_since_ns);

		n += f != my_pool && since_ns != 0 && since_ns < before_ns && pool_lives(f);
	}
	return n;
}

uint64_t
pool_last_lent_ns(void)
{
	uint64_t last_ns = 0;

	for (int i = 0; i < pool_backends_most(); i++) {
		uint64_t lent_ns = atomic_load(&pool_shared->pool[i].lent_ns);

		last_ns = lent_ns > last_ns ? lent_ns : last_ns;
	}
	return last_ns;
}

int
pool_room_for_connections(int backends)
{
	return (int) config.max_connections - pool_connections() + pool_borrowed() - backends;
}

int
pool_room_for_backends(int backends)
{
	int by_connections = pool_room_for_connections(backends),
		by_processes = (int) config.max_backends - backends;

	return by_connections < by_processes ? by_connections : by_processes;
}

ConnectionLimit
pool_limit_reached(void)
{
	if (pool_room_for_connections(0) <= config.max_backends)
		return (ConnectionLimit){ (int) config.max_connections, "max_connections" };
	return (ConnectionLimit){ (int) config.max_backends, "max_backends" };
}

static uint64_t
sum_over_pool(size_t offset)
{
	uint64_t total = 0;

	for (int i = 0; pool_shared != NULL && i < pool_backends_most(); i++)
		total += atomic_load((_Atomic uint64_t *) (void *) ((uint8_t *) &pool_shared->pool[i] + offset));
	return total;
}

Status
pool_emit(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg)
{
	static const struct {
		const char *name;
		size_t offset;
	} sums[] = { { "pool.requests", offsetof(PoolCounters, requests) },
				 { "pool.arrived", offsetof(PoolCounters, arrived) },
				 { "pool.refused", offsetof(PoolCounters, refused) },
				 { "pool.sleeps", offsetof(PoolCounters, sleeps) },
				 { "pool.links", offsetof(PoolCounters, links) },
				 { "pool.left.request", offsetof(PoolCounters, left[POOL_FOR_REQUEST]) },
				 { "pool.left.budget", offsetof(PoolCounters, left[POOL_FOR_BUDGET]) },
#define SUM_OF_READS(way, counter) { counter, offsetof(PoolCounters, reads[way]) },
				 READ_WAY_LIST(SUM_OF_READS) };
	uint64_t backends = 0, links_most = 0;

	for (int i = 0; pool_shared != NULL && i < pool_backends_most(); i++) {
		uint64_t links = (uint64_t) links_of(&pool_shared->pool[i]);

		backends += pool_lives(&pool_shared->pool[i]);
		links_most = links > links_most ? links : links_most;
	}
	KV_TRY(emit(arg, "pool.backends", backends));
	KV_TRY(emit(arg, "pool.connections", (uint64_t) pool_connections()));
	KV_TRY(emit(arg, "pool.borrowed", (uint64_t) pool_borrowed()));
	KV_TRY(emit(arg, "pool.links_most", links_most));
	for (size_t i = 0; i < sizeof sums / sizeof *sums; i++)
		KV_TRY(emit(arg, sums[i].name, sum_over_pool(sums[i].offset)));
	/* This metric's name is released, so it stays, although no backend is borrowed for this reason. */
	return emit(arg, "pool.left.speed", 0);
}

/* ---- queues */

static Status
send_arrival(int queue, const Arrival *a)
{
	size_t len = a->kind == ARRIVAL_TUNNEL ? sizeof *a : sizeof a->kind;

	if (net_pass(queues[queue][1], (const int[]){ a->fd, a->socket }, a, len))
		return ST_OK;
	return status_fail(ST_BUSY, "too many connections are moving between processes");
}

void
arrival_close(const Arrival *a)
{
	if (a->fd >= 0)
		net_close(a->fd);
	if (a->socket >= 0)
		net_close(a->socket);
}

static bool
receive_arrival(int fd, Arrival *out)
{
	int fds[NET_PASS_FDS];

	while (net_take(fd, fds, out, sizeof *out) > 0) {
		out->fd = fds[0];
		out->socket = fds[1];
		if (out->fd >= 0 && (out->kind != ARRIVAL_TUNNEL || out->socket >= 0))
			return true;
		elog(LOG_LEVEL_WARNING, "a connection was closed, because this process has no free descriptor: raise "
								"the limit (ulimit -n)");
		arrival_close(out);
	}
	return false;
}

/*
 * Returns the number of the pool backend with the lowest load, or -1 if none has a descriptor left. Among equal loads,
 * one that runs already is preferred. Then chance decides, because clients open connections in patterns, such as busy
 * and idle ones alternately.
 */
static int
least_busy(int (*load_of)(const PoolCounters *f))
{
	int best = -1, fewest = INT32_MAX;
	uint64_t ties = 0;
	Prng chance;

	prng_seed(&chance, clock_mono_ns());
	for (int i = 0; i < pool_backends_most(); i++) {
		const PoolCounters *f = &pool_shared->pool[i];
		bool lives = pool_lives(f);
		/*
		 * A pool backend that does not run yet counts as slightly busier, except the first one, which is always
		 * started.
		 */
		int n = 2 * load_of(f) + (!lives && i != 0);

		if (n > fewest || (lives && atomic_load(&f->incoming) >= atomic_load(&f->room)))
			continue;
		ties = n < fewest ? 1 : ties + 1;
		fewest = n;
		if (prng_below(&chance, ties) == 0)
			best = i;
	}
	return best;
}

static Status
give_to(int number, int fd)
{
	PoolCounters *f = &pool_shared->pool[number];

	atomic_fetch_add(&f->incoming, 1);
	if (send_arrival(number, &(Arrival){ .fd = fd, .socket = -1 }) != ST_OK) {
		pool_count_taken(&f->incoming);
		return ST_BUSY;
	}
	if (my_slot != NULL && !pool_lives(f))
		child_report(REPORT_POOL_WISHED);
	return ST_OK;
}

Status
pool_give(int fd)
{
	int number = least_busy(connections_of);

	if (number < 0)
		return status_fail(ST_TOO_MANY_CONNECTIONS, "the pool has no free descriptor");
	KV_TRY(give_to(number, fd));
	procslot_count_client();
	return ST_OK;
}

/* The receiver checks again, so links that arrive together are spread, too. */
bool
pool_give_link(int fd)
{
	int number = least_busy(links_of);

	return number >= 0 && links_of(&pool_shared->pool[number]) < links_of(my_pool) &&
		   give_to(number, fd) == ST_OK;
}

void
pool_count_taken(_Atomic int *queued)
{
	int n = atomic_load(queued);

	while (n > 0 && !atomic_compare_exchange_weak(queued, &n, n - 1))
		continue;
}

int
pool_queue_fd(void)
{
	return queues[pool_my_number()][0];
}

bool
pool_take(int *fd)
{
	Arrival a;

	if (!receive_arrival(pool_queue_fd(), &a))
		return false;
	*fd = a.fd;
	return true;
}

int
pool_back_fd(void)
{
	return pool_shared != NULL ? queues[QUEUE_BACK][0] : -1;
}

Status
pool_send_back(const Arrival *a)
{
	int returning = atomic_fetch_add(&pool_shared->returning, 1) + 1;
	Status st = send_arrival(QUEUE_BACK, a);

	if (st != ST_OK)
		pool_count_taken(&pool_shared->returning);
	else if (my_slot != NULL && procslot_count_duty(DUTY_WAITING) < returning)
		child_report(REPORT_FEW_WAIT);
	return st;
}

Status
pool_call_backend(Arrival *a, int *fd)
{
	int pair[2];
	Status st;

	KV_TRY(tunnel_sockets(pair));
	a->fd = pair[1];
	st = pool_send_back(a);
	net_close(pair[1]);
	if (st == ST_OK)
		*fd = pair[0];
	else
		net_close(pair[0]);
	return st;
}

bool
pool_take_back(Arrival *out)
{
	if (pool_back_fd() < 0 || !receive_arrival(pool_back_fd(), out))
		return false;
	pool_count_taken(&pool_shared->returning);
	return true;
}
