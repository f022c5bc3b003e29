/*
 * resp_multi_state.h - a transaction before its EXEC: what resp_cmd_multi.c and resp_cmd_watch.c share.
 *
 * Nothing is locked between MULTI and EXEC. The connection only keeps copies of its requests, and the version of each
 * watched key. EXEC compares the versions and runs the requests in one transaction. Commands about the connection or
 * the server run after that, and may be suspended (*park*), so the progress of EXEC is kept here, too.
 */
#ifndef BACKEND_RESP_MULTI_STATE_H
#define BACKEND_RESP_MULTI_STATE_H

#include "common/key_table.h"
#include "resp_multi.h"

/* Requests that wait for EXEC, with their arguments: what one transaction can write, and a little. */
#define QUEUE_BYTES_MAX (2 * (size_t) KV_RECORD_MAX)

typedef struct Watch {
	Slice key; /* comes first: common/key_table.h. Internal */
	/* field_watch_begin(), or ABSENT_AT and the snapshot at which it was absent. Leaders of older releases say 0. */
	uint64_t version;
} Watch;
#define ABSENT_AT (UINT64_C(1) << 62)

struct RespMulti {
	Slice retry_id;       /* of KVD ONCE, in this attempt; empty: none */
	bool open;            /* MULTI was said */
	bool spoiled;         /* a request was refused: EXEC does nothing */
	bool changed;         /* a watched key is not as it was */
	bool executes;        /* EXEC has come */
	bool is_atomic;       /* a request with keys has come that may not be split (resp_split.h) */
	bool lacked_database; /* RespClient.lacks_database at MULTI */
	int first_database;
	int database; /* that is selected after the requests that wait */
	KeyTable watches;
	size_t settled; /* so many of them have their versions */
	ARRAY_OF(Queued) queue;
	ARRAY_OF(Slice) args; /* in `memory` */
	Arena memory;         /* a byte stands before each argument */
	size_t bytes;
	size_t watch_bytes; /* `bytes` at MULTI */
	RespAnchor anchor;
	RouteDestination
		watched_shard; /* that has told the versions, by route_destination_of_key(); 0: another node knows */

	/* The transaction is done, and the other commands run. One of them may park. */
	bool committed;
	size_t next;
	Buf results, answer; /* of the transaction's commands; of EXEC, up to `next` */
};

/* ---- resp_cmd_multi.c */

/* Have RespClient.multi. */
KV_CHECK Status multi_make(RespClient *k);
void multi_show_state(const struct RespMulti *m);
KV_CHECK Status multi_at_leader(RespClient *k, RouteHere here, RouteThere there, void *arg);

/* ---- resp_cmd_watch.c */

KV_CHECK Status multi_compare_watched(Txn *t, struct RespMulti *m);

#endif
