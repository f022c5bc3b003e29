/*
 * fetch_source.c - an interrupted copy of tables resumes at the node where it began, even if the leader has changed.
 *
 * A replica that is far behind copies the leader's table files, in its fetcher process. Each node compacts by itself
 * and so has different files: a copy from a new leader would start from nothing. So the source's address is saved in a
 * file. It outlasts the restart that installs the tables, and the log after them comes from the same node.
 *
 * If the source fails, the fetcher keeps trying it for about as long as a quick new copy would take, and then turns to
 * the leader. It does so at once if the source has given the copy up for lack of space, because only a leader can slow
 * the writers so that the next attempt succeeds.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/elog.h"
#include "fetch_internal.h"
#include "port/clock.h"
#include "port/fs.h"

#define SOURCE_FILE "kvd.source"
#define SOURCE_MAX (MEMBERSHIP_ADDRESS_MAX + 32)
#define QUICK_BYTES_PER_MS 200000
#define PATIENCE_MAX_MS 300000

Status
fetch_source_save(const FetchJob *job, uint64_t bytes)
{
	char text[SOURCE_MAX];
	int len = snprintf(text, sizeof text, "%" PRIu64 " %s", bytes, job->order.address);

	return job->order.repair ? ST_OK : fs_replace_file(SOURCE_FILE, text, (size_t) len);
}

void
fetch_source_forget(void)
{
	if (fs_is_file(SOURCE_FILE) && fs_unlink(SOURCE_FILE) != ST_OK)
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
}

/* A repair does not resume at an earlier source, because only the leader's tables are known to be right. */
Status
fetch_source_recall(FetchJob *job)
{
	char *text, *address;
	uint64_t ms;
	size_t len;
	bool copying;

	if (!job->order.snapshot || job->order.repair || job->order.stalled || !fs_is_file(SOURCE_FILE))
		return ST_OK;
	KV_TRY(fs_exists(FETCH_INCOMING, &copying));
	KV_TRY(fs_read_file(SOURCE_FILE, SOURCE_MAX, &text, &len));
	ms = strtoull(text, &address, 10) / QUICK_BYTES_PER_MS;
	if (*address == ' ') {
		snprintf(job->order.address, sizeof job->order.address, "%s", address + 1);
		job->order.direct_address[0] = '\0';
		job->order.snapshot = copying;
		job->recalled = true;
		job->patience_ms = ms < PATIENCE_MAX_MS ? ms : PATIENCE_MAX_MS;
	}
	free(text);
	return ST_OK;
}

bool
fetch_source_is_lost(FetchJob *job, Status failure, uint64_t received)
{
	uint64_t now = clock_mono_ms();
	bool lacks_space = failure == ST_CLOSED && fetch_client_refusal(ST_NO_SPACE) != NULL;

	if (job->failing_ms == 0 || received != job->received)
		job->failing_ms = now;
	job->received = received;
	return job->recalled &&
		   (failure == ST_CORRUPT || lacks_space || now - job->failing_ms > job->patience_ms);
}
