/*
 * protocols.c - what clients may speak. A new protocol is a line here and a folder beside backend/kv.
 */
#include "backend/grpc.h"
#include "backend/http.h"
#include "backend/kv.h"
#include "backend/resp.h"
#include "postmaster_internal.h"

const Protocol *const client_protocols[] = { &kv_protocol, &grpc_protocol, &http_protocol, &resp_protocol,
											 NULL };
