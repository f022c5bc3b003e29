/*
 * grpc.h - gRPC over HTTP/2, for etcd's clients (doc/etcd.md).
 */
#ifndef BACKEND_GRPC_H
#define BACKEND_GRPC_H

#include "backend/client.h"

extern const Protocol grpc_protocol;

#endif
