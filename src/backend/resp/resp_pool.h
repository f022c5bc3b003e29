/*
 * resp_pool.h - the Redis protocol in a pool backend (backend/pool.h).
 */
#ifndef BACKEND_RESP_POOL_H
#define BACKEND_RESP_POOL_H

#include "backend/pool.h"

extern const PoolKind resp_pool_kind;

#endif
