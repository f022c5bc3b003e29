/*
 * fetch_client.h - one connection to a node's client port, by which log and tables are copied (doc/dev/protocol.md).
 *
 * A replica that is far behind, or a program that makes a backup, has to pull table files and log from a running node.
 * This is the blocking client for that, and for requests between shards. It uses no locks or shared memory, so it also
 * works outside the server. It waits in poll(), by default for at most ten seconds without a byte.
 *
 * Answers come in order, so requests can be pipelined. They are also timed: a slow answer suggests that a machine is
 * busy with its clients, and the caller can then pause the copy.
 */
#ifndef REPLICATION_FETCH_CLIENT_H
#define REPLICATION_FETCH_CLIENT_H

#include "common/bytes.h"
#include "port/conn.h"
#include "storage/control.h"

/*
 * Bytes asked for at once: large enough for a disk, small enough that others get their turn, and that a piece is still
 * in a processor's cache when it is summed and written.
 */
#define FETCH_CHUNK 524288
/* What a program that is no node calls itself: it may read as a member does. */
#define FETCH_NO_NODE 0
/* In the last field of LOG_READ: no log is wanted, but how far the leader is. */
#define FETCH_ASK_POSITION 0x100
/* There, too: the log that follows this connection's last answer. So a node can ask before it has that answer. */
#define FETCH_ASK_NEXT 0x200

typedef struct FetchClient {
	Conn conn;
	uint32_t id;
	uint32_t unanswered; /* requests */
	Buf out, in;
	uint64_t distance_us; /* the quickest call on this connection; 0: not known */
	uint64_t took_us;     /* so long the last answer was waited for, without distance_us */
	uint8_t slow;         /* a bit for each of the last 8 answers: it took long */
	uint32_t answer_ms;   /* set by the caller: so long it waits for a byte; 0: ten seconds */
	uint32_t connect_ms;  /* the same for a connection; 0: three seconds */
	int command;          /* that was asked last */
	uint32_t bytes;       /* so many, if it was SNAPSHOT_READ */
	/* Instead of all that, for fetch_client_call(): somebody else's connection, which stays open. NULL: our own. */
	Status (*call)(void *arg, int command, Slice payload, Slice *answer);
	void *arg;
} FetchClient;
/* "host:port" or "[v6]:port". Greets, and makes sure that it is of our cluster. CANNOT_CONNECT, TIMEOUT, FOREIGN. */
KV_CHECK Status fetch_client_open(FetchClient *c, const char *address, const Control *self);
/* The same; who belongs to no cluster (control_blank()) takes whichever is there, and learns its id. */
KV_CHECK Status fetch_client_meet(FetchClient *c, const char *address, Control *self);
void fetch_client_close(FetchClient *c);
/*
 * One request and its answer's payload, valid until the next call. NOT_FOUND and CONDITION_FAILED are the other
 * node's; its other failures are CLOSED here, with its words. Whatever leaves the connection in the middle of something
 * closes it.
 */
KV_CHECK Status fetch_client_call(FetchClient *c, int command, Slice payload, Slice *answer);
/* The other node's words, if the last failure was this refusal of it. NULL: it was another failure. */
const char *fetch_client_refusal(Status refusal);
/*
 * A call in two parts: the other node works on it meanwhile. What the last answer brought is valid until
 * fetch_client_answer(). On a connection of its own, several requests of one command may wait for their answers.
 */
KV_CHECK Status fetch_client_ask(FetchClient *c, int command, Slice payload);
KV_CHECK Status fetch_client_answer(FetchClient *c, Slice *answer);
/*
 * Bytes [at, at + n) of a file of the snapshot that is open on this connection, n <= FETCH_CHUNK, in two parts as
 * above. They stay in `own`, so that other requests may follow at once. CORRUPT: fewer came. CLOSED: the snapshot is
 * gone.
 */
KV_CHECK Status fetch_client_ask_bytes(FetchClient *c, uint64_t number, uint64_t at, uint32_t n);
KV_CHECK Status fetch_client_take_bytes(FetchClient *c, Buf *own, Slice *bytes);
/*
 * After a request: rest, as long as the last one took, if that was long. The other node, or this machine, is busy then
 * with those whom it serves; one that has time is asked without a pause.
 */
uint64_t fetch_client_rest_us(const FetchClient *c);
/* Did half of the last answers take long? One that is late by chance, or short and quick, does not change that. */
bool fetch_client_is_slowed(const FetchClient *c);
static inline bool
fetch_client_is_open(const FetchClient *c)
{
	return c->conn.fd >= 0 || c->call != NULL;
}

/*
 * This file has arrived damaged. The other node checks its own, so that it knows if it needs a repair. Answers that are
 * on their way are dropped. An older release refuses the request, so failures are ignored. status_detail() stays.
 */
void fetch_client_report_damage(FetchClient *c, uint64_t number);

#endif
