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

/* Why a backend is borrowed. */
typedef enum PoolReason {
	POOL_FOR_REQUEST, /* such a request always needs one */
	POOL_FOR_BUDGET,  /* it took too long, had to sleep, had a large answer, or read from the disk */
	POOL_REASONS
} PoolReason;

/* Of one pool backend, which writes all but `incoming`. Those before `incoming` count only while that process lives. */
typedef struct PoolFigures {
	_Alignas(64) _Atomic int slot; /* + 1; 0: it has not started yet */
	_Atomic uint32_t generation;   /* of that slot */
	_Atomic int room;              /* further connections for which it has descriptors */
	_Atomic int connections;
	_Atomic int open_links; /* those of its connections that are links of other nodes */
	/* When its oldest request began that waits for a further borrowed backend; 0: it has none. */
	_Atomic uint64_t lacks_since_ns;
	_Atomic uint64_t lent_ns; /* when one of its requests last got a borrowed backend */
	_Atomic int incoming; /* a process adds before it passes a socket on, and the pool backend subtracts */
	_Alignas(64) _Atomic uint64_t requests, arrived, refused, sleeps, links, left[POOL_REASONS];
	_Atomic uint64_t reads[READ_WAYS];
} PoolFigures;

/* Of this process; NULL: it is no pool backend. */
extern PoolFigures *my_pool;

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

/* How many more backends could serve somebody, by max_backends. */
int pool_free_backends(void);
/* How many other pool backends lack a borrowed backend for a request that began before this time. */
int pool_others_lacking(uint64_t before_ns);
/* When any request of this node last got a borrowed backend. */
uint64_t pool_last_lent_ns(void);
/* This backend is borrowed, and so counts as no connection; or it is not any more. */
void pool_note_borrowed(bool borrowed);

/* ---- to a pool backend */

/*
 * Give a copy of an unread socket to the pool backend with the fewest connections. BUSY: its queue is full.
 * TOO_MANY_CONNECTIONS: none has a descriptor for it.
 */
KV_CHECK Status pool_give(int fd);
/* Give a copy of a link's unread socket to a pool backend with fewer links than this one. False: this one keeps it. */
bool pool_give_link(int fd);
/* The descriptor that is readable while this pool backend's queue has a socket. */
int pool_queue_fd(void);
/* False: the queue is empty. */
bool pool_take(int *fd);
/* Subtract one from `incoming`, once the connection is counted. */
void pool_count_taken(_Atomic int *queued);

/* ---- from a pool backend to the next spare */

typedef enum ArrivalKind {
	ARRIVAL_CLIENT,   /* an unread socket */
	ARRIVAL_BORROWER, /* a link */
	ARRIVAL_TUNNEL    /* a client whose bytes the pool backend copies */
} ArrivalKind;

typedef struct Arrival {
	ArrivalKind kind;
	int fd;
	/* Only for a tunnel */
	int socket; /* the client's own, which tells its addresses; else -1 */
	Identity who;
	TunnelTls tls;
} Arrival;

/* The caller still has to close its descriptors. BUSY: the queue is full. */
KV_CHECK Status pool_send_back(const Arrival *a);
/* The same with one end of a new pair of sockets as Arrival.fd. *fd is the other end, and does not block. */
KV_CHECK Status pool_call_backend(Arrival *a, int *fd);
/* False: the queue is empty. */
bool pool_take_back(Arrival *out);
void arrival_close(const Arrival *a);

#endif
