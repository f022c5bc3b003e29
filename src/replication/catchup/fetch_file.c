/*
 * fetch_file.c - one file of another node's snapshot, piece by piece.
 *
 * A replica that is far behind, or a backup, copies a consistent set of another node's table files, a *snapshot*. A
 * copy that was interrupted continues at the end of the local file.
 *
 * Fetcher process, and programs that make backups. While a piece is written here, the other node reads the next one.
 * Pieces are sent to the disk soon, one after the other, so that others who share it wait for one piece at most, and
 * the sync at the end is short.
 */
#include "replication/fetch_file.h"

#include <stdio.h>

#include "common/crc32c.h"
#include "common/proto.h"
#include "port/clock.h"
#include "port/fs.h"

#define WRITEBACK (16 * FETCH_CHUNK)

typedef struct Filling {
	FetchClient *client;
	const FetchFile *file;
	/* The caller sends the requests for the pieces itself. */
	bool asked_ahead;
	int fd;
	uint64_t at, flushed;
	uint32_t crc;
	Buf piece;
} Filling;

static uint32_t
piece_size(const Filling *f, uint64_t at)
{
	return f->file->bytes - at < FETCH_CHUNK ? (uint32_t) (f->file->bytes - at) : FETCH_CHUNK;
}

static Status
ask(const Filling *f, uint64_t at)
{
	if (f->asked_ahead || at == f->file->bytes)
		return ST_OK;
	return fetch_client_ask_bytes(f->client, f->file->number, at, piece_size(f, at));
}

/*
 * Continues after the bytes that an earlier attempt has left in the file. Their checksum is computed from the disk, not
 * from the page cache.
 */
static Status
begin(Filling *f)
{
	size_t got;

	KV_TRY(fs_size(f->fd, &f->at));
	if (f->at > f->file->bytes) {
		KV_TRY(fs_truncate(f->fd, 0));
		f->at = 0;
	}
	f->flushed = f->at;
	if (f->at > 0)
		fs_drop_cache(f->fd, 0, f->at);
	if (f->file->crc == NULL)
		return ST_OK;
	KV_TRY(buf_reserve(&f->piece, FETCH_CHUNK));
	for (uint64_t at = 0; at < f->at; at += got) {
		uint64_t left = f->at - at;

		KV_TRY(fs_pread(f->fd, f->piece.data, left < FETCH_CHUNK ? (size_t) left : FETCH_CHUNK, at, &got));
		if (got == 0)
			return status_fail(ST_IO_ERROR, "the file has become shorter");
		f->crc = crc32c(f->crc, f->piece.data, got);
	}
	return ST_OK;
}

/* Appends a piece to the file, and starts writeback once `writeback` bytes have accumulated. */
static Status
write_bytes(Filling *f, Slice piece, uint64_t writeback)
{
	KV_TRY(fs_pwrite(f->fd, piece.data, piece.len, f->at));
	if (f->file->crc != NULL)
		f->crc = crc32c(f->crc, piece.data, piece.len);
	f->at += piece.len;
	if (f->at - f->flushed < writeback)
		return ST_OK;
	KV_TRY(fs_writeback(f->fd, f->flushed, f->at - f->flushed));
	f->flushed = f->at;
	return ST_OK;
}

static Status
write_piece(Filling *f, Slice piece)
{
	if (f->asked_ahead || !fetch_client_is_slowed(f->client))
		return write_bytes(f, piece, WRITEBACK);
	for (size_t at = 0; at < piece.len; at += FETCH_SLICE) {
		size_t left = piece.len - at;

		clock_nap_us(FETCH_NAP_US);
		KV_TRY(
			write_bytes(f, slice_of(piece.data + at, left < FETCH_SLICE ? left : FETCH_SLICE), FETCH_SLICE));
	}
	return ST_OK;
}

static Status
fill(Filling *f)
{
	Slice piece;

	KV_TRY(begin(f));
	KV_TRY(ask(f, f->at));
	while (f->at < f->file->bytes) {
		f->client->bytes = piece_size(f, f->at);
		KV_TRY(fetch_client_take_bytes(f->client, &f->piece, &piece));
		KV_TRY(f->file->step(f->file->arg, piece.len));
		KV_TRY(ask(f, f->at + piece.len));
		KV_TRY(write_piece(f, piece));
	}
	return f->file->open == NULL ? fs_sync(f->fd) : ST_OK;
}

Status
fetch_file_drop(const char *path, Status st)
{
	char why[STATUS_DETAIL_MAX];

	snprintf(why, sizeof why, "%s", status_detail());
	if (fs_unlink(path) != ST_OK)
		return status_fail(st, "%s: %s; remove this file before the next attempt", path, why);
	return status_fail(st, "%s: %s", path, why);
}

static Status
copy_file(FetchClient *c, const FetchFile *file, bool asked_ahead)
{
	Filling f = { .client = c, .file = file, .asked_ahead = asked_ahead };
	Status st, closed = ST_OK;

	KV_TRY(fs_open(file->path, FS_CREATE, &f.fd));
	st = fill(&f);
	if (st == ST_OK && file->open != NULL)
		*file->open = f.fd;
	else
		closed = fs_close(f.fd);
	st = st != ST_OK ? st : closed;
	buf_free(&f.piece);
	if (file->crc != NULL)
		*file->crc = f.crc;
	/* Only these two codes are local failures. The other node's failures have other codes. */
	if (st != ST_IO_ERROR && st != ST_NO_SPACE)
		return st;
	st = fetch_file_drop(file->path, st);
	/* The answer for the next piece may still be on its way. */
	fetch_client_close(c);
	return st;
}

Status
fetch_file(FetchClient *c, const FetchFile *file)
{
	return copy_file(c, file, false);
}

Status
fetch_file_receive(FetchClient *c, const FetchFile *file)
{
	return copy_file(c, file, true);
}
