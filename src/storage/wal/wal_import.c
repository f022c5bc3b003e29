/*
 * wal_import.c - a log from a backup becomes the log of a new directory.
 *
 * A restore puts the backup's log bytes into ordinary log files at their original positions, so the usual recovery can
 * replay them. The *mark* is the small file that tells recovery which log is on disk.
 *
 * One process runs this offline, without locks or shared memory. The files are synced at the end, and recovery extends
 * the last one to its full size. The mark is written last, so an interrupted import is not taken for a log.
 */
#include "port/fs.h"
#include "wal_internal.h"

static Status
write_one(uint64_t segment, uint64_t off, Slice part)
{
	char name[WAL_NAME_SIZE];
	Status st, closed;
	int fd;

	wal_segment_name(segment, name);
	KV_TRY(fs_open(name, FS_CREATE, &fd));
	st = fs_pwrite(fd, part.data, part.len, off);
	if (st == ST_OK)
		st = fs_writeback(fd, off, part.len);
	closed = fs_close(fd);
	return st != ST_OK ? st : closed;
}

Status
wal_import(const Control *control, Lsn at, Slice bytes)
{
	uint64_t size = control->wal_segment_size;

	KV_TRY(fs_mkdir(WAL_DIR));
	while (bytes.len > 0) {
		uint64_t room = size - at % size;
		size_t n = bytes.len < room ? bytes.len : (size_t) room;

		KV_TRY(write_one(at / size, at % size, slice_of(bytes.data, n)));
		bytes = slice_of(bytes.data + n, bytes.len - n);
		at += n;
	}
	return ST_OK;
}

static Status
sync_one(uint64_t segment)
{
	char name[WAL_NAME_SIZE];
	Status st, closed;
	int fd;

	wal_segment_name(segment, name);
	KV_TRY(fs_open(name, FS_WRITE, &fd));
	st = fs_sync(fd);
	closed = fs_close(fd);
	return st != ST_OK ? st : closed;
}

Status
wal_import_end(const Control *control, Lsn start, Lsn end)
{
	uint64_t size = control->wal_segment_size;

	KV_TRY(fs_mkdir(WAL_DIR));
	for (uint64_t k = start / size; start < end && k <= (end - 1) / size; k++)
		KV_TRY(sync_one(k));
	KV_TRY(fs_sync_dir(WAL_DIR));
	return wal_create_mark(start, end);
}
