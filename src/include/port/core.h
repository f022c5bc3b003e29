/*
 * core.h - what the system may write to disk of a process that crashes.
 *
 * A core holds memory, and so what users have stored. So programs of kvd leave none, unless the operator asks for it.
 */
#ifndef PORT_CORE_H
#define PORT_CORE_H

#include <stdbool.h>
#include <stddef.h>

#include "common/status.h"

/*
 * Turns core dumps on or off for this process and its later children. If allowed, they have all memory, up to the hard
 * limit. Otherwise there are none, except that a program to which the system pipes cores gets one without memory.
 */
void core_allow(bool allowed);
/*
 * Allows core dumps only if the environment variable KVD_CORE_DUMPS is on. This is for programs that read no settings.
 */
void core_allow_if_asked(void);
/* Returns whether core dumps are allowed, which is the last argument of core_allow(), or true before any call. */
bool core_allowed(void);

/* Maps zeroed private memory that core dumps leave out. Returns NULL with errno on failure. */
void *core_map_hidden(size_t bytes);
void core_unmap_hidden(void *p, size_t bytes);

#endif
