/*
 * nodestate.h - what the whole node knows of itself: one struct in shared memory.
 *
 * A stale read is harmless everywhere: the fields are for STATS, for messages and for waits that look again.
 * What decides about data is the gate (storage/wal.h), never this.
 */
#ifndef IPC_NODESTATE_H
#define IPC_NODESTATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/status.h"

typedef enum NodePhase { NODE_STARTING, NODE_RUNNING, NODE_STOPPING } NodePhase;
typedef enum NodeRole { NODE_FOLLOWER, NODE_CANDIDATE, NODE_LEADER } NodeRole;

#define NODESTATE_TLS_REFUSALS 8
#define NODESTATE_HEARD 256

typedef struct NodeState {
	/* written by the postmaster, before it forks the first child of this run */
	uint64_t started_ms;             /* wall clock of the server's start, kept over restarts of the node */
	uint32_t restarts;               /* times the node was restarted after a crash since then */
	uint32_t port;                   /* the real one when `port` is 0 */
	uint32_t postmaster_pid;
	uint64_t memory_mapped;          /* bytes of shared memory */
	uint64_t memory_limit;           /* most that could have been had then */
	_Atomic uint64_t memory_large;   /* bytes in large pages; later written by the compaction worker */
	_Atomic uint64_t memory_taken;   /* bytes that are taken from the system; the same */
	_Atomic uint64_t memory_given;   /* bytes that were given back so far; compaction worker */
	/* raised by any backend that has changed the settings, before it answers its client */
	_Atomic uint32_t reloads;
	/* written by the replay process; never fall back */
	_Alignas(64) _Atomic uint32_t manifest_open; /* 1: tables are known: the compaction worker may work */
	_Atomic uint32_t replayed;       /* 1: the log has been read and all that is certain applied */
	/* written by the consensus worker */
	_Alignas(64) _Atomic uint32_t phase; /* NodePhase */
	_Atomic uint32_t role;           /* NodeRole */
	_Atomic uint64_t term;
	_Atomic uint64_t rest_from_ms;   /* monotonic: from then on a stopping node holds blocking pops; 0: never */
	_Atomic uint32_t gate_open;      /* 1 after the gate opened in this term, 0 before it closes */
	/* Monotonic: since then followers have to tell of their subscribers again. Backends write it, too. */
	_Atomic uint64_t listeners_lost_ms;
	/* written by any backend, by compare and swap: which failed handshakes were logged when (backend/encrypt.c) */
	_Alignas(64) _Atomic uint64_t tls_refusals[NODESTATE_TLS_REFUSALS];
	/* raised by any backend: the leader had applied so much when it answered a forwarded call (backend/calls) */
	_Atomic uint64_t passed_back;
	/* written by any backend, by compare and swap: when the log last said that etcd's clients use many connections */
	_Atomic uint64_t etcd_warned_ns;
	/* written by any backend: when it told a probe that the node is ready, and when that was done before (monotonic) */
	_Atomic uint64_t probed_ms, probed_before_ms;
	/* set by any process that reads a damaged block; cleared by the one that has read all contents without damage */
	_Atomic uint32_t damaged;
	/* set by the replay process when a repair has replaced the tables; cleared by the consensus worker */
	_Atomic uint32_t refilling;
	/* Written once, at the start of kvd --gateway (backend/gateway.h). */
	bool is_gateway;
	/* Consensus worker: this node is a standby; it votes, or has applied the record that made it a member. */
	_Atomic bool is_standby, has_joined;
	/* Consensus worker: the others have said that this node is no member, and no leader has spoken to it since. */
	_Atomic bool was_removed;
	/*
	 * Consensus worker, monotonic (replication/isolation.h): from when on the node counts as isolated, or 0 before its
	 * first contact; the same for the last isolation that has ended; and until when requests of that one may arrive.
	 */
	_Atomic uint64_t isolated_at_ms, was_isolated_at_ms, late_until_ms;
	/* written by the postmaster at the start, then by the mapper, and by the backend of kvctl shard rejoin */
	_Atomic uint32_t claim;          /* ClaimState (replication/claim.h) */
	_Atomic uint32_t claim_generation; /* of the gate when the claim was checked last */
	_Atomic bool claim_unconfirmed;    /* this leader was restored, and waits for the maps of other shards */
	_Atomic uint32_t claim_awaits;     /* one of those shards; 0: none is known */
	/* Set by backends, and cleared by the mapper (replication/mapper/shared_copy.c). */
	_Atomic uint32_t shared_ahead_at; /* this shard has newer ones than the coordinator; 0: none has */
	/* written by any backend: when other nodes last answered at their ports for clients (backend/route/probe.c) */
	_Alignas(64) _Atomic uint64_t heard[NODESTATE_HEARD];
	/* written by any backend: what the last check of the leader's port has found (backend/route/route_reach.c) */
	_Atomic uint64_t reach_ns, reach_term;
	_Atomic uint32_t unreachable_port; /* 0: it has answered */
	/* set by any backend that cannot wait for such a check; cleared by the pool backend that makes it */
	_Atomic uint32_t reach_wanted;
	/* Set by the mapper or a backend: another shard has confirmed this one since the start (replication/claim.h). */
	_Atomic bool claim_confirmed;
} NodeState;

size_t nodestate_shmem_size(void);
void nodestate_shmem_init(void *mem);
NodeState *nodestate(void);

/* A program without the node's shared memory, such as a unit test, is no gateway. */
static inline bool
node_is_gateway(void)
{
	const NodeState *state = nodestate();

	return state != NULL && state->is_gateway;
}

/* Has `reloads` risen since this process asked last? A child inherits what the postmaster has seen. */
bool nodestate_take_reload(void);
/* A probe was told that the node is ready. */
void nodestate_note_probe(void);
/* Does somebody ask that again and again, as a load balancer does? */
bool nodestate_is_polled(void);
/* Before a local read. STARTING: a repair has taken data away that this node had, and it has not caught up since. */
KV_CHECK Status nodestate_check_refilled(void);

#endif
