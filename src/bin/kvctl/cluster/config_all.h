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

/* Has one node do it. name: NULL for all settings. *text gets the rows of the settings, except after a reload. */
int config_ask(kv_client *node, ConfigAction action, const char *name, const char *value, kv_value *text);
/* text: the answer to a set. The environment and the command line of a server count more than a stored value. */
void config_warn_if_overridden(Ctl *ctl, const char *node, const kv_value *text);
/* Has every node of every shard do it, prints a row for each, and returns the exit code. */
int config_ask_all(Ctl *ctl, ConfigAction action, const char *name, const char *value);

#endif
