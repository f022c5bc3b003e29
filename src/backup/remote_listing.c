/*
 * remote_listing.c - the names and sizes of a remote's objects, from one run of rclone.
 *
 * A *remote* is storage for backups that the program rclone reaches, and an *object* is a file there.
 *
 * A command asks for thousands of sizes, and each run of rclone takes a tenth of a second or more. So one recursive
 * listing of a folder, the *base*, is cached in a sorted array. Changes by other processes show only after a refresh.
 */
#include <stdio.h>
#include <stdlib.h>

#include "remote_internal.h"

#include "common/kv_assert.h"

#define DEPTH "4" /* A listing has this many levels, which reach SHARD/backups/ID/BACKUP. */

typedef struct Object {
	char *name;
	uint64_t bytes;
} Object;

static char base[FS_PATH_MAX];   /* The folder whose listing is cached, or "" if there is none. */
static ARRAY_OF(Object) objects; /* The cached listing, an array of Object sorted by name. */

static Object *
all(size_t *n)
{
	*n = ARRAY_COUNT(objects);
	return objects.items;
}

bool
remote_is_within(const char *object, const char *name)
{
	size_t len = strlen(name);

	return strncmp(object, name, len) == 0 && (object[len] == '\0' || object[len] == '/');
}

/* Returns the index of the first object whose name is not before `name`. */
static size_t
place_of(const char *name)
{
	size_t low = 0, high;
	const Object *o = all(&high);

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (strcmp(o[middle].name, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static int
name_order(const void *a, const void *b)
{
	return strcmp(((const Object *) a)->name, ((const Object *) b)->name);
}

static Status
append(const char *name, uint64_t bytes)
{
	Object o = { .bytes = bytes };

	KV_TRY(buf_reserve(&objects.buf, sizeof o));
	o.name = strdup(name);
	if (o.name == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the list of a remote's files");
	memcpy(objects.buf.data + objects.buf.len, &o, sizeof o);
	objects.buf.len += sizeof o;
	return ST_OK;
}

/*
 * Adds the output of rclone lsf to the listing. Each line has a size, a semicolon and a path. A path that is too long
 * is cut, because it cannot be one of kvd's.
 */
static Status
take_lines(const char *folder, const char *text)
{
	for (const char *line = text; *line != '\0'; line += strspn(line, "\n")) {
		size_t len = strcspn(line, "\n"), digits = strspn(line, "-0123456789");
		char name[FS_PATH_MAX];

		if (digits == 0 || line[digits] != ';')
			return status_fail(ST_IO_ERROR, "rclone lists \"%s\" in a form that this program does not know",
							   folder);
		snprintf(name, sizeof name, "%s/%.*s", folder, (int) (len - digits - 1), line + digits + 1);
		KV_TRY(append(name, strtoull(line, NULL, 10)));
		line += len;
	}
	return ST_OK;
}

Status
listing_refresh(const char *folder)
{
	Buf text = { 0 };
	Rclone r;
	Status st;

	KV_TRY(rclone_start(&r, "list", folder,
						WORDS("lsf", "--recursive", "--max-depth", DEPTH, "--files-only", "--format", "sp",
							  "--separator", ";", "--", folder),
						slice_of(NULL, 0)));
	r.may_lack = true;
	st = rclone_wait(&r, &text);
	if (st == ST_OK)
		st = buf_append(&text, "", 1);
	if (st != ST_OK) {
		buf_free(&text);
		return st;
	}
	if (base[0] == '\0' || !remote_is_within(folder, base)) {
		listing_end();
		snprintf(base, sizeof base, "%s", folder);
	}
	listing_drop(folder);
	st = take_lines(folder, (const char *) text.data);
	buf_free(&text);
	if (st != ST_OK)
		listing_end();
	else if (objects.buf.len > 0)
		qsort(objects.buf.data, ARRAY_COUNT(objects), sizeof(Object), name_order);
	return st;
}

Status
listing_cover(const char *folder)
{
	return base[0] != '\0' && remote_is_within(folder, base) ? store_failure() : listing_refresh(folder);
}

const char *
listing_base(void)
{
	return base;
}

static bool
find_exactly(const char *object, uint64_t *bytes)
{
	size_t n, i = place_of(object);
	const Object *o = all(&n);

	if (i >= n || strcmp(o[i].name, object) != 0)
		return false;
	*bytes = o[i].bytes;
	return true;
}

const char *
remote_staged_name(const char *object, char out[REMOTE_STAGED_MAX])
{
	snprintf(out, REMOTE_STAGED_MAX, "%s" REMOTE_STAGED, object);
	return out;
}

bool
listing_find(const char *object, uint64_t *bytes)
{
	char staged[REMOTE_STAGED_MAX];

	KV_DEBUG_ASSERT(base[0] != '\0' && remote_is_within(object, base));
	return find_exactly(object, bytes) || find_exactly(remote_staged_name(object, staged), bytes);
}

bool
listing_is_staged(const char *object)
{
	uint64_t bytes;

	return !find_exactly(object, &bytes) && listing_find(object, &bytes);
}

static Status
append_name(Buf *names, const char *stored)
{
	size_t len = strlen(stored), suffix = strlen(REMOTE_STAGED);
	char object[FS_PATH_MAX];

	if (len > suffix && strcmp(stored + len - suffix, REMOTE_STAGED) == 0) {
		snprintf(object, sizeof object, "%.*s", (int) (len - suffix), stored);
		if (listing_is_staged(object))
			return buf_append(names, object, strlen(object) + 1);
	}
	return buf_append(names, stored, len + 1);
}

Status
listing_below(const char *folder, Buf *names)
{
	char first[FS_PATH_MAX + 1];
	size_t n, len = (size_t) snprintf(first, sizeof first, "%s/", folder);
	const Object *o;

	KV_TRY(listing_cover(folder));
	o = all(&n);
	for (size_t i = place_of(first); i < n && strncmp(o[i].name, first, len) == 0; i++)
		KV_TRY(append_name(names, o[i].name));
	return ST_OK;
}

Status
listing_add_written(const char *object, uint64_t bytes)
{
	size_t n, i = place_of(object);
	Object *o = all(&n), added;

	if (base[0] == '\0' || !remote_is_within(object, base))
		return ST_OK;
	if (i < n && strcmp(o[i].name, object) == 0) {
		o[i].bytes = bytes;
		return ST_OK;
	}
	KV_TRY(append(object, bytes));
	o = all(&n);
	added = o[n - 1];
	memmove(o + i + 1, o + i, (n - 1 - i) * sizeof *o);
	o[i] = added;
	return ST_OK;
}

void
listing_drop(const char *name)
{
	size_t n, kept = place_of(name), i = kept, len = strlen(name);
	Object *o = all(&n);

	for (; i < n && strncmp(o[i].name, name, len) == 0; i++)
		if (remote_is_within(o[i].name, name))
			free(o[i].name);
		else
			o[kept++] = o[i];
	if (i < n)
		memmove(o + kept, o + i, (n - i) * sizeof *o);
	objects.buf.len -= (i - kept) * sizeof *o;
}

void
listing_end(void)
{
	size_t n;
	Object *o = all(&n);

	for (size_t i = 0; i < n; i++)
		free(o[i].name);
	buf_free(&objects.buf);
	base[0] = '\0';
}
