/*
 * kv.h - the binary protocol of doc/dev/protocol.md, as a backend's protocol.
 *
 * kvctl and libkv speak it. One port serves several protocols, and a connection's first bytes choose a table of
 * functions, a Protocol (backend/client.h). The process that serves the client (its *backend*) calls only these, so
 * the table is all that src/backend/kv exports.
 */
#ifndef BACKEND_KV_H
#define BACKEND_KV_H

#include "backend/client.h"

extern const Protocol kv_protocol;

#endif
