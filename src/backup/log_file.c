/*
 * log_file.c - reading files of archived log, record by record.
 *
 * A restore replays these files, so their header and each record are checked on the way (backup/log_file.h). A file is
 * read in pieces of 1 MiB. Memory grows with what is really in the file, up to one record and a piece.
 */
#include "backup/log_file.h"

#include <stdio.h>

#include "backup_internal.h"
#include "common/coding.h"
#include "common/crc32c.h"
#include "port/fs.h"

#define MAGIC "KVDLOGAR"
#define FORMAT 1u
#define PIECE 1048576

void
log_head_encode(const uint8_t cluster_id[16], const LogPoint *from, uint8_t out[LOG_FILE_HEAD])
{
	memset(out, 0, LOG_FILE_HEAD);
	memcpy(out, MAGIC, 8);
	put_u32(out + 8, FORMAT);
	memcpy(out + 16, cluster_id, 16);
	put_u64(out + 32, from->at);
	put_u64(out + 40, from->term);
	put_u64(out + 48, from->time);
	put_u32(out + 60, crc32c(0, out, 60));
}

static Status
read_head(LogFile *f)
{
	uint8_t p[LOG_FILE_HEAD] = { 0 };
	size_t got;

	KV_TRY(fs_size(f->fd, &f->size));
	KV_TRY(fs_pread(f->fd, p, sizeof p, 0, &got));
	if (memcmp(p, MAGIC, 8) != 0 || get_u32(p + 60) != crc32c(0, p, 60))
		return status_fail(ST_CORRUPT, "\"%s\" is damaged: its header", f->path);
	if (get_u32(p + 8) != FORMAT)
		return status_fail(ST_FOREIGN, "\"%s\" has format %u, this program knows %u: use a newer one",
						   f->path, get_u32(p + 8), FORMAT);
	memcpy(f->cluster_id, p + 16, sizeof f->cluster_id);
	f->from = f->now = (LogPoint){ get_u64(p + 32), get_u64(p + 40), get_u64(p + 48) };
	return ST_OK;
}

Status
log_file_read(const char *path, LogFile *f)
{
	Status st;

	*f = (LogFile){ .read_to = LOG_FILE_HEAD };
	snprintf(f->path, sizeof f->path, "%s", path);
	KV_TRY(store_open(path, &f->fd));
	st = read_head(f);
	if (st != ST_OK)
		log_file_end(f);
	return st;
}

/* Reads the next piece of the file into f->buf, after its unused bytes. It clears *more at the end of the file. */
static Status
fill(LogFile *f, bool *more)
{
	size_t left = f->buf.len - f->used, got;

	*more = f->read_to < f->size;
	if (!*more)
		return ST_OK;
	if (f->used > 0 && left > 0)
		memmove(f->buf.data, f->buf.data + f->used, left);
	f->buf.len = left;
	f->used = 0;
	KV_TRY(buf_reserve(&f->buf, PIECE));
	KV_TRY(fs_pread(f->fd, f->buf.data + left, PIECE, f->read_to, &got));
	f->buf.len += got;
	f->read_to += got;
	*more = got > 0;
	return ST_OK;
}

Status
log_file_next(LogFile *f, WalRecord *out, Slice *raw, bool *torn)
{
	bool more = true;

	if (torn != NULL)
		*torn = false;
	for (;;) {
		Slice rest = slice_of(f->buf.data + f->used, f->buf.len - f->used);
		Status st = rest.len > 0 ? wal_record_at(rest, f->now.at, f->now.term, out) : ST_NOT_FOUND;

		if (st == ST_OK) {
			*raw = slice_of(rest.data, (size_t) (out->end - f->now.at));
			f->used += raw->len;
			log_point_pass(&f->now, out);
			return ST_OK;
		}
		if (st == ST_NOT_FOUND)
			KV_TRY(fill(f, &more));
		if (st == ST_NOT_FOUND && more)
			continue;
		if (st == ST_NOT_FOUND && rest.len == 0)
			return ST_NOT_FOUND;
		if (torn != NULL) {
			*torn = true;
			return ST_NOT_FOUND;
		}
		return status_fail(ST_CORRUPT, "\"%s\" is damaged: no valid record at log position %llu", f->path,
						   (unsigned long long) f->now.at);
	}
}

Status
log_file_pass(LogFile *f, Lsn to, Lsn valid_from)
{
	Status st = ST_OK;
	bool torn = false;
	WalRecord r;
	Slice raw;

	while (st == ST_OK && f->now.at < to)
		st = log_file_next(f, &r, &raw, f->now.at >= valid_from ? &torn : NULL);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

void
log_file_end(LogFile *f)
{
	if (fs_close(f->fd) != ST_OK)
		/* A failure is ignored, because the file was only read. */
		(void) status_detail();
	buf_free(&f->buf);
}
