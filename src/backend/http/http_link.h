/*
 * http_link.h - a connection on which this node forwards HTTP requests to its leader, or to another shard.
 */
#ifndef BACKEND_HTTP_LINK_H
#define BACKEND_HTTP_LINK_H

#include "backend/relay.h"
#include "http_client.h"
#include "http_reply.h"

typedef struct HttpLink {
	Relay relay;  /* comes first */
	bool refused; /* the other node takes no forwarded HTTP: it is of an older release, or closed to HTTP */
} HttpLink;

/*
 * Send the request that is served, as the client that is served, and wait as relay_next() does. If *item is RELAY_DONE,
 * *reply is the head of its answer, and http_link_answer() has to follow unless reply->elsewhere.
 */
KV_CHECK Status http_link_ask(HttpLink *l, const HttpClient *k, const HttpHead *h, int timeout_ms,
							  const RelayItem **item, HttpReply *reply);
/* Give the answer to the client; a large one is sent as it comes. Not OK closes the client's connection. */
KV_CHECK Status http_link_answer(HttpLink *l, HttpClient *k, const HttpHead *h, const RelayItem *item,
								 const HttpReply *reply);

#endif
