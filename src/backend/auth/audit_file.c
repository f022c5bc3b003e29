/*
 * audit_file.c - writes to the file that audit_log names (backend/audit_file.h).
 *
 * The audit log records who did what. A line that cannot be written does not fail its request, but operators have to
 * learn of the gap. So a failure is logged, and sets a flag in shared memory that the metric audit.failing reports.
 */
#include "backend/audit_file.h"

#include <stdatomic.h>

#include "common/config.h"
#include "common/elog.h"
#include "port/log_file.h"

/* In shared memory: the last write to the audit log has failed. NULL in programs that only test operations. */
static _Atomic bool *write_failed;

size_t
audit_file_shmem_size(void)
{
	return sizeof *write_failed;
}

Status
audit_file_shmem_init(void *mem)
{
	write_failed = mem;
	atomic_init(write_failed, false);
	return ST_OK;
}

void
audit_file_append(Slice lines, bool durable)
{
	bool failed = log_file_append(config.audit_log, lines, durable) != ST_OK;

	if (write_failed != NULL)
		atomic_store(write_failed, failed);
	if (failed)
		elog(LOG_LEVEL_WARNING, "a line is missing in audit_log: %s", status_detail());
}

Status
audit_file_check(void)
{
	return log_file_check(config.audit_log) == ST_OK ? ST_OK : status_prefix(ST_BAD_SETTING, "audit_log");
}

bool
audit_file_is_failing(void)
{
	return config.audit_log[0] != '\0' &&
		   ((write_failed != NULL && atomic_load(write_failed)) || audit_file_check() != ST_OK);
}
