/*
 * http_reply.h - the head of an answer that another node has sent to a forwarded request. Pure.
 *
 * A node that forwards an HTTP request to its leader or to another shard cannot just copy the answer. It has to know
 * where the answer ends, whether to try another node, and which version a write has made. The status line and the
 * header fields (the *head*) tell that, partly in fields that are not for the client.
 */
#ifndef BACKEND_HTTP_REPLY_H
#define BACKEND_HTTP_REPLY_H

#include "http_head.h"

/* What only nodes say to each other: doc/dev/protocol-nodes.md, "Forwarded HTTP". */
#define HTTP_NODE_PATH "/v1/node"
#define HTTP_NODE_OPTION "kvd-node" /* in Connection, which no proxy forwards and no web page can set */
#define HTTP_SHARD_FIELD "Kvd-Shard"
#define HTTP_VERSION_FIELD "Kvd-Version"

typedef struct HttpReply {
	size_t head; /* its bytes, with the empty line; 0: not all of them have come */
	int code;
	Slice fields;    /* the lines after the status line */
	uint64_t length; /* Content-Length; 0 without one */
	bool chunked, closes;
	bool elsewhere;   /* nothing was done, and the request has to go to ... */
	uint64_t shard;   /* ... this shard; 0: to the leader of the shard that answers */
	uint64_t version; /* that a write has made; 0: none */
} HttpReply;

/* Of the answer at the front of `in`. False: it is none. */
bool http_reply_parse(Slice in, HttpReply *out);
/* Append the fields that are for the client, and a zero byte. chunks: the client takes a body in chunks. */
KV_CHECK Status http_reply_fields(const HttpReply *reply, bool chunks, Buf *out);

#endif
