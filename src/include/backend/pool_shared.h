/*
 * pool_shared.h - how pool backends and the other processes hand connections and work to each other.
 *
 * A pool backend serves many connections in an event loop. Other processes accept those connections, and ordinary
 * backends are *borrowed* to run its slow requests. So sockets travel between processes, through the queues declared
 * here. Counts in shared memory tell which pool backend has the fewest connections, and how many backends are free.
 */
#ifndef BACKEND_POOL_SHARED_H
#define BACKEND_POOL_SHARED_H

#include <stdatomic.h>

#include "backend/follower_state.h"
#include "backend/identity.h"
#include "backend/pool.h"
#include "port/tunnel.h"

/* Descriptors that a pool backend keeps for tables, links, the queues and other files. */
#define POOL_OTHER_FDS 384

/* The reason why a pooled client's request runs in a borrowed backend. */
typedef enum PoolReason {
	/* This kind of request always needs a borrowed backend. */
	POOL_FOR_REQUEST,
	/* The request took too long, had to sleep, had a large answer, or read from the disk. */
	POOL_FOR_BUDGET,
	POOL_REASONS
} PoolReason;

/*
 * The shared counts of one pool backend, which writes all of them but `incoming`. The fields before `incoming` are
 * valid only while that process lives.
 */
typedef struct PoolCounters {
	/* The pool backend's process slot number + 1, or 0 before its start. */
	_Alignas(64) _Atomic int slot;
	/* The generation of the pool backend's process slot. */
	_Atomic uint32_t generation;
	/* The number of further connections for which the pool backend has file descriptors. */
	_Atomic int room;
	_Atomic int connections;
	/* How many of the pool backend's connections are links from other nodes. */
	_Atomic int open_links;
	/* When its oldest request began that waits for a further borrowed backend, or 0 if no request waits. */
	_Atomic uint64_t lacks_since_ns;
	/* When a request of this pool backend last got a borrowed backend. */
	_Atomic uint64_t lent_ns;
	/*
	 * The number of sockets on their way to it. Any process adds before it passes one, and the pool backend subtracts.
	 */
	_Atomic int incoming;
	_Alignas(64) _Atomic uint64_t requests, arrived, refused, sleeps, links, left[POOL_REASONS];
	_Atomic uint64_t reads[READ_WAYS];
} PoolCounters;

/* The counts of this process, or NULL if it is no pool backend. */
extern PoolCounters *my_pool;

/* This process becomes the pool backend with this number. */
void pool_attach(int number, int room);
int pool_my_number(void);
void pool_wake(int number);

static inline void
pool_count(_Atomic uint64_t *counter, uint64_t n)
{
	atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + n,
						  memory_order_relaxed);
}

/* Returns how many more backends max_backends allows to serve clients. */
int pool_free_backends(void);
/* Returns how many other pool backends lack a borrowed backend for a request that began before this time. */
int pool_others_lacking(uint64_t before_ns);
/* Returns when any request of this node last got a borrowed backend. */
uint64_t pool_last_lent_ns(void);
/* Records whether this backend is borrowed. A borrowed backend does not count as a connection. */
void pool_set_borrowed(bool borrowed);

/* ---- to a pool backend */

/*
 * Gives a copy of an unread socket to the pool backend with the fewest connections. Returns BUSY if its queue is full,
 * and TOO_MANY_CONNECTIONS if no pool backend has a free descriptor.
 */
KV_CHECK Status pool_give(int fd);
/*
 * Gives a copy of a link's unread socket to a pool backend with fewer links. Returns false if this one has to keep it.
 */
bool pool_give_link(int fd);
/* The descriptor that is readable while this pool backend's queue has a socket. */
int pool_queue_fd(void);
/* Takes the next socket from this pool backend's queue. Returns false if the queue is empty. */
bool pool_take(int *fd);
/* Subtracts one from a count of queued sockets, such as `incoming`, but never goes below 0. */
void pool_count_taken(_Atomic int *queued);

/* ---- from a pool backend to the next spare */

typedef enum ArrivalKind {
	/* The descriptor is a client's socket, from which nothing has been read. */
	ARRIVAL_CLIENT,
	/* The descriptor is a link from a pool backend that borrows the receiver. */
	ARRIVAL_BORROWER,
	/* The descriptor is a tunnel to a client whose bytes the pool backend copies. */
	ARRIVAL_TUNNEL
} ArrivalKind;

typedef struct Arrival {
	ArrivalKind kind;
	int fd;
	/* The remaining fields are only for ARRIVAL_TUNNEL. */
	/* The client's own socket, which tells its addresses, or -1 without a tunnel. */
	int socket;
	Identity who;
	TunnelTls tls;
} Arrival;

/*
 * Queues an arrival for the next spare backend. The caller still has to close its own descriptors. Returns BUSY if the
 * queue is full.
 */
KV_CHECK Status pool_send_back(const Arrival *a);
/* Like pool_send_back(), with one end of a new socket pair as Arrival.fd. *fd is the other end, and does not block. */
KV_CHECK Status pool_call_backend(Arrival *a, int *fd);
/* Takes the next arrival for a spare backend. Returns false if the queue is empty. */
bool pool_take_back(Arrival *out);
void arrival_close(const Arrival *a);

#endif
