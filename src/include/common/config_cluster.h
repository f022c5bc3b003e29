/*
 * config_cluster.h - the layer of settings that a cluster has stored for all its nodes. Pure.
 *
 * The *cluster's values* are lines as in kvd.conf. They are in the log (storage/cluster_settings.h), so they reach each
 * node that joins, each shard and each backup. They win over a node's files and its environment. Only its command line
 * wins over them, so that a node can always be started.
 */
#ifndef COMMON_CONFIG_CLUSTER_H
#define COMMON_CONFIG_CLUSTER_H

#include "common/config.h"

/* The most bytes of the cluster's values. All settings with their longest values need less than half of that. */
#define CONFIG_CLUSTER_MAX 8192

/* Gives later calls of config_apply() these values of the cluster. Returns BAD_SETTING if the text is too long. */
KV_CHECK Status config_cluster_follow(Slice values);
/* Returns the text that config_cluster_follow() was given last. */
Slice config_cluster_values(void);
/* Does that text have a value for this setting? */
bool config_cluster_has(const char *name);

/* Returns OK if the cluster can store a value for this setting, and otherwise BAD_SETTING with the reason. */
KV_CHECK Status config_check_shared(const char *name);
/* Do both have the same value of this setting, which exists? */
bool config_same(const char *name, const Config *a, const Config *b);
/* Appends `values` with name = value, or without that setting if `value` is NULL. */
KV_CHECK Status config_cluster_change(Slice values, const char *name, const char *value, Buf *out);

#endif
