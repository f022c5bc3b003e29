/*
 * files.c - opens files of blocks; open_files.c keeps them open.
 *
 * Any process; no locks. A file counts as open once its kind has checked that it
 * is the one that is meant: a table by its footer against the list of tables.
 */
#include <stdio.h>

#include "common/elog.h"
#include "port/fs.h"
#include "sstable_internal.h"

static const char *files_dir = TABLE_DIR;

void
table_path(uint64_t number, char *out, size_t size)
{
	snprintf(out, size, "%s/%016llx.kvt", files_dir, (unsigned long long) number);
}

void
block_file_close(int fd)
{
	if (fs_close(fd) != ST_OK)
		elog(LOG_LEVEL_WARNING, "closing a table file: %s", status_detail());
}

/* The file must be the one the list of tables means: size, id, root. */
static Status
check_table(const BlockFile *file, int fd, const char *path)
{
	const TableInfo *t = file->more;
	uint8_t raw[FOOTER_BYTES];
	uint64_t size;
	size_t got;
	Footer f;

	KV_TRY(fs_size(fd, &size));
	if (size != t->bytes || size < FOOTER_BYTES)
		return status_fail(ST_CORRUPT, "%s has %llu bytes, not %llu: it is cut or not the right file", path,
		                   (unsigned long long) size, (unsigned long long) t->bytes);
	KV_TRY(block_pread(file->number, fd, raw, sizeof(raw), size - FOOTER_BYTES, &got));
	if (got != sizeof(raw))
		return status_fail(ST_CORRUPT, "%s is shorter than its size says", path);
	KV_TRY(footer_decode(raw, path, &f));
	if (f.file_id != t->file_id || f.root_offset != t->root_offset || f.root_size != t->root_size ||
		f.index_height != t->index_height)
		return status_fail(ST_CORRUPT, "%s is not the table that the manifest names: restore the right file", path);
	return ST_OK;
}

const BlockKind table_kind = { table_path, check_table, BLOCK_TARGET };

Status
block_file_open(const BlockFile *f, int *fd)
{
	char path[FS_PATH_MAX];
	Status st;

	f->kind->path(f->number, path, sizeof(path));
	st = fs_open(path, FS_READ, fd);
	if (st == ST_NOT_FOUND) /* never to be taken for an absent key */
		return status_fail(ST_CORRUPT, "%s is in the manifest but missing: restore it or this node's data", path);
	KV_TRY(st);
	st = f->kind->check(f, *fd, path);
	if (st != ST_OK)
		block_file_close(*fd);
	return st;
}

Status
block_file_check(const BlockFile *f)
{
	int fd;

	KV_TRY(block_file_open(f, &fd));
	block_file_close(fd);
	return ST_OK;
}

Status
table_file_check(const TableInfo *t)
{
	BlockFile f = table_blocks(t);

	return block_file_check(&f);
}

void
table_files_dir(const char *dir)
{
	table_files_close_all();
	files_dir = dir;
}
