/*
 * release.h - which releases of kvd this one works beside. Pure.
 *
 * Stored data of every release opens. But a running server of an older release lacks requests that this one relies on,
 * so a member, a shard and libkv refuse it as soon as it has named its version.
 */
#ifndef COMMON_RELEASE_H
#define COMMON_RELEASE_H

#include "common/bytes.h"
#include "common/status.h"

#define RELEASE_OLDEST_MAJOR 0
#define RELEASE_OLDEST_MINOR 7
/* The lowest feature level at which this release runs (storage/level.h). */
#define RELEASE_OLDEST_LEVEL 8

/* The way to upgrade from a release that is refused. */
#define RELEASE_ADVICE "upgrade each older node: all at once, or one at a time by way of 0.7"

/*
 * Returns BAD_VERSION if a server with this version, such as "0.5.0", is too old. The message begins with "it runs",
 * and ends with RELEASE_ADVICE. The members of the first releases name no version, so an empty one is too old.
 */
KV_CHECK Status release_check(Slice version);
/* Returns whether the version `a` is below `b`, as 0.9.1 is below 0.10.0. */
bool release_is_older(Slice a, Slice b);

#endif
