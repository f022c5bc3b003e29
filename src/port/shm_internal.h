/*
 * shm_internal.h - what the files about shared memory have in common.
 *
 * shm.c maps the memory that the server's processes share, shm_large.c puts it into large pages, and launcher_shared.c
 * needs some that survives an exec. They share these steps and the message for a failure. To *touch* memory is to have
 * the kernel allocate its pages now instead of at their first use.
 */
#ifndef PORT_SHM_INTERNAL_H
#define PORT_SHM_INTERNAL_H

#include <stddef.h>

#include "common/status.h"

/* Creates zeroed shared memory without a name, and returns its close-on-exec descriptor, or -1 with errno. */
int shm_open_nameless(size_t bytes);
/* Makes the kernel allocate these pages now. Returns 0, or an errno value. */
int shm_touch(void *p, size_t bytes);
/* Returns the Status, with a message, for a failure to map `bytes` of shared memory with the errno value `err`. */
Status shm_fail(size_t bytes, int err);

#endif
