/*
 * log_write.c - log of a running node into a file.
 *
 * Backups and the archive fetch their log with this (backup/log_file.h). Each record is checked before it is written,
 * so that damage or a gap shows now, and not at a restore.
 *
 * One process. Only committed log comes, which is the same on all nodes: it does not matter which node it is read from.
 */
#include "backup/log_file.h"
#include "backup_internal.h"
#include "common/coding.h"
#include "common/proto.h"

#define ANSWER_HEAD 16
#define PIECE 4194304u

Status
log_writer_begin(LogWriter *w, const char *path, const uint8_t cluster_id[16], const LogPoint *from)
{
	uint8_t head[LOG_FILE_HEAD];

	*w = (LogWriter){ .now = *from, .bytes = sizeof head, .fd = -1 };
	memcpy(w->cluster_id, cluster_id, sizeof w->cluster_id);
	log_head_encode(cluster_id, from, head);
	/* Write the header atomically, because a file without its header would count as damage. */
	KV_TRY(fs_replace_file(path, head, sizeof head));
	return fs_open(path, FS_WRITE, &w->fd);
}

Status
log_writer_go_on(LogWriter *w, const char *path, const LogFile *f)
{
	*w = (LogWriter){ .now = f->now, .bytes = LOG_FILE_HEAD + (f->now.at - f->from.at), .fd = -1 };
	memcpy(w->cluster_id, f->cluster_id, sizeof w->cluster_id);
	KV_TRY(fs_open(path, FS_WRITE, &w->fd));
	return fs_truncate(w->fd, w->bytes);
}

/* Checks that `records` are whole, valid records that continue the log at *to, and advances *to past them. */
static Status
check(Slice records, LogPoint *to)
{
	WalRecord r;

	while (records.len > 0) {
		Status st = wal_record_at(records, to->at, to->term, &r);
		size_t size;

		if (st != ST_OK)
			return status_fail(ST_CORRUPT, "the node sent damaged log: %s", status_detail());
		size = (size_t) (r.end - to->at);
		records = slice_of(records.data + size, records.len - size);
		log_point_pass(to, &r);
	}
	return ST_OK;
}

Status
log_writer_append(LogWriter *w, Slice records)
{
	LogPoint to = w->now;

	KV_TRY(check(records, &to));
	KV_TRY(fs_pwrite(w->fd, records.data, records.len, w->bytes));
	w->bytes += records.len;
	w->now = to;
	return ST_OK;
}

Status
log_writer_fetch(LogWriter *w, FetchClient *c, bool *more)
{
	uint8_t ask[48] = { 0 };
	Slice a, records;

	memcpy(ask, w->cluster_id, 16);
	put_u64(ask + 16, FETCH_NO_NODE);
	put_u64(ask + 24, w->now.at);
	put_u64(ask + 32, w->now.term);
	put_u32(ask + 40, PIECE);
	KV_TRY(fetch_client_call(c, PROTO_LOG_READ, slice_of(ask, sizeof ask), &a));
	if (a.len < ANSWER_HEAD || get_u64(a.data + 8) - w->now.at != a.len - ANSWER_HEAD)
		return status_fail(ST_CLOSED, "the node's answer has the wrong length");
	records = slice_of(a.data + ANSWER_HEAD, a.len - ANSWER_HEAD);
	*more = records.len > 0 && get_u64(a.data + 8) < get_u64(a.data);
	return log_writer_append(w, records);
}

Status
log_writer_sync(LogWriter *w)
{
	return fs_sync(w->fd);
}

Status
log_writer_close(LogWriter *w)
{
	int fd = w->fd;

	w->fd = -1;
	return fd >= 0 ? fs_close(fd) : ST_OK;
}
