/*
 * admin_internal.h - private functions that the files of the operators' commands share.
 *
 * The command STATS lists all metrics of a node. op_admin.c collects them, but those of replication and of
 * shards come from the files that know these subjects. Each calls `emit` with a name and a value for each metric.
 * Protocols use backend/admin.h instead.
 */
#ifndef BACKEND_ADMIN_INTERNAL_H
#define BACKEND_ADMIN_INTERNAL_H

#include "backend/admin.h"
#include "backend/ops.h"

/* ---- op_cluster.c */
KV_CHECK Status replication_emit(StatsEmit emit, void *arg);
/* ---- shard_stats.c */
KV_CHECK Status shard_metrics_emit(StatsEmit emit, void *arg);

/* Returns the leader's port for clients if route_check_reach() has recently got no answer there, and otherwise 0. */
uint16_t health_unreachable_port(const ReplView *v);

#endif
