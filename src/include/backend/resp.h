/*
 * resp.h - what the rest of the server calls of the Redis protocol, RESP (doc/redis.md).
 *
 * One port serves several protocols, each through a table of functions (backend/client.h), here resp_protocol. Clients
 * of HTTP and of kvd's binary protocol can send Redis commands, too, in a *call*. To avoid a second implementation,
 * such a client (the *host*) runs them in an embedded Redis client without a connection. To *recall* a
 * write is to look its answer up in the log, after that was lost in a failover.
 */
#ifndef BACKEND_RESP_H
#define BACKEND_RESP_H

#include "backend/client.h"

extern const Protocol resp_protocol;

/*
 * Runs Redis commands for a client of another protocol (resp_embedded.c), and appends their answers in RESP3, at most
 * `most` bytes. Errors of single commands are among the answers. After BAD_REQUEST, LOGIN_NEEDED and NOT_LEADER no
 * command has written, and after OUTCOME_UNKNOWN any may have. Answers beyond `most` bytes give BATCH_TOO_LARGE, or
 * OUTCOME_UNKNOWN if a command writes. While outcome_log_is_recalling(), it only appends the answer that the command
 * has got before, if there is one. REQUIRES that no read is open and no writes wait.
 */
KV_CHECK Status resp_embedded_call(Client *host, int database, Slice commands, size_t most, Buf *answers);
/* Does a call of a command on all keys, such as DBSIZE, cover the other shards? */
bool resp_embedded_covers_shards(void);
/* What a client may do when the answer of a call is lost. */
typedef enum EmbeddedCall {
	/* The call only reads, so the client may repeat it. */
	EMBEDDED_READS,
	/* The call is one command that changes keys, so the client may recall its answer. */
	EMBEDDED_WRITES,
	EMBEDDED_OTHER
} EmbeddedCall;
/*
 * Classifies the commands of a call without running them. *shard is set to the shard of the first key, or to this
 * node's shard. Fails as resp_embedded_call() does before any command runs.
 */
KV_CHECK Status resp_embedded_describe(int database, Slice commands, EmbeddedCall *kind, uint16_t *shard);
/* Returns the value of RouteRequest.is_heavy for the first of these commands. */
bool resp_embedded_is_heavy(Slice commands);
/*
 * A write that is forwarded as a whole call is treated like a forwarded Redis command. The client's own node counts it,
 * shows it to MONITOR, and waits this long for a leader. The leader delays it during CLIENT PAUSE, and then fails with
 * BUSY.
 */
#define RESP_EMBEDDED_PATIENCE_MS 10000
KV_CHECK Status resp_embedded_admit(Client *host, int database, Slice command);
KV_CHECK Status resp_embedded_await_pause(void);
/* Frees the embedded Redis client of my_client, which has left. */
void resp_embedded_end(void);

/* How many Redis clients of this node have selected a database other than 0? Links of other nodes do not count. */
uint32_t resp_database_clients(void);

/*
 * Loads the launcher's rename-command lines, in the postmaster before it forks. Returns BAD_SETTING if one is invalid.
 */
KV_CHECK Status resp_renames_load(void);

struct BehindGateways;
/*
 * For a client of another protocol, lists the connections behind gateways, or closes the one with the id kill_id
 * (backend/connections.h). *out points into `room`. It may return NEEDS_BACKEND.
 */
KV_CHECK Status resp_behind_gateways(Client *host, uint64_t kill_id, Buf *room, struct BehindGateways *out);

/* The shared memory of the Redis protocol. The postmaster calls these functions before it forks. */
size_t resp_shmem_size(void);
KV_CHECK Status resp_shmem_init(void *mem);
size_t resp_digests_shmem_size(void);
KV_CHECK Status resp_digests_shmem_init(void *mem);
size_t resp_roster_shmem_size(int slots);
void resp_roster_shmem_init(void *mem, int slots);
size_t resp_pause_shmem_size(void);
KV_CHECK Status resp_pause_shmem_init(void *mem);
size_t resp_pubsub_shmem_size(int slots);
void resp_pubsub_shmem_init(void *mem, int slots);

/* Has this process, a gateway, ask its leader for the maps of shards (backend/gateway_map.h). */
void resp_keep_gateway_maps(void);

#endif
