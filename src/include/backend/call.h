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
 *   - A function marked "suspends" has suspended the call. The step returns what that function returned.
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
 * fails, and when it has read an entry that only the clock holds for expired (rule T3). So a method handles none of
 * these itself, and never calls op_read_again().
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
	CALL_UNARY, /* one request, one reply */
	/* A stream. Each of its messages is served as a unary call of its own; the replies keep their order. */
	CALL_EACH,
	CALL_REPLIES, /* one request, any number of replies. It stays on this node, and never starts again */
	CALL_STREAM   /* the same with any number of requests: call_peek() */
} CallKind;

typedef struct Call {
	Client *client;
	const struct CallMethod *method;
	void *state;     /* CallMethod.state_size bytes, zero at the start */
	Slice request;   /* all kinds but CALL_STREAM. It stays in place until the call has ended */
	uint64_t member; /* the random number of the node that the client speaks to, also for a forwarded call */
	bool gateway;    /* the client speaks JSON */
	bool cancelled;  /* for CallMethod.end(): the client has given the call up, or has left */
	uint32_t rounds; /* how often it has started again because its write met a conflict */
	/*
	 * Not 0 in the step after a write, and in the steps that call_pause() adds to that
	 * one: the version of the write's first operation. A read of now is open then. All versions from before the write
	 * on are there, so a copy of Client.snapshot with a lower `at` shows the state below any of its operations.
	 */
	uint64_t written;
	/*
	 * After call_read() with CALL_READ_CONFIRMED on a follower: the leader's revision. Read as of it, because this node
	 * may have applied more than the leader has. 0 on the leader.
	 */
	uint64_t confirmed;
	/*
	 * A method may set it before call_write_end(): the next step reads nothing, and ends the call with a short reply.
	 * That step may then run before the write is applied. Its reply still leaves only afterwards.
	 */
	bool reply_is_known;
	LeaseRenewal lease; /* the outcome of call_change_lease() */
} Call;

typedef struct CallMethod {
	const char *path;      /* "/etcdserverpb.KV/Range" */
	const char *http_path; /* after "/v3/": "kv/range". NULL: the gateway does not have it */
	CallKind kind;
	/* It does no harm when it is done twice, so it is sent again if a leader gave no answer. */
	bool repeatable;
	bool any_shards; /* it is served also where there are several shards, or keys are hashed */
	bool waits;      /* on purpose, so the time at the leader does not make a forwarded call slow */
	size_t state_size;
	Status (*step)(Call *call);
	/* Free what the state holds. It runs once after the last step, under the call's identity. May be NULL. */
	void (*end)(Call *call);
	const void *request_type, *reply_type; /* the service's own */
} CallMethod;

typedef struct CallService {
	const CallMethod *methods; /* at most CALL_METHODS_MAX */
	size_t count;
	/* Make identity() the user of this token. It runs outside a read, and fails as a step does. */
	Status (*login)(Call *call, Slice token);
	/* Code and text for a failure that did not come from call_fail(). NULL as text: use status_detail(). */
	CallCode (*explain)(Status st, const char **text);
	/* Append the request that the first JSON value of *text means, and move *text past it. BAD_REQUEST. */
	Status (*from_json)(const CallMethod *method, Slice *text, Buf *out);
	/* Append a reply as one JSON object, without a line break. */
	Status (*to_json)(const CallMethod *method, Slice reply, Buf *out);
	/* The first key that a request names, for the log of slow requests. Empty: it has none. */
	Slice (*key_of)(const CallMethod *method, Slice request);
} CallService;
#define CALL_METHODS_MAX 64

/* Why this server refuses the methods without CallMethod.any_shards. NULL: it serves them. */
const char *calls_shard_refusal(void);

/* ---- messages */

/*
 * Unary calls: append fields to the request, which moves. They stay when the call starts again, also at another node.
 */
KV_CHECK Status call_extend_request(Call *call, Slice fields);

/* CALL_STREAM: the next request. It lives until call_take() or the end of the step. False: there is none now. */
bool call_peek(Call *call, Slice *request);
void call_take(Call *call);
/* The client sends no more, and all requests are taken. */
bool call_requests_ended(const Call *call);

/*
 * Append one reply to *out, and call call_reply_end(). The buffer may have earlier bytes, which must stay. A reply may
 * stay open from one step to the next; then use call_reply_buffer(). One that is open at the call's end is dropped, and
 * so is one that is open at the next call_reply_begin().
 */
KV_CHECK Status call_reply_begin(Call *call, Buf **out);
Buf *call_reply_buffer(Call *call);
/* The reply, with what is kept to make it, takes so many bytes now. Fails with code 8 if there is no room for them. */
KV_CHECK Status call_hold(Call *call, size_t bytes);
/* Fails with code 8 beyond CALL_REPLY_MAX. */
KV_CHECK Status call_reply_end(Call *call);
/* Streams: false while the client has not taken earlier replies. Make no more then, and call_wait(). */
bool call_has_room(const Call *call);

/* End the call with this code and text; return the result. The text is copied. */
KV_CHECK Status call_fail(Call *call, CallCode code, const char *text);

/* ---- reading */

typedef enum CallRead {
	CALL_READ_LOCAL,     /* what this node has, which includes what it has passed back from the leader */
	CALL_READ_CONFIRMED, /* linearizable; a follower waits until its own copy is new enough. For large reads */
	CALL_READ_LEADER     /* linearizable; a follower forwards the call. For small reads, and before writes */
} CallRead;

/*
 * Suspends, or opens a read of now in Call.client. A suspended step runs again from its beginning, with its state. For
 * the past, go on with op_begin_read(), READ_LOCAL, and a revision that is applied.
 */
KV_CHECK Status call_read(Call *call, CallRead how);
/* Has this step had its millisecond? It reads the clock, so ask every few dozen entries. */
bool call_should_pause(const Call *call);
/* Suspends until the next turn. If a read is open, the next step begins inside a read of the same snapshot. */
KV_CHECK Status call_pause(Call *call);

/* ---- writing: unary calls. The writes of one turn share a record. */

/*
 * Begin a group of at most `count` operations, with about `bytes` of keys and values. Add them with op_write_add().
 * A read may be open. It may suspend, as call_read() does. NOT_LEADER.
 */
KV_CHECK Status call_write_begin(Call *call, uint32_t count, size_t bytes);
/*
 * Suspends until the group has taken effect: see Call.written. A failed condition starts the call again; after three
 * rounds other writers of its keys wait for it. Any other failure, such as LEASE_GONE, ends the call.
 * check (may be NULL): the group is written only if these ranges are unchanged. It is taken over and zeroed.
 */
KV_CHECK Status call_write_end(Call *call, RangeCheck *check);
/*
 * Suspends until the lease is granted, renewed or revoked, or that has failed: see Call.lease. id is not 0; ttl_ms is 0
 * except in a grant. As with op_lease_grant(), the grant of a live lease with the same user and TTL renews it.
 */
KV_CHECK Status call_change_lease(Call *call, LeaseAction action, uint64_t id, uint64_t ttl_ms);
/*
 * Suspends until these operations, which the server has made, are applied as a record of their own. A full disk does
 * not refuse it. The next step may also come with Call.written 0: then it has to make the record again. If the call
 * has written before, it does not start again, but fails with OUTCOME_UNKNOWN. It ends the read.
 */
KV_CHECK Status call_write_record(Call *call, Slice body, uint32_t count);
/*
 * For CallMethod.end(): write this operation, which has an internal key, and do not wait for it. If that fails, the log
 * gets `complaint`, a constant, and the reason.
 */
void call_write_last(Call *call, Op *op, const char *complaint);
/* Suspends as call_read() does, while such a write of this connection is under way. */
KV_CHECK Status call_await_last_writes(Call *call);

/* ---- logins */

/*
 * As login_password(). It suspends as call_read() does, while the login has to wait for its turn. After a failure the
 * call's result is delayed, and so are further logins of the connection, but no other calls.
 */
KV_CHECK Status call_log_in(Call *call, Slice user, Slice password);

/* ---- waiting */

/*
 * Suspends until an interest of this backend may have matched (storage/wait.h), the role changes, a request comes or
 * the requests end, there is room for replies again, deadline_ns passes (WAIT_FOREVER: never), or `position` is applied
 * (0: none). Steps may come without a reason. The loop ends waiting calls when the server stops, and when the node has
 * had no leader for three election timeouts.
 */
KV_CHECK Status call_wait(Call *call, uint64_t deadline_ns, Lsn position);
/* Streams: a request is accepted, and has no reply yet (rule H7). It may end the read, and suspend the call. */
KV_CHECK Status call_mark_history(Call *call);

#endif
