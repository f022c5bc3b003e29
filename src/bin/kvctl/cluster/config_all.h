/*
 * config_all.h - config --all.
 *
 * Settings are not replicated: each node has its own. So kvctl config --all sends the same request to every node of
 * every shard. That is not atomic. A node that is missed is named, and the command can be repeated.
 */
#ifndef CONFIG_ALL_H
#define CONFIG_ALL_H

#include "kvctl.h"

typedef enum ConfigAction { ACTION_LIST, ACTION_GET, ACTION_SET, ACTION_RESET, ACTION_RELOAD } ConfigAction;

/*
 * Sends a configuration request to one node, and returns a code of libkv. A NULL `name` lists all settings. *text gets
 * the rows of the settings, except after a reload.
 */
int config_ask(kv_client *node, ConfigAction action, const char *name, const char *value, kv_value *text);
/*
 * Warns if `text`, a node's answer to a set, shows that the server's environment or command line overrides the value.
 */
void config_warn_if_overridden(Ctl *ctl, const char *node, const kv_value *text);
/* Sends a configuration request to every node of every shard, prints a row for each, and returns the exit code. */
int config_ask_all(Ctl *ctl, ConfigAction action, const char *name, const char *value);

#endif
