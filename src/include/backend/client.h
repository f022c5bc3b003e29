/*
 * client.h - one client of a backend: what every protocol needs of it, and what a protocol has to offer.
 *
 * A *backend* is a process that serves clients. Connections, timeouts and logins work alike in all protocols, so they
 * share one struct, Client, and each protocol is only a table of functions.
 *
 * One client of a backend runs at a time. Its protocol takes whole requests from `in`, has the operations of
 * backend/ops.h done, and appends the answers to `out`, in the order of the requests; they leave in one send.
 */
#ifndef BACKEND_CLIENT_H
#define BACKEND_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "backend/spin.h"
#include "backend/client_login.h"
#include "backend/follower_state.h"
#include "backend/request_time.h"
#include "backend/trace.h"
#include "common/bytes.h"
#include "ipc/cutoff.h"
#include "port/conn.h"
#include "storage/ahead.h"
#include "storage/kvstore.h"
#include "storage/waiter.h"

/* Output gathered before it is sent although requests are left: bounds memory and how long a pin is kept. */
#define OUT_FLUSH_BYTES 262144

typedef struct Client Client;
typedef struct WriteOutcome WriteOutcome;

#define CLIENT_DUE_MS 100

/* With fewer bytes of a connection nobody knows who speaks. */
#define PROTOCOL_FIRST_BYTES 4

/* Does a connection of this protocol begin so? */
typedef enum Beginning {
	BEGINS_OTHERWISE,
	BEGINS_SO,
	BEGINS_UNSURE /* more must come */
} Beginning;

/* One table a protocol. A list of them ends with NULL; the first one takes what no other knows. */
typedef struct Protocol {
	const char *name;
	const char *alpn; /* its name in TLS (port/tls.h); NULL: none */
	int64_t setting;  /* its bit in the setting protocols; 0: it is always spoken, and has no own port */
	int64_t
		embedded_of; /* it is also spoken at the own port of the protocol with this bit; 0: nowhere else */
	const int64_t *idle_timeout; /* the setting that ends idle connections */
	bool comes_back;             /* clients expect that an idle connection is closed, and open another */
	bool answers_early;          /* its plain writes into a cache with no_sync do not wait for the sync */
	bool checks_tls;             /* it calls client_check_tls() itself, for each request */
	/*
	 * Asked in the order of the list. came: at least PROTOCOL_FIRST_BYTES. all: no more will be looked at, so be sure.
	 * NULL for the first of the list.
	 */
	Beginning (*begins)(Slice came, bool all);
	/*
	 * Does another node pass requests on? It may, whatever the setting protocols says: clients speak to that node.
	 * NULL: never.
	 */
	bool (*from_node)(Slice came);
	/* A new client of all zeros, the first member of what the protocol knows of it. Free it. NULL: no memory. */
	Client *(*begin)(void);
	/* Handle every whole request in the input. Not OK: close the connection (after sending what is in `out`). */
	Status (*handle)(Client *c);
	/*
	 * Append what has become due without a request. While Client.subscribed is set, it is called before handle(), and
	 * after each wake-up (backend/sleep.h). Not OK closes the connection. NULL: the protocol has no subscriptions.
	 */
	Status (*put_due)(Client *c);
	/* The client does not run until it has read its answers. Give up what others wait for. NULL: there is nothing. */
	void (*stall)(Client *c);
	/* Append the answer to one request of a run of writes. Not OK closes the connection. */
	Status (*answer_write)(Client *c, const WriteOutcome *outcome);
	size_t write_answer_max; /* bytes that an answer to a write without conditions takes at most */
	/*
	 * Append an error that answers no request: the client is left. NULL: clients would take it for the answer to their
	 * next request.
	 */
	Status (*put_error)(Buf *out, Status code, const char *text);
	/* Append the answer to a client that is not served. came: the first bytes that it has sent, or nothing. */
	Status (*refuse)(Buf *out, Slice came, Status code, const char *text);
	/* Give back buffers larger than `keep` that hold nothing. */
	void (*shrink)(Client *c, size_t keep);
	/* The client has left: nothing of it stays. Members of Client are let go by the backend. */
	void (*end)(Client *c);
	const struct PoolKind *pool; /* backend/pool.h; NULL: each connection keeps a backend of its own */
} Protocol;

/* What a parked request waits for (backend/park.h). */
typedef enum ParkOn {
	PARK_NONE,
	PARK_ITERATION, /* the next iteration of the loop */
	PARK_TIME,      /* only Park.until_ns */
	PARK_LOG,       /* until Park.position is applied. The loop has the log synced */
	PARK_COPIES,    /* until Park.copies other members have the log up to Park.position */
	PARK_CHANGE,    /* one of its interests (storage/wait.h). All earlier requests have their answers */
	/* until its pool backend is the head of the queue (backend/conflict_queue.h) */
	PARK_CONFLICT_QUEUE,
	PARK_LINK,   /* the answer of another node */
	PARK_BACKEND /* the answer of a borrowed backend */
} ParkOn;

typedef struct Park {
	ParkOn on;
	bool needs_client; /* the connection is closed as soon as its input ends. PARK_CHANGE implies this */
	uint64_t until_ns; /* of clock_mono_ns(): it runs again by then. 0: there is no such time */
	Lsn position;
	int copies;
	SpentKind spent; /* how the slow log counts the wait; 0: as is usual for `on` */
} Park;

/* How new what a read sees has to be. Numbers travel: never renumber. */
typedef enum ReadFreshness {
	READ_LINEARIZABLE = 0,
	READ_LOCAL = 1,     /* what this node has applied */
	READ_LOCAL_TOLD = 2 /* the same, and the answer tells how old that is: OpenRead.lag_ms */
} ReadFreshness;

/* One request of a run of writes. */
typedef struct WriteRequest {
	uint64_t tag;             /* the protocol's */
	uint64_t session, serial; /* stamped */
	size_t at, body_at;       /* where it begins in the run's body, and behind its stamp */
	uint32_t first, count;    /* these operations in the run */
	uint32_t in_end;          /* it ends here in the client's input */
	bool conditional;         /* its outcome has to be looked up */
	bool touches; /* it has an OP_TOUCH, whose values have so many bytes: known before it is written */
	size_t touched;
	bool stamped;  /* a stamp stands before its operations: the outcome is in the session's slot */
	bool separate; /* WriteOptions.separate */
	bool here;     /* some of it is this shard's; some is another one's */
	bool elsewhere;
} WriteRequest;

/* What the operations of a request, or of a run, add up to. */
typedef struct WriteSum {
	uint32_t ranges; /* how many of them delete a range, with how many bytes of keys */
	size_t range_bytes;
	bool deletes_only;
	uint8_t when_full; /* WhenFull (storage/submit.h) */
} WriteSum;

/* Writes that wait to be committed together: op_write.c. */
typedef struct WriteRun {
	Buf body;                        /* encoded operations */
	ARRAY_OF(WriteRequest) requests; /* the one that is being added stands behind them */
	size_t whole;                    /* bytes of body that belong to these */
	uint32_t ops;
	WriteSum sum, next; /* of these; of the one that is being added */
	Ack ack;
	int timeout_ms;
	bool conditional;
	bool keeps_ttl;  /* a put takes the deadline of what it replaces */
	uint64_t judged; /* number of the table of ranges by which they are this shard's (storage/shard.h) */
	uint64_t checked_epoch; /* access_epoch() of then, by which the log refuses them if that has changed */
	bool singly; /* ranges or rights change: judge each request again, just before it is written by itself */
	uint32_t generation;      /* of the gate in which alone they may be written (rule X6); 0: any */
	struct RangeCheck *check; /* they are written only if these ranges are unchanged (rule X7); NULL: none */
	const struct ChainPlan *chain; /* its only request becomes several records; NULL: it does not */
	/* Its commit has begun, and may have parked: no request can join. Those before `next_request` are written. */
	bool begun;
	bool warm, hash_expires; /* write_warm_up() has run, and what it has found */
	size_t next_request;
	/* op_write_one(): the outcome goes there instead of being answered; what is to be looked at then. */
	WriteOutcome *outcome;
	Status (*look)(void *arg, uint64_t version);
	void *look_arg;
} WriteRun;

/* Answers that wait until their records are applied: op_held.c. */
typedef struct HeldAnswers {
	Buf items, bytes;
	RecordId newest;     /* of these records; the client's next transaction has to see it */
	uint32_t generation; /* of the gate, for the first of these records */
	bool has_record;     /* one of the answers waits for a record, so `generation` is set */
	bool is_dropped;     /* the answer that is being made is NOT_LEADER, because its record was dropped */
	WriteRun written;    /* requests of runs, whose answers are made afterwards */
	uint64_t sampled_ns; /* since then their wait is measured; 0: it is not */
	/* The process keeps versions from this position and log time on, for their outcomes. 0: it does not. */
	Lsn kept;
	uint64_t kept_time;
	struct HeldAnswers *older, *newer;
} HeldAnswers;

/* How a client waits for the next leader, if this node is deposed with its records in the log: write_wait.c. */
typedef struct LeaderWait {
	/* The protocol sets the first two. With a limit of 0, such a write soon ends in OUTCOME_UNKNOWN. */
	int limit_ms;
	bool keeps_deadline; /* the wait also ends at the deadline of the request */
	/* The client has waited since this time for the records of this generation of the gate. */
	uint64_t since_ns;
	uint32_t generation;
	bool timed_out; /* the limit has passed. The protocol may clear this */
} LeaderWait;

/* What a request of a pooled client knows of its earlier attempts: ops/op_wait.h. All is 0 at first. */
typedef struct RequestWait {
	size_t in_at; /* Client.in_at, which tells it from other requests */
	uint64_t since_ns;
	int retries;
	bool cold;                /* it was put back for a block that the disk is now reading */
	Lsn log_end;              /* when it first waited for a SET that was answered early */
	uint64_t time_ms;         /* it has asked for this log time, which may not be applied yet */
	uint64_t yields_until_ns; /* to contention locks */
	bool wants_lock;          /* its next attempt needs the contention lock `turn` */
	uint32_t lock;
	LimitRetry limit;
} RequestWait;

typedef struct OpWait {
	bool parked; /* an operation has parked the client. Otherwise the rest ends when the client runs next */
	/* The round in which a leader without a read lease asks the others, and the position that it has given. */
	uint32_t generation;
	uint64_t ticket;
	Lsn index;
	uint64_t move; /* a read has met a range that comes to this shard by this move; 0: none */
	RequestWait request;
} OpWait;

/* How often the accesses of a client are sampled: hot_keys.c. */
typedef struct HotPace {
	int left;         /* counts down to the next sample */
	uint32_t skipped; /* so many accesses come before the next sample */
	uint64_t recent;  /* accesses, halved with each second */
	uint64_t second;
} HotPace;

/* The port at which a client has arrived. */
typedef struct ClientArrival {
	/* The port speaks only this client's protocol. */
	bool own_port;
	/* The port is tls_redis_port. */
	bool tls_port;
	/* The port belongs to another protocol, which also admits this one (Protocol.embedded_of). */
	bool guest;
} ClientArrival;

/* The state of a client that shares a pool backend with others. It is all zero for any other client. */
typedef struct PooledState {
	/* The event loop's entry for this client. */
	struct PoolMember *member;
	/* The WOKEN_* bits of storage/wait.h for what has happened since the client last ran. */
	unsigned woken;
	/* The client yields to the others after this time. */
	uint64_t slice_ends_ns;
	/* The exchange that brings the client a long answer in pieces, or NULL. */
	struct Exchange *arriving;
	/* Many of its answers wait to be sent, so no further request runs. */
	bool congested;
	/* The client may still be sending when the pool closes it, so its input is read and dropped for a moment. */
	bool lingers;
	/* From Client.in_at on, a backend of its own has to serve the connection. No answer may be pending. */
	bool needs_tunnel;
} PooledState;

/* What a client that stands in for another process's client has to tell that process. */
typedef struct LinkedState {
	/* The reason why the rest of the input did not run, or OK. The sender then routes those requests again. */
	Status refused;
	/* With WRONG_SHARD, this is the shard to which the refused request belongs, or 0 if that is not known. */
	uint16_t refused_for;
	/* With NOT_LEADER, this says that the refused request needs a later cutoff. */
	bool needs_time;
	/* In a borrowed backend, writes for other shards go back to the pool backend, which forwards them itself. */
	bool hands_back;
	/* Before client_send(): `out` ends the answers to so many bytes of `in`. It is 0 if that is not known. */
	size_t answered_in;
} LinkedState;

/* The read that a client has open (op_read.c). Client.snapshot is valid only while there is one. */
typedef struct OpenRead {
	/* The client is between kvstore_begin_read() and its end. */
	bool is_open;
	/* The snapshot shows the present, so the following reads of the batch may use it. */
	bool is_shared;
	/* The read rests on a leader's ReadGrant, so only reads with such a grant may use it. */
	bool is_granted;
	ReadFreshness freshness;
	/* With READ_LOCAL_TOLD, the answer reports this age of the data. */
	uint32_t lag_ms;
} OpenRead;

struct Client {
	const Protocol *protocol;
	Conn conn;
	ClientArrival arrival;
	bool known;         /* its port or its first bytes have told the protocol */
	bool closing;       /* after the answers that are in `out` */
	bool subscribed;    /* it waits for Protocol.put_due(), and so is never idle */
	bool copies;        /* another node copies data: large answers follow each other */
	bool fetches_dump;  /* it is redis-cli --rdb, and may stall for longer than other clients */
	bool reserved_slot; /* one of reserved_connections: for administrators only */
	uint64_t due_ns; /* subscribed: call put_due() by then. 0: every CLIENT_DUE_MS; WAIT_FOREVER: no time */
	Buf in;          /* received, from in_at on not yet handled */
	size_t in_at;
	Buf ahead;        /* received while `in` was in use */
	size_t ahead_at;  /* the bytes before this have gone to `in` */
	uint64_t discard; /* bytes still to come of a request that was refused for its size */
	Spin spin;
	uint64_t request_since_ns; /* when the first byte of an incomplete request came; 0 none */
	Buf out;
	/* client_send() leaves up to so many bytes in `out`, because something has to leave together with them. */
	size_t withholds;
	HeldAnswers held; /* they come after `out`, and before those of `run` */
	WriteRun run;
	OpWait op_wait;
	LeaderWait leader_wait;
	FollowerReads follower;
	bool never_early; /* op_never_answer_early() */

	/* How it is served: src/backend/serve/README.md */
	bool pooled;  /* it shares a pool backend, so its requests neither sleep nor take long */
	bool linked;  /* it has no socket, and stands for the client of another process at the end of a link */
	bool resumes; /* it was parked, so Protocol.handle() continues a batch */
	bool needs_backend; /* the present request has done nothing, and needs a borrowed backend */
	bool is_quick;      /* no request of this batch so far can take long. A protocol need not tell */
	/* The pool knows that it sends no more. It may have gone, or still wait for its answers. */
	bool input_ended;
	/* The server is about to close it. Its writes that are under way are answered at once, and no request begins. */
	bool is_dismissed;
	Park park;
	Status (*send)(Client *c); /* takes `out` in place of the socket; NULL: client_send() writes there */
	PooledState pool;
	LinkedState link;

	/* Who it is. An embedded client has none of this, so use my_client. */
	uint64_t number;           /* client_number() */
	int seat;                  /* backend/seat.h; -1: it has none */
	bool owns_seat;            /* else it has none, or stands in for the client of that seat */
	bool tls_from_node;        /* its handshake was made with the cluster's secret */
	bool audits_libraries;     /* backend/audit_keys.h */
	bool awaits_users;         /* it is parked before its batch, until a change of users is applied */
	struct Activity *activity; /* never NULL */
	Identity identity;
	Rights rights;
	LoginDoor door;
	Login login;
	Cutoff cutoff;
	struct OutcomeLog *outcome_log; /* backend/outcome_log.h; NULL: none of its requests had an id */
	HotPace hot_pace;
	RequestTime time;
	Trace trace;
	Client *embedded; /* runs its CALLs (backend/resp.h); NULL: it has sent none */

	bool keeps_writes; /* backend/own_writes.h */
	struct RecentWrites *own_writes;
	Waiter waiter;
	struct Watch *timed_watches;      /* those with a deadline: op_watch.c */
	const struct Watch *listed_watch; /* the list of watchers shows it; NULL: the next one that is read */

	/* The range that the client deletes in steps, and the version of its first step, which is 0 after the last one. */
	struct UnfinishedDeletion {
		uint64_t range_hash, first_step;
	} deletion;

	struct Txn *txn; /* whose body runs, NULL: none. Ranges are read as it sees them (backend/txn.h) */
	/* Walks note their ranges here, for the write that follows; NULL: they do not. */
	struct RangeCheck *walked;

	OpenRead read;
	Snapshot snapshot;
	Lsn own_version; /* position of the last write with a weak ack: later reads of this client see it (rule A7) */
	uint64_t told_version; /* the same of writes that the leader was passed, as it told it */
	Buf key;               /* scratch: a key that can't be made in place, or one that an operation found */
};

/* The client that runs. An embedded client, as of a CALL, runs as its host. Between clients it is &no_client. */
extern Client *my_client;
extern Client no_client;

/* Send what has gathered. CLOSED: the client is gone or too slow. */
KV_CHECK Status client_send(Client *c);
/* TLS_NEEDED: the connection is not encrypted, and the setting tls demands that of this client. */
KV_CHECK Status client_check_tls(const Client *c);
/* Overwrite the input that has been handled, and what is left of it in free room: there was a password in it. */
void client_wipe(Client *c);
/* Throw away input of a refused request. True when all of it has come. */
static inline bool
client_discard(Client *c)
{
	size_t have = c->in.len - c->in_at;
	size_t n = c->discard < have ? (size_t) c->discard : have;

	c->in_at += n;
	c->discard -= n;
	return c->discard == 0;
}

#endif
