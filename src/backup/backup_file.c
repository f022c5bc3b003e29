/*
 * backup_file.c - the file BACKUP: what a backup is, and which files belong to it.
 *
 * Backups share their table files, so each needs a list of its own, with the sizes and checksums that a restore
 * compares. Unknown lines are skipped, so that a later release can add some.
 *
 * Lines of text, fields separated by tabs, the last one with the SHA-256 of all before it. Pure but for reading and
 * writing the file.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backup_internal.h"
#include "common/escape.h"
#include "common/integer.h"
#include "common/sha256.h"

#define NAME "BACKUP"
#define FIELDS_MAX 4

/* The numeric lines of BACKUP, in their order, each with its field of Backup. */
#define NUMBERS(X)                                                                                           \
	X("crc_seed", control.crc_seed)                                                                          \
	X("began", began_ms)                                                                                     \
	X("done", done_ms)                                                                                       \
	X("flushed", flushed)                                                                                    \
	X("flushed_term", term)                                                                                  \
	X("flushed_time", log_time)                                                                              \
	X("end", end)                                                                                            \
	X("end_term", end_term)                                                                                  \
	X("end_time", end_time)

static void
hex(const uint8_t *p, size_t n, char *out)
{
	for (size_t i = 0; i < n; i++)
		snprintf(out + 2 * i, 3, "%02x", p[i]);
}

static bool
unhex(const char *text, uint8_t *out, size_t n)
{
	if (strlen(text) != 2 * n)
		return false;
	for (size_t i = 0; i < n; i++) {
		int high = hex_digit(text[2 * i]), low = hex_digit(text[2 * i + 1]);

		if (high < 0 || low < 0)
			return false;
		out[i] = (uint8_t) (high << 4 | low);
	}
	return true;
}

static void
sum_of(Slice text, char out[2 * SHA256_SIZE + 1])
{
	uint8_t sum[SHA256_SIZE];
	Sha256 h;

	sha256_begin(&h);
	sha256_add(&h, text.data, text.len);
	sha256_end(&h, sum);
	hex(sum, sizeof sum, out);
}

/* ---- writing */

static Status
put_all(Buf *t, const Backup *b)
{
	char id[33];

	hex(b->control.cluster_id, sizeof b->control.cluster_id, id);
	KV_TRY(buf_printf(t, "format\t%d\nkvd\t%s\ncluster\t%s\nlevel\t%u\nsegment\t%u\n", REPO_FORMAT,
					  b->version, id, b->control.format, b->control.wal_segment_size));
	if (b->shard != 0)
		KV_TRY(buf_printf(t, "shard\t%u\n", b->shard));
	if (b->node != 0)
		KV_TRY(buf_printf(t, "node\t%llu\n", (unsigned long long) b->node));
	if (b->clock_offset != 0)
		KV_TRY(buf_printf(t, "clock_offset\t%lld\n", (long long) b->clock_offset));
#define PUT(name, field) KV_TRY(buf_printf(t, name "\t%llu\n", (unsigned long long) b->field));
	NUMBERS(PUT)
#undef PUT
	for (size_t i = 0; i < b->nfiles; i++)
		KV_TRY(buf_printf(t, "file\t%s\t%llu\t%08x\n", b->files[i].name,
						  (unsigned long long) b->files[i].bytes, b->files[i].crc));
	return ST_OK;
}

Status
backup_encode(const Backup *b, Buf *out)
{
	char sum[2 * SHA256_SIZE + 1];

	KV_TRY(put_all(out, b));
	sum_of(slice_buf(out), sum);
	return buf_printf(out, "sum\t%s\n", sum);
}

Status
backup_write(const char *dir, const Backup *b)
{
	char path[FS_PATH_MAX];
	Buf t = { 0 };
	Status st = backup_encode(b, &t);

	snprintf(path, sizeof path, "%.480s/" NAME, dir);
	if (st == ST_OK)
		st = fs_replace_file(path, t.data, t.len);
	buf_free(&t);
	return st;
}

/* ---- reading */

/*
 * Splits the line at *at into fields in place, and advances *at to the next line. Returns the number of fields, at most
 * FIELDS_MAX + 1.
 */
static int
take_fields(char **at, const char *field[FIELDS_MAX])
{
	char *p = *at;
	int n = 0;

	/* strchr() cannot fail, because the text ends with a newline. */
	*at = strchr(p, '\n') + 1;
	(*at)[-1] = '\0';
	while (p != NULL && n <= FIELDS_MAX) {
		char *tab = strchr(p, '\t');

		if (n < FIELDS_MAX)
			field[n] = p;
		n++;
		if (tab != NULL)
			*tab++ = '\0';
		p = tab;
	}
	return n;
}

static bool
take_u64(const char *text, uint64_t *out)
{
	return integer_parse_u64(slice_str(text), out);
}

static bool
take_u32(const char *text, uint32_t *out)
{
	uint64_t v = 0;
	bool ok = take_u64(text, &v) && v <= UINT32_MAX;

	*out = (uint32_t) v;
	return ok;
}

/* Returns whether a file name is safe as part of a path: letters, digits and dots, but no dot at the start. */
static bool
name_ok(const char *name)
{
	size_t len = strlen(name);

	return len > 0 && len < sizeof((BackupFile *) 0)->name && name[0] != '.' &&
		   strspn(name, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.") == len;
}

static bool
take_file(Backup *b, size_t *room, const char *const field[FIELDS_MAX])
{
	BackupFile f = { .crc = 0 };
	uint8_t crc[4];

	if (!name_ok(field[1]) || !take_u64(field[2], &f.bytes) || !unhex(field[3], crc, sizeof crc))
		return false;
	f.crc = (uint32_t) crc[0] << 24 | (uint32_t) crc[1] << 16 | (uint32_t) crc[2] << 8 | crc[3];
	snprintf(f.name, sizeof f.name, "%s", field[1]);
	if (b->nfiles == *room) {
		size_t more = *room == 0 ? 64 : 2 * *room;
		BackupFile *files = realloc(b->files, more * sizeof *files);

		if (files == NULL)
			return false;
		b->files = files;
		*room = more;
	}
	b->files[b->nfiles++] = f;
	b->bytes += f.bytes;
	return true;
}

/*
 * Stores one line of BACKUP in *b, and returns false if it is invalid. Unknown lines are skipped, because the format
 * number says what a reader has to know.
 */
static bool
take_line(Backup *b, size_t *room, const char *const field[FIELDS_MAX], int n)
{
	const char *name = field[0], *value = n > 1 ? field[1] : "";

	if (strcmp(name, "file") == 0)
		return n == 4 && take_file(b, room, field);
	if (strcmp(name, "cluster") == 0)
		return unhex(value, b->control.cluster_id, sizeof b->control.cluster_id);
	if (strcmp(name, "level") == 0)
		return take_u32(value, &b->control.format);
	if (strcmp(name, "node") == 0)
		return take_u64(value, &b->node);
	if (strcmp(name, "shard") == 0)
		return take_u32(value, &b->shard);
	if (strcmp(name, "clock_offset") == 0)
		return integer_parse(slice_str(value), &b->clock_offset);
	if (strcmp(name, "segment") == 0)
		return take_u32(value, &b->control.wal_segment_size);
	if (strcmp(name, "kvd") == 0)
		return snprintf(b->version, sizeof b->version, "%s", value) >= 0;
#define TAKE(text, into)                                                                                     \
	if (strcmp(name, text) == 0)                                                                             \
		return take_u64(value, &b->into);
	NUMBERS(TAKE)
#undef TAKE
	return true;
}

static bool
decode(Backup *b, char *text, const char *end)
{
	const char *field[FIELDS_MAX];
	uint32_t size;
	size_t room = 0;

	while (text < end) {
		int n = take_fields(&text, field);

		if (!take_line(b, &room, field, n))
			return false;
	}
	size = b->control.wal_segment_size;
	return size >= CONTROL_SEGMENT_MIN && size <= CONTROL_SEGMENT_MAX && (size & (size - 1)) == 0 &&
		   b->flushed >= size && b->end >= b->flushed && (b->flushed | b->end) % 8 == 0 &&
		   backup_find(b, BACKUP_LIST) != NULL && backup_find(b, BACKUP_LOG) != NULL;
}

/* Returns the start of the last line if that has the SHA-256 of all text before it, and otherwise NULL. */
static char *
end_of(char *text, size_t len)
{
	static const char word[] = "sum\t";
	size_t line = sizeof word - 1 + 2 * SHA256_SIZE + 1;
	char sum[2 * SHA256_SIZE + 1], *last;

	if (len < line || strlen(text) != len || text[len - 1] != '\n')
		return NULL;
	last = text + len - line;
	sum_of(slice_of(text, len - line), sum);
	if ((last > text && last[-1] != '\n') || strncmp(last, word, sizeof word - 1) != 0 ||
		strncmp(last + sizeof word - 1, sum, 2 * SHA256_SIZE) != 0)
		return NULL;
	return last;
}

static Status
parse(Backup *b, char *text, size_t len, const char *path)
{
	static const char word[] = "format\t";
	char *end = end_of(text, len);
	const char *number = text + sizeof word - 1;
	uint64_t format;

	if (end == NULL || strncmp(text, word, sizeof word - 1) != 0 ||
		!integer_parse_u64(slice_of(number, strcspn(number, "\n")), &format))
		return status_fail(ST_CORRUPT, "\"%s\" is damaged", path);
	if (format != REPO_FORMAT)
		return status_fail(ST_FOREIGN, "\"%s\" has format %llu, this program knows %d: use a newer one", path,
						   (unsigned long long) format, REPO_FORMAT);
	if (!decode(b, text, end))
		return status_fail(ST_CORRUPT, "\"%s\" has impossible values", path);
	if (b->control.format < LEVEL_FIRST || b->control.format > CONTROL_FORMAT)
		return status_fail(
			ST_FOREIGN,
			"\"%s\" is of a cluster with feature level %u, this program knows %u: use a newer one", path,
			b->control.format, CONTROL_FORMAT);
	return ST_OK;
}

Status
backup_read(const char *dir, Backup *out)
{
	const char *id = strrchr(dir, '/');
	char path[FS_PATH_MAX], *text;
	size_t len;
	Status st;

	*out = (Backup){ .nfiles = 0 };
	snprintf(out->id, sizeof out->id, "%s", id != NULL ? id + 1 : dir);
	snprintf(path, sizeof path, "%.480s/" NAME, dir);
	KV_TRY(store_read_file(path, SIZE_MAX - 1, &text, &len));
	st = parse(out, text, len, path);
	free(text);
	return st;
}

void
backup_free(Backup *b)
{
	free(b->files);
	b->files = NULL;
	b->nfiles = 0;
}

const BackupFile *
backup_find(const Backup *b, const char *name)
{
	for (size_t i = 0; i < b->nfiles; i++)
		if (strcmp(b->files[i].name, name) == 0)
			return &b->files[i];
	return NULL;
}
