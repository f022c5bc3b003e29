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

/* Does the name consist of 1 to SHARD_NAME_MAX letters, digits, dots, dashes or underscores? */
bool shard_name_ok(Slice name);
/* Does the address have the form HOST:PORT? A host that contains colons has to be in brackets. */
bool shard_address_ok(Slice address);
/* Is this a loopback address, such as 127.0.0.1:7400, which only the same machine reaches? */
bool shard_address_is_local(Slice address);
/* Takes the first address off the comma-separated list *rest. Returns false if the list is empty. */
bool shard_next_address(Slice *rest, Slice *one);

#endif
