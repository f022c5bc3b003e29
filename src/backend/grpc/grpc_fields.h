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

/* The value of a field; a longer one is cut off. */
typedef struct GrpcText {
	bool given;
	size_t len;
	uint8_t bytes[320];
} GrpcText;

typedef struct GrpcRequest {
	bool get, head;      /* its method */
	bool post, grpc;     /* its method is POST; its content type is gRPC's */
	bool needs_leader;   /* hasleader: true */
	bool proxied;        /* a field says that a proxy has forwarded it */
	bool malformed;      /* its timeout or its token is */
	uint64_t timeout_ns; /* 0: none */
	size_t path_len, token_len;
	uint8_t path[GRPC_PATH_MAX]; /* a longer one is cut off */
	uint8_t token[GRPC_TOKEN_MAX];
	GrpcText host, origin, accept; /* for plain HTTP */
} GrpcRequest;

/* Before the first field of each request. */
void grpc_request_clear(GrpcRequest *q);
void grpc_request_add(GrpcRequest *q, Slice name, Slice value);

/* The block that begins an answer; the one that ends it with the status 0; the answer to what is not gRPC. */
Slice grpc_answer_block(void);
Slice grpc_success_block(void);
Slice grpc_unsupported_block(void);
/* Append the fields of a status. Empty texts are left out. */
KV_CHECK Status grpc_put_status(Buf *block, int code, const char *text, const char *detail);

#endif
