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

#endif
