/*
 * call.h - many calls on one connection: what a service's methods see of it.
 *
 * A *call* is one request or stream of etcd's API. One process serves all calls of a connection, and the client
 * expects each answer as soon as it is ready. So no method may block the others.
 *
 * A transport (gRPC, the JSON gateway, a follower's relay) makes calls and carries their messages. The loop of
 * backend/calls.h gives each call a *step* whenever it can go on. A step is short and does not sleep. It ends in one of
 * these ways:
 *
 *   - It returns OK and has not suspended the call. The call is finished.
 *   - It returns a failure. The call ends with it: see call_fail() and CallService.explain().
 *   - A function marked "suspends" has suspended the call. The step returns that function's PARKED.
 *
 *   static Status
 *   step(Call *call)
 *   {
 *       if (call->written != 0)
 *           return answer(call);                          call_reply_begin(), append, call_reply_end()
 *       KV_TRY(call_read(call, CALL_READ_LEADER));        only if it has to read
 *       KV_TRY(call_write_begin(call, 1, bytes));
 *       KV_TRY(op_write_add(call->client, &op));
 *       return call_write_end(call, NULL);
 *   }
 *
 * A unary call may *start again*, on this node or at the leader. Then CallMethod.end() runs, its state is zeroed, and
 * its reply is dropped. That happens when a step returns NOT_LEADER, when a condition or the range check of its write
 * fails, and when it has read an entry that has expired by the clock but not by log time (rule T3). So a method handles
 * none of these itself, and never calls op_read_again().
 *
 * Each step runs with the call's own identity() and fresh permissions. Its read ends with it, so no entry lives longer.
 * There is one shard, so versions are positions of the log.
 */
#ifndef BACKEND_CALL_H
#define BACKEND_CALL_H

#include "backend/lease.h"
#include "backend/ops.h"
#include "storage/range_check.h"
#include "storage/wait.h"

#define CALL_REQUEST_MAX ((size_t) 16 << 20)
#define CALL_REPLY_MAX ((size_t) 1 << 30)
/* How long a call waits for a leader, and for a majority. */
#define CALL_PATIENCE_MS 7000

/* The status codes of gRPC. */
typedef enum CallCode {
	CALL_OK = 0,
	CALL_CANCELLED = 1,
	CALL_UNKNOWN = 2,
	CALL_INVALID_ARGUMENT = 3,
	CALL_DEADLINE_EXCEEDED = 4,
	CALL_NOT_FOUND = 5,
	CALL_ALREADY_EXISTS = 6,
	CALL_PERMISSION_DENIED = 7,
	CALL_RESOURCE_EXHAUSTED = 8,
	CALL_FAILED_PRECONDITION = 9,
	CALL_ABORTED = 10,
	CALL_OUT_OF_RANGE = 11,
	CALL_UNIMPLEMENTED = 12,
	CALL_INTERNAL = 13,
	CALL_UNAVAILABLE = 14,
	CALL_DATA_LOSS = 15,
	CALL_UNAUTHENTICATED = 16,
	CALL_CODES
} CallCode;

typedef enum CallKind {
	/* The call has one request and one reply. */
	CALL_UNARY,
	/* A stream in which each message is served as a separate unary call. The replies keep their order. */
	CALL_EACH,
	/* One request and any number of replies. Such a call stays on this node, and never starts again. */
	CALL_REPLIES,
	/* Like CALL_REPLIES, but with any number of requests, which the method reads with call_peek(). */
	CALL_STREAM
} CallKind;

typedef struct Call {
	Client *client;
	const struct CallMethod *method;
	/* The method's own state, of CallMethod.state_size bytes. It is zero when the call starts. */
	void *state;
	/* The request, for all kinds but CALL_STREAM. Its bytes stay at their address until the call has ended. */
	Slice request;
	/* The random number that identifies the node to which the client is connected, also for a forwarded call. */
	uint64_t member;
	/* True if the client speaks JSON to the HTTP gateway, instead of gRPC. */
	bool gateway;
	/* Tells CallMethod.end() that the client has cancelled the call, or has left. */
	bool cancelled;
	/* How often the call has started again because its write met a conflict. */
	uint32_t rounds;
	/*
	 * The version of the first operation of the call's write. It is set in the step after the write, and in the steps
	 * that call_pause() adds to that one, and is 0 otherwise. In those steps a read of the present is open. All
	 * versions since just before the write are kept, so a copy of Client.snapshot with a lower `at` shows the state
	 * before any of the write's operations.
	 */
	uint64_t written;
	/*
	 * The leader's revision, after call_read() with CALL_READ_CONFIRMED on a follower. Read as of this revision,
	 * because this node may have applied more than the leader has. It is 0 on the leader.
	 */
	uint64_t confirmed;
	/*
	 * A method may set this before call_write_end(), if its next step reads nothing and ends the call with a short
	 * reply. That step may then run before the write is applied. The reply is still sent only afterwards.
	 */
	bool reply_is_known;
	/* The outcome of call_change_lease(). */
	LeaseRenewal lease;
} Call;

typedef struct CallMethod {
	/* The gRPC path, such as "/etcdserverpb.KV/Range". */
	const char *path;
	/* The gateway's path after "/v3/", such as "kv/range", or NULL if it has none. */
	const char *http_path;
	CallKind kind;
	/* The method does no harm when it runs twice, so a call is sent again if a leader gave no answer. */
	bool repeatable;
	/* The method is served even if there are several shards, or if keys are hashed. */
	bool any_shards;
	/* The method waits on purpose, so its time at the leader does not make a forwarded call count as slow. */
	bool waits;
	size_t state_size;
	Status (*step)(Call *call);
	/* Frees what Call.state owns. It runs once after the last step, under the call's identity. May be NULL. */
	void (*end)(Call *call);
	/* The descriptions of the request and reply messages. Only the method's service reads them. */
	const void *request_type, *reply_type;
} CallMethod;

typedef struct CallService {
	/* The service's methods, of which there are at most CALL_METHODS_MAX. */
	const CallMethod *methods;
	size_t count;
	/* Sets identity() to the user of this token. It runs outside a read, and fails as a step does. */
	Status (*login)(Call *call, Slice token);
	/*
	 * Returns the gRPC code for a failure that did not come from call_fail(), and sets its text. If *text is NULL,
	 * status_detail() is used.
	 */
	CallCode (*explain)(Status st, const char **text);
	/*
	 * Converts the first JSON value of *text into a request, appends that to `out`, and moves *text past the value.
	 * Returns BAD_REQUEST if the value is no valid request.
	 */
	Status (*from_json)(const CallMethod *method, Slice *text, Buf *out);
	/* Append a reply as one JSON object, without a line break. */
	Status (*to_json)(const CallMethod *method, Slice reply, Buf *out);
	/*
	 * Returns the first key that a request names, for the log of slow requests. The result is empty if there is none.
	 */
	Slice (*key_of)(const CallMethod *method, Slice request);
} CallService;
#define CALL_METHODS_MAX 64

/* Returns why this server refuses the methods without CallMethod.any_shards, or NULL if it serves them. */
const char *calls_shard_refusal(void);

/* ---- messages */

/*
 * Appends fields to the request of a unary call, which may move Call.request. The fields stay when the call starts
 * again, also at another node.
 */
KV_CHECK Status call_extend_request(Call *call, Slice fields);

/*
 * Gets the next request of a CALL_STREAM, which is valid until call_take() or the end of the step. Returns false if no
 * request is there now.
 */
bool call_peek(Call *call, Slice *request);
void call_take(Call *call);
/* Returns true if the client has ended its stream of requests, and all of them are taken. */
bool call_requests_ended(const Call *call);

/*
 * Begins a reply. Append the reply to *out, and then call call_reply_end(). The buffer may have earlier bytes, which
 * must stay. A reply may stay open from one step to the next, and call_reply_buffer() then returns its buffer. A reply
 * that is still open at the call's end, or at the next call_reply_begin(), is dropped.
 */
KV_CHECK Status call_reply_begin(Call *call, Buf **out);
Buf *call_reply_buffer(Call *call);
/*
 * Declares that the reply, with the memory for making it, now takes this many bytes. Fails the call with
 * CALL_RESOURCE_EXHAUSTED if there is no room for them.
 */
KV_CHECK Status call_hold(Call *call, size_t bytes);
/* Completes the open reply. Fails the call with CALL_RESOURCE_EXHAUSTED if the reply exceeds CALL_REPLY_MAX. */
KV_CHECK Status call_reply_end(Call *call);
/* Returns false while many earlier replies of a stream are unsent. Make no further reply then, and use call_wait(). */
bool call_has_room(const Call *call);

/* Ends the call with this code and text, which is copied. The step has to return this function's result. */
KV_CHECK Status call_fail(Call *call, CallCode code, const char *text);

/* ---- reading */

typedef enum CallRead {
	/* The read uses this node's data, which includes all that the node has passed back from the leader. */
	CALL_READ_LOCAL,
	/* The read is linearizable: a follower waits until its own copy is new enough. This suits large reads. */
	CALL_READ_CONFIRMED,
	/* The read is linearizable: a follower forwards the call. This suits small reads, and reads before writes. */
	CALL_READ_LEADER
} CallRead;

/*
 * Opens a read of the present in Call.client, or suspends the call. A suspended step runs again from its beginning,
 * with its state. To read the past, continue with op_begin_read(), READ_LOCAL, and a revision that is applied.
 */
KV_CHECK Status call_read(Call *call, CallRead how);
/* Returns true if this step has used up its millisecond. It reads the clock, so ask only every few dozen entries. */
bool call_should_pause(const Call *call);
/* Suspends until the loop's next iteration. If a read is open, the next step begins in a read of the same snapshot. */
KV_CHECK Status call_pause(Call *call);

/* ---- writing, for unary calls. The writes of one iteration of the loop share a record. */

/*
 * Begins an atomic group of at most `count` operations, with about `bytes` of keys and values. Add them with
 * op_write_add(). A read may be open. This may suspend, as call_read() does. Returns NOT_LEADER on a follower.
 */
KV_CHECK Status call_write_begin(Call *call, uint32_t count, size_t bytes);
/*
 * Suspends until the group has taken effect, and then sets Call.written. A failed condition starts the call again.
 * After three such rounds, other writers of its keys have to wait for it. Any other failure, such as LEASE_GONE, ends
 * the call.
 *
 * If `check` is not NULL, the group is written only if these ranges are unchanged. The function takes over the contents
 * of *check, and zeroes it.
 */
KV_CHECK Status call_write_end(Call *call, RangeCheck *check);
/*
 * Suspends until the lease is granted, renewed or revoked, or that has failed: see Call.lease. id is not 0; ttl_ms is 0
 * except in a grant. As with op_lease_grant(), the grant of a live lease with the same user and TTL renews it.
 */
KV_CHECK Status call_change_lease(Call *call, LeaseAction action, uint64_t id, uint64_t ttl_ms);
/*
 * Suspends until these operations, which the server has made, are applied as a record of their own. A full disk does
 * not refuse the record. If Call.written is 0 in the next step, that step has to make the record again. If the call has
 * written before, it does not start again, but fails with OUTCOME_UNKNOWN. This ends the open read.
 */
KV_CHECK Status call_write_record(Call *call, Slice body, uint32_t count);
/*
 * Writes this operation, which has an internal key, without waiting for it. This is for CallMethod.end(). If the write
 * fails, the server's log gets the constant string `complaint` and the reason.
 */
void call_write_last(Call *call, Op *op, const char *complaint);
/* Suspends as call_read() does, while a write of call_write_last() is under way on this connection. */
KV_CHECK Status call_await_last_writes(Call *call);

/* ---- logins */

/*
 * Logs in like login_password(). Suspends as call_read() does, while the login has to wait for a permit. After a
 * failure the call's result is delayed, and so are further logins of the connection, but no other calls.
 */
KV_CHECK Status call_log_in(Call *call, Slice user, Slice password, uint8_t *signature);

/* ---- waiting */

/*
 * Suspends until an interest of this backend may have matched (storage/wait.h), the node's role changes, a request
 * comes or the requests end, there is room for replies again, deadline_ns passes, or `position` is applied. Pass
 * WAIT_FOREVER for no deadline, and 0 for no position. Steps may also come without a reason. The loop ends waiting
 * calls when the server stops, and when the node has had no leader for three election timeouts.
 */
KV_CHECK Status call_wait(Call *call, uint64_t deadline_ns, Lsn position);
/*
 * Call this when a stream has accepted a request that has no reply yet. It makes sure that history is marked as used by
 * etcd's API (rule H7). It may end the read, and suspend the call.
 */
KV_CHECK Status call_mark_history(Call *call);

#endif
