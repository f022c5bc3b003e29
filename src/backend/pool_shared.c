/*
 * pool_shared.c - the counts of the pool, and its queues: pairs of local sockets that all processes inherit.
 *
 * A message has the connection's socket, its record and its bytes. Many bytes go in a file that has no name.
 */
#include "backend/pool_shared.h"

#include <stdio.h>

#include "backend/seat.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/sha256.h"
#include "ipc/procslot.h"
#include "port/fs.h"
#include "port/net.h"
#include "port/proc.h"

/* From so many backends on, idle connections move to the pool. */
#define MANY_BACKENDS 64
#define AUTO_POOL_BACKENDS_MAX 8
#define INLINE_BYTES 32768

typedef struct Message {
	PoolRecord record;
	size_t in_len, out_len;
	uint8_t bytes[INLINE_BYTES];
} Message;

PoolShared *pool_shared;
static int queues[POOL_QUEUE_BACK + 1][2];

int
pool_backends_most(void)
{
	static int by_cpus;

	if (by_cpus == 0) {
		by_cpus = (proc_cpu_count() + 1) / 3;
		by_cpus = by_cpus < 1 ? 1 : by_cpus > AUTO_POOL_BACKENDS_MAX ? AUTO_POOL_BACKENDS_MAX : by_cpus;
	}
	return config.pool_backends >= 0 ? (int) config.pool_backends : by_cpus;
}

size_t
pool_shmem_size(void)
{
	return sizeof *pool_shared;
}

Status
pool_shmem_init(void *mem)
{
	bool again = pool_shared != NULL;

	pool_shared = memset(mem, 0, sizeof *pool_shared);
	for (int i = 0; i <= POOL_QUEUE_BACK; i++) {
		if (again)
			net_close_pair(queues[i]);
		queues[i][0] = queues[i][1] = -1;
		if (i < pool_backends_most() || (i == POOL_QUEUE_BACK && pool_backends_most() > 0))
			KV_TRY(net_socket_pair(queues[i]));
	}
	return ST_OK;
}

/* ---- counts */

bool
pool_lives(const PoolFigures *f)
{
	int slot = atomic_load(&f->slot) - 1;

	return slot >= 0 && atomic_load(&procslot_get(slot)->generation) == atomic_load(&f->generation) &&
		   atomic_load(&procslot_get(slot)->state) == PROC_LIVE;
}

bool
pool_take_wish(int number)
{
	PoolFigures *f = &pool_shared->pool[number];

	return atomic_exchange(&f->wished, false) || atomic_load(&f->incoming) > 0;
}

bool
pool_backends_are_many(void)
{
	int serving = atomic_load_explicit(&pool_shared->serving, memory_order_relaxed);

	return serving >= MANY_BACKENDS ||
		   (config.max_backends < config.max_connections && serving >= config.max_backends / 2);
}

bool
pool_backends_are_scarce(void)
{
	return config.max_backends < config.max_connections &&
		   atomic_load(&pool_shared->serving) >= config.max_backends - config.max_backends / 4;
}

int
pool_returning(void)
{
	int n = 0;

	for (int i = 0; pool_shared != NULL && i < pool_backends_most(); i++)
		n += pool_lives(&pool_shared->pool[i]) ? atomic_load(&pool_shared->pool[i].returning) : 0;
	return n;
}

int
pool_connections(void)
{
	int n = pool_returning();

	for (int i = 0; pool_shared != NULL && i < pool_backends_most(); i++) {
		const PoolFigures *f = &pool_shared->pool[i];

		n += atomic_load(&f->incoming);
		n += pool_lives(f) ? atomic_load(&f->connections) : 0;
	}
	return n;
}

int
pool_room_for_backends(int backends)
{
	int64_t by_connections = config.max_connections - pool_connections();

	return (int) (by_connections < config.max_backends ? by_connections : config.max_backends) - backends;
}

ConnectionLimit
pool_limit_reached(void)
{
	if (config.max_connections - pool_connections() <= config.max_backends)
		return (ConnectionLimit){ (int) config.max_connections, "max_connections" };
	return (ConnectionLimit){ (int) config.max_backends, "max_backends" };
}

static uint64_t
sum(size_t offset)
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
	} sums[] = {
		{ "pool.requests", offsetof(PoolFigures, requests) },
		{ "pool.arrived", offsetof(PoolFigures, arrived) },
		{ "pool.left.request", offsetof(PoolFigures, left[POOL_FOR_REQUEST]) },
		{ "pool.left.budget", offsetof(PoolFigures, left[POOL_FOR_BUDGET]) },
		{ "pool.left.speed", offsetof(PoolFigures, left[POOL_FOR_SPEED]) },
		{ "pool.refused", offsetof(PoolFigures, refused) },
	};
	uint64_t backends = 0;

	for (int i = 0; pool_shared != NULL && i < pool_backends_most(); i++)
		backends += pool_lives(&pool_shared->pool[i]);
	KV_TRY(emit(arg, "pool.backends", backends));
	KV_TRY(emit(arg, "pool.connections", (uint64_t) pool_connections()));
	for (size_t i = 0; i < sizeof sums / sizeof *sums; i++)
		KV_TRY(emit(arg, sums[i].name, sum(sums[i].offset)));
	return ST_OK;
}

/* ---- queues */

int
pool_queue_fd(int queue)
{
	return pool_shared != NULL ? queues[queue][0] : -1;
}

static Status
spill_bytes(const PoolMove *m, int *fd)
{
	char path[FS_PATH_MAX];

	snprintf(path, sizeof path, "pool.%d.tmp", my_slot_no);
	KV_TRY(fs_open(path, FS_CREATE, fd));
	KV_TRY(fs_unlink(path));
	KV_TRY(fs_pwrite(*fd, m->in.data, m->in.len, 0));
	return fs_pwrite(*fd, m->out.data, m->out.len, m->in.len);
}

Status
pool_queue_put(int queue, const PoolMove *m)
{
	static Message message;
	size_t bytes = m->in.len + m->out.len, len = offsetof(Message, bytes);
	int fds[NET_PASS_FDS] = { m->fd, -1 };
	Status st = ST_OK;

	message.record = m->record;
	message.in_len = m->in.len;
	message.out_len = m->out.len;
	if (bytes > INLINE_BYTES) {
		st = spill_bytes(m, &fds[1]);
	} else {
		if (m->in.len > 0)
			memcpy(message.bytes, m->in.data, m->in.len);
		if (m->out.len > 0)
			memcpy(message.bytes + m->in.len, m->out.data, m->out.len);
		len += bytes;
	}
	seat_let_go(m->record.seat);
	if (st == ST_OK && !net_pass(queues[queue][1], fds, &message, len))
		st = status_fail(ST_BUSY, "too many connections are moving between processes");
	if (st != ST_OK)
		(void) seat_hold(m->record.seat, m->record.client);
	if (fds[1] >= 0)
		net_close(fds[1]);
	secret_wipe(message.bytes, len - offsetof(Message, bytes)); /* a request may have a password */
	return st;
}

/* `len` of the message's bytes, from `at` on. */
static Status
take_bytes(const Message *message, int file, size_t at, size_t len, Buf *out)
{
	if (len == 0)
		return ST_OK;
	if (message->in_len + message->out_len <= INLINE_BYTES)
		return buf_append(out, message->bytes + at, len);
	KV_TRY(buf_reserve(out, len));
	KV_TRY(fs_pread(file, out->data, len, at, &out->len));
	return out->len == len ? ST_OK : status_fail(ST_IO_ERROR, "the file with its bytes is too short");
}

static Status
unpack(const Message *message, const int fds[NET_PASS_FDS], PoolMove *out)
{
	*out = (PoolMove){ .fd = fds[0], .record = message->record };
	if (fds[0] < 0)
		return status_fail(ST_BUSY, "this process has no free descriptor: raise the limit (ulimit -n)");
	KV_TRY(take_bytes(message, fds[1], 0, message->in_len, &out->in));
	return take_bytes(message, fds[1], message->in_len, message->out_len, &out->out);
}

bool
pool_queue_take(int queue, PoolMove *out)
{
	static Message message;
	int fds[NET_PASS_FDS];
	size_t len;

	while ((len = net_take(queues[queue][0], fds, &message, sizeof message)) > 0) {
		bool held = seat_hold(message.record.seat, message.record.client);
		Status st = unpack(&message, fds, out);

		secret_wipe(message.bytes, len - offsetof(Message, bytes));
		if (fds[1] >= 0)
			net_close(fds[1]);
		if (st == ST_OK && held)
			return true;
		elog(LOG_LEVEL_WARNING, "a connection was closed while it moved between processes: %s",
			 held ? status_detail() : "the move took more than a minute");
		if (held)
			seat_free(message.record.seat);
		if (fds[0] >= 0) {
			net_shutdown(fds[0]);
			net_close(fds[0]);
		}
		buf_free(&out->in);
		buf_free(&out->out);
	}
	return false;
}
