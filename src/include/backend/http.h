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
	/* `post` is set for the method POST, and `reads` for GET and HEAD. */
	bool post, reads;
	/* The request's target and three of its header fields. The data of a field that was not sent is NULL. */
	Slice target, host, origin, accept;
	Slice token;
} HttpFields;

typedef struct HttpExchange {
	/*
	 * The call that serves this exchange. When calls_next_news() returns it, the exchange has news. The transport
	 * closes it.
	 */
	struct Call *call;
	bool awaits_body;
	/* The HTTP status of the answer, or 0 while it is not known. */
	int code;
	char type[96];
	/* True if the answer ends with the present output. */
	bool ends;

	/* The remaining fields are private to the HTTP module. */
	Buf body, out;
	size_t out_at, reply_bytes;
} HttpExchange;

bool http_exchange_serves(const Client *c, const HttpFields *q);
/* Opens an exchange and its call. Returns false if there are too many calls, or no memory. */
bool http_exchange_open(HttpExchange *x, Client *c, const HttpFields *q, void *owner);
void http_exchange_receive(HttpExchange *x, Slice bytes, bool last);
/* Gets the next bytes of the answer's body, which may be empty for now. Call this again when they are all sent. */
KV_CHECK Status http_exchange_output(HttpExchange *x, Slice *out);
void http_exchange_sent(HttpExchange *x, size_t bytes);
void http_exchange_free(HttpExchange *x);

#endif
