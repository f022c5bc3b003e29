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
/* For a client that has to log in, and has not. */
#define CALLS_BEFORE_LOGIN_MAX 100
#define CALL_BEFORE_LOGIN_BYTES 65536

typedef struct CallStart {
	const CallMethod *method;
	Slice token;         /* empty: the call is the connection's user's. It is copied */
	uint64_t timeout_ns; /* 0: none */
	bool needs_leader;   /* it fails at once on a node that has no leader */
	bool gateway;
	bool among_others; /* with `gateway`: the connection has other calls, so a login must not sleep */
	uint64_t member;   /* 0: this node */
	void *owner;       /* the transport's */
} CallStart;

typedef struct CallResult {
	CallCode code;
	const char *text;   /* "" with CALL_OK */
	const char *detail; /* kvd's own message, or "" */
	bool refused;       /* nothing was done: the call may be sent again, later or to another node */
} CallResult;

typedef struct CallTransport {
	/* Handle what is in Client.in. NULL: the transport has opened its only call, and more input is kept for later. */
	Status (*receive)(Client *c);
	/* Append what the calls have for the client to Client.out. *more: something is left that could be sent now. */
	Status (*send)(Client *c, bool *more);
	/* The server stops; calls that are under way are still answered. May be NULL. */
	Status (*stop)(Client *c);
} CallTransport;

/* ---- the connection */

/* Before the first call, and again when identity() is another one. Calls without a token have that identity. */
void calls_begin(Client *c, const CallService *service);
/* Serve until no call is left. Not OK closes the connection. */
KV_CHECK Status calls_serve(Client *c, const CallTransport *t);
/* Make identity() the connection's own again. */
void calls_reset_identity(void);
/* The client is a proxy. From now on, none of its calls counts as one from this machine. */
void calls_come_by_proxy(void);
/* The client has left: close all calls. Nothing happens without calls_begin(). */
void calls_end(void);
/* Protocol.handle() for a follower that forwards calls (doc/dev/protocol-nodes.md), after calls_begin(). */
KV_CHECK Status calls_serve_follower(Client *c);

/* NULL: there is none. */
const CallMethod *calls_method(Slice path);
/* Log in by this token before a call is opened, so that the client is authenticated. False: it is not valid. */
bool calls_admit(Slice token);
/* False while so many requests wait to be served that the client should send no more. */
bool calls_want_input(void);

/* ---- one call */

/* NULL: there are too many, or memory is short. The call may have its result at once. */
Call *call_open(const CallStart *start);
/* End it with this failure, as if a step had returned it. */
void call_refuse(Call *call, Status st);
/* Any piece of its requests. A call that has its result ignores them. */
void call_receive(Call *call, Slice bytes);
void call_end_requests(Call *call);
/* False while it has not taken the requests that it has. It has news when that changes. */
bool call_wants_input(const Call *call);

/* The next call that has replies, its result, or room for requests; in the order of their news. NULL: none. */
Call *calls_next_news(void);
bool calls_have_news(void);
/* Have calls_next_news() give it again, after the others. */
void call_add_news(Call *call);
void *call_owner(const Call *call);
/* Whole replies that have not been sent. They live until the next function of this header is called. */
Slice call_output(const Call *call);
void call_sent(Call *call, size_t bytes);
/* The client has taken bytes of a reply, for which call_sent() comes later. */
void calls_client_reads(void);
/* NULL while it runs. The result follows the output. */
const CallResult *call_result(const Call *call);
/* The transport is done with it. If it has no result yet, it is cancelled. */
void call_close(Call *call);

#endif
