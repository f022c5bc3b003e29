/*
 * config_change.h - what changes of a node's settings and of the cluster's settings have in common.
 */
#ifndef BACKEND_CONFIG_CHANGE_H
#define BACKEND_CONFIG_CHANGE_H

#include "common/status.h"

/* ---- op_config.c */
/* Refuses a value with which this build or this machine could not start again. */
KV_CHECK Status config_check_next_start(const char *name, const char *value);
/* Writes the audit line for a change whose outcome is `st`, and returns `st`. */
KV_CHECK Status config_audit_change(const char *name, const char *value, Status st);

/* ---- op_cluster_setting.c */
/* Like op_cluster_setting(), without the audit line. */
KV_CHECK Status cluster_setting_change(const char *name, const char *value);

#endif
