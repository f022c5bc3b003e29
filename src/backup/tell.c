/*
 * tell.c - reports a backup, or the progress of an archive, to the cluster's leader (the request HOLD).
 *
 * Backups are made by another program. The cluster needs these reports to show its newest backup, and to keep the log
 * that an archive has not copied yet (storage/hold.h).
 */
#include "backup/copy.h"
#include "common/coding.h"
#include "common/proto.h"

#define HEAD 48
#define WAIT_MS 5000

static Status
tell(FetchClient *c, const uint8_t cluster_id[16], const Hold *h)
{
	uint8_t ask[HEAD + HOLD_NAME_MAX] = { 0 };
	Slice answer;

	memcpy(ask, cluster_id, 16);
	put_u64(ask + 16, FETCH_NO_NODE);
	put_u32(ask + 24, WAIT_MS);
	put_u32(ask + 28, (uint32_t) h->kind);
	put_u64(ask + 32, h->from);
	put_u64(ask + 40, h->until_ms);
	if (h->name.len > HOLD_NAME_MAX)
		return status_fail(ST_USAGE, "the name of an archive has at most %d bytes", HOLD_NAME_MAX);
	if (h->name.len > 0)
		memcpy(ask + HEAD, h->name.data, h->name.len);
	return fetch_client_call(c, PROTO_HOLD, slice_of(ask, HEAD + h->name.len), &answer);
}

Status
backup_tell(const uint8_t cluster_id[16], const char *leader, const FetchClient *via, const Hold *h)
{
	FetchClient c = { .conn = CONN_NONE };
	Control self = { .format = 0 };
	Status st;

	memcpy(self.cluster_id, cluster_id, sizeof self.cluster_id);
	if (via != NULL)
		c = *via;
	else
		KV_TRY(fetch_client_open(&c, leader, &self));
	st = tell(&c, cluster_id, h);
	fetch_client_close(&c);
	return st;
}
