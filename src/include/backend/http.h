/*
 * http.h - HTTP/1.1 of doc/http.md, as a backend's protocol.
 *
 * One port serves several protocols, each through a table of functions (backend/client.h). etcd's JSON *gateway* and
 * pages such as /health may also be asked for by HTTP/2. An HttpExchange is one such request with its answer, without
 * any framing, so that the code of HTTP/2 can serve it, too.
 */
#ifndef BACKEND_HTTP_H
#define BACKEND_HTTP_H

#include "backend/client.h"

extern const Protocol http_protocol;

/* ---- http_exchange.c: the gateway and the pages of etcd_port, for a transport with many calls (backend/calls.h) */

typedef struct HttpFields {
	bool post, reads;                   /* its method is POST; it is GET or HEAD */
	Slice target, host, origin, accept; /* data NULL: it was not sent */
	Slice token;
} HttpFields;

typedef struct HttpExchange {
	struct Call *call; /* its news are the exchange's. The transport closes it */
	bool awaits_body;
	int code; /* of the answer; 0: not known yet */
	char type[96];
	bool ends; /* the answer ends with the present output */

	/* Private. */
	Buf body, out;
	size_t out_at, reply_bytes;
} HttpExchange;

bool http_exchange_serves(const Client *c, const HttpFields *q);
/* False: as call_open(). */
bool http_exchange_open(HttpExchange *x, Client *c, const HttpFields *q, void *owner);
void http_exchange_receive(HttpExchange *x, Slice bytes, bool last);
/* The next bytes of the answer's body; there may be none now. Call it again when they have all been sent. */
KV_CHECK Status http_exchange_output(HttpExchange *x, Slice *out);
void http_exchange_sent(HttpExchange *x, size_t bytes);
void http_exchange_free(HttpExchange *x);

#endif
