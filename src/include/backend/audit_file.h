/*
 * audit_file.h - the file that audit_log names, and whether its lines arrive.
 *
 * The audit log records who did what. A line that cannot be written does not fail its request, so operators have to
 * learn of the gap in another way: by a warning in the server's log, and by the metric audit.failing.
 *
 * Shared memory has one flag: the last write has failed. Each backend sets or clears it after its own write.
 */
#ifndef BACKEND_AUDIT_FILE_H
#define BACKEND_AUDIT_FILE_H

#include "common/bytes.h"

size_t audit_file_shmem_size(void);
KV_CHECK Status audit_file_shmem_init(void *mem);

/*
 * Appends lines to the audit log. With `durable`, they survive a power cut. A failure is reported in the server's log.
 */
void audit_file_append(Slice lines, bool durable);
/* Returns BAD_SETTING if this process could not open the audit log. It creates nothing, and needs no shared memory. */
KV_CHECK Status audit_file_check(void);
/* Returns true if there is an audit log, and audit_file_check() fails or the last write to that log has failed. */
bool audit_file_is_failing(void);

#endif
