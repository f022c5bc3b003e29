/*
 * first_bytes.h - the first bytes of a connection tell its protocol, and so which kind of backend serves it.
 *
 * All protocols share one port. Most Redis and HTTP connections go to a *pool backend*, a process that serves many,
 * while others keep a process of their own. The bytes are only peeked at, so that the socket can be passed on unread. A
 * *link* is a connection on which another node forwards the requests of many clients.
 */
#ifndef BACKEND_FIRST_BYTES_H
#define BACKEND_FIRST_BYTES_H

#include "backend/client.h"

typedef enum Newcomer {
	NEWCOMER_SILENT,
	/* More bytes are needed to tell what kind of connection this is. */
	NEWCOMER_UNSURE,
	NEWCOMER_GONE,
	/* The connection needs a backend of its own. */
	NEWCOMER_OWN,
	NEWCOMER_LINK,
	/* The client begins with TLS, and a pool backend does the handshake. */
	NEWCOMER_TLS,
	NEWCOMER_PLAIN
} Newcomer;

/*
 * Classifies a new connection by peeking at its first bytes. `own` is the protocol at whose own port the socket has
 * arrived, or NULL.
 */
Newcomer newcomer_of(int fd, const Protocol *own);

/*
 * Returns the protocol of a connection that begins with `came`, or NULL if more bytes are needed. `own` is the protocol
 * at whose own port it has arrived, or NULL. With `all`, no more bytes will be examined.
 */
const Protocol *protocol_of(const Protocol *own, Slice came, bool all);
/* Returns the protocol that RequestFrame.protocol names, or NULL if there is no such protocol that can be pooled. */
const Protocol *protocol_by_setting(int64_t setting);

/*
 * Gives my_client the protocol `p`, which may move the Client to another address. If the client may not speak that
 * protocol, it is sent the reason, and Client.closing is set.
 */
KV_CHECK Status client_meet(const Protocol *p);
/*
 * Appends a refusal with `code` and status_detail() in the client's protocol, drops its input, and sets Client.closing.
 */
KV_CHECK Status client_refuse(Client *c, Status code);
/*
 * Reads and discards bytes that have arrived. A socket that is closed with unread bytes is reset, and its client may
 * then miss the last answer.
 */
void refusal_discard_request(int fd);

#endif
