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

/* This path and the following names are used only between nodes (doc/dev/protocol-nodes.md, "Forwarded HTTP"). */
#define HTTP_NODE_PATH "/v1/node"
/* A node puts this word into the header Connection, which no proxy forwards and no web page can set. */
#define HTTP_NODE_OPTION "kvd-node"
#define HTTP_SHARD_FIELD "Kvd-Shard"
#define HTTP_VERSION_FIELD "Kvd-Version"

typedef struct HttpReply {
	/* The length of the status line and the header fields, with the empty line. It is 0 while they are incomplete. */
	size_t head;
	int code;
	/* The header lines after the status line. */
	Slice fields;
	/* The Content-Length, or 0 if that header is absent. */
	uint64_t length;
	bool chunked, closes;
	/* The other node has done nothing, and says that the request has to go to `shard`. */
	bool elsewhere;
	/* With `elsewhere`, the shard to ask next. The value 0 means the leader of the shard that answered. */
	uint64_t shard;
	/* The version that a write has created, or 0 if the answer names none. */
	uint64_t version;
} HttpReply;

/*
 * Parse the status line and header fields at the front of `in`. Returns false if they are malformed. If they are only
 * incomplete, it returns true with out->head 0.
 */
bool http_reply_parse(Slice in, HttpReply *out);
/* Append the header lines that the client may see, and a zero byte. Transfer-Encoding is kept only with `chunks`. */
KV_CHECK Status http_reply_fields(const HttpReply *reply, bool chunks, Buf *out);

#endif
