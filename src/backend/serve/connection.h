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

#include "backend/events.h"
#include "member.h"

typedef enum ConnectionStage {
	STAGE_UNREAD, /* it may still go to a backend of its own */
	STAGE_HANDSHAKE,
	STAGE_OPEN,
	STAGE_CLOSING, /* it is closed when its answers are sent */
	STAGE_LINGERING /* they are sent, and what the client still sends is dropped, or it would reset the connection */
} ConnectionStage;

typedef struct Connection {
	PoolMember member;
	EventSource source;
	ConnectionStage stage;
	Link sends;     /* among those that send at the end of this iteration, or alone */
	Link handshake; /* among those whose handshake can continue, or alone */
	ByteQueue unsent;
	struct WorkQueued *memory; /* how that counts for user_memory */
	bool readable;
	bool is_link;           /* it has begun with LINK_GREETING */
	bool rests;             /* it has given its buffers back */
	sig_atomic_t continues; /* loop_continues when its socket was last looked at */
	uint64_t gone_ns;   /* since then its answers are dropped, because its socket has failed; 0: it has not */
	uint64_t active_ns; /* when bytes last came or left */
	uint64_t tried_ns;  /* when it last tried to send */
	/* Since when its socket takes not all (0: it does), and the bytes moved since then. */
	uint64_t full_ns, full_bytes;
} Connection;

/* How often this process has got SIGCONT. */
extern volatile sig_atomic_t loop_continues;
/* When the loop noticed that this node was removed from its cluster; 0: it is a member. */
extern uint64_t loop_removed_ns;
/* The time of a fast stop is over, so the writes that are still under way are answered as unknown. */
extern bool loop_dismisses;

/* ---- connection.c */

/* It takes over the socket, also if it fails. */
void connection_open(int fd);
void connection_close(Connection *n);
/* The same, but the caller keeps the socket and its TLS. */
Conn connection_release(Connection *n);
/* Wait for what its state needs. */
KV_CHECK Status connection_listen(Connection *n);
/* For a client that appends to its `out` while it does not run. */
void connection_send_soon(Client *c);
void connections_send(void);

/* ---- connection_start.c */

/* Run it before STAGE_OPEN. True: it has reached that. Otherwise it may have been freed. */
bool connection_start(Connection *n);
/* Continue handshakes, for a bounded time. */
void connections_shake_hands(void);
bool connections_await_handshake(void);
/* Its first plain bytes are in Client.in. They may tell the protocol, or that it needs a tunnel. */
KV_CHECK Status connection_meet(Connection *n);

/* ---- connection_time.c */

/* Not OK: it has to be closed. Otherwise it is woken in time for the next check. */
KV_CHECK Status connection_check_time(Connection *n);

/* ---- tunnel.c */

/* A backend serves the client from Client.in_at on. After OK, `n` is freed. */
KV_CHECK Status tunnel_begin(Connection *n);
/* Copy what can be copied. Returns how many tunnels there are. */
int tunnels_tend(void);

/* ---- link_server.c */

extern const Protocol link_protocol;

#endif
