/*
 * counters.h - what backends count for STATS.
 *
 * STATS reports the requests, errors and bytes of the whole node, but many processes (*backends*) serve the clients.
 * So the counters are in shared memory. Most are kept for each process' entry there, its *slot*, and the reader adds
 * them up.
 */
#ifndef BACKEND_COUNTERS_H
#define BACKEND_COUNTERS_H

#include "common/bytes.h"
#include "ipc/time_counts.h"

typedef Status (*StatsEmit)(void *arg, const char *name, uint64_t value);

/* Shared by all backends; postmaster, before fork. */
size_t counters_shmem_size(int slots);
void counters_shmem_init(void *mem, int slots);

/* `command` as in common/proto.h, 0 an unknown one. */
void count_command(int command);
/* What all other clients have sent; changes whenever one of them asks for something. */
uint64_t bytes_of_others(void);
void count_error(Status code);
/* A script has called the command. Like an error, it counts only if the attempt is through (backend/attempt.h). */
void count_inner_command(int command);
/* Of the client that is served: no other has had it since the node started. */
uint64_t client_number(void);
uint64_t client_number_new(void);
/* These count for my_client, too. */
void count_received(uint64_t bytes);
void count_sent(uint64_t bytes);
/* In and out, of all clients that this slot has had. */
uint64_t counted_bytes(void);
/* A process has begun; it has another client than its first. */
void count_process(void);
void count_reuse(void);
/* A client has connected. One was refused for a limit on connections: the postmaster may call that, too. */
void count_connection(void);
void count_refused_connection(void);
/* A transaction has begun; one has to run again, because others were faster. */
void count_transaction(bool late);
/* The body of a transaction begins, whatever becomes of it. */
void count_attempt(void);
/* A command has read or written a part of a collection; a transaction has staged a collection. */
void count_part(bool written);
void count_staged_build(void);
/* This process has made a temporary file of so many bytes (backend/node_memory.h). */
void count_temporary_file(uint64_t bytes);
/* A Lua script has run, perhaps again. stopped: by a limit or by SCRIPT KILL. */
void count_script(bool stopped);
/* This process has begun to compile a script or a library. */
void count_compilation(void);
/* The answer to a forwarded write, or to a pipeline of them, was lost. This is what has followed. */
typedef enum LostAnswer { LOST_FOUND, LOST_REPEATED, LOST_UNKNOWN, LOST_KINDS } LostAnswer;
void count_lost_answer(LostAnswer what);
/* A watch has read a page with so many events, or has found its cursor too old. */
void count_watch_page(uint32_t events, bool too_old);
/* etcd's API: the client speaks it, or has left; it has so many calls under way; its watches have changed. */
void count_etcd_client(bool speaks);
void count_etcd_streams(uint32_t streams);
void count_etcd_watches(int more);
/* A call has ended with this status code of gRPC. method: its number, below 64. path: "/package.Service/Method". */
void count_etcd_call(size_t method, const char *path, int code, uint64_t took_ns);
#define GRPC_CODES 17
/* Of one method, and all slots together. Any backend adds. */
typedef struct EtcdCalls {
	_Alignas(64) _Atomic uint64_t ended[GRPC_CODES]; /* by status code */
	TimeCounts times;
} EtcdCalls;
/* NULL: no call of this method has ended. */
const EtcdCalls *etcd_calls_of(size_t method);
/* This process's CPU time until now, and its part of requests_last_second(). Costs a system call. */
void count_cpu(void);
/* Requests of all clients in the last whole second. A busy process reports its own some 50 ms late. */
uint64_t requests_last_second(void);
KV_CHECK Status counters_emit(StatsEmit emit, void *arg);
/* Requests of all clients so far. */
uint64_t command_count(int command);

#endif
