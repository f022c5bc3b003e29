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

/* The counters are shared by all backends. The postmaster calls these functions before it forks. */
size_t counters_shmem_size(int slots);
void counters_shmem_init(void *mem, int slots);

/* Counts one request. `command` is a number of common/proto.h, or 0 for an unknown command. */
void count_command(int command);
/*
 * Returns the bytes that all other process slots have received. The value changes whenever a client of another process
 * sends a request.
 */
uint64_t bytes_of_others(void);
void count_error(Status code);
/*
 * Counts a command that a script has called. Like an error, it counts only if the attempt is not repeated
 * (backend/attempt.h).
 */
void count_inner_command(int command);
/* client_number() returns the id of my_client, which no other client has had since the node started. */
uint64_t client_number(void);
uint64_t client_number_new(void);
/* Call this before the first client. */
void client_numbers_begin_after(uint64_t n);
/* Count bytes for the node's statistics, and also in the Activity of my_client. */
void count_received(uint64_t bytes);
void count_sent(uint64_t bytes);
/* Returns the bytes received and sent for all clients that this process slot has served. */
uint64_t counted_bytes(void);
/* count_process() counts the start of a process. count_reuse() counts a further client after a process' first one. */
void count_process(void);
void count_reuse(void);
/*
 * Count a new connection, and one that was refused for a limit on connections. The postmaster may count refusals, too.
 */
void count_connection(void);
void count_refused_connection(void);
/* Counts the start of a transaction or, with `late`, its repetition after a conflict. */
void count_transaction(bool late);
/* Counts one execution of a transaction's body, whatever its outcome. */
void count_attempt(void);
/*
 * count_part() counts a read or a write of a collection's part. count_staged_build() counts a collection that a
 * transaction has staged.
 */
void count_part(bool written);
void count_staged_build(void);
/* Counts the bytes of a temporary file that this process has made (backend/node_memory.h). */
void count_temporary_file(uint64_t bytes);
/* Counts one execution of a Lua script, also a repeated one. `stopped` means that a limit or SCRIPT KILL ended it. */
void count_script(bool stopped);
/* Counts the compilation of a script or a library. */
void count_compilation(void);
/* What followed when the answer to a forwarded write, or to a pipeline of writes, was lost. */
typedef enum LostAnswer { LOST_FOUND, LOST_REPEATED, LOST_UNKNOWN, LOST_KINDS } LostAnswer;
void count_lost_answer(LostAnswer what);
uint64_t lost_answers(LostAnswer what);
/* Counts a page that a watch has read, with its number of events, or a watch whose cursor was too old. */
void count_watch_page(uint32_t events, uint32_t scanned_keys, bool too_old);
/*
 * For etcd's API, these record whether this process has such a client, the number of its calls under way, and a change
 * in the number of its watches.
 */
void count_etcd_client(bool speaks);
void count_etcd_streams(uint32_t streams);
void count_etcd_watches(int more);
/*
 * Counts a call that has ended with this gRPC status code. `method` is the method's number, below 64, and `path` has
 * the form "/package.Service/Method".
 */
void count_etcd_call(size_t method, const char *path, int code, uint64_t took_ns);
#define GRPC_CODES 17
/* The counters of one method of etcd's API, for the whole node. Any backend adds to them. */
typedef struct EtcdCalls {
	/* The number of calls that have ended with each gRPC status code. */
	_Alignas(64) _Atomic uint64_t ended[GRPC_CODES];
	TimeCounts times;
} EtcdCalls;
/* Returns the counters of a method, or NULL if no call of it has ended yet. */
const EtcdCalls *etcd_calls_of(size_t method);
/* Publishes this process' CPU time, and its part of requests_last_second(). This costs a system call. */
void count_cpu(void);
/* Returns the requests of all clients in the last whole second. A busy process reports its own some 50 ms late. */
uint64_t requests_last_second(void);
KV_CHECK Status counters_emit(StatsEmit emit, void *arg);
/* Returns how often all clients together have sent this command. */
uint64_t command_count(int command);

#endif
