/*
 * connection.h - a client's socket in the event loop of a pool backend.
 *
 * A pool backend serves many connections and must not block on any. So each is a state machine, from its first bytes
 * through the TLS handshake to its close, and keeps the answers that its socket has not taken yet. The loop schedules
 * it as a PoolMember (member.h).
 */
#ifndef BACKEND_CONNECTION_H
#define BACKEND_CONNECTION_H

#include <signal.h>

#include "backend/buffer_budget.h"
#include "backend/events.h"
#include "connection_intake.h"
#include "connection_output.h"
#include "given_up.h"
#include "member.h"

typedef enum ConnectionStage {
	/* Nothing is read yet, so the socket may still go to a backend of its own. */
	STAGE_UNREAD,
	STAGE_HANDSHAKE,
	STAGE_OPEN,
	/* The connection is closed once its answers are sent. */
	STAGE_CLOSING,
	/*
	 * The answers are sent. Further input is read and dropped, because closing with unread input resets the connection.
	 */
	STAGE_LINGERING
} ConnectionStage;

typedef struct Connection {
	PoolMember member;
	EventSource source;
	ConnectionStage stage;
	/* Links the connection into the list of all connections of this process. */
	ListNode all;
	/* Links the connection into the list of those that send at the end of this iteration, if it is one of them. */
	ListNode sends;
	/* Links the connection into the queue of TLS handshakes that can continue, if it is one of them. */
	ListNode handshake;
	ByteQueue unsent;
	LaterOutput later;
	Intake intake;
	BufferCharge charge;
	/* The record that accounts for the connection's queued bytes under user_memory. */
	struct WorkQueued *memory;
	bool readable;
	/* True if the connection has begun with LINK_GREETING, and so is a link from another node. */
	bool is_link;
	/* True if the connection is idle, and has freed its buffers. */
	bool rests;
	GivenUpCheck given_up;
	/* The value of loop_continues when the socket was last checked. */
	sig_atomic_t continues;
	/* When the socket failed, or 0 if it has not. From then on, the connection's answers are dropped. */
	uint64_t gone_ns;
	/* When bytes were last received or sent. */
	uint64_t active_ns;
	/* When the connection began to wait for the rest of a pipeline before its close, or 0 if it has not. */
	uint64_t awaits_rest_ns;
	/* The silence that ends that wait (PipelineRest.pause_ns). */
	uint64_t rest_pause_ns;
	/* That wait is over. */
	bool has_whole_pipeline;
	/* When a send was last tried. */
	uint64_t tried_ns;
	/* Since when the socket has not taken all answers, or 0 if it has, and the bytes that have moved since then. */
	uint64_t full_ns, full_bytes;
} Connection;

/* How often this process has got SIGCONT. */
extern volatile sig_atomic_t loop_continues;
/* When the loop noticed that this node was removed from its cluster, or 0 while it is a member. */
extern uint64_t loop_removed_ns;
/* The time of a fast stop is over, so the writes that are still under way are answered as unknown. */
extern bool loop_dismisses;
/* During a stop, a client that reads nothing for this long is closed. The value 0 leaves that to client_timeout. */
extern uint64_t loop_stop_stall_ns;

/* ---- pool_loop.c */

/* Returns true if this pool backend may open another socket for a client. */
bool loop_has_spare_descriptor(void);

/* ---- connection.c */

/* Begins to serve a new socket in this pool backend. If that fails, the socket is closed. */
void connection_open(int fd);
void connection_close(Connection *n);
/* Like connection_close(), but returns the socket with its TLS state instead of closing it. */
Conn connection_release(Connection *n);
/* Tells the poller which events of the socket the connection waits for in its present state. */
KV_CHECK Status connection_listen(Connection *n);
/*
 * Has the client's output sent in this iteration. Call this after appending to the `out` of a client that is not
 * running.
 */
void connection_send_soon(Client *c);
void connections_send(void);
/* Counts the answers that wait for the connection in the process's budget. */
void connection_charge(Connection *n);
/*
 * Returns true if no other user whose answers are stuck (BufferCharge.is_stuck) has more unsent answers than the user
 * of this connection.
 */
bool connection_user_holds_most(const Connection *n);
/* Sends each client its last answers, as far as its socket takes them. Call this just before the process exits. */
void connections_abandon(void);

/* ---- connection_start.c */

/*
 * Advances a connection that is before STAGE_OPEN, and returns true if it has reached that stage. Otherwise the
 * connection may have been freed.
 */
bool connection_start(Connection *n);
/* Continue handshakes, for a bounded time. */
void connections_shake_hands(void);
bool connections_await_handshake(void);
/* Detects the protocol by the first plain bytes in Client.in, if they suffice, and whether it needs a tunnel. */
KV_CHECK Status connection_meet(Connection *n);

/* ---- connection_time.c */

/* Checks the connection's timeouts, and sets its timer for the next check. After a failure, it has to be closed. */
KV_CHECK Status connection_check_time(Connection *n);

/* ---- link_server.c */

/* Checks the memory that a gateway's link holds. After a failure, the link has to be closed. */
KV_CHECK Status link_check_memory(Client *link);
/* Returns true if the link's frames are still taken while more answers wait than an ordinary connection may have. */
bool link_has_large_queue(Client *link);

/* ---- tunnel.c */

/* Hands the client to a backend of its own, which gets its input from Client.in_at on. After OK, `n` is freed. */
KV_CHECK Status tunnel_begin(Connection *n);
/* Copies the bytes that are ready in all tunnels, and closes those that have ended. Returns how many are left. */
int tunnels_tend(void);

/* ---- link_server.c */

extern const Protocol link_protocol;

#endif
