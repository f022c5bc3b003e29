/*
 * kv.h - the binary protocol of doc/dev/protocol.md, as a backend's protocol.
 */
#ifndef BACKEND_KV_H
#define BACKEND_KV_H

#include "backend/client.h"

extern const Protocol kv_protocol;

#endif
