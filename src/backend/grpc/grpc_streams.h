/*
 * grpc_streams.h - the streams of a connection are calls: what grpc_protocol.c needs of that.
 */
#ifndef BACKEND_GRPC_STREAMS_H
#define BACKEND_GRPC_STREAMS_H

#include "backend/calls.h"
#include "backend/h2.h"
#include "grpc_fields.h"

typedef struct GrpcClient {
	Client client; /* comes first: grpc_client() */
	bool begun;    /* `h2` is in use */
	Buf block;     /* scratch for the fields of an error */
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

#endif
