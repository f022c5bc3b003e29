/*
 * admin_internal.h - what the files of this folder share.
 */
#ifndef BACKEND_ADMIN_INTERNAL_H
#define BACKEND_ADMIN_INTERNAL_H

#include "backend/admin.h"
#include "backend/ops.h"

/* ---- op_cluster.c */
KV_CHECK Status replication_emit(StatsEmit emit, void *arg);
/* ---- shard_stats.c */
KV_CHECK Status shard_figures_emit(StatsEmit emit, void *arg);

/* op_health.c: the leader's port for clients, if route_check_reach() has got no answer there; else 0. */
uint16_t health_unreachable_port(const ReplView *v);

#endif
