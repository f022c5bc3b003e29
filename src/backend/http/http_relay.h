/*
 * http_relay.h - a connection on which this node forwards HTTP requests to its leader, or to another shard.
 *
 * Forwarding spares the client a redirect. backend/relay.h manages such a connection, a Relay, for any protocol, and
 * this header supplies what is special to HTTP. The other node trusts the connection, so a request's head is written
 * again from its parsed form, and never copied.
 */
#ifndef BACKEND_HTTP_RELAY_H
#define BACKEND_HTTP_RELAY_H

#include "http_client.h"
#include "http_reply.h"

/* The callbacks of a relay that carries HTTP. The tag of each of its requests is the HttpMethod. */
extern const RelayKind http_relay_kind;

/* Append a request as the other node gets it, in the name of the client that is served. */
KV_CHECK Status http_relay_put_request(Buf *out, const HttpHead *h, Slice body);
/*
 * Copy another node's answer to the client. A large body is sent on as it arrives. After a failure, the client's
 * connection has to be closed.
 */
KV_CHECK Status http_relay_answer(Relay *r, HttpClient *k, const HttpHead *h, const RelayItem *item,
								  const HttpReply *reply);

#endif
