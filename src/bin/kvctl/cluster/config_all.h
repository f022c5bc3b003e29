/*
 * config_all.h - config --all.
 *
 * The cluster stores the settings that all its nodes share. For the others, and for a reload, each node gets a request.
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
/* Sends a configuration request to every node of every shard, prints a row for each, and returns the exit code. */
int config_ask_all(Ctl *ctl, ConfigAction action, const char *name, const char *value);

#endif
