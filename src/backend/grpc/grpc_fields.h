/*
 * grpc_fields.h - the header fields of gRPC: what a request asks for, and the blocks of an answer.
 *
 * gRPC, which etcd's clients speak, puts a call's method, timeout, token and final status into HTTP/2 headers. A
 * *block* is a list of such fields, encoded with HPACK. The decoder yields one field at a time and does not keep it,
 * so a GrpcRequest collects those that matter, in buffers of fixed size.
 */
#ifndef BACKEND_GRPC_FIELDS_H
#define BACKEND_GRPC_FIELDS_H

#include "common/bytes.h"

#define GRPC_PATH_MAX 128
#define GRPC_TOKEN_MAX 4096

/* The value of one header field. A value that does not fit is truncated. */
typedef struct GrpcText {
	bool given;
	size_t len;
	uint8_t bytes[320];
} GrpcText;

typedef struct GrpcRequest {
	/* The method is GET, or HEAD. */
	bool get, head;
	/* `post` says that the method is POST, and `grpc` that the content type is gRPC's. */
	bool post, grpc;
	/* The request has the header "hasleader: true". */
	bool needs_leader;
	/* A header says that a proxy has forwarded the request. */
	bool proxied;
	/* The timeout cannot be parsed, or the token is too long. */
	bool malformed;
	/* The call's timeout, or 0 if it has none. */
	uint64_t timeout_ns;
	size_t path_len, token_len;
	/* The request's path. A longer path is truncated. */
	uint8_t path[GRPC_PATH_MAX];
	uint8_t token[GRPC_TOKEN_MAX];
	/* These headers are needed only for plain HTTP requests. */
	GrpcText host, origin, accept;
} GrpcRequest;

/* Reset the request. Call this before the first header field of each request. */
void grpc_request_clear(GrpcRequest *q);
void grpc_request_add(GrpcRequest *q, Slice name, Slice value);

/*
 * These return constant header blocks: the one that begins an answer, the trailers with the status 0, and the answer
 * 415 to a request that is not gRPC.
 */
Slice grpc_answer_block(void);
Slice grpc_success_block(void);
Slice grpc_unsupported_block(void);
/* Append the trailers grpc-status, grpc-message and kvd-detail. Empty texts are left out. */
KV_CHECK Status grpc_put_status(Buf *block, int code, const char *text, const char *detail);

#endif
