/*
 * snapshot_write.c - a node's tables and log as the bytes of a snapshot (backup/snapshot_file.h).
 *
 * "etcdctl snapshot save" expects a backup as one stream. A backend sends it a tar archive, followed by its SHA-256.
 * That is as large as the database, so no copy is made: hard links keep the tables from being deleted, and each piece
 * is read when it is asked for. The log comes first, because the node keeps it only for a while. The backup's manifest,
 * BACKUP, comes last, because it has the checksums of the other files.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/snapshot_file.h"
#include "backup_internal.h"
#include "common/crc32c.h"
#include "common/kv_assert.h"
#include "common/sha256.h"
#include "ipc/logclock.h"
#include "port/clock.h"
#include "replication/snapshot.h"
#include "storage/kvstore.h"
#include "storage/wal_defer.h"

#define PIECE 262144
#define NAME_MAX_TAR 100
#define ARCHIVE_END ((uint64_t) 2 * TAR_BLOCK) /* A tar archive ends with this many zero bytes. */

enum { FILE_LOG, FILE_LIST, FIRST_TABLE }; /* The indexes of files in Backup.files. */

struct SnapshotWriter {
	Backup backup;
	TransferList *list;
	WalReader *log;
	LogPoint log_end;
	size_t file; /* The index of the file that is being read. If it equals backup.nfiles, BACKUP is next. */
	uint64_t at; /* The offset in that file. */
	uint64_t sent, of; /* The bytes of the snapshot that were sent, and its total size. */
	Slice ready; /* The bytes that are ready but not sent yet. They lie in `made` or in the log's reader. */
	Buf made;
	Sha256 hash;
};

/* A snapshot is being written. A process has only one set of links to tables, and one hold on the log. */
static bool is_open;

static uint64_t
in_blocks(uint64_t bytes)
{
	return (bytes + TAR_BLOCK - 1) / TAR_BLOCK * TAR_BLOCK;
}

static Status
put_zeros(SnapshotWriter *w, uint64_t n)
{
	KV_TRY(buf_reserve(&w->made, (size_t) n + 1));
	memset(w->made.data + w->made.len, 0, (size_t) n);
	w->made.len += (size_t) n;
	return ST_OK;
}

/* Pads the previous file to a whole block, and appends the tar header of the next. REQUIRES that w->ready is empty. */
static Status
put_head(SnapshotWriter *w, const char *name, bool is_shared, uint64_t bytes)
{
	char path[NAME_MAX_TAR], head[TAR_BLOCK];

	KV_DEBUG_ASSERT(w->ready.len == 0);
	if (is_shared)
		snprintf(path, sizeof path, REPO_FILES "/%s", name);
	else
		snprintf(path, sizeof path, REPO_BACKUPS "/%s/%s", w->backup.id, name);
	KV_TRY(tar_head(path, bytes, w->backup.done_ms, head));
	KV_TRY(put_zeros(w, in_blocks(w->sent) - w->sent));
	return buf_append(&w->made, head, sizeof head);
}

/* ---- the beginning */

static void
add_file(Backup *b, const char *name, uint64_t bytes)
{
	BackupFile *f = &b->files[b->nfiles++];

	snprintf(f->name, sizeof f->name, "%.*s", (int) sizeof f->name - 1, name);
	f->bytes = bytes;
}

static Status
describe(SnapshotWriter *w, const TransferSum *sum)
{
	Backup *b = &w->backup;
	Lsn applied = kvstore_applied();
	uint32_t level = kvstore_level();

	*b = (Backup){ .version = KVD_VERSION,
				   .control = *kvstore_control(),
				   .flushed = sum->flushed,
				   .term = sum->term,
				   .log_time = sum->log_time,
				   .end = applied > sum->flushed ? applied : sum->flushed,
				   .clock_offset = logclock_offset(),
				   .files = calloc(FIRST_TABLE + sum->files, sizeof *b->files) };
	if (b->files == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the names of %" PRIu64 " files", sum->files);
	if (level > b->control.format)
		b->control.format = level;
	b->began_ms = b->done_ms = clock_wall_ms();
	backup_make_id(b->done_ms, "", b->id);
	add_file(b, BACKUP_LOG, LOG_FILE_HEAD + (b->end - b->flushed));
	add_file(b, BACKUP_LIST, sum->list_bytes);
	for (uint64_t i = 0; i < sum->files; i++) {
		TransferFile f = transfer_list_file(w->list, i);
		char path[FS_PATH_MAX];

		transfer_fetched_path("", &f, path, sizeof path);
		add_file(b, path + 1, f.bytes);
	}
	w->log_end = (LogPoint){ b->flushed, b->term, b->log_time };
	return ST_OK;
}

/*
 * Computes the snapshot's total size. Two numbers of BACKUP are not known yet, so they get the most room that they can
 * need, and zeros later fill what is left.
 */
static Status
measure(SnapshotWriter *w)
{
	Backup *b = &w->backup;

	b->end_term = b->end_time = UINT64_MAX;
	KV_TRY(backup_encode(b, &w->made));
	w->of = SNAPSHOT_HEAD + TAR_BLOCK + in_blocks(w->made.len) + ARCHIVE_END + SHA256_SIZE;
	for (size_t i = 0; i < b->nfiles; i++)
		w->of += TAR_BLOCK + in_blocks(b->files[i].bytes);
	return ST_OK;
}

static Status
put_label(SnapshotWriter *w)
{
	char label[SNAPSHOT_HEAD] = { 0 };
	int len =
		snprintf(label + TAR_BLOCK, TAR_BLOCK, "format\t%d\nbytes\t%" PRIu64 "\n", SNAPSHOT_FORMAT, w->of);

	KV_TRY(tar_head(SNAPSHOT_LABEL, (uint64_t) len, w->backup.done_ms, label));
	KV_TRY(buf_set(&w->made, slice_of(label, sizeof label)));
	w->ready = slice_buf(&w->made);
	return ST_OK;
}

static Status
begin(SnapshotWriter *w)
{
	TransferSum sum;

	sha256_begin(&w->hash);
	KV_TRY(snapshot_open(0, &sum));
	KV_TRY(snapshot_list(&w->list));
	KV_TRY(describe(w, &sum));
	KV_TRY(measure(w));
	return put_label(w);
}

Status
snapshot_writer_open(SnapshotWriter **out)
{
	SnapshotWriter *w;
	Status st;

	if (is_open)
		return status_fail(ST_BUSY, "this connection is getting a snapshot already: wait for its end");
	w = calloc(1, sizeof *w);
	if (w == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a snapshot");
	is_open = true;
	st = begin(w);
	if (st == ST_OK)
		*out = w;
	else
		snapshot_writer_close(w);
	return st;
}

bool
snapshot_writer_is_ready(const SnapshotWriter *w)
{
	Lsn end = w->backup.end;

	return w->log_end.at == end || (wal_written() >= end && wal_commit() >= end);
}

uint64_t
snapshot_writer_left(const SnapshotWriter *w)
{
	return w->of - w->sent;
}

void
snapshot_writer_close(SnapshotWriter *w)
{
	if (w == NULL)
		return;
	wal_reader_close(w->log);
	snapshot_close();
	transfer_list_free(w->list);
	backup_free(&w->backup);
	buf_free(&w->made);
	free(w);
	is_open = false;
}

/* ---- the files. Each of these functions makes some bytes ready. */

/*
 * Makes the header or the next record of the file LOG ready. *content is the part of w->ready that belongs to the file.
 */
static Status
read_log(SnapshotWriter *w, Slice *content)
{
	uint8_t head[LOG_FILE_HEAD];
	WalRecord record;
	Status st;

	if (w->at == 0) {
		log_head_encode(w->backup.control.cluster_id, &w->log_end, head);
		KV_TRY(buf_append(&w->made, head, sizeof head));
		w->ready = slice_buf(&w->made);
		*content = slice_after(w->ready, w->ready.len - sizeof head);
		return ST_OK;
	}
	if (w->log == NULL) {
		/* Rule L12: log whose sync was deferred has to be synced before a backup has it. */
		wal_sync_below(w->backup.end);
		KV_TRY(wal_reader_open(w->log_end.at, w->backup.end, &w->log));
	}
	st = wal_reader_next_raw(w->log, &record, &w->ready);
	if (st != ST_OK && !kvstore_lend_log(w->log_end.at))
		return status_fail(ST_NOT_FOUND, "the log from position %" PRIu64 " on is gone", w->log_end.at);
	KV_TRY(st);
	log_point_pass(&w->log_end, &record);
	*content = w->ready;
	return ST_OK;
}

static Status
read_linked(SnapshotWriter *w, Slice *content)
{
	const BackupFile *f = &w->backup.files[w->file];
	bool is_list = w->file == FILE_LIST;
	uint64_t number = is_list ? TRANSFER_LIST : transfer_list_file(w->list, w->file - FIRST_TABLE).number;
	size_t len = f->bytes - w->at < PIECE ? (size_t) (f->bytes - w->at) : PIECE, before = w->made.len;

	if (w->at == 0 && !is_list)
		KV_TRY(snapshot_verify(w->list, w->file - FIRST_TABLE));
	KV_TRY(snapshot_read(number, w->at, len, &w->made));
	if (w->made.len - before < len)
		return status_fail(ST_CORRUPT, "the file %s is shorter than the list of tables says", f->name);
	w->ready = slice_buf(&w->made);
	*content = slice_after(w->ready, before);
	return ST_OK;
}

static Status
read_file(SnapshotWriter *w)
{
	BackupFile *f = &w->backup.files[w->file];
	Slice content = { NULL, 0 };

	if (w->at == 0)
		KV_TRY(put_head(w, f->name, w->file >= FIRST_TABLE, f->bytes));
	KV_TRY(w->file == FILE_LOG ? read_log(w, &content) : read_linked(w, &content));
	f->crc = crc32c(f->crc, content.data, content.len);
	w->at += content.len;
	if (w->at < f->bytes)
		return ST_OK;
	if (w->file == FILE_LOG)
		kvstore_release_log();
	w->file++;
	w->at = 0;
	return ST_OK;
}

static Status
put_end(SnapshotWriter *w, Buf *text)
{
	w->backup.end_term = w->log_end.term;
	w->backup.end_time = w->log_end.time;
	KV_TRY(backup_encode(&w->backup, text));
	KV_TRY(put_head(w, "BACKUP", false, text->len));
	KV_TRY(buf_append_slice(&w->made, slice_buf(text)));
	KV_TRY(put_zeros(w, w->of - SHA256_SIZE - w->sent - w->made.len));
	w->ready = slice_buf(&w->made);
	return ST_OK;
}

static Status
put_checksum(SnapshotWriter *w)
{
	uint8_t sum[SHA256_SIZE];
	Sha256 hash = w->hash;

	sha256_end(&hash, sum);
	KV_TRY(buf_append(&w->made, sum, sizeof sum));
	w->ready = slice_buf(&w->made);
	return ST_OK;
}

static Status
make_ready(SnapshotWriter *w)
{
	Buf text = { 0 };
	Status st;

	buf_clear(&w->made);
	if (w->file < w->backup.nfiles)
		return read_file(w);
	if (snapshot_writer_left(w) == SHA256_SIZE)
		return put_checksum(w);
	st = put_end(w, &text);
	buf_free(&text);
	return st;
}

Status
snapshot_writer_next(SnapshotWriter *w, size_t most, Buf *out)
{
	KV_DEBUG_ASSERT(snapshot_writer_is_ready(w));
	while (most > 0 && w->sent < w->of) {
		size_t len;

		if (w->ready.len == 0)
			KV_TRY(make_ready(w));
		len = w->ready.len < most ? w->ready.len : most;
		KV_TRY(buf_append(out, w->ready.data, len));
		sha256_add(&w->hash, w->ready.data, len);
		w->ready = slice_after(w->ready, len);
		w->sent += len;
		most -= len;
	}
	return ST_OK;
}
