/*
 * calls.h - many calls on one connection: what a transport sees of them. backend/call.h is the other side.
 *
 * A *call* is one request or stream of etcd's API. It comes by a *transport*: gRPC, the JSON gateway, or a follower
 * that forwards it. All three use this interface, so the methods and their scheduler, the *loop*, exist only once.
 *
 * A transport opens a call, gives it the bytes of its requests, and takes those of its replies. In both directions a
 * message follows five bytes, as in gRPC: a zero, and its length with the highest byte first. A call lives until
 * the transport closes it. A backend has one connection, so the loop's state is the process's.
 */
#ifndef BACKEND_CALLS_H
#define BACKEND_CALLS_H

#include "backend/call.h"

#define CALL_PREFIX 5
#define CALLS_MAX 65536
#define CALL_TOKEN_MAX 4096
/* The limits on the number and the size of calls, for a client that has to log in and has not done so. */
#define CALLS_BEFORE_LOGIN_MAX 100
#define CALL_BEFORE_LOGIN_BYTES 65536

typedef struct CallStart {
	const CallMethod *method;
	/* The call's login token, which is copied. If it is empty, the call runs as the connection's user. */
	Slice token;
	/* The time that the call may take, or 0 if it has no timeout. */
	uint64_t timeout_ns;
	/* True if the call fails at once on a node that has no leader. */
	bool needs_leader;
	bool gateway;
	/* For a call of the JSON gateway: true if its connection has other calls, so that a login must not sleep. */
	bool among_others;
	/* The value for Call.member, in which 0 stands for this node. */
	uint64_t member;
	/* The transport's own pointer, which call_owner() returns. */
	void *owner;
} CallStart;

typedef struct CallResult {
	CallCode code;
	/* The error text for the client, or "" with CALL_OK. */
	const char *text;
	/* kvd's own message about the failure, or "" if there is none. */
	const char *detail;
	/* True if nothing was done, so that the call may be sent again, later or to another node. */
	bool refused;
} CallResult;

typedef struct CallTransport {
	/* Handles the bytes in Client.in. NULL if the transport has only one call, and keeps further input for later. */
	Status (*receive)(Client *c);
	/* Appends the calls' output to Client.out. Sets *more if output is left that could be sent now. */
	Status (*send)(Client *c, bool *more);
	/* Called when the server stops. Calls that are under way are still answered. May be NULL. */
	Status (*stop)(Client *c);
} CallTransport;

/* ---- the connection */

/*
 * Call this before the first call, and again whenever identity() has changed. Calls without a token get that identity.
 */
void calls_begin(Client *c, const CallService *service);
/* Serves the connection's calls until none is left. A failure closes the connection. */
KV_CHECK Status calls_serve(Client *c, const CallTransport *t);
/* Sets identity() back to the connection's own identity, after a call has run under another one. */
void calls_reset_identity(void);
/* Records that the client is a proxy. From now on, none of its calls counts as coming from this machine. */
void calls_come_by_proxy(void);
/* Closes all calls after the client has left. Does nothing if calls_begin() was not called. */
void calls_end(void);
/* Protocol.handle() for a follower that forwards calls (doc/dev/protocol-nodes.md), after calls_begin(). */
KV_CHECK Status calls_serve_follower(Client *c);

/* Returns the service's method with this gRPC path, or NULL if there is none. */
const CallMethod *calls_method(Slice path);
/*
 * Logs in with this token before any call is opened, so that the client counts as authenticated. Returns false if the
 * token is not valid.
 */
bool calls_admit(Slice token);
/* Returns false while the requests that wait are so large that the transport should receive no more. */
bool calls_want_input(void);

/* ---- one call */

/* Opens a call, which may have its result at once. Returns NULL if there are too many calls, or no memory. */
Call *call_open(const CallStart *start);
/* Ends the call with this failure, as if a step had returned it. */
void call_refuse(Call *call, Status st);
/* Gives the call the next bytes of its requests, cut anywhere. A call that has its result ignores them. */
void call_receive(Call *call, Slice bytes);
void call_end_requests(Call *call);
/*
 * Returns false while the call has many requests that it has not taken yet. When that changes, calls_next_news()
 * returns the call.
 */
bool call_wants_input(const Call *call);

/*
 * Returns the next call that has replies, its result, or room for requests, in the order of these events. Returns NULL
 * if there is none.
 */
Call *calls_next_news(void);
bool calls_have_news(void);
/* Makes calls_next_news() return this call again, after the others. */
void call_add_news(Call *call);
void *call_owner(const Call *call);
/*
 * Returns the call's complete replies that are not sent yet, for a unary call only once it has ended. They are valid
 * until another function here is called.
 */
Slice call_output(const Call *call);
void call_sent(Call *call, size_t bytes);
/* Records that the client has read a part of a reply, for which call_sent() comes later. */
void calls_client_reads(void);
/*
 * Returns the call's result, or NULL while the call runs, and while the result of its failed login is delayed. The
 * transport sends the result after call_output().
 */
const CallResult *call_result(const Call *call);
/* Releases a call that the transport no longer needs. If the call has no result yet, it is cancelled. */
void call_close(Call *call);

#endif
