/*
 * grpc.h - gRPC over HTTP/2, for etcd's clients (doc/etcd.md).
 *
 * One port serves several protocols. A connection's first bytes choose a table of functions, a Protocol
 * (backend/client.h), through which the server drives it. So this table is all that src/backend/grpc exports. It is
 * chosen by the preface of HTTP/2.
 */
#ifndef BACKEND_GRPC_H
#define BACKEND_GRPC_H

#include "backend/client.h"

extern const Protocol grpc_protocol;

#endif
