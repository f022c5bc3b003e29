/*
 * disk_wait.h - a read of tables that must not wait for the disk, because its process serves other clients.
 *
 * One process may serve many connections in an event loop, and a disk read would stall them all. So it lets such a read
 * fail instead. The callback chooses the status, so that it can retry the request, or hand it to a process that may
 * sleep.
 */
#ifndef STORAGE_DISK_WAIT_H
#define STORAGE_DISK_WAIT_H

#include "common/status.h"

/*
 * Until kvstore_end_read(), a read of a block that would wait for the disk calls `refusal`, and fails with the
 * status that `refusal` returns. That is neither damage nor an I/O error. Look-ups of the system's keys still wait, and
 * with NULL all reads do.
 */
void kvstore_refuse_disk(Status (*refusal)(void));
/*
 * Sets the callback that replaces the one of kvstore_refuse_disk() for a string that is too large to read quickly, even
 * from memory. A process that uses kvstore_refuse_disk() is REQUIRED to call this, too.
 */
void kvstore_refuse_large(Status (*refusal)(void));

#endif
