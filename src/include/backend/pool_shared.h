/*
 * pool_shared.h - what pool backends and the other backends share: counts, and the way on which connections move.
 */
#ifndef BACKEND_POOL_SHARED_H
#define BACKEND_POOL_SHARED_H

#include <stdatomic.h>

#include "backend/identity.h"
#include "backend/pool.h"

/* Why connections go back to backends of their own. */
typedef enum PoolReason {
	POOL_FOR_REQUEST, /* the request needs one */
	POOL_FOR_BUDGET,  /* it took too long, had to wait, had a large answer, or read from the disk */
	POOL_FOR_SPEED,   /* the crowd has gone */
	POOL_REASONS
} PoolReason;

/* Of one pool backend, which writes all but `wished` and `incoming`. It counts only while that process lives. */
typedef struct PoolFigures {
	_Alignas(64) _Atomic int slot; /* + 1; 0: it has not started yet */
	_Atomic uint32_t generation;   /* of that slot */
	_Atomic int capacity;          /* connections for which it has descriptors; 0: it takes no more */
	_Atomic int connections;
	_Atomic int returning;          /* they have left it, and no backend has taken them yet */
	_Atomic uint64_t busy_until_ns; /* until then it has enough active connections to be worth joining */
	_Atomic int incoming;           /* a backend adds before it passes a connection on; the pool subtracts */
	_Atomic bool wished;            /* any backend sets it, the postmaster clears it */
	_Alignas(64) _Atomic uint64_t requests, arrived, refused,
		left[POOL_REASONS]; /* its successor counts on */
} PoolFigures;

typedef struct PoolShared {
	_Alignas(64) _Atomic int serving; /* backends with a client; whoever changes that counts them anew */
	PoolFigures pool[POOL_BACKENDS_MAX];
} PoolShared;

extern PoolShared *pool_shared;

bool pool_lives(const PoolFigures *f);
/* Do so many backends have a client that idle connections should give theirs up? Are few processes left? */
bool pool_backends_are_many(void);
bool pool_backends_are_scarce(void);

/* All that moves with a connection, besides its socket and its bytes. */
typedef struct PoolRecord {
	int seat;
	uint64_t client;             /* client_number() */
	const Protocol *protocol;    /* all processes are forks of one */
	bool known, own_port, guest; /* as in Client */
	int strikes;                 /* how often in a row it had to leave the pool soon */
	uint64_t away_until_ns;      /* it does not move to the pool before then */
	uint64_t heard_ns;           /* when it last sent something */
	uint64_t told_version;       /* as in Client */
	Identity who;
} PoolRecord;

typedef struct PoolMove {
	int fd;
	PoolRecord record;
	Buf in, out; /* requests that are not handled; answers that are not sent */
} PoolMove;

/* Each pool backend has a queue of connections. One more queue is for all spares. */
#define POOL_QUEUE_BACK POOL_BACKENDS_MAX
/* The descriptor that is readable while the queue has a connection. */
int pool_queue_fd(int queue);
/* The caller still has to close m->fd. BUSY: the queue is full. After a failure the caller holds the seat as before. */
KV_CHECK Status pool_queue_put(int queue, const PoolMove *m);
/* The caller gets the seat, the descriptor and the buffers. False: the queue is empty. */
bool pool_queue_take(int queue, PoolMove *out);

#endif
