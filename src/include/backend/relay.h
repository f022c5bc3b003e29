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
	/* A node that does not lead has refused the request, so it has done nothing. */
	RELAY_REFUSED,
	/* The request was sent, got no answer, and must not be sent again. */
	RELAY_LOST
} RelayState;

typedef struct RelayItem {
	/* The protocol's own value for recognizing the request. */
	uint64_t tag;
	bool write;
	/* True if the request must not be sent a second time. */
	bool once;
	/* True if the request is a write of which an earlier copy got no answer. */
	bool doubt;
	int timeout_ms;
	/* The request's RouteRequest.no_grace. */
	bool no_grace;
	/* The request may run for long, so it is given up even if its client has only stopped sending (rule P7). */
	bool slow;
	RelayState state;
	/* Where the request is in Relay.requests. */
	size_t at, len;
	/* Where the answer is in Relay.answers, once the state is RELAY_DONE or RELAY_REFUSED. */
	size_t answer_at, answer_len;
} RelayItem;

/* The largest size, in bytes, of the request that tells another node which client this node speaks for. */
#define RELAY_SPOKEN_MAX 128

typedef enum CutoffSupport { CUTOFF_NOT_ASKED, CUTOFF_KEPT, CUTOFF_NOT_KEPT } CutoffSupport;

/*
 * The state of telling the other node the cutoff, the time at which this node gives its requests up (relay_cutoff.c).
 * It lasts as long as the connection.
 */
typedef struct RelayCutoff {
	CutoffSupport support;
	/* At this node's time read_ns, the other node's clock showed at least clock_ms. */
	uint64_t read_ns, clock_ms;
	/* The last cutoff that was sent, or 0 if none was. */
	uint64_t told_ns;
	/* True if a request was refused since the last cutoff was sent, perhaps because that cutoff was too early. */
	bool refused;
	/* True if the answer to the cutoff is still to come, before those of the items. */
	bool answer_comes;
	uint64_t told_trace;
} RelayCutoff;

typedef struct Relay {
	bool open;
	/* True if the next connection is made without TLS, because the last one failed with it. */
	bool plain;
	/* The other node takes no forwarded requests of this protocol: relay_record_unsupported(). */
	bool unsupported;
	/* The connection to `address`, if `open` is set. */
	Conn conn;
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	ARRAY_OF(RelayItem) items;
	Buf requests, answers;
	/* The bytes received. Those from the offset in_at on are not parsed yet. */
	Buf in;
	size_t in_at;
	/* The address of the node that got the last unanswered write, for error messages. */
	char silent[MEMBERSHIP_ADDRESS_MAX + 1];
	/* The address of a node that has refused a connection for these requests because it has no free one, or "". */
	char full[MEMBERSHIP_ADDRESS_MAX + 1];
	/* Since when nodes have refused connections for that reason, or 0 if one has been accepted. */
	uint64_t full_since_ns;
	/* The longest timeout among the items. */
	int timeout_ms;
	/* True if all items have RelayItem.no_grace. */
	bool no_grace;
	/* When the items time out, or 0 if nothing has been sent. */
	uint64_t deadline_ns;
	/* The number of items that relay_next() has returned. */
	int told;
	/* The items [next, end) are being sent, or wait for their answers. */
	int next, end;
	/* `requests` is sent up to the offset `sent`, and is to be sent up to send_to. */
	size_t sent, send_to;
	/* True if the items were sent on a connection that was open already. */
	bool kept;
	/* When the items were sent or the other node last answered, and how long that node may then stay silent. */
	uint64_t heard_ns, patience_ns;
	/* While the connection is being prepared, the time by which the next answer has to arrive. Otherwise 0. */
	uint64_t step_ends_ns;
	/* The protocol's RouteKind.silence_ms. */
	int silence_ms;
	/* When the items' first try began, or a node that worked on them was last heard. */
	uint64_t alive_ns;
	/* True if a write has missed the early cutoff, so the next try has all of its time. */
	bool is_patient;
	/* The state of relay_silence.c while no byte arrives, and otherwise NULL. */
	struct RelaySilence *silence;
	/*
	 * For a relay to another shard, the HOST:PORT of its nodes, separated by commas. They are tried one after the
	 * other, and `address_index` selects the current one. If the list is empty, the relay goes to this shard's leader.
	 */
	Buf nodes;
	int address_index;
	/*
	 * `proved` says that this node has proved itself to the other one. `spoken` is the request with which it has last
	 * named the client that it speaks for (relay_speak()).
	 */
	bool proved;
	uint8_t spoken[RELAY_SPOKEN_MAX];
	size_t spoken_len;
	RelayCutoff cutoff;
	/* How much of the requests' time had passed before they were added. */
	uint64_t late_ns;
	/* The state of relay_dial_begin() until the dialing has ended, and otherwise NULL. */
	struct RelayDial *dial;
} Relay;

/* The functions that a protocol supplies to a relay. */
typedef struct RelayKind {
	/*
	 * Prepares the connection before requests are sent. `fresh` says that nothing was sent on it yet. Returns false if
	 * the connection is unusable.
	 */
	bool (*prepare)(Relay *r, bool fresh, uint64_t deadline_ns);
	/*
	 * Sends a request AUTH with this payload, and waits for its answer, which is valid until the next call. The
	 * answer's data is NULL if it was an error. Returns false if the connection is unusable.
	 */
	bool (*ask)(Relay *r, Slice payload, Slice *answer, uint64_t deadline_ns);
	/*
	 * Finds the answer to an item at the front of `in`, and sets *len to its length, or to 0 while it is incomplete.
	 * Returns false if something else has arrived.
	 */
	bool (*answer)(const RelayItem *i, Slice in, size_t *len, bool *refused);
	/* Append the request that ask() would send; answer() knows its answer by `ask_tag`. */
	Status (*put_ask)(Buf *out, Slice payload);
	uint64_t ask_tag;
	/* A read before a write that is lost is lost, too: a second try might show that write. */
	bool reads_keep_order;
} RelayKind;

/*
 * Returns LOGIN_NEEDED if my_client has to log in before its requests are forwarded. Otherwise unauthenticated clients
 * of this node could use up the connections of the other node. Call this outside a read.
 */
KV_CHECK Status relay_serves(void);
/*
 * Adds a request whose bytes the caller has appended to r->requests, from the offset `at` on. The caller sets `tag`,
 * `write`, `once` and `timeout_ms` in `item`.
 */
KV_CHECK Status relay_add(Relay *r, size_t at, RelayItem item);
/* Returns true if the relay has gathered enough requests that they must be sent before another is added. */
bool relay_full(const Relay *r);
/* Starts to send the added requests, so that other nodes can be asked, or work be done here, before relay_next(). */
void relay_begin(Relay *r, const RelayKind *kind);
/*
 * Sends what is unsent, waits until the next request has an answer or an unknown outcome, and returns that request.
 * Requests come in the order in which they were added, and NULL follows the last. The state RELAY_TODO means that the
 * request was not done, because its time is over or this node has become the leader. The item and its answer are valid
 * until the next call.
 */
RelayItem *relay_next(Relay *r, const RelayKind *kind);
/*
 * Call this for a request that is still RELAY_TODO. Returns TOO_MANY_CONNECTIONS if a node that was tried had no free
 * connection, and otherwise OK.
 */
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
/* Forgets all requests and answers. If answers are outstanding, the connection is closed. */
void relay_clear(Relay *r);
void relay_shrink(Relay *r, size_t keep);
void relay_end(Relay *r);

/* ---- for a protocol whose answers come in any order. It has no items, and its bytes gather in Relay.requests. */
/* Begins to connect to the leader, for the calls of etcd's API. REQUIRES that the relay is closed and has no bytes. */
void relay_dial_begin(Relay *r);
/*
 * Continues to connect, with the client's identity, as far as that needs no wait. Returns true when the dialing has
 * ended. Relay.open then tells whether it has succeeded.
 */
bool relay_dial_step(Relay *r);
/*
 * Returns true if the next step of the dialing waits for bytes on Relay.conn. Otherwise no event says when it is due.
 */
bool relay_dial_awaits_bytes(const Relay *r);
/* Ends the dialing. If that is not complete, the connection is closed. */
void relay_dial_end(Relay *r);
void relay_close(Relay *r);
/* Send and receive without waiting. Sending advances Relay.sent. Both return false if the connection is unusable. */
bool relay_send(Relay *r);
bool relay_receive(Relay *r);
typedef enum RelayLeader { RELAY_SAME_LEADER, RELAY_OTHER_LEADER, RELAY_NO_LEADER } RelayLeader;
/* Compares the current leader with the node to which the relay was last connected. */
RelayLeader relay_leader(const Relay *r);

/* ---- relay_binary.c: for a RelayKind that speaks the binary protocol */
/*
 * Parses the frame at the front of `in`, and sets *len to its length, or to 0 while it is incomplete. Returns false if
 * the frame is too large or has a wrong checksum.
 */
bool relay_binary_frame(Slice in, ProtoHeader *h, size_t *len);
/* relay_binary_put_ask() implements RelayKind.put_ask() for the binary protocol, and gives its request this id. */
#define RELAY_BINARY_ID 1
KV_CHECK Status relay_binary_put_ask(Buf *out, Slice payload);
/* For the binary protocol, these two implement RelayKind.ask() and the work of RelayKind.prepare(). */
bool relay_binary_ask(Relay *r, Slice payload, Slice *answer, uint64_t deadline_ns);
bool relay_binary_greet(Relay *r, const RelayKind *kind, bool fresh, uint64_t deadline_ns);

/* ---- relay_cutoff.c. The functions that use the connection return false if it is of no use. */
/* Ask for the other node's clock, and wait for the answer. */
bool relay_read_clock(Relay *r, const RelayKind *kind, uint64_t deadline_ns);
bool relay_clock_is_due(const Relay *r);
/* Records the other node's clock, which an answer has just brought. */
void relay_record_clock(Relay *r, uint64_t clock_ms);
/*
 * Says that the next requests are given up at at_ns. Returns true if the caller has to send a new cutoff, which is then
 * *clock_ms, by the other node's clock.
 */
bool relay_next_cutoff(Relay *r, uint64_t at_ns, uint64_t *clock_ms);
/* Like relay_next_cutoff() for a relay with items. It sends the cutoff itself, and does not wait for the answer. */
bool relay_tell_cutoff(Relay *r, const RelayKind *kind, uint64_t deadline_ns);
bool relay_skip_cutoff_answer(Relay *r, const RelayKind *kind);

/* relay_put_client() encodes the step of AUTH that names a client, which has this number, and returns its length. */
#define RELAY_SPEAK_STEP 3
size_t relay_put_client(const Identity *who, uint8_t out[RELAY_SPOKEN_MAX]);

/* ---- for RelayKind.prepare() */
/*
 * Tells the other node which client the next requests belong to. `asked` says that the other node wants a login.
 * Returns false if the connection is unusable.
 */
bool relay_speak(Relay *r, const RelayKind *kind, bool fresh, bool asked, uint64_t deadline_ns);
/* Records that the other node has refused the connection, because all of its connections are in use. */
void relay_record_full(Relay *r);
/* Records that the other node takes no forwarded requests of this protocol, so that they are not tried again. */
void relay_record_unsupported(Relay *r);
/* Returns true if the relay tries nothing more, after relay_record_unsupported() or because the client has gone. */
bool relay_has_given_up(const Relay *r);
/* Sends all of `s`, waiting if necessary. Returns false if the connection fails or the deadline passes. */
bool relay_say(Relay *r, Slice s, uint64_t deadline_ns);
/* Waits for more bytes, and appends them to Relay.in. Returns false if the connection fails or the deadline passes. */
bool relay_hear(Relay *r, uint64_t deadline_ns);
static inline Slice
relay_heard(const Relay *r)
{
	return slice_of(r->in.data + r->in_at, r->in.len - r->in_at);
}

#endif
