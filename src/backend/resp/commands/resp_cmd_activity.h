/*
 * resp_cmd_activity.h - the answer that lists hot keys.
 */
#ifndef RESP_CMD_ACTIVITY_H
#define RESP_CMD_ACTIVITY_H

#include "backend/hot_keys.h"
#include "resp_commands.h"

/* Appends an array with a map for each key: its name, database, reads and writes. */
KV_CHECK Status resp_put_hot_keys(RespClient *k, const HotKeyArray *found);

#endif
