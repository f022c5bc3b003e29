/*
 * relay.h - a connection on which one client's requests are forwarded to the leader, or to another shard.
 *
 * A client may ask any node, so a node forwards what it cannot run. The other node may fail or lose its leadership
 * meanwhile. So the *relay* keeps each request until it is answered. One that was refused or never sent is tried again.
 * So is one without an answer, unless it is marked `once` because it could take effect twice: that one is *lost*.
 *
 * Requests are collected and sent together. The router (backend/route.h) then takes their outcomes in order. The binary
 * protocol, Redis and HTTP each supply how to greet the other node, and where an answer ends. Clients that share a
 * process mostly share a connection instead (route/link.h), and etcd's API uses a relay only as a connection, and keeps
 * its requests itself (calls/forward.c).
 */
#ifndef BACKEND_RELAY_H
#define BACKEND_RELAY_H

#include <stdbool.h>
#include <stdint.h>

#include "backend/identity.h"
#include "common/bytes.h"
#include "common/proto.h"
#include "port/conn.h"
#include "replication/membership.h"

typedef enum RelayState {
	RELAY_TODO,
	RELAY_DONE,
	RELAY_REFUSED, /* by a node that does not lead: certainly not done */
	RELAY_LOST     /* it has left, got no answer, and may not be sent again */
} RelayState;

typedef struct RelayItem {
	uint64_t tag; /* the protocol's */
	bool write;
	bool once;  /* must not be sent again after it has left */
	bool doubt; /* a write of which a copy has left and got no answer */
	int timeout_ms;
	bool no_grace; /* as in RouteRequest */
	/* It may run for long, so it is given up even if its client has only stopped sending (rule P7). */
	bool slow;
	RelayState state;
	size_t at, len;               /* its bytes in Relay.requests */
	size_t answer_at, answer_len; /* and the answer's in Relay.answers, if it is DONE or REFUSED */
} RelayItem;

#define RELAY_SPOKEN_MAX 128 /* bytes of the request that says for whom a node speaks */

typedef enum CutoffSupport { CUTOFF_NOT_ASKED, CUTOFF_KEPT, CUTOFF_NOT_KEPT } CutoffSupport;

/* What the other node knows about when this one gives up (relay_cutoff.c). It ends with the connection. */
typedef struct RelayCutoff {
	CutoffSupport support;
	uint64_t read_ns, clock_ms; /* at this moment, the other node's clock showed at least so much */
	uint64_t told_ns;           /* the last cutoff; 0: none */
	bool refused;               /* a request was refused since then, perhaps because it was too early */
	bool answer_comes;          /* the answer to it comes before those of the items */
	bool takes_trace;           /* the other node does */
	uint64_t told_trace;
} RelayCutoff;

typedef struct Relay {
	bool open;
	bool plain; /* the next connection does without encryption: the last one failed with it */
	/* The other node takes no forwarded requests of this protocol: relay_note_unsupported(). */
	bool unsupported;
	Conn conn; /* to `address`, if open */
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	ARRAY_OF(RelayItem) items;
	Buf requests, answers;
	Buf in; /* received, from in_at on not yet looked at */
	size_t in_at;
	/* The node that got the last write of which no answer came: messages name it. */
	char silent[MEMBERSHIP_ADDRESS_MAX + 1];
	/* A node that has refused a connection for these requests, because all are in use. "": none. */
	char full[MEMBERSHIP_ADDRESS_MAX + 1];
	uint64_t full_since_ns; /* since then no node has accepted one; 0: one has */
	int timeout_ms;         /* the longest of the deadlines asked for */
	bool no_grace;          /* all items have it */
	uint64_t deadline_ns;   /* when it is over; 0: nothing has been sent */
	int told;               /* so many items from the first on relay_next() has given */
	int next, end;          /* [next, end) are under way: they are being sent, or wait for their answers */
	size_t sent, send_to;   /* bytes of `requests` */
	bool kept;              /* they left on a connection that was there already */
	uint64_t heard_ns, patience_ns; /* when they left; how long the other node may say nothing */
	uint64_t step_ends_ns; /* while the connection is prepared: when the next answer is too late. Else 0 */
	int silence_ms;        /* RouteKind.silence_ms */
	uint64_t alive_ns;     /* when their first try began, or a node that worked on them was last heard */
	bool is_patient;       /* a write has missed the early cutoff, so the next try has all of its time */
	struct RelaySilence *silence; /* while no byte comes; else NULL */
	/* Another shard: HOST:PORT of its nodes, separated by commas, tried in turn. Empty: whoever leads this one. */
	Buf nodes;
	int turn;
	/* For whom the other node was told that this one speaks: relay_speak(). */
	bool proved;
	uint8_t spoken[RELAY_SPOKEN_MAX];
	size_t spoken_len;
	RelayCutoff cutoff;
	uint64_t late_ns;       /* so much of the requests' time had passed before they were added */
	struct RelayDial *dial; /* from relay_dial_begin() until that has ended; else NULL */
} Relay;

/* What a protocol has to know. */
typedef struct RelayKind {
	/* Before requests are sent; fresh: nothing was said on this connection yet. False: it is of no use. */
	bool (*prepare)(Relay *r, bool fresh, uint64_t deadline_ns);
	/*
	 * Send a request AUTH with this payload, and have its answer, which lives until the next call; data NULL: it was
	 * an error. False: the connection is of no use.
	 */
	bool (*ask)(Relay *r, Slice payload, Slice *answer, uint64_t deadline_ns);
	/* The answer to an item at the front of `in`: its length, 0 while it is not whole. False: something else came. */
	bool (*answer)(const RelayItem *i, Slice in, size_t *len, bool *refused);
	/* Append the request that ask() would send; answer() knows its answer by `ask_tag`. */
	Status (*put_ask)(Buf *out, Slice payload);
	uint64_t ask_tag;
	/* A read before a write that is lost is lost, too: a second try might show that write. */
	bool reads_keep_order;
} RelayKind;

/*
 * Is anything passed on for the client? LOGIN_NEEDED: not while it has to log in, or strangers here would take the
 * place of other clients there. Not within a read.
 */
KV_CHECK Status relay_serves(void);
/* A request whose bytes stand in r->requests from `at` on. item: tag, write, once and timeout_ms. */
KV_CHECK Status relay_add(Relay *r, size_t at, RelayItem item);
/* Has so much gathered that it must be sent before more is added? */
bool relay_full(const Relay *r);
/* Send what was added, as far as that goes at once: other nodes can be asked, or work be done here, meanwhile. */
void relay_begin(Relay *r, const RelayKind *kind);
/*
 * The next request, in the order in which they were added, when it has an answer or its outcome is unknown. NULL:
 * there is none. Sends what has not been sent, and waits. RELAY_TODO: it was not done, as the time is over, or this
 * node leads itself. It and its answer live until the next call.
 */
RelayItem *relay_next(Relay *r, const RelayKind *kind);
/* Why is a request still RELAY_TODO? TOO_MANY_CONNECTIONS: a node that was tried had no free connection. Else OK. */
KV_CHECK Status relay_had_room(const Relay *r);
static inline bool
relay_has_answer(const RelayItem *i)
{
	return i->state == RELAY_DONE || i->state == RELAY_REFUSED;
}
static inline Slice
relay_answer(const Relay *r, const RelayItem *i)
{
	return slice_of(r->answers.data + i->answer_at, i->answer_len);
}
static inline RelayItem *
relay_items(const Relay *r, int *n)
{
	*n = (int) (ARRAY_COUNT(r->items));
	return r->items.items;
}
/* Forget them all. */
void relay_clear(Relay *r);
void relay_shrink(Relay *r, size_t keep);
void relay_end(Relay *r);

/* ---- for a protocol whose answers come in any order. It has no items, and its bytes gather in Relay.requests. */
/* REQUIRES that it is not open, and has no bytes. Begin to connect to the leader, for the calls of etcd's API. */
void relay_dial_begin(Relay *r);
/* Take the steps that need no wait, as the client's identity. True: it has ended, and Relay.open tells how. */
bool relay_dial_step(Relay *r);
/* Does the next step wait for bytes on Relay.conn? Otherwise nothing tells when it is due. */
bool relay_dial_awaits_bytes(const Relay *r);
/* Give it up, if it is under way. */
void relay_dial_end(Relay *r);
void relay_close(Relay *r);
/* These two do not wait. Sending moves Relay.sent on. False: the connection is of no more use. */
bool relay_send(Relay *r);
bool relay_receive(Relay *r);
typedef enum RelayLeader { RELAY_SAME_LEADER, RELAY_OTHER_LEADER, RELAY_NO_LEADER } RelayLeader;
/* Who leads now, compared with the node that it was last connected to. */
RelayLeader relay_leader(const Relay *r);

/* ---- relay_binary.c: for a RelayKind that speaks the binary protocol */
/* The whole frame at the front of `in`; *len its length, 0: not whole yet. False: it is no such frame. */
bool relay_binary_frame(Slice in, ProtoHeader *h, size_t *len);
/* RelayKind.put_ask(), whose request has this id. */
#define RELAY_BINARY_ID 1
KV_CHECK Status relay_binary_put_ask(Buf *out, Slice payload);
/* RelayKind.ask(), and the work of RelayKind.prepare(). */
bool relay_binary_ask(Relay *r, Slice payload, Slice *answer, uint64_t deadline_ns);
bool relay_binary_greet(Relay *r, const RelayKind *kind, bool fresh, uint64_t deadline_ns);

/* ---- relay_cutoff.c. The functions that use the connection return false if it is of no use. */
/* Ask for the other node's clock, and wait for the answer. */
bool relay_read_clock(Relay *r, const RelayKind *kind, uint64_t deadline_ns);
bool relay_clock_is_due(const Relay *r);
/* An answer has just come with the other node's clock. */
void relay_note_clock(Relay *r, uint64_t clock_ms);
/* The next requests are given up at at_ns. True: the caller has to send *clock_ms as their cutoff. */
bool relay_next_cutoff(Relay *r, uint64_t at_ns, uint64_t *clock_ms);
/* The same for items: sends the cutoff, and does not wait for the answer. */
bool relay_tell_cutoff(Relay *r, const RelayKind *kind, uint64_t deadline_ns);
bool relay_skip_cutoff_answer(Relay *r, const RelayKind *kind);

/* The step of AUTH that names a client. Returns its length. */
#define RELAY_SPEAK_STEP 3
size_t relay_put_client(const Identity *who, uint8_t out[RELAY_SPOKEN_MAX]);

/* ---- for RelayKind.prepare() */
/*
 * Have the other node know for whom the next requests are. asked: it wants a login. False: the connection is of no use.
 */
bool relay_speak(Relay *r, const RelayKind *kind, bool fresh, bool asked, uint64_t deadline_ns);
/* The other node has refused the connection, because all are in use. */
void relay_note_full(Relay *r);
/* The other node takes no forwarded requests of this protocol, so they are not tried again. */
void relay_note_unsupported(Relay *r);
/* Nothing more is tried, because of that or because the client has gone. */
bool relay_has_given_up(const Relay *r);
/* Send all of it. */
bool relay_say(Relay *r, Slice s, uint64_t deadline_ns);
/* Wait until more has come, and take it in. */
bool relay_hear(Relay *r, uint64_t deadline_ns);
static inline Slice
relay_heard(const Relay *r)
{
	return slice_of(r->in.data + r->in_at, r->in.len - r->in_at);
}

#endif
