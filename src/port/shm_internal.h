/*
 * shm_internal.h - what the files about shared memory have in common.
 *
 * shm.c maps the memory that the server's processes share, shm_large.c puts it into large pages, and launcher_link.c
 * needs some that survives an exec. They share these steps and the message for a failure. To *touch* memory is to have
 * the kernel allocate its pages now instead of at their first use.
 */
#ifndef PORT_SHM_INTERNAL_H
#define PORT_SHM_INTERNAL_H

#include <stddef.h>

#include "common/status.h"

/* Zeroed memory that has only this descriptor, which closes at an exec; -1 with errno. */
int shm_open_nameless(size_t bytes);
/* proc_shm_touch(), with 0 or errno. */
int shm_touch(void *p, size_t bytes);
/* The failure of mapping them. */
Status shm_fail(size_t bytes, int err);

#endif
