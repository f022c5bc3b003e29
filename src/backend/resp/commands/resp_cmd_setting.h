/*
 * resp_cmd_setting.h - changes of the cluster's settings, from any node.
 */
#ifndef RESP_CMD_SETTING_H
#define RESP_CMD_SETTING_H

#include "resp_commands.h"

/* Stores the cluster's value of a setting, and waits until this node follows it. It appends no answer. */
KV_CHECK Status resp_set_for_cluster(RespClient *k, const char *name, const char *value);

#endif
