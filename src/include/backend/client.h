/*
 * client.h - one client of a backend: the state that all protocols share, and the functions of a protocol.
 *
 * A backend is a process that serves clients. Connections, timeouts and logins work alike in all protocols, so they
 * share one struct, Client, and each protocol is only a table of functions.
 *
 * One client of a backend runs at a time. Its protocol takes whole requests from `in`, calls the operations of
 * backend/ops.h, and appends the answers to `out`, in the order of the requests. The answers leave in one send.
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

/*
 * Once this much output has gathered, it is sent although requests are left. This bounds the memory for answers, and
 * the time for which a read pins its snapshot.
 */
#define OUT_FLUSH_BYTES 262144

typedef struct Client Client;
typedef struct WriteOutcome WriteOutcome;
struct SharedBytes;

#define CLIENT_DUE_MS 100

/* The number of bytes that a connection has to send before its protocol can be detected. */
#define PROTOCOL_FIRST_BYTES 4

/* Whether the first bytes of a connection belong to a protocol. Protocol.begins() returns this. */
typedef enum Beginning {
	BEGINS_OTHERWISE,
	BEGINS_SO,
	BEGINS_UNSURE /* more bytes are needed to decide */
} Beginning;

/*
 * The properties and functions of one protocol. A list of protocols ends with NULL, and its first protocol gets the
 * connections that no other one recognizes.
 */
typedef struct Protocol {
	const char *name;
	/* The protocol's name in a TLS handshake (ALPN, port/tls.h), or NULL if it has none. */
	const char *alpn;
	/* The protocol's bit in the setting protocols. With 0, the protocol is always on and has no port of its own. */
	int64_t setting;
	/* The `setting` bit of another protocol whose own port also accepts this protocol, or 0 if there is none. */
	int64_t shares_port_of;
	/* Points to the setting that says after how many milliseconds an idle connection is closed. */
	const int64_t *idle_timeout;
	/* Clients of this protocol expect that an idle connection may be closed, and then open another one. */
	bool comes_back;
	/* Plain writes of this protocol into a cache with no_sync may be answered before the log is synced. */
	bool answers_early;
	/* The protocol calls client_check_tls() for each request, so the backend does not check the connection. */
	bool checks_tls;
	/*
	 * Tells whether a connection that begins with `came` speaks this protocol. `came` has at least
	 * PROTOCOL_FIRST_BYTES. If `all` is set, no more bytes will be examined, so the answer must not be BEGINS_UNSURE.
	 * Protocols are asked in the order of their list. The first protocol of the list is the default, and has NULL here.
	 */
	Beginning (*begins)(Slice came, bool all);
	/*
	 * Returns true if the first bytes `came` show that another node forwards requests on this connection. Such a
	 * connection is accepted even if the setting protocols switches the protocol off. NULL if nodes never forward in
	 * this protocol.
	 */
	bool (*from_node)(Slice came);
	/*
	 * Allocates the protocol's state for a new client, and returns the zeroed Client that is its first member. The
	 * caller frees it with free(). Returns NULL if there is no memory.
	 */
	Client *(*begin)(void);
	/*
	 * Handles the whole requests in Client.in, until none is left. Returns PARKED if one of them parks. After a
	 * failure, the backend sends Client.out and closes the connection.
	 */
	Status (*handle)(Client *c);
	/*
	 * Appends the messages that are due for a subscriber without a request. While Client.subscribed is set, this is
	 * called before handle(), and after each wake-up (backend/sleep.h). A failure closes the connection. NULL if the
	 * protocol has no subscriptions.
	 */
	Status (*put_due)(Client *c);
	/*
	 * Called when the client cannot continue until it has read its answers. The protocol then releases whatever other
	 * clients may be waiting for. May be NULL.
	 */
	void (*stall)(Client *c);
	/* Appends the answer to one request of a run of writes. A failure closes the connection. */
	Status (*answer_write)(Client *c, const WriteOutcome *outcome);
	/* The largest size, in bytes, of the answer to a write without conditions. */
	size_t write_answer_max;
	/*
	 * Appends an error that answers no request, before the server closes the connection. NULL if the protocol's clients
	 * would mistake such an error for the answer to their next request.
	 */
	Status (*put_error)(Buf *out, Status code, const char *text);
	/* Appends the refusal for a client that is not served. `came` has the client's first bytes, and may be empty. */
	Status (*refuse)(Buf *out, Slice came, Status code, const char *text);
	/* Frees the protocol's empty buffers that are larger than `keep` bytes. */
	void (*shrink)(Client *c, size_t keep);
	/* Releases all that the protocol keeps for a client that has left. The backend releases the fields of Client. */
	void (*end)(Client *c);
	/* How the protocol runs in a pool backend (backend/pool.h). NULL if each connection needs its own backend. */
	const struct PoolKind *pool;
} Protocol;

/* What a parked request waits for (backend/park.h). */
typedef enum ParkOn {
	PARK_NONE,
	PARK_ITERATION, /* the next iteration of the event loop */
	PARK_TIME,      /* nothing but the time Park.until_ns */
	PARK_LOG,       /* until Park.position is applied. The event loop sees to the sync */
	PARK_COPIES,    /* until Park.copies other members have the log up to Park.position */
	/* A change that matches one of the client's interests (storage/wait.h). All earlier requests are answered. */
	PARK_CHANGE,
	/* Until the client's pool backend is the head of the conflict queue (backend/conflict_queue.h). */
	PARK_CONFLICT_QUEUE,
	PARK_LINK,   /* the answer of another node */
	PARK_BACKEND /* the answer of a borrowed backend */
} ParkOn;

typedef struct Park {
	ParkOn on;
	/*
	 * The wait is only useful while the client is there, so the connection is closed as soon as its input ends.
	 * PARK_CHANGE implies this.
	 */
	bool needs_client;
	/* The request runs again at this clock_mono_ns() time at the latest. It is 0 if there is no deadline. */
	uint64_t until_ns;
	Lsn position;
	int copies;
	/* The kind of time as which the slow log counts this wait. With 0, the kind follows from `on`. */
	SpentKind spent;
} Park;

/* How recent the data of a read has to be. These numbers are sent over the network, so never change them. */
typedef enum ReadFreshness {
	READ_LINEARIZABLE = 0,
	READ_LOCAL = 1,     /* whatever this node has applied */
	READ_LOCAL_TOLD = 2 /* like READ_LOCAL, and the answer reports the data's age (OpenRead.lag_ms) */
} ReadFreshness;

/* One request among the consecutive writes that are committed together (WriteRun). */
typedef struct WriteRequest {
	/* The value by which the protocol recognizes the request, as given to op_write_end(). */
	uint64_t tag;
	/* If `has_session` is set, these are the client's session and the number of this write in it. */
	uint64_t session, serial;
	/* Offsets in WriteRun.body: where the request begins, and where its operations begin after any session stamp. */
	size_t at, body_at;
	/* The index of the request's first operation in the run, and the number of its operations. */
	uint32_t first, count;
	/* The offset in Client.in at which the request ends. */
	uint32_t in_end;
	/* The request has a condition or an increment, so its outcome has to be looked up after it is applied. */
	bool conditional;
	/*
	 * `touches` says that the request has an OP_TOUCH. `touched` is the number of bytes that the request counts against
	 * the size limit of a record besides its own, such as those of the touched values.
	 */
	bool touches;
	size_t touched;
	/* A session stamp precedes the request's operations, so its outcome is stored in the session's slot. */
	bool has_session;
	/* Each operation takes effect or fails by itself, as WriteOptions.separate has asked. */
	bool separate;
	/* `here` is set if some keys of the request belong to this shard, and `elsewhere` if some belong to another. */
	bool here;
	bool elsewhere;
} WriteRequest;

/* What the operations of a request, or of a run, add up to. */
typedef struct WriteSum {
	/* The number of range deletions among the operations. `range_bytes` is the total size of their bounds. */
	uint32_t ranges;
	size_t range_bytes;
	bool deletes_only;
	/* What happens to the writes if a size limit is reached: a WhenFull value (storage/submit.h). */
	uint8_t when_full;
} WriteSum;

/* A run: consecutive writes of one client that wait to be committed together (op_write.c). */
typedef struct WriteRun {
	Buf body; /* the encoded operations */
	/* The complete requests. The request that is being added lies just after the last element. */
	ARRAY_OF(WriteRequest) requests;
	/* The number of bytes in `body` that belong to complete requests. */
	size_t whole;
	uint32_t ops;
	/* The totals of the complete requests, and those of the request that is being added. */
	WriteSum sum, next;
	Ack ack;
	int timeout_ms;
	bool conditional;
	/* The run has a put that keeps the expiry time or the counter of the value that it replaces. */
	bool inherits;
	/*
	 * The version of the table of owned ranges (shard_number(), storage/shard.h) by which the keys of these writes were
	 * found to belong to this shard.
	 */
	uint64_t shard_table_number;
	/*
	 * The access epoch at which the permissions and shards of these writes were checked. The log refuses the record if
	 * a user or an owned range has changed since then.
	 */
	uint64_t checked_epoch;
	/* Owned ranges or permissions are changing, so each request is checked again and then written by itself. */
	bool singly;
	/* The writes may enter the log only in this generation of the gate (rule X6), or in any if this is 0. */
	uint32_t generation;
	/* If this is not NULL, the writes enter the log only if these ranges have not changed (rule X7). */
	struct RangeCheck *check;
	/* If this is not NULL, the run's only request is written as a chain of several records, by this plan. */
	const struct ChainPlan *chain;
	/*
	 * The commit has begun and may have parked, so no further request can join the run. The requests before the index
	 * `next_request` are written.
	 */
	bool begun;
	/*
	 * `warm` is set once write_warm_up() has succeeded for this run. `hash_expires` is set if that function has found a
	 * hash with an expiry time, before which the record has to be inserted.
	 */
	bool warm, hash_expires;
	size_t next_request;
	/*
	 * op_write_one() sets these fields. The outcome is then stored in *outcome instead of being answered. If the write
	 * took effect, look(look_arg, version) is called to read its results, unless `look` is NULL.
	 */
	WriteOutcome *outcome;
	Status (*look)(void *arg, uint64_t version);
	void *look_arg;
} WriteRun;

/* The answers of a client that wait until their log records are applied (op_held.c). */
typedef struct HeldAnswers {
	ARRAY_OF(struct HeldAnswer) answers;
	Buf bytes;
	/* The newest record for which an answer waits. The client's next transaction has to see this record. */
	RecordId newest;
	/* The generation of the gate that belongs to the first record for which an answer waits. */
	uint32_t generation;
	bool has_record; /* one of the answers waits for a record, so `generation` is set */
	/* The answer that is being made is NOT_LEADER, because its record was dropped from the log. */
	bool is_dropped;
	/* The write requests that are in the log already, and whose answers are made once they are applied. */
	WriteRun written;
	/* If this wait is a sample of the commit latency, the clock_mono_ns() time at which it began. Otherwise 0. */
	uint64_t sampled_ns;
	/*
	 * The process preserves versions from this log position and log time on, so that it can read the outcomes of the
	 * writes. `kept` is 0 if it preserves none for this client.
	 */
	Lsn kept;
	uint64_t kept_time;
	struct HeldAnswers *older, *newer;
} HeldAnswers;

/*
 * How a client waits for the next leader, if this node loses leadership while the client's records are in the log
 * (write_wait.c).
 */
typedef struct LeaderWait {
	/* The longest wait, which the protocol sets. With 0, such a write soon ends with OUTCOME_UNKNOWN. */
	int limit_ms;
	/* The protocol sets this if the wait also has to end at the deadline of the request. */
	bool keeps_deadline;
	/*
	 * since_ns is when the client began to wait, or 0 if it never has. `generation` is the wal_generation() in which
	 * the awaited records were inserted, a number that changes whenever the log opens or closes for this node's writes.
	 * A record with another number begins a new wait.
	 */
	uint64_t since_ns;
	uint32_t generation;
	/* The wait has lasted longer than limit_ms. The protocol may clear this flag. */
	bool timed_out;
} LeaderWait;

/* What a request of a pooled client remembers of its earlier attempts (ops/op_wait.h). It begins as all zero. */
typedef struct RequestWait {
	/* The value of Client.in_at while this request runs. Another value means that another request has begun. */
	size_t in_at;
	uint64_t since_ns;
	int retries;
	/* The attempt ended with NEEDS_BACKEND because it needed a block that the disk is now reading. */
	bool cold;
	/* The end of the log when the request first waited for a SET that was answered before its sync, or 0. */
	Lsn log_end;
	/* The log time that the request has asked the log to reach. That time may not be applied yet. */
	uint64_t time_ms;
	/* Until this time, the request's writes give way to the contention locks of other clients. */
	uint64_t yields_until_ns;
	/* The request's next attempt needs the contention lock `lock`. */
	bool wants_lock;
	uint32_t lock;
	LimitRetry limit;
} RequestWait;

typedef struct OpWait {
	/* An operation has parked the client. If this is not set, the whole struct is cleared before the client runs. */
	bool parked;
	/*
	 * The state of a linearizable read that waits. `read_round` identifies the ReadIndex round by which a leader
	 * confirms that it leads, or is 0. `index` is the log position that the read has to wait for, or 0 while that is
	 * unknown. Both are valid only in this generation of the gate.
	 */
	uint32_t generation;
	uint64_t read_round;
	Lsn index;
	/*
	 * The newest record that a pooled client has written since its input arrived. Its `end` is 0 if there is none. Its
	 * commit serves the later reads of that input as their round (rule R3).
	 */
	RecordId written;
	/* The id of the move that is bringing a range to this shard, if a read has met that range. Otherwise 0. */
	uint64_t move;
	RequestWait request;
} OpWait;

/* How often the key accesses of a client are sampled for the list of hot keys (hot_keys.c). */
typedef struct HotPace {
	/* Each access decrements this, and is sampled if the result is negative. */
	int left;
	/* The number of accesses that are skipped between the last sample and the next one. */
	uint32_t skipped;
	/* The number of recent accesses. It is halved for each second that has passed since `second`. */
	uint64_t recent;
	uint64_t second;
} HotPace;

/* The port at which a client has arrived. */
typedef struct ClientArrival {
	/* The port speaks only this client's protocol. */
	bool own_port;
	/* The port is tls_redis_port. */
	bool tls_port;
	/* The port belongs to another protocol, which also admits this one (Protocol.shares_port_of). */
	bool shared_port;
} ClientArrival;

/*
 * The state of a client that shares a pool backend with others. Of these fields, any other client uses only `lingers`.
 */
typedef struct PooledState {
	/* The event loop's entry for this client. */
	struct PoolMember *member;
	/* The WOKEN_* bits of storage/wait.h for what has happened since the client last ran. */
	unsigned woken;
	/* The client yields to the others after this time. */
	uint64_t slice_ends_ns;
	/* The exchange that brings the client a long answer in pieces, or NULL. */
	struct Exchange *arriving;
	/* The memory of the messages that wait for it outside of its output. */
	size_t inbox_bytes;
	/* Many of its answers wait to be sent, so no further request runs. */
	bool congested;
	/* The client may still be sending when its connection is closed, so its input is read and dropped for a moment. */
	bool lingers;
	/* From Client.in_at on, a backend of its own has to serve the connection. No answer may be pending. */
	bool needs_tunnel;
} PooledState;

/* What a client that stands in for another process's client has to tell that process. */
typedef struct LinkedState {
	/* The client stands in for a client of a gateway. Any peer can act as a gateway, so it gets no node's trust. */
	bool of_gateway;
	/* The stand-in holds the rows of a gateway's report (backend/reported.h), so it has to outlast its frame. */
	bool holds_report;
	/* The reason why the rest of the input did not run, or OK. The sender then routes those requests again. */
	Status refused;
	/* With WRONG_SHARD, this is the shard to which the refused request belongs, or 0 if that is not known. */
	uint16_t refused_for;
	/* With NOT_LEADER, this says that the refused request needs a later cutoff. */
	bool needs_time;
	/* In a borrowed backend, writes for other shards go back to the pool backend, which forwards them itself. */
	bool hands_back;
	/*
	 * Set before client_send(): Client.out completes the answers to the requests up to this offset in Client.in. It is
	 * 0 if that offset is not known.
	 */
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
	/* No majority has confirmed for this read that the node still leads (ReadOptions.skips_round). */
	bool is_unconfirmed;
	/* The gate's generation in which the client has last had a confirmed read at this leader. It outlasts the read. */
	uint32_t confirmed_in;
	ReadFreshness freshness;
	/* With READ_LOCAL_TOLD, the answer reports this age of the data. */
	uint32_t lag_ms;
} OpenRead;

/* What is special about the program at the other end of a connection. */
typedef struct ClientPeer {
	/* The client is another node that copies data. Large answers follow each other, so its output is not shrunk. */
	bool copies;
	/* The client is redis-cli --rdb, which may stall for longer than other clients. */
	bool fetches_dump;
	/* The client uses one of the reserved_connections, which are meant for administrators. */
	bool reserved_slot;
	/* The TLS handshake was made with the cluster's secret, so the peer is a node. */
	bool tls_from_node;
} ClientPeer;

/* The state of receiving requests, apart from the bytes in Client.in. */
typedef struct ClientReceiving {
	/* Bytes that were received while Client.in was in use. They are moved to Client.in later. */
	Buf ahead;
	/* The bytes of `ahead` before this offset have been moved to Client.in already. */
	size_t ahead_at;
	/* The number of bytes that still have to be dropped from a request that was refused for its size. */
	uint64_t discard;
	Spin spin;
	/*
	 * Since when the server has waited for the rest of an incomplete request, or 0 if no request is incomplete. This
	 * time begins again after a delay of the server's own, and while an oversized Redis request is being dropped.
	 */
	uint64_t request_since_ns;
} ClientReceiving;

/* The state of the current batch, which is the requests that a client has sent together. */
typedef struct ClientBatch {
	/* The client was parked, so this call of Protocol.handle() continues a batch. */
	bool resumes;
	/* The client is parked before its batch has begun, for example until a change of users is applied. */
	bool awaits_users;
} ClientBatch;

/* What a client has written, so that its later reads see those writes. */
typedef struct ClientWrites {
	/* The client's recent writes are remembered in `recent` (backend/own_writes.h). */
	bool keeps_recent;
	struct RecentWrites *recent;
	/* The log position of the client's last write with a weak ack. Its later reads wait for that write (rule A7). */
	Lsn version;
	/*
	 * The newest version that another node or process has reported for a forwarded write of this client. The client's
	 * later reads wait for that version. At the node that runs a forwarded write, this is the version to report.
	 */
	uint64_t told_version;
} ClientWrites;

/* What a client needs in order to wait for changes of keys. */
typedef struct ClientWatches {
	Waiter waiter;
	/* The list of the client's watches that have a deadline (op_watch.c). */
	struct Watch *timed;
	/* The watch that the list of watchers shows for this client. With NULL, the next watch that is read is shown. */
	const struct Watch *listed;
} ClientWatches;

struct Client {
	const Protocol *protocol;
	Conn conn;
	ClientArrival arrival;
	/* The client's protocol has been determined, by its port or by its first bytes. */
	bool known;
	/* The connection is closed once the answers in `out` are sent. */
	bool closing;
	/* The client waits for messages from Protocol.put_due(), so the idle timeout does not apply. */
	bool subscribed;
	ClientPeer peer;
	/*
	 * For a subscriber, the time by which Protocol.put_due() has to be called again. With 0 it is called every
	 * CLIENT_DUE_MS, and with WAIT_FOREVER only after a wake-up.
	 */
	uint64_t due_ns;
	/* The bytes received. Those from the offset `in_at` on are not handled yet. */
	Buf in;
	size_t in_at;
	ClientReceiving receiving;
	Buf out;
	/*
	 * client_send() sends nothing while `out` has at most this many bytes, because they have to leave together with
	 * later output.
	 */
	size_t withholds;
	/* Answers that wait for their records. They are sent after `out`, and before the answers to `run`. */
	HeldAnswers held;
	WriteRun run;
	OpWait op_wait;
	LeaderWait leader_wait;
	FollowerReads follower;
	/*
	 * No write of this client is answered before its commit. op_never_answer_early() sets this. A linked client gets it
	 * from the client that it stands in for, and always has it on a link from another shard.
	 */
	bool never_early;

	/* The next fields say how the client is served (src/backend/serve/README.md). */
	/* The client shares a pool backend with others, so its requests must neither sleep nor take long. */
	bool pooled;
	/* The client stands in for the client of another process, whose requests arrive on a link. */
	bool linked;
	ClientBatch batch;
	/* A step of the current request has returned NEEDS_BACKEND. Only the checks in backend/park.h read this. */
	bool interrupted_for_backend;
	/*
	 * The pool backend has seen the end of the client's input. The client may have gone, or still await answers. This
	 * is also set when the socket was handed to the launcher, so that the server does not shut the socket down.
	 */
	bool input_ended;
	/* With input_ended: the client is a library that has waited for an answer and then closed, as after a timeout. */
	bool has_timed_out;
	/*
	 * The server is about to close the connection. Writes that are under way are answered at once, and no further
	 * request begins.
	 */
	bool is_dismissed;
	Park park;
	/* If this is set, client_send() calls it to take `out`, instead of writing to the socket. */
	Status (*send)(Client *c);
	/*
	 * If this is set, it takes `out`, which must not be empty, and then refers to `bytes` in `shared` instead of
	 * copying them. Call it only where client_send() may be called.
	 */
	Status (*send_shared)(Client *c, struct SharedBytes *shared, Slice bytes);
	PooledState pool;
	LinkedState link;

	/* The next fields say who the client is. They are not set in an embedded client, so read them from my_client. */
	/* The unique id that client_number() returns. */
	uint64_t number;
	/* The index of the client's entry in the shared table of connections (backend/seat.h), or -1 if it has none. */
	int seat;
	/* The entry `seat` is this client's own. False if the client has none, or stands in for the entry's owner. */
	bool owns_seat;
	/* The client's accesses to function libraries are being audited (backend/audit_keys.h). */
	bool audits_libraries;
	/* What the list of connections shows about this client. It is never NULL. */
	struct Activity *activity;
	Identity identity;
	Permissions permissions;
	LoginDoor door;
	Login login;
	Cutoff cutoff;
	/*
	 * The state for logging the outcomes of forwarded requests (backend/outcome_log.h). It is NULL until a request of
	 * this client has a request id.
	 */
	struct OutcomeLog *outcome_log;
	HotPace hot_pace;
	RequestTime time;
	Trace trace;
	/* The embedded Redis client that runs this client's CALLs (backend/resp.h), or NULL before the first CALL. */
	Client *embedded;

	ClientWrites own;
	ClientWatches watches;

	/* The range that the client deletes in steps, and the version of its first step, which is 0 after the last one. */
	struct UnfinishedDeletion {
		uint64_t range_hash, first_step;
	} deletion;

	/* The transaction whose body is running, or NULL. Ranges are read as this transaction sees them (backend/txn.h). */
	struct Txn *txn;
	/* If this is not NULL, scans record their ranges here, so that the following write can check them for changes. */
	struct RangeCheck *walked;

	OpenRead read;
	Snapshot snapshot;
	/*
	 * Scratch space, for example for an internal key that cannot be built in place, or a key that an operation found.
	 */
	Buf key;
};

/*
 * The client whose request is running. While an embedded client runs a CALL, this is still its host. Between clients it
 * is &no_client.
 */
extern Client *my_client;
extern Client no_client;

/* Sends the answers in Client.out. Returns CLOSED if the client has gone or reads too slowly. */
KV_CHECK Status client_send(Client *c);
/* Returns true if bytes were received ahead, which have yet to enter Client.in. */
bool client_has_ahead(const Client *c);
/* Calls PoolKind.amend_answers(). Each answer has to pass through this exactly once, which client_send() ensures. */
KV_CHECK Status client_amend_answers(Client *c);
/* Returns true if the client's requests have to run although it has closed (PoolKind.has_write_left()). */
bool client_has_write_left(const Client *c);
/* Returns TLS_NEEDED if the settings demand encryption or a certificate of this client, and it lacks that. */
KV_CHECK Status client_check_tls(const Client *c);
/* Overwrites the handled part of Client.in and its unused capacity. Call this after a request with a password. */
void client_wipe(Client *c);
/* Drops the received bytes of a request that was refused for its size. Returns true once all of them are dropped. */
static inline bool
client_discard(Client *c)
{
	size_t have = c->in.len - c->in_at;
	size_t n = c->receiving.discard < have ? (size_t) c->receiving.discard : have;

	c->in_at += n;
	c->receiving.discard -= n;
	return c->receiving.discard == 0;
}

#endif
