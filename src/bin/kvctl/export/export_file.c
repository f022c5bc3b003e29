/*
 * export_file.c - kvctl export into an RDB file. A named file appears when it is complete.
 *
 * RDB is the format of the dump that Redis loads at its start. rdb/rdb.h encodes the keys, and this file writes the
 * bytes in pieces. The disk may be shared with a running server, so with --keep-free the export fails rather than fill
 * it.
 */
#include <inttypes.h>
#include <sys/statvfs.h>

#include "export.h"
#include "port/clock.h"

#define WRITE_BYTES (256u << 10)

/*
 * Returns USAGE if writing `wanted` bytes would leave less free space than --keep-free. Other programs write too, so
 * this is called before each piece. A file system that reports a size of 0 has no limit.
 */
static Status
check_space(const Export *e, size_t wanted)
{
	struct statvfs disk;
	uint64_t left;

	if (e->keep_free == 0)
		return ST_OK;
	if (fstatvfs(fileno(e->out.file), &disk) != 0)
		return status_fail_errno(ST_USAGE, "cannot find out how much of the disk is free");
	left = (uint64_t) disk.f_bavail * disk.f_frsize;
	if (disk.f_blocks == 0 || (left >= e->keep_free && left - e->keep_free >= wanted))
		return ST_OK;
	return status_fail(ST_USAGE,
					   "the disk has too little space for the file: after %" PRIu64 " MB of it, %" PRIu64
					   " MB are left, and %" PRIu64 " MB have to stay free",
					   e->bytes >> 20, left >> 20, e->keep_free >> 20);
}

static Status
write_out(Export *e, size_t at_least)
{
	Slice bytes;

	if (e->writer.out.len < at_least)
		return ST_OK;
	bytes = rdb_take_output(&e->writer);
	KV_TRY(check_space(e, bytes.len));
	e->bytes += bytes.len;
	return bytes.len == 0 || fwrite(bytes.data, 1, bytes.len, e->out.file) == bytes.len
			   ? ST_OK
			   : status_fail_errno(ST_USAGE, "cannot write the file");
}

static Status
open_file(Export *e, const char *name)
{
	if (strcmp(name, "-") == 0)
		e->out.is_stdout = true;
	else
		KV_TRY(outfile_open(&e->out, name));
	if (e->out.file == NULL)
		e->out.file = e->ctl->out.file;
	if (e->out.is_stdout && e->ctl->out.tty)
		return status_fail(ST_USAGE, "an RDB file is no text for a terminal: name a file, or use a pipe");
	e->writer.compresses = e->compresses;
	KV_TRY(rdb_write_header(&e->writer, clock_wall_ms() / 1000));
	return e->note != NULL ? rdb_write_note(&e->writer, slice_kv(*e->note)) : ST_OK;
}

static Status
write_library(Export *e, Slice text)
{
	return rdb_write_library(&e->writer, text);
}

static Status
write_database(Export *e, int database)
{
	return rdb_write_database(&e->writer, database);
}

static Status
begin_key(Export *e)
{
	e->writer.has_deadlines = e->key.has_deadlines;
	e->needs_next_server = e->key.has_deadlines && e->writer.format < RDB_FOR_REDIS_7_4;
	if (e->needs_next_server)
		return name_key(e->key.name,
						status_fail(ST_USAGE, "its fields have TTLs, which Redis and Valkey store "
											  "differently: add --for redis-7.4 or --for valkey-9"));
	if (e->key.type == TYPE_JSON && !e->may_write_documents) {
		KV_TRY(confirm_partial(e->ctl,
							   "there are JSON documents, and a server without a module for them does not "
							   "start with this file: add --for redis-8, or load RedisJSON or valkey-json"));
		e->may_write_documents = true;
	}
	return rdb_write_key(&e->writer, e->key.name, e->key.expire_ms, e->key.type, e->key.count);
}

static Status
write_item(Export *e, const Item *item)
{
	KV_TRY(rdb_write_item(&e->writer, item));
	return write_out(e, WRITE_BYTES);
}

static Status
end_key(Export *e)
{
	KV_TRY(rdb_write_key_end(&e->writer));
	return write_out(e, WRITE_BYTES);
}

static Status
close_file(Export *e, Status st)
{
	if (st == ST_OK)
		st = rdb_write_trailer(&e->writer);
	if (st == ST_OK)
		st = write_out(e, 0);
	if (e->out.file == NULL || e->out.file == e->ctl->out.file)
		return st;
	return outfile_close(&e->out, st == ST_OK) == ST_OK ? st : ST_USAGE;
}

const ExportTarget export_to_file = { open_file,  write_library, write_database, begin_key,
									  write_item, end_key,       close_file };
