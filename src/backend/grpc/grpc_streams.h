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

/* A stream sends at most this many bytes at a time, before the other streams may send. */
#define GRPC_SHARE_BYTES ((size_t) 65536)

typedef struct GrpcClient {
	/* This has to be the first member, because grpc_client() casts its address. */
	Client client;
	/* `h2` has been initialized. */
	bool begun;
	/* Scratch space in which header blocks are encoded. */
	Buf block;
	struct HttpStream *http_streams;
	/*
	 * The remaining members are large, and are not cleared for a new client. `request` collects the header fields that
	 * are being decoded.
	 */
	GrpcRequest request;
	H2 h2;
} GrpcClient;

static inline GrpcClient *
grpc_client(Client *c)
{
	return (GrpcClient *) (void *) c;
}

/* The callbacks through which HTTP/2 reports the events of its streams. Their argument is the GrpcClient. */
extern const H2Events grpc_events;
/* CallTransport.send(): append the pending replies of the calls to the client's output. *more is set if some remain. */
KV_CHECK Status grpc_send(Client *c, bool *more);

/* ---- grpc_http.c: streams that carry plain HTTP. Their H2Stream.translator is an HttpStream */
/* Is g->request a plain HTTP request that this connection serves, as opposed to gRPC? */
bool grpc_is_http(const GrpcClient *g);
KV_CHECK Status grpc_open_http(GrpcClient *g, H2Stream *s);
KV_CHECK Status grpc_receive_http(GrpcClient *g, H2Stream *s, Slice bytes);
/* Send the next part of a plain HTTP answer, after its call has made progress. At the end, this closes the call. */
KV_CHECK Status grpc_send_http(GrpcClient *g, H2Stream *s);
/* Free the state of a plain HTTP stream. The caller has to close its call. */
void grpc_free_http(struct HttpStream *h);

#endif
