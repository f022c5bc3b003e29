/*
 * snapshot.c - etcd's method Snapshot: streams a backup of this node to "etcdctl snapshot save".
 *
 * It keeps backup jobs working that were written for etcd. The file is a backup of kvd, for kvd --restore, and not a
 * database of etcd.
 *
 * A backup may be far larger than memory, so pieces (*blobs*) are read only as fast as the client takes them. Until the
 * end, the node has to keep the table files that it had at the beginning, which costs disk space. So the request
 * (*call*) fails if the client reads nothing for client_timeout.
 */
#include <stdio.h>

#include "backend/audit.h"
#include "backup/snapshot_file.h"
#include "common/config.h"
#include "etcd_internal.h"
#include "port/clock.h"
#include "port/secret.h"

#define BLOB_BYTES 65536
#define LOG_LOOK_NS (2 * MS_NS)

/*
 * Check that the client may take a snapshot. Without logins every client has all permissions, so a cluster that has a
 * secret also demands a login here.
 */
static Status
check_allowed(Call *call)
{
	KV_TRY(permissions_command(ACCESS_ADMIN, "Snapshot"));
	if (identity()->login == LOGIN_NONE && secret_required()) {
		audit("copy all data", slice_of(NULL, 0), ST_FOREIGN);
		return call_fail(call, CALL_PERMISSION_DENIED,
						 "this cluster has a secret, so a snapshot needs the login of an administrator: use "
						 "\"etcdctl --user NAME\", or \"kvctl backup\" with the secret");
	}
	if (shard_number() != 0)
		return call_fail(
			call, CALL_FAILED_PRECONDITION,
			"this server is one of a set of shards, and a snapshot would have only its own keys: "
			"use \"kvctl backup\", which copies all shards");
	return ST_OK;
}

static void
restart_timeout(SnapshotState *s)
{
	s->until_ns = clock_mono_ns() + (uint64_t) config.client_timeout * MS_NS;
}

/*
 * Open the snapshot. A confirmed read comes first, so that this node has all writes that were acknowledged before the
 * call.
 */
static Status
open_snapshot(Call *call, SnapshotState *s)
{
	Status st;

	KV_TRY(call_read(call, CALL_READ_CONFIRMED));
	op_end_read(call->client);
	st = snapshot_writer_open(&s->writer);
	audit("copy all data", slice_of(NULL, 0), st);
	/* Etcd's own texts for these would mislead. */
	if (st == ST_BUSY || st == ST_NO_SPACE)
		return call_fail(call, CALL_RESOURCE_EXHAUSTED, status_detail());
	s->revision = history_now().revision;
	restart_timeout(s);
	return st;
}

static Status
fail_to_read(Call *call, Status st)
{
	char text[STATUS_DETAIL_MAX + 200];

	if (st == ST_NOT_FOUND)
		snprintf(
			text, sizeof text,
			"the node has removed files of this snapshot, because its disk is full or the client was too "
			"slow (%s): try again",
			status_detail());
	else
		snprintf(text, sizeof text,
				 "a file of this node is damaged (%s): ask another node, or use \"kvctl cluster repair\"",
				 status_detail());
	return call_fail(call, st == ST_NOT_FOUND ? CALL_ABORTED : CALL_DATA_LOSS, text);
}

static Status
send_blob(Call *call, SnapshotState *s)
{
	PbWriter w;
	Status st;

	buf_clear(&s->blob);
	st = snapshot_writer_next(s->writer, BLOB_BYTES, &s->blob);
	if (st == ST_NOT_FOUND || st == ST_CORRUPT)
		return fail_to_read(call, st);
	KV_TRY(st);
	KV_TRY(reply_begin(call, s->revision, &w));
	pb_put_number(&w, SNAPSHOT_REMAINING_BYTES, snapshot_writer_left(s->writer));
	pb_put_bytes(&w, SNAPSHOT_BLOB, slice_buf(&s->blob));
	pb_put_bytes(&w, SNAPSHOT_VERSION, slice_str(etcd_cluster_version()));
	restart_timeout(s);
	return reply_end(call, &w);
}

static Status
wait_or_give_up(Call *call, const SnapshotState *s)
{
	bool ready = snapshot_writer_is_ready(s->writer);
	uint64_t now = clock_mono_ns();

	if (now < s->until_ns)
		return call_wait(call, ready ? s->until_ns : now + LOG_LOOK_NS, 0);
	return call_fail(call, CALL_DEADLINE_EXCEEDED,
					 ready ? "the client has taken nothing of the snapshot for client_timeout"
						   : "this node has not written its log within client_timeout: ask another node");
}

Status
step_snapshot(Call *call)
{
	SnapshotState *s = call->state;

	op_end_read(call->client);
	KV_TRY(check_allowed(call));
	if (s->writer == NULL)
		KV_TRY(open_snapshot(call, s));
	while (snapshot_writer_left(s->writer) > 0) {
		if (!call_has_room(call) || !snapshot_writer_is_ready(s->writer))
			return wait_or_give_up(call, s);
		KV_TRY(send_blob(call, s));
		if (call_should_pause(call))
			return call_pause(call);
	}
	return ST_OK;
}

void
end_snapshot(Call *call)
{
	SnapshotState *s = call->state;

	snapshot_writer_close(s->writer);
	buf_free(&s->blob);
}
