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

/*
 * A request that leaves on a link carries the state of its connection that answers depend on. The linked client at the
 * other end gets that state, runs the requests through Protocol.handle(), and sends its own state back. The identity and
 * Client.told_version travel by themselves. Nodes send these bytes, so fields can only be added at the end.
 */
typedef struct PoolKind {
	Status (*put_context)(const Client *c, Buf *out);
	/* `c` is linked. Whatever its earlier requests have left with it ends. from_node: as Router.from_node. */
	Status (*take_context)(Client *c, Slice context, bool from_node);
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
