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

/* Has the client said MULTI? Then its requests wait for EXEC. */
bool resp_queueing(const RespClient *k);
/* Keep the request and answer QUEUED. *taken false: it is one of those that are carried out at once. */
KV_CHECK Status resp_queue(RespClient *k, const RespRequest *r, bool *taken);
/* A request was refused while others wait: EXEC will do none of them. */
void resp_queue_spoil(RespClient *k);
/* Is the request queued or WATCH, for a client whose transactions go to the shard of their keys? */
bool resp_multi_follows_keys(const RespClient *k, const RespRequest *r);
/* For such a request. *refused: its keys are in another shard than the earlier ones, and it is answered. */
KV_CHECK Status resp_multi_check_keys(RespClient *k, const RespRequest *r, bool *refused);

/* The database that is selected once this request and those that wait have run. */
int resp_database_after(const RespClient *k, const RespRequest *r);
/* Visit the requests that wait, each with the database in which it will run. */
typedef void (*QueuedVisit)(RespClient *k, const RespRequest *r, int database);
void resp_queue_visit(RespClient *k, QueuedVisit visit);
/* Forget MULTI and WATCH, and give their memory back. */
void resp_multi_end(RespClient *k);

/* For resp_rerun.c, which keeps a MULTI that has ended. The first function accepts NULL. */
void resp_multi_free(struct RespMulti *m);
/* RespClient.database and lacks_database, as they were at its MULTI. */
void resp_multi_first_database(const struct RespMulti *m, int *database, bool *lacks_database);
/* Put RespClient.multi back to just before its EXEC, or else to before its MULTI. What is watched stays. */
void resp_multi_go_back(RespClient *k, bool to_exec);

/* A request in the queue; its arguments are the next n of RespMulti.args. */
typedef struct Queued {
	const struct RespCommand *command;
	int n;
	bool answered; /* by the transaction, here or at the leader */
	size_t answer; /* if so: where its answer ends, counted from the beginning of the first one */
} Queued;
/* Is EXEC running after WATCH? */
bool resp_multi_executes_watched(const RespClient *k);
/* Is EXEC running? */
bool resp_multi_executes(const RespClient *k);
/* The same, and one of its commands is a script that may write. */
bool resp_multi_executes_script(const RespClient *k);
/* REQUIRES that. resp_anchor_add() for all keys that are watched or queued. */
KV_CHECK Status resp_multi_find_anchor(const RespClient *k, RespAnchor *a);
/* REQUIRES that, too. A script has found the first key of the transaction. */
KV_CHECK Status resp_multi_set_anchor(RespClient *k, const RespAnchor *a);

#endif
