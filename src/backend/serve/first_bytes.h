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
	NEWCOMER_UNSURE, /* more has to come */
	NEWCOMER_GONE,
	NEWCOMER_OWN, /* it keeps a backend of its own */
	NEWCOMER_LINK,
	NEWCOMER_TLS, /* a pool backend does the handshake */
	NEWCOMER_PLAIN
} Newcomer;

/* It only peeks. own: the protocol whose own port the socket has come by, or NULL. */
Newcomer newcomer_of(int fd, const Protocol *own);

/* Who speaks? came, all: as in Protocol.begins(). own: as above. NULL: more must come. */
const Protocol *protocol_of(const Protocol *own, Slice came, bool all);
/* Of a RequestFrame. NULL: no such protocol can be pooled. */
const Protocol *protocol_by_setting(int64_t setting);

/* my_client speaks `p`, and moves to another address. If it may not, it gets the reason, and Client.closing is set. */
KV_CHECK Status client_meet(const Protocol *p);
/* Answer with the last failure in the protocol's own words, and set Client.closing. No input is handled. */
KV_CHECK Status client_refuse(Client *c, Status code);

#endif
