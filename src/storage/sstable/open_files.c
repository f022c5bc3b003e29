/*
 * open_files.c - the tables and value files that this process keeps open.
 *
 * Opening a file costs three system calls and a read of its footer, and a terabyte has some 66,000 files. So a process
 * keeps as many open as its limit allows, in a hash table. At the limit, the least recently used file is closed.
 *
 * Any process runs this, on memory of its own and without locks. Reads that the block cache answers do not come here.
 */
#include <errno.h>
#include <stdlib.h>

#include "common/kv_assert.h"
#include "common/process_local.h"
#include "sstable_internal.h"

#define BUCKETS_LEAST 64

typedef struct OpenFile OpenFile;
struct OpenFile {
	uint64_t number, file_id;
	OpenFile *next_in_bucket;
	OpenFile *newer, *older; /* The files are linked in the order of their last use. */
	int fd;
};

static CLIENT_STATE PROCESS_LOCAL int limit = TABLE_FILES_LEAST;
static PROCESS_LOCAL struct {
	OpenFile **buckets;
	size_t nbuckets; /* This is a power of two, or 0 before the first file. */
	OpenFile *newest, *oldest;
	int n;
} files;

/* Tables are numbered in sequence, and the ids of value files are random. So the low bits spread both. */
static OpenFile **
bucket_of(uint64_t number)
{
	return &files.buckets[number & (files.nbuckets - 1)];
}

static void
add_to_bucket(OpenFile *f)
{
	f->next_in_bucket = *bucket_of(f->number);
	*bucket_of(f->number) = f;
}

static void
add_as_newest(OpenFile *f)
{
	f->newer = NULL;
	f->older = files.newest;
	*(f->older != NULL ? &f->older->newer : &files.oldest) = f;
	files.newest = f;
}

static void
remove_from_order(const OpenFile *f)
{
	if (f == files.newest)
		files.newest = f->older;
	else
		f->newer->older = f->older;
	if (f == files.oldest)
		files.oldest = f->newer;
	else
		f->older->newer = f->newer;
}

static void
close_file(OpenFile *f)
{
	OpenFile **link = bucket_of(f->number);

	while (*link != f)
		link = &(*link)->next_in_bucket;
	*link = f->next_in_bucket;
	remove_from_order(f);
	files.n--;
	block_file_close(f->fd);
	free(f);
}

static void
close_down_to(int n)
{
	while (files.n > n)
		close_file(files.oldest);
}

/* Doubles the buckets of the table of open files. Without memory for that, the old ones only get longer chains. */
static void
grow_buckets(void)
{
	size_t n = files.nbuckets > 0 ? 2 * files.nbuckets : BUCKETS_LEAST;
	OpenFile **buckets = (OpenFile **) calloc(n, sizeof(OpenFile *));

	if (buckets == NULL)
		return;
	free((void *) files.buckets);
	files.buckets = buckets;
	files.nbuckets = n;
	for (OpenFile *f = files.oldest; f != NULL; f = f->newer)
		add_to_bucket(f);
}

/*
 * Opens a file, and closes half of the open ones if descriptors have run out. `limit` is only this process's share, and
 * the whole system may run out earlier.
 */
static Status
open_or_make_room(const BlockFile *file, int *fd)
{
	Status st;

	errno = 0;
	st = block_file_open(file, fd);
	if (st != ST_IO_ERROR || (errno != EMFILE && errno != ENFILE) || files.n == 0)
		return st;
	close_down_to(files.n / 2);
	return block_file_open(file, fd);
}

static Status
add_file(const BlockFile *file, int *fd)
{
	OpenFile *f;
	Status st;

	close_down_to(limit - 1);
	if ((size_t) files.n >= files.nbuckets)
		grow_buckets();
	f = files.nbuckets > 0 ? malloc(sizeof *f) : NULL;
	if (f == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory opening a table or value file");
	st = open_or_make_room(file, fd);
	if (st != ST_OK) {
		free(f);
		return block_file_note_damage(st);
	}
	*f = (OpenFile){ .number = file->number, .file_id = file->file_id, .fd = *fd };
	add_to_bucket(f);
	add_as_newest(f);
	files.n++;
	return ST_OK;
}

Status
block_file(const BlockFile *file, int *fd)
{
	OpenFile *f = files.n > 0 ? *bucket_of(file->number) : NULL;

	while (f != NULL && (f->number != file->number || f->file_id != file->file_id))
		f = f->next_in_bucket;
	if (f == NULL)
		return add_file(file, fd);
	remove_from_order(f);
	add_as_newest(f);
	*fd = f->fd;
	return ST_OK;
}

void
table_files_allow(int spare_fds)
{
	int more = spare_fds > 0 ? spare_fds / 2 : 0;

	limit = more < TABLE_FILES_MAX - TABLE_FILES_LEAST ? TABLE_FILES_LEAST + more : TABLE_FILES_MAX;
	close_down_to(limit);
}

void
table_files_close(uint64_t number)
{
	for (OpenFile *f = files.n > 0 ? *bucket_of(number) : NULL, *next; f != NULL; f = next) {
		next = f->next_in_bucket;
		if (f->number == number)
			close_file(f);
	}
}

void
table_files_sweep(bool (*alive)(void *arg, uint64_t number), void *arg)
{
	for (OpenFile *f = files.oldest, *next; f != NULL; f = next) {
		next = f->newer;
		if (!alive(arg, f->number))
			close_file(f);
	}
}

void
table_files_close_all(void)
{
	close_down_to(0);
	KV_ASSERT(files.newest == NULL && files.oldest == NULL);
}

int
table_files_open(void)
{
	return files.n;
}
