/*
 * fetch_stock.c - lets an interrupted copy of another node's tables reuse the files in FETCH_INCOMING.
 *
 * A replica that is far behind copies table files into that directory, in its fetcher process. That can take long, so
 * a new attempt first takes *stock*: it compares the directory with the other node's list, removes the files that are
 * no longer listed, and notes where to continue each of the others. A node that has copied tables before may still have
 * some of the listed files among its own. Those are linked into the directory.
 *
 * The file CHECKED has the ids of the files that are complete, synced and verified, so that they are not read again.
 * An id is appended without a sync: if it is lost, its file is verified once more. Ids are random, so a damaged one
 * names no file.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/coding.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "fetch_internal.h"
#include "port/fs.h"

#define CHECKED FETCH_INCOMING "/CHECKED"
#define CHECKED_MAX ((size_t) 1 << 30)
#define ID_SIZE sizeof(uint64_t)

typedef struct Survey {
	/* The listed files, sorted by id. */
	FetchItem *items;
	uint64_t n;
	/* The paths of the files to remove, each with its NUL. */
	Buf useless;
} Survey;

static int
by_id(const void *a, const void *b)
{
	return u64_order(&((const FetchItem *) a)->file.file_id, &((const FetchItem *) b)->file.file_id);
}

/*
 * Orders the files for copying. The list begins with the newest tables. Compaction replaces those first, so they are
 * copied last.
 */
static int
oldest_first(const void *a, const void *b)
{
	return u64_order(&((const FetchItem *) b)->list_index, &((const FetchItem *) a)->list_index);
}

static FetchItem *
find(const Survey *s, uint64_t id)
{
	return bsearch(&(FetchItem){ .file.file_id = id }, s->items, s->n, sizeof *s->items, by_id);
}

static Status
look_at(void *arg, const char *name)
{
	Survey *s = arg;
	FetchItem *item = find(s, strtoull(name, NULL, 16));
	char path[FS_PATH_MAX], wanted[FS_PATH_MAX];
	Status st;
	int fd;

	snprintf(path, sizeof path, FETCH_INCOMING "/%s", name);
	transfer_path(FETCH_INCOMING, TRANSFER_LIST, wanted, sizeof wanted);
	if (strcmp(path, wanted) == 0 || strcmp(path, CHECKED) == 0)
		return ST_OK;
	if (item != NULL)
		transfer_fetched_path(FETCH_INCOMING, &item->file, wanted, sizeof wanted);
	if (item == NULL || strcmp(path, wanted) != 0)
		return buf_append(&s->useless, path, strlen(path) + 1);
	KV_TRY(fs_open(path, FS_READ, &fd));
	st = fs_size(fd, &item->asked);
	KV_TRY(fs_close(fd));
	if (item->asked > item->file.bytes)
		item->asked = 0;
	return st;
}

/*
 * Marks the items that the file CHECKED lists as verified. The ids of missing or incomplete files are dropped durably,
 * because such a file may be fetched again.
 */
static Status
read_checked(const Survey *s)
{
	size_t len, kept = 0;
	char *ids;
	Status st = fs_read_file(CHECKED, CHECKED_MAX, &ids, &len);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	for (size_t at = 0; at + ID_SIZE <= len; at += ID_SIZE) {
		FetchItem *item = find(s, get_u64((const uint8_t *) ids + at));

		if (item == NULL || item->asked != item->file.bytes)
			continue;
		item->checked = true;
		memmove(ids + kept, ids + at, ID_SIZE);
		kept += ID_SIZE;
	}
	st = fs_replace_file(CHECKED, ids, kept);
	free(ids);
	return st;
}

/* Asserts that the copy continues from a state that it could have reached, whatever the folder and CHECKED contain. */
static void
assert_before_copying(const FetchItem *items, uint64_t n)
{
	for (uint64_t i = 0; i < n; i++) {
		/* A checked file is installed without further verification. */
		KV_ASSERT(!items[i].checked || items[i].asked == items[i].file.bytes);
		KV_DEBUG_ASSERT(items[i].asked <= items[i].file.bytes && items[i].list_index == n - 1 - i);
	}
}

Status
fetch_stock_take(const TransferList *list, FetchItem *items, uint64_t n)
{
	Survey s = { .items = items, .n = n };
	Status st;

	for (uint64_t i = 0; i < n; i++)
		items[i] = (FetchItem){ .file = transfer_list_file(list, i), .list_index = i };
	qsort(items, n, sizeof *items, by_id);
	st = fs_list(FETCH_INCOMING, look_at, &s);
	for (size_t at = 0; st == ST_OK && at < s.useless.len;) {
		const char *path = (const char *) s.useless.data + at;

		st = fs_unlink(path);
		at += strlen(path) + 1;
	}
	buf_free(&s.useless);
	KV_TRY(st);
	KV_TRY(read_checked(&s));
	qsort(items, n, sizeof *items, oldest_first);
	assert_before_copying(items, n);
	return ST_OK;
}

/*
 * Links one of this node's own files into the incoming directory. If that fails, the file is fetched: a compaction has
 * just removed it, or the file system has no links.
 */
static void
link_own(FetchItem *item, const TransferFile *own)
{
	char from[FS_PATH_MAX], to[FS_PATH_MAX];

	transfer_own_path(own, from, sizeof from);
	transfer_fetched_path(FETCH_INCOMING, &item->file, to, sizeof to);
	if (item->asked == 0 && fs_link(from, to) == ST_OK)
		item->asked = item->file.bytes;
	item->own = item->asked == item->file.bytes;
}

Status
fetch_stock_link_own(FetchItem *items, uint64_t n)
{
	Survey s = { .items = items, .n = n };
	Buf files = { 0 };
	Status st = transfer_own_files(&files);

	qsort(items, n, sizeof *items, by_id);
	for (size_t at = 0; st == ST_OK && at < files.len; at += sizeof(TransferFile)) {
		TransferFile own;
		FetchItem *item;

		memcpy(&own, files.data + at, sizeof own);
		item = find(&s, own.file_id);
		if (item != NULL && item->file.bytes == own.bytes)
			link_own(item, &own);
	}
	qsort(items, n, sizeof *items, oldest_first);
	buf_free(&files);
	return st;
}

Status
fetch_stock_add(const FetchItem *item)
{
	uint8_t id[ID_SIZE];
	uint64_t end;
	Status st;
	int fd;

	put_u64(id, item->file.file_id);
	KV_TRY(fs_open(CHECKED, FS_CREATE, &fd));
	st = fs_size(fd, &end);
	if (st == ST_OK)
		st = fs_pwrite(fd, id, sizeof id, end);
	KV_TRY(fs_close(fd));
	return st;
}
