/*
 * pool.h - pool backends, each of which serves many connections.
 *
 * With many clients that each wait for their answer, most time goes to switches between processes. So a connection
 * without state of its own moves to a pool backend while the node is crowded, or while it is idle among many. There
 * the requests of all connections with the same context become one pipeline, which Protocol.handle() runs as any other.
 * A request that needs state, time or a wait sends its connection back to a backend of its own. doc/rules.md has
 * the rules (O1 to O6).
 */
#ifndef BACKEND_POOL_H
#define BACKEND_POOL_H

#include "backend/client.h"

/* ---- what a protocol offers: Protocol.pool */

#define POOL_CONTEXT_BYTES 48
#define POOL_NAME_MAX 256

/* All that a protocol knows of a plain connection. */
typedef struct PoolState {
	uint8_t context[POOL_CONTEXT_BYTES]; /* what answers depend on; equal ones may share a pipeline */
	uint64_t term;                       /* it may have been answered early from this term on (rule Z4) */
	uint16_t name_len;
	uint8_t name[POOL_NAME_MAX];
} PoolState;

/* Each class has pipelines of its own. */
typedef enum PoolClass {
	POOL_LOCAL, /* it touches no key, and never waits */
	POOL_READ,
	POOL_TXN,   /* it runs as a transaction, whose answer is held */
	POOL_WRITE, /* it joins a run of writes */
	POOL_CLASSES,
	POOL_MORE,  /* not all of it has come */
	POOL_LEAVES /* it needs a backend of its own */
} PoolClass;

/* Requests that run together or not at all: mostly one. */
typedef struct PoolUnit {
	PoolClass class;
	uint32_t len;     /* bytes */
	uint32_t answers; /* that it gets */
	int command;      /* of common/proto.h, for the metrics of latency */
	bool alone; /* it waits by itself, so it gets a lane of its own. All units of its class must say so */
	const char *name, *method; /* as Activity.command and Activity.method (backend/activity.h) */
} PoolUnit;

typedef struct PoolKind {
	/* Fill *out, which is all zero. False: the connection has other state, and so it stays where it is. */
	bool (*save)(const Client *c, PoolState *out);
	/* The reverse, for a client of Protocol.begin() or of new_client(). */
	Status (*restore)(Client *c, const PoolState *state);
	/* A further client without a connection, which lives as long as the process. NULL: there is no memory. */
	Client *(*new_client)(void);
	/* The unit at the front of `in`. It changes nothing. */
	PoolUnit (*next_unit)(Slice in, const PoolState *state);
	/* The length of the answer at the front of `out`; 0: not all of it is there. False: it is no answer. */
	bool (*answer_length)(Slice out, size_t *len);
} PoolKind;

/* ---- pool_shared.c */

#define POOL_BACKENDS_MAX 16

/* How many pool backends there may be, by the setting pool_backends. */
int pool_backends_most(void);
/* Postmaster, before fork. Connections that were moving when the node crashed are closed. */
size_t pool_shmem_size(void);
KV_CHECK Status pool_shmem_init(void *mem);
/* Has a connection asked for the pool backend with this number? True once for each request. */
bool pool_take_wish(int number);
/* Connections without a backend of their own, and those of them that wait for one. */
int pool_connections(void);
int pool_returning(void);
/* How many more backends there may be for new clients, if `backends` are running. It may be negative. */
int pool_room_for_backends(int backends);
typedef struct ConnectionLimit {
	int most;
	const char *setting;
} ConnectionLimit;
/* Why does a new client find no backend? */
ConnectionLimit pool_limit_reached(void);
/* The figures of STATS. */
KV_CHECK Status pool_emit(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg);

/* ---- pool_loop.c */
#define POOL_TITLE "pool"
_Noreturn void pool_main(const Protocol *const *protocols, int number);

#endif
