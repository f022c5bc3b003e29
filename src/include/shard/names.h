/*
 * names.h - what may stand in names and addresses of shards. Pure.
 *
 * Operators give them in the setting `shards`, or when they add a shard, and both ways use these checks. They appear in
 * lists such as "a=host:1,host:2 b=host:3", so a name must not contain a separator.
 */
#ifndef SHARD_NAMES_H
#define SHARD_NAMES_H

#include <stdbool.h>

#include "common/bytes.h"

/* 1 to SHARD_NAME_MAX letters, digits, dots, dashes, underscores. */
bool shard_name_ok(Slice name);
/* HOST:PORT; a host with colons stands in brackets. */
bool shard_address_ok(Slice address);
/* Does only the same machine reach it (127.0.0.1)? */
bool shard_address_is_local(Slice address);
/* Take the next one off addresses that commas separate. False: there is none. */
bool shard_next_address(Slice *rest, Slice *one);

#endif
