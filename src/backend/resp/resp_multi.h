/*
 * resp_multi.h - requests that wait for EXEC.
 *
 * After MULTI, a connection's requests are only copied into a queue, and EXEC runs them as one transaction
 * (commands/resp_cmd_multi.c). Other files have to know before then what is queued, and use these functions. For
 * example, no transaction spans shards, so the keys of each request are checked against the earlier ones.
 */
#ifndef BACKEND_RESP_MULTI_H
#define BACKEND_RESP_MULTI_H

#include "resp_client.h"
#include "cluster/resp_anchor.h"

/* Returns true if the client has sent MULTI, so that its requests are queued for EXEC. */
bool resp_queueing(const RespClient *k);
/* Queues the request for EXEC and answers QUEUED. *taken is false for a command that runs at once even inside MULTI. */
KV_CHECK Status resp_queue(RespClient *k, const RespRequest *r, bool *taken);
/* Notes that a request was refused. If a MULTI is open, its EXEC will then run nothing. */
void resp_queue_abort(RespClient *k);
/*
 * Returns true if the request is WATCH or will be queued, and the client's transactions go to the shard of their keys.
 */
bool resp_multi_follows_keys(const RespClient *k, const RespRequest *r);
/*
 * Checks that the keys of a WATCH or a queued request are in the same shard as the transaction's earlier keys. If not,
 * the request is answered with an error, and *refused is set.
 */
KV_CHECK Status resp_multi_check_keys(RespClient *k, const RespRequest *r, bool *refused);

/* Returns the database that is selected once the queued requests and this one have run. */
int resp_database_after(const RespClient *k, const RespRequest *r);
/* Returns true if a queued command needs this permission. REQUIRES resp_queueing(). */
bool resp_queue_has_access(const RespClient *k, Access access);
/* Visit the requests that wait, each with the database in which it will run. */
typedef void (*QueuedVisit)(RespClient *k, const RespRequest *r, int database);
void resp_queue_visit(RespClient *k, QueuedVisit visit);
/* Visits the requests that `r` runs: itself, or the queue if it is EXEC, or none if it is only queued. */
void resp_visit_running(RespClient *k, const RespRequest *r, QueuedVisit visit);
/* Forget MULTI and WATCH, and give their memory back. */
void resp_multi_end(RespClient *k);

/*
 * resp_multi_free() frees the state of a MULTI, and accepts NULL. It and the next two functions serve resp_rerun.c,
 * which keeps a MULTI that has ended.
 */
void resp_multi_free(struct RespMulti *m);
/* Returns the values that RespClient.database and lacks_database had when this MULTI began. */
void resp_multi_first_database(const struct RespMulti *m, int *database, bool *lacks_database);
/*
 * Restores RespClient.multi to just before its EXEC if to_exec is set, or else to before its MULTI. Watched keys stay.
 */
void resp_multi_go_back(RespClient *k, bool to_exec);

/* A request in the queue; its arguments are the next n of RespMulti.args. */
typedef struct Queued {
	const struct RespCommand *command;
	int n;
	/* True if the transaction has produced this request's answer, here or at the leader. */
	bool answered;
	/* If `answered` is set: the offset at which the answer ends, counted from the beginning of the first answer. */
	size_t answer;
} Queued;
/* Returns true if the client's EXEC is running, and keys were watched before it. */
bool resp_multi_executes_watched(const RespClient *k);
/* Returns true if the client's EXEC is running. */
bool resp_multi_executes(const RespClient *k);
/* Returns true if a command that may write is queued in a MULTI, or is part of the running EXEC. */
bool resp_multi_has_write(const RespClient *k);
/* Calls resp_anchor_add() for all keys that are watched or queued. REQUIRES that MULTI has begun. */
KV_CHECK Status resp_multi_find_anchor(const RespClient *k, RespAnchor *a);
/* Records the transaction's first key, which a script has found. REQUIRES that EXEC is running. */
KV_CHECK Status resp_multi_set_anchor(RespClient *k, const RespAnchor *a);

#endif
