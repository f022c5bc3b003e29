/*
 * disk_wait.h - a read of tables that must not wait for the disk, because its process serves other clients.
 */
#ifndef STORAGE_DISK_WAIT_H
#define STORAGE_DISK_WAIT_H

#include "common/process_local.h"

typedef void (*DiskRefusal)(void);

/*
 * While this is set, a read of a block that would wait for the disk calls it, and fails with TIMEOUT. That is neither
 * damage nor an I/O error. Set it within a read: kvstore_end_read() clears it. Look-ups of the system's keys ignore it.
 */
extern PROCESS_LOCAL DiskRefusal disk_refusal;

#endif
