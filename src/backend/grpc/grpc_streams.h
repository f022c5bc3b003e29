/*
 * grpc_streams.h - the state of a gRPC connection, and the functions that tie its HTTP/2 streams to calls.
 *
 * etcd's clients run many requests (*calls*) on one connection, each on its own stream. backend/h2.h knows only
 * streams, and backend/calls.h only calls, so these callbacks translate between them. A proxy may send plain HTTP on
 * the same connection, and such streams go to grpc_http.c.
 */
#ifndef BACKEND_GRPC_STREAMS_H
#define BACKEND_GRPC_STREAMS_H

#include "backend/calls.h"
#include "backend/h2.h"
#include "grpc_fields.h"

/* A stream sends so much, and then the others have their turn. */
#define GRPC_SHARE_BYTES ((size_t) 65536)

typedef struct GrpcClient {
	Client client; /* comes first: grpc_client() */
	bool begun;    /* `h2` is in use */
	Buf block;     /* scratch for the fields of an error */
	struct HttpStream *http_streams;
	/* The rest is large, and is not cleared for a new client. */
	GrpcRequest request; /* whose fields are being decoded */
	H2 h2;
} GrpcClient;

static inline GrpcClient *
grpc_client(Client *c)
{
	return (GrpcClient *) (void *) c;
}

/* Their argument is the GrpcClient. */
extern const H2Events grpc_events;
/* CallTransport.send() */
KV_CHECK Status grpc_send(Client *c, bool *more);

/* ---- grpc_http.c. Such a stream has an HttpStream as its translator. */
/* Is GrpcClient.request plain HTTP that is served here? */
bool grpc_is_http(const GrpcClient *g);
KV_CHECK Status grpc_open_http(GrpcClient *g, H2Stream *s);
KV_CHECK Status grpc_receive_http(GrpcClient *g, H2Stream *s, Slice bytes);
/* Its call has news. */
KV_CHECK Status grpc_send_http(GrpcClient *g, H2Stream *s);
/* It does not close the call. */
void grpc_free_http(struct HttpStream *h);

#endif
