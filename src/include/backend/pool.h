/*
 * pool.h - pool backends, each of which serves many connections.
 *
 * A process for each connection would cost too much memory, so a *pool backend* is a process with an event loop. It
 * must not block. So it sends slow requests to a worker process, and others to the node that has to run them, on a
 * shared connection (a *link*). A *linked* client stands in for the real one at the other end.
 *
 * Ordinary Redis and HTTP connections stay in one pool backend for their whole life. Those of the binary protocol and
 * of etcd's API still get a process each. src/backend/serve/README.md has the details.
 */
#ifndef BACKEND_POOL_H
#define BACKEND_POOL_H

#include "backend/client.h"

/* ---- what a protocol offers: Protocol.pool */

/* What may still come of a pipeline that has written. A close before its end makes a library repeat it (rule O13). */
typedef struct PipelineRest {
	/* Further requests of the pipeline have arrived, or may arrive. */
	bool is_due;
	/* The pipeline has arrived whole once the client has been silent for this long. */
	uint64_t pause_ns;
} PipelineRest;

/*
 * A request that leaves on a link carries the state of its connection that answers depend on. The linked client at the
 * other end gets that state, runs the requests through Protocol.handle(), and sends its own state back. The identity
 * and Client.own.told_version travel by themselves. Nodes send these bytes, so fields can only be added at the end.
 */
typedef struct PoolKind {
	Status (*put_context)(const Client *c, Buf *out);
	/*
	 * Gives the linked client `c` the connection state in `context`, and ends whatever earlier requests have left with
	 * it. from_node is as in Router.from_node.
	 */
	Status (*take_context)(Client *c, Slice context, bool from_node);
	/*
	 * Returns true if a connection with these first bytes needs a backend of its own, so that the pool could serve it
	 * only through a tunnel. NULL if that never happens.
	 */
	bool (*keeps_backend)(Slice came);
	/*
	 * Replaces Protocol.handle() for a frame that recalls a try (backend/outcome_log.h). Appends the answers of the
	 * requests that the try has done, and ends the input after them. Returns NOT_LEADER if another node has to be
	 * asked, and PARKED while a borrowed backend searches the log.
	 */
	Status (*recall)(Client *c);
	/*
	 * Returns true if a write that may take effect has no answer yet. The connection is then answered before it is
	 * closed. May be NULL.
	 */
	bool (*owes_outcome)(const Client *c);
	/*
	 * Completes Client.out before the connection is closed, so that the client repeats no write (rule O13). Any backend
	 * calls this, also while the client is parked, or in the middle of a request after child_quit. May be NULL.
	 */
	void (*put_last_answers)(Client *c);
	/* Changes Client.out just before it is sent, so that the client repeats no write (rule O13). May be NULL. */
	Status (*amend_answers)(Client *c);
	/* Call this between two batches, or after put_last_answers(). May be NULL. */
	PipelineRest (*rest_of_pipeline)(Client *c);
	/*
	 * Returns true if a write that has arrived whole is not finished. The requests up to it then run although the
	 * client has closed (rule P7). May be NULL.
	 */
	bool (*has_write_left)(const Client *c);
	/* Returns true if the client repeats no request after a timeout, so its close gives nothing up. May be NULL. */
	bool (*closes_when_done)(const Client *c);
	/* Returns true if closes_when_done() is going to hold for a connection with these first bytes. May be NULL. */
	bool (*will_close_when_done)(Slice came);
} PoolKind;

/* ---- pool_shared.c */

#define POOL_BACKENDS_MAX 16

/* Returns how many pool backends there may be, by the setting pool_backends. */
int pool_backends_most(void);
bool pool_is_on(void);
/*
 * Returns the size of the pool's shared memory. The postmaster calls these before it forks. Connections that were
 * moving between processes when the node crashed are closed.
 */
size_t pool_shmem_size(int slots);
KV_CHECK Status pool_shmem_init(void *mem, int slots);
/* Must the pool backend with this number be started? The first always runs, and the others once they have a client. */
bool pool_is_needed(int number);

/* Returns the number of connections that pool backends serve, or that are on their way to one. */
int pool_connections(void);
/* Returns the number of backends that are borrowed by a pool backend. They do not count as connections. */
int pool_borrowed(void);
/*
 * pool_returning() returns how many connections and links wait for a spare backend. pool_back_fd() returns a descriptor
 * that is readable while there are any, or -1 if there is no pool.
 */
int pool_returning(void);
int pool_back_fd(void);
/* Returns how many more connections there may be, if `backends` are running. */
int pool_room_for_connections(int backends);
/*
 * Returns how many more backends there may be for new clients, if `backends` are running. The result may be negative.
 */
int pool_room_for_backends(int backends);
typedef struct ConnectionLimit {
	int most;
	const char *setting;
} ConnectionLimit;
/* Returns the limit for which a new client finds no backend: max_connections or max_backends. */
ConnectionLimit pool_limit_reached(void);
/* Calls `emit` for each of the pool's metrics in STATS. */
KV_CHECK Status pool_emit(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg);

/* ---- pool_loop.c */
#define POOL_TITLE "pool"
_Noreturn void pool_main(int number);

#endif
