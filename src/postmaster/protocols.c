/*
 * protocols.c - what clients may speak. A new protocol is a line here and a folder beside backend/kv.
 *
 * One port serves kvd's own protocol, gRPC, HTTP and Redis, which are told apart by a connection's first bytes. The
 * list is here, above all of them, so that the code which serves connections need not name any.
 */
#include "backend/grpc.h"
#include "backend/http.h"
#include "backend/kv.h"
#include "backend/resp.h"
#include "postmaster_internal.h"

const Protocol *const client_protocols[] = { &kv_protocol, &grpc_protocol, &http_protocol, &resp_protocol,
											 NULL };
