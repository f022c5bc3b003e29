/*
 * backend_internal.h - what the files of this folder share, and no protocol needs.
 */
#ifndef BACKEND_INTERNAL_H
#define BACKEND_INTERNAL_H

#include "backend/ops.h"

/* ---- client_io.c: bytes in. CLOSED: the client is gone or too slow. */
KV_CHECK Status client_receive(Client *c);
/* The socket's timeout for sending. After it, client_send() also receives while it waits. */
#define CLIENT_SEND_MS 10
/* Wait until the WAL writer has sent the answer that was left to it. The client may send all before it reads. */
KV_CHECK Status client_await_answer(Client *c);
/* The client has left: drop what was received and not handled. */
void client_io_forget(void);

/* ---- encrypt.c */
/* The client's first bytes are TLS: do the handshake. BAD_SETTING: it cannot be done here, and nothing was sent. */
KV_CHECK Status client_encrypt(Client *c);
/* May it speak this protocol so? TLS_NEEDED, BAD_REQUEST: another protocol was agreed on. */
KV_CHECK Status client_encrypted_enough(const Client *c, const Protocol *p);

/* ---- own_port.c */
/* The protocol whose own port this client has come by; NULL: the one where its first bytes tell. */
const Protocol *own_port_protocol(const Protocol *const *protocols, int fd);

/* ---- spare.c */
/* The settings were changed: take the new ones. False: they were not. */
bool reload_if_asked(void);
/* Wait for the next client. False: this process has had enough, or the server needs it no more. */
bool next_client(int *fd);

/* ---- op_shard.c */
/* STARTING: this shard is being founded, and serves nobody. */
KV_CHECK Status shard_founded(void);
/*
 * Where is what an operation touches? Notes it in the request, and if it has to wait, in the run. REQUIRES that the
 * shard has a table, whose number the run has noted before.
 */
KV_CHECK Status shard_judge_op(WriteRun *run, WriteRequest *w, const Op *op);
/* All of its operations are judged: WRONG_SHARD, CROSS_SHARD. */
KV_CHECK Status shard_judge_request(const WriteRequest *w);
/* The same text again, for what was judged last. */
KV_CHECK Status shard_refusal(Status judged);
/* WRONG_SHARD, for a stamped write that was refused for that before, and whose keys are here now. */
KV_CHECK Status shard_was_wrong(void);
/*
 * Within a read: is an internal key that a walk meets this shard's? *next: else the walk goes on there, or, in reverse,
 * before it.
 */
KV_CHECK Status shard_pass(Client *c, Slice key, bool reverse, Buf *next, bool *passes);
/* Leader: a request meets a range that leaves. If that takes too long the range stays (kvstore_shard_unfreeze()). */
void shard_unfreeze(uint32_t generation);
/*
 * Leader: does another shard give a range away to this one, by this move, just now? Who is sent on here waits for it,
 * or he would be sent to and fro.
 */
bool shard_arrives(uint64_t move);
/* Leader: wait for another table than the one with this number; a little, at most until the deadline. TIMEOUT. */
KV_CHECK Status shard_wait(uint32_t generation, uint64_t number, uint64_t deadline_ns);

/* Leader: a range is on its way to another shard, and clients write faster to it than it is copied: op_pace.c */
void shard_slow_down(const WriteRun *run);

/* ---- op_allowed.c: op_scan() and op_count() of what the client may read, where that is not everything */
KV_CHECK Status op_scan_allowed(Client *c, const KeyRange *range, bool reverse, bool keys_only,
								ScanVisit visit, void *arg, ScanEnd *end);
KV_CHECK Status op_count_allowed(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count,
								 ScanEnd *end);

/* ---- op_write.c */
void write_run_free(WriteRun *run);

/* ---- write_outcome.c */
/*
 * REQUIRES a read that began after the record was applied, and versions held since before it was inserted. What became
 * of a request of a run that has conditions or stamps, whose first operation has `version`: a position.
 */
void write_outcome(const WriteRun *run, const WriteRequest *w, uint64_t version, WriteOutcome *out);
/* Why an operation did not take effect, for people. */
const char *write_reason(Status st);

/* ---- counters.c */
void count_bytes(uint64_t in, uint64_t out);
/* In and out, of all clients that this slot has had. */
uint64_t counted_bytes(void);
/* A process has begun; it has another client than its first. */
void count_process(void);
void count_reuse(void);
/* A transaction has begun; one has to run again, because others were faster. */
void count_transaction(bool late);
/* This process's CPU time until now. Costs a system call. */
void count_cpu(void);
KV_CHECK Status counters_emit(StatsEmit emit, void *arg);
/* Requests of all clients so far. */
uint64_t command_count(int command);
/* This slot's requests by command: PROTO_COMMANDS of them. */
void counted_commands(uint64_t *out);

/* ---- request_time.c */
extern uint32_t request_time_left; /* batches until one is timed, itself included */
bool request_time_start(void);
/* What has arrived is going to be handled. True: it is timed, and request_time_end() follows. */
static inline bool
request_time_begin(void)
{
	return --request_time_left == 0 && request_time_start();
}
/* Answers left to the WAL writer are counted when the next batch begins, or by another call when the client leaves. */
void request_time_end(void);

/* ---- op_cluster.c */
KV_CHECK Status replication_emit(StatsEmit emit, void *arg);
/* ---- shard_figures.c */
KV_CHECK Status shard_figures_emit(StatsEmit emit, void *arg);

#endif
